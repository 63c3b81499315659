defmodule Beamgate.Build do
  @moduledoc false
  # Builds the program from its sources. It does not depend on the Mix environment, so all of them share one folder.
  # A program that this user has already built from the same inputs is taken from the cache instead (F-7700).

  alias Beamgate.Build.{Cache, Inputs}
  alias Beamgate.Platform

  @sources ~w(Makefile c_src erl_src include rel)
  @toolchain_variables ~w(CC CFLAGS LDFLAGS ERL_INTERFACE ESCRIPT)

  # The kernel frees the lock however its holder ends. The command does not get the descriptor, which a compiler's
  # daemon would keep.
  @with_lock ~S"""
  exec 9>>lock
  flock -n 9 || { echo "Waiting for another build of beamgate" >&2; flock 9; }
  "$@" 9>&-
  """

  # Prints make's description of the compiler, the flags and the libraries, or else what the machine lacks.
  @print_toolchain ~S"""
  said=$(make -s BUILD=build build/toolchain 2>&1) && exec cat build/toolchain
  printf '%s\n' "$said"
  exit 1
  """

  # `copy` is where the program is put before it replaces the old one.
  @typep build :: %{sources: Path.t(), folder: Path.t(), toolchain: String.t(), copy: Path.t()}

  @doc """
  Builds the program and copies it to `program`. `app` is the dependency's folder in the build path. An error says what
  this machine lacks. A failure of the compiler raises, but on macOS it is such an error too.
  """
  @spec run(Path.t(), Path.t(), Path.t()) :: :ok | {:error, String.t()}
  def run(sources, app, program) do
    folder = folder(sources, app)
    # The old program may have been built for another system.
    File.rm_rf!(program)

    with :ok <- check_system(), :ok <- link_sources(sources, folder), {:ok, toolchain} <- toolchain(folder) do
      build = %{sources: sources, folder: folder, toolchain: toolchain, copy: "#{program}.#{System.pid()}"}
      File.mkdir_p!(Path.dirname(program))
      if provide(build) == :ok, do: install(build.copy, program), else: failure()
    end
  end

  @spec provide(build()) :: :ok | :error
  defp provide(build) do
    inputs = inputs(build)

    with :miss <- Cache.restore(inputs.key, build.folder, build.copy) do
      Inputs.note(inputs, build.folder)

      if Inputs.origin?(inputs, build.folder),
        do: Cache.with_lock(inputs.key, fn -> make_for_cache(build, inputs) end),
        else: make(build)
    end
  end

  # Another project may have built the program while this one waited for the lock.
  @spec make_for_cache(build(), Inputs.t()) :: :ok | :error
  defp make_for_cache(build, inputs) do
    with :miss <- Cache.restore(inputs.key, build.folder, build.copy), :ok <- make(build) do
      unchanged? = inputs(build) == inputs and toolchain(build.folder) == {:ok, build.toolchain}

      if unchanged? and Inputs.origin?(inputs, build.folder),
        do: Cache.store(inputs.key, build.folder, build.copy),
        else: :ok
    end
  end

  @spec inputs(build()) :: Inputs.t()
  defp inputs(build), do: Inputs.read(build.sources, @sources, build.toolchain)

  @spec make(build()) :: :ok | :error
  defp make(build) do
    script = ~s(make -s -j#{System.schedulers_online()} BUILD=build all && cp build/beamgate "$0")
    options = [into: IO.stream(:stdio, :line), stderr_to_stdout: true] ++ make_options(build.folder)
    {_, status} = locked(["/bin/sh", "-c", script, build.copy], options)
    if status == 0, do: :ok, else: :error
  end

  @spec install(Path.t(), Path.t()) :: :ok
  defp install(new, program) do
    File.chmod!(new, 0o755)
    File.rename!(new, program)
  end

  @spec failure() :: {:error, String.t()}
  defp failure do
    text = "beamgate could not be built. See the compiler's messages above."
    if Platform.experimental?(), do: {:error, text <> " On macOS it is experimental."}, else: Mix.raise(text)
  end

  @doc """
  Returns the folder of the build. make goes by dates, which say nothing between two versions or copies of the sources,
  so each has its own. So has each choice of the toolchain.
  """
  @spec folder(Path.t(), Path.t()) :: Path.t()
  def folder(sources, app) do
    # With MIX_BUILD_PATH, the folder above the environment's is not Mix's.
    is_shared = can_lock?() and System.get_env("MIX_BUILD_PATH") == nil
    Path.expand(if(is_shared, do: "../../../beamgate/#{shared_name(sources)}", else: "make"), app)
  end

  @spec shared_name(Path.t()) :: String.t()
  defp shared_name(sources) do
    {real_path, 0} = System.cmd("/bin/sh", ["-c", "pwd -P"], cd: sources)
    [_, version] = Regex.run(~r/^VERSION := (\S+)/m, File.read!(Path.join(sources, "Makefile")))
    "#{version}-#{Mix.target()}-#{:erlang.phash2([real_path | Enum.map(@toolchain_variables, &System.get_env/1)])}"
  end

  @spec can_lock?() :: boolean()
  defp can_lock?, do: System.find_executable("flock") != nil

  @spec locked([String.t()], keyword()) :: {Collectable.t(), non_neg_integer()}
  defp locked(command, options) do
    [program | arguments] = if can_lock?(), do: ["/bin/sh", "-c", @with_lock, "sh" | command], else: command
    System.cmd(program, arguments, options)
  end

  # The linker strips the program, since a cross build's strip has an unknown name.
  @spec make_options(Path.t()) :: keyword()
  defp make_options(folder) do
    ldflags = Platform.strip_flags() <> System.get_env("LDFLAGS", "")
    env = [{"CFLAGS", System.get_env("CFLAGS", "-O2")}, {"LDFLAGS", ldflags}]
    [cd: folder, env: env]
  end

  @spec check_system() :: :ok | {:error, String.t()}
  defp check_system, do: if(obstacle = Platform.build_obstacle(), do: {:error, obstacle}, else: :ok)

  # make runs in a folder of links, because it cannot handle paths with spaces and the sources may be read-only. Another
  # build may be using a link, so it is replaced in one step.
  @spec link_sources(Path.t(), Path.t()) :: :ok
  defp link_sources(sources, folder) do
    File.mkdir_p!(folder)

    Enum.each(@sources, fn name ->
      new = Path.join(folder, "#{name}.#{System.pid()}.#{System.os_time()}")
      File.ln_s!(Path.join(sources, name), new)
      File.rename!(new, Path.join(folder, name))
    end)
  end

  @spec toolchain(Path.t()) :: {:ok, String.t()} | {:error, String.t()}
  defp toolchain(folder) do
    case locked(["/bin/sh", "-c", @print_toolchain], make_options(folder)) do
      {toolchain, 0} -> {:ok, toolchain}
      {output, _} -> {:error, String.replace(output, ~r/^make.*\n/m, "")}
    end
  end
end
