defmodule Mix.Tasks.Compile.Beamgate do
  @moduledoc """
  Provides the gateway's program when Mix compiles this dependency. You do not need to run this task yourself.

  The Hex package has prebuilt programs. If none of them runs on your machine, or the dependency comes from git, the
  task builds the program with make, against the Erlang on the PATH. That takes minutes, and needs
  [some C libraries](install.md#from-source).

  If a tool or library is missing, you get one warning, and your application still compiles. `mix beamgate` and
  `mix release` then fail. On macOS, the same holds for any failure of the build.

  ## The cache

  All Mix environments share one build, in `_build/beamgate`. The program is also kept in `~/.cache/beamgate`, so your
  editor, another worktree or a new `_build` does not compile it again. Other sources, flags, libraries or another
  compiler get a build of their own. You can delete that folder at any time.

  ## Environment variables

    * `BEAMGATE_PROGRAM` - a ready program, by its path or by a name on the PATH. Nothing is built.
    * `CC`, `CFLAGS`, `LDFLAGS` - the compiler and its flags. The defaults are `gcc` and `-O2`.
    * `XDG_CACHE_HOME` - the folder to use in place of `~/.cache`.

  ## Options

    * `--force` - deletes the build and the cached programs first.
  """
  use Mix.Task.Compiler

  alias Beamgate.Build

  @doc "Brings the program of the current Mix environment up to date and returns its path. Raises if it cannot."
  @spec program() :: String.t()
  def program do
    app = Application.app_dir(:beamgate)
    if name = named_program(), do: copy_named(name, app), else: own_program(app)
  end

  @doc false
  @spec named_program() :: String.t() | nil
  def named_program, do: with("" <- System.get_env("BEAMGATE_PROGRAM"), do: nil)

  # The copy has a folder of its own, so that it is not taken for the built program once the variable is gone.
  @spec copy_named(String.t(), Path.t()) :: Path.t()
  defp copy_named(name, app) do
    found = System.find_executable(if String.contains?(name, "/"), do: Path.expand(name), else: name)
    copy = Path.join(app, "bin/named/beamgate")
    install(found || Mix.raise("BEAMGATE_PROGRAM names #{name}, and there is no such program."), copy)
    copy
  end

  @spec own_program(Path.t()) :: Path.t()
  defp own_program(app) do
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
    if "--force" in args do
      clean()
      Build.Cache.clear()
    end

    with nil <- named_program(), {:error, lacking} <- provide(File.cwd!(), Mix.Project.app_path(), &warn_once/1) do
      warn_once(lacking <> "\nThe application is compiled without the gateway.")
    end

    {:ok, []}
  end

  @impl true
  @spec clean() :: :ok
  def clean do
    File.rm_rf!(Build.folder(File.cwd!(), Mix.Project.app_path()))
    Enum.each(~w(bin make warned), &File.rm_rf!(Path.join(Mix.Project.app_path(), &1)))
  end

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
        Build.run(sources, app, program)

      {:error, why} ->
        warn.("beamgate cannot use its built programs, and tries its sources. #{why}")
        Build.run(sources, app, program)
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
end
