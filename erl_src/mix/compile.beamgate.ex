defmodule Mix.Tasks.Compile.Beamgate do
  @moduledoc """
  Takes the gateway's program from the Hex package. Where none of those runs, or the sources are from git, it builds
  the program with make, against the Erlang on the PATH.

  make honours `CC`, `CFLAGS` and `LDFLAGS`. It builds everything again when they, the compiler or the libraries have
  changed. Each Mix environment and target has its own build, under the build path.

  A machine that lacks what the build needs gets one warning, so that the application still compiles there. On such a
  machine, `mix beamgate` and `mix release` fail.
  """
  use Mix.Task.Compiler

  @sources ~w(Makefile c_src erl_src include rel)

  @doc "Brings the program of the current Mix environment up to date and returns its path. Raises if it cannot."
  @spec program() :: String.t()
  def program do
    app = Application.app_dir(:beamgate)

    case provide(sources(), app, fn text -> Mix.shell().error(text) end) do
      :ok -> Path.join(app, "bin/beamgate")
      {:error, lacking} -> Mix.raise(lacking)
    end
  end

  @doc false
  @spec sources() :: Path.t()
  def sources, do: Mix.Project.deps_paths()[:beamgate] || File.cwd!()

  @impl true
  @spec run([String.t()]) :: {:ok, []}
  def run(args) do
    if "--force" in args, do: clean()

    with {:error, lacking} <- provide(File.cwd!(), Mix.Project.app_path(), &warn_once/1) do
      warn_once(lacking <> "\nThe application is compiled without the gateway.")
    end

    {:ok, []}
  end

  @impl true
  @spec clean() :: :ok
  def clean, do: Enum.each(~w(bin make warned), &File.rm_rf!(Path.join(Mix.Project.app_path(), &1)))

  # A dependency by path is compiled for nearly every Mix command.
  @spec warn_once(String.t()) :: :ok
  defp warn_once(text) do
    mark = Path.join([Mix.Project.app_path(), "warned", "#{:erlang.phash2(text)}"])
    unless File.exists?(mark), do: Mix.shell().error(text)
    File.mkdir_p!(Path.dirname(mark))
    File.touch!(mark)
  end

  @spec provide(Path.t(), Path.t(), (String.t() -> any())) :: :ok | {:error, String.t()}
  defp provide(sources, app, warn) do
    program = Path.join(app, "bin/beamgate")

    with {:ok, portable} <- Beamgate.Portable.find(sources),
         :ok <- install(portable, program),
         :ok <- Beamgate.Portable.try_to_run(program) do
      install(Beamgate.Portable.exec_nif(sources), Path.join(app, "bin/beamgate_exec.so"))
    else
      :none ->
        build(sources, Path.join(app, "make"), program)

      {:error, why} ->
        warn.("beamgate cannot use its built programs, and tries its sources. #{why}")
        build(sources, Path.join(app, "make"), program)
    end
  end

  # A running program cannot be written, and another Mix task may be about to start this one.
  @spec install(Path.t(), Path.t()) :: :ok
  defp install(from, program) do
    unless File.read(from) == File.read(program) do
      new = "#{program}.#{System.pid()}"
      File.mkdir_p!(Path.dirname(program))
      File.cp!(from, new)
      File.chmod!(new, 0o755)
      File.rename!(new, program)
    end

    :ok
  end

  # The old program is removed first: it may have been built for another system.
  @spec build(Path.t(), Path.t(), Path.t()) :: :ok | {:error, String.t()}
  defp build(sources, folder, program) do
    File.rm_rf!(program)

    with :ok <- check_system(), :ok <- link_sources(sources, folder), :ok <- check_libraries(folder) do
      options = [into: IO.stream(:stdio, :line)] ++ make_options(folder)
      {_, status} = System.cmd("make", ["-s", "-j#{System.schedulers_online()}", "BUILD=build", "all"], options)
      if status != 0, do: Mix.raise("beamgate could not be built; the compiler's messages stand above.")
      install(Path.join(folder, "build/beamgate"), program)
    end
  end

  # The linker strips the program, since a cross build's strip has an unknown name.
  @spec make_options(Path.t()) :: keyword()
  defp make_options(folder) do
    env = [{"CFLAGS", System.get_env("CFLAGS", "-O2")}, {"LDFLAGS", "-s " <> System.get_env("LDFLAGS", "")}]
    [cd: folder, env: env, stderr_to_stdout: true]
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
    case System.cmd("make", ["-s", "BUILD=build", "build/toolchain"], make_options(folder)) do
      {_, 0} -> :ok
      {output, _} -> {:error, String.replace(output, ~r/^make.*\n/m, "")}
    end
  end
end
