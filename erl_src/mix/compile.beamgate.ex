defmodule Mix.Tasks.Compile.Beamgate do
  @moduledoc """
  Builds the gateway with make, against the Erlang on the PATH.

  make honours `CC`, `CFLAGS` and `LDFLAGS`. It builds everything again when they, the compiler or the libraries have
  changed. Each Mix environment and target has its own build, under the build path.

  A machine that lacks what the build needs gets a warning, so that the application still compiles there. On such a
  machine, `mix beamgate` and `mix release` fail.
  """
  use Mix.Task.Compiler

  @sources ~w(Makefile c_src erl_src include rel tests)

  @doc "Brings the program of the current Mix environment up to date and returns its path. Raises if it cannot."
  @spec program() :: String.t()
  def program do
    app = Application.app_dir(:beamgate)

    case build(Mix.Project.deps_paths()[:beamgate] || File.cwd!(), app) do
      :ok -> Path.join(app, "bin/beamgate")
      {:error, lacking} -> Mix.raise(lacking)
    end
  end

  @impl true
  @spec run([String.t()]) :: {:ok, []}
  def run(args) do
    if "--force" in args, do: clean()

    with {:error, lacking} <- build(File.cwd!(), Mix.Project.app_path()) do
      Mix.shell().error(lacking <> "\nThe application is compiled without the gateway.")
    end

    {:ok, []}
  end

  @impl true
  @spec clean() :: :ok
  def clean, do: Enum.each(~w(bin make), &File.rm_rf!(Path.join(Mix.Project.app_path(), &1)))

  # The old program is removed first: it may have been built for another system, and a running one cannot be written.
  @spec build(Path.t(), Path.t()) :: :ok | {:error, String.t()}
  defp build(sources, app) do
    folder = Path.join(app, "make")
    program = Path.join(app, "bin/beamgate")
    File.rm_rf!(program)

    with :ok <- check_system(), :ok <- link_sources(sources, folder), :ok <- check_libraries(folder) do
      options = [cd: folder, stderr_to_stdout: true, into: IO.stream(:stdio, :line)]
      {_, status} = System.cmd("make", ["-s", "-j#{System.schedulers_online()}", "BUILD=build", "all"], options)
      if status != 0, do: Mix.raise("beamgate could not be built; the compiler's messages stand above.")
      File.mkdir_p!(Path.dirname(program))
      File.cp!(Path.join(folder, "build/beamgate"), program)
    end
  end

  @spec check_system() :: :ok | {:error, String.t()}
  defp check_system do
    cond do
      :os.type() != {:unix, :linux} -> {:error, "beamgate builds on Linux only. Elsewhere, use its container."}
      !System.find_executable("make") -> {:error, "beamgate is built with make. Install the packages make and gcc."}
      true -> :ok
    end
  end

  # make runs in a folder of links, because it cannot handle paths with spaces and the sources may be read-only.
  @spec link_sources(Path.t(), Path.t()) :: :ok
  defp link_sources(sources, folder) do
    File.mkdir_p!(folder)

    Enum.each(@sources, fn name ->
      File.rm(Path.join(folder, name))
      File.ln_s!(Path.join(sources, name), Path.join(folder, name))
    end)
  end

  @spec check_libraries(Path.t()) :: :ok | {:error, String.t()}
  defp check_libraries(folder) do
    case System.cmd("make", ["-s", "BUILD=build", "build/toolchain"], cd: folder, stderr_to_stdout: true) do
      {_, 0} -> :ok
      {output, _} -> {:error, String.replace(output, ~r/^make.*\n/m, "")}
    end
  end
end
