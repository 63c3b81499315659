defmodule Beamgate.Build.Inputs do
  @moduledoc false
  # Describes all that a build depends on, and decides whether its program may be cached (F-7700).
  #
  # make goes by dates, so it can link an object of other sources into a program. The cache would hand that program to
  # every other project. A build's folder therefore has the file `origin`, which says from which inputs all of its
  # objects come. The file is removed as soon as make runs there with any other inputs.

  # These change the program, but make does not list them in build/toolchain.
  @variables ~w(CPATH C_INCLUDE_PATH LIBRARY_PATH LD_RUN_PATH PKG_CONFIG_PATH SDKROOT MACOSX_DEPLOYMENT_TARGET
                NIX_CFLAGS_COMPILE NIX_LDFLAGS)

  @typedoc "`key` stands for the contents, and is the same in each copy of the sources. `origin` also covers their dates."
  @type t :: %{key: String.t(), origin: String.t()}

  @doc "Reads the files and folders `names` in `sources`. `toolchain` is the text of make's build/toolchain."
  @spec read(Path.t(), [String.t()], String.t()) :: t()
  def read(sources, names, toolchain) do
    files = Enum.flat_map(names, &files(sources, &1))
    contents = for {name, _} <- files, do: {name, checksum(Path.join(sources, name))}
    key = digest({toolchain, erlang(), environment(), contents})
    %{key: key, origin: digest({key, for({_, stat} <- files, do: stat.ctime)})}
  end

  @doc "Updates the file `origin` of the build in `folder`. Call it before make runs there."
  @spec note(t(), Path.t()) :: :ok
  def note(inputs, folder) do
    cond do
      origin?(inputs, folder) -> :ok
      has_objects?(folder) -> with({:error, :enoent} <- File.rm(origin(folder)), do: :ok)
      true -> File.write!(origin(folder), inputs.origin)
    end
  end

  @doc "Tells whether every object in `folder` was built from these inputs."
  @spec origin?(t(), Path.t()) :: boolean()
  def origin?(inputs, folder), do: File.read(origin(folder)) == {:ok, inputs.origin}

  @spec origin(Path.t()) :: Path.t()
  defp origin(folder), do: Path.join(folder, "origin")

  # An object that is older than build/toolchain does not count, because make compiles it again.
  @spec has_objects?(Path.t()) :: boolean()
  defp has_objects?(folder) do
    since = File.stat!(Path.join(folder, "build/toolchain"), time: :posix).mtime
    Enum.any?(files(folder, "build"), fn {name, stat} -> Path.extname(name) in [".o", ".c"] and stat.mtime >= since end)
  end

  # Path.wildcard/1 would read special characters in the folder's name as a pattern.
  @spec files(Path.t(), Path.t()) :: [{Path.t(), File.Stat.t()}]
  defp files(root, name) do
    path = Path.join(root, name)

    case File.stat(path, time: :posix) do
      {:ok, %{type: :directory}} ->
        path |> File.ls!() |> Enum.sort() |> Enum.flat_map(&files(root, Path.join(name, &1)))

      {:ok, %{type: :regular} = stat} ->
        [{name, stat}]

      _ ->
        []
    end
  end

  # The program contains code for nodes, which this escript compiles.
  @spec erlang() :: term()
  defp erlang do
    name = System.get_env("ESCRIPT", "escript")
    escript = System.find_executable(name)
    {:erlang.system_info(:version), name, escript && checksum(escript)}
  end

  # A make that has started Mix passes the variables of its command line on in MAKEFLAGS, after its own options.
  @spec environment() :: term()
  defp environment do
    overrides = System.get_env("MAKEFLAGS", "") |> String.split() |> Enum.drop_while(&(not (&1 =~ ~r/^\w+=/)))
    {overrides, Enum.map(@variables, &System.get_env/1)}
  end

  @spec checksum(Path.t()) :: binary() | {:error, File.posix()}
  defp checksum(path), do: with({:ok, content} <- File.read(path), do: :crypto.hash(:sha256, content))

  @spec digest(term()) :: String.t()
  defp digest(term), do: Base.encode16(:crypto.hash(:sha256, :erlang.term_to_binary(term)), case: :lower)
end
