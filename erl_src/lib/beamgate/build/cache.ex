defmodule Beamgate.Build.Cache do
  @moduledoc false
  # Keeps built programs by the key of their inputs, so that a user compiles the same sources only once (F-7701).
  #
  # A program is kept twice: in the user's cache folder for other projects and editors, and in the build's own folder,
  # because CI and Docker often keep only `_build`. Each entry begins with a checksum of the key and the program. No
  # failure of the cache is an error, since the program can always be built.

  alias Beamgate.Portable

  @programs_kept 8

  # The lock lasts until the port is closed, which also happens when the VM dies.
  @hold_lock ~S"""
  exec 9>>"$0"
  flock -n 9 || { echo waiting; flock 9; }
  echo locked
  read -r line
  """

  @doc "Writes the cached program to `copy`, if an entry is intact and runs here. `folder` is the build's folder."
  @spec restore(String.t(), Path.t(), Path.t()) :: :ok | :miss
  def restore(key, folder, copy) do
    if Enum.any?(entries(key, folder), &unpack(&1, key, copy)), do: save(key, folder, copy), else: :miss
  end

  @doc "Caches the file `program`, unless it does not run here, as after a cross build."
  @spec store(String.t(), Path.t(), Path.t()) :: :ok
  def store(key, folder, program), do: if(runs?(program), do: save(key, folder, program), else: :ok)

  @doc "Calls `build` once no other project of the user is building this key. Without flock, it calls `build` at once."
  @spec with_lock(String.t(), (() -> result)) :: result when result: var
  def with_lock(key, build) do
    with root when root != nil <- root(),
         flock when flock != nil <- System.find_executable("flock"),
         :ok <- File.mkdir_p(Path.join(root, key)),
         {:ok, port} <- lock(Path.join([root, key, "lock"])) do
      try do
        build.()
      after
        send(port, {self(), :close})
        await_end(port)
      end
    else
      _ -> build.()
    end
  end

  @doc "Removes all programs from the user's cache folder."
  @spec clear() :: :ok
  def clear, do: keep_newest(0)

  @spec root() :: Path.t() | nil
  defp root do
    case {System.get_env("XDG_CACHE_HOME"), System.user_home()} do
      {"/" <> _ = cache, _} -> Path.join(cache, "beamgate/programs")
      {_, "/" <> _ = home} -> Path.join(home, ".cache/beamgate/programs")
      _ -> nil
    end
  end

  @spec entries(String.t(), Path.t()) :: [Path.t()]
  defp entries(key, folder),
    do: [Path.join(folder, "program") | for(root <- List.wrap(root()), do: Path.join([root, key, "program"]))]

  @spec unpack(Path.t(), String.t(), Path.t()) :: boolean()
  defp unpack(entry, key, copy) do
    with {:ok, <<checksum::binary-32, program::binary>>} <- File.read(entry),
         ^checksum <- checksum(key, program) do
      File.write!(copy, program)
      File.chmod!(copy, 0o755)
      runs?(copy)
    else
      _ -> false
    end
  end

  @spec runs?(Path.t()) :: boolean()
  defp runs?(program), do: Portable.try_to_run(program) == :ok

  @spec checksum(String.t(), binary()) :: binary()
  defp checksum(key, program), do: :crypto.hash(:sha256, [key, program])

  # The date of a key's folder is the time of its last use.
  @spec save(String.t(), Path.t(), Path.t()) :: :ok
  defp save(key, folder, file) do
    program = File.read!(file)
    content = checksum(key, program) <> program
    for entry <- entries(key, folder), File.read(entry) != {:ok, content}, do: replace(entry, content)
    if root = root(), do: File.touch(Path.join(root, key))
    keep_newest(@programs_kept)
  end

  # Another build may be reading the entry, so it is replaced in one step.
  @spec replace(Path.t(), binary()) :: term()
  defp replace(entry, content) do
    new = "#{entry}.#{System.pid()}"
    with :ok <- File.mkdir_p(Path.dirname(entry)), :ok <- File.write(new, content), do: File.rename(new, entry)
    File.rm(new)
  end

  @spec keep_newest(non_neg_integer()) :: :ok
  defp keep_newest(count) do
    dated =
      for root <- List.wrap(root()),
          {:ok, names} <- [File.ls(root)],
          path <- Enum.map(names, &Path.join(root, &1)),
          Path.basename(path) =~ ~r/\A[0-9a-f]{64}\z/,
          {:ok, stat} <- [File.lstat(path, time: :posix)],
          do: {stat.mtime, path}

    dated |> Enum.sort(:desc) |> Enum.drop(count) |> Enum.each(fn {_, path} -> File.rm_rf(path) end)
  end

  @spec lock(Path.t()) :: {:ok, port()} | :error
  defp lock(file) do
    options = [:binary, :exit_status, :stderr_to_stdout, line: 256, args: ["-c", @hold_lock, file]]
    await_lock(Port.open({:spawn_executable, "/bin/sh"}, options))
  end

  @spec await_lock(port()) :: {:ok, port()} | :error
  defp await_lock(port) do
    receive do
      {^port, {:data, {_, "locked"}}} ->
        {:ok, port}

      {^port, {:data, {_, line}}} ->
        if line == "waiting", do: IO.puts("Waiting for another build of beamgate")
        await_lock(port)

      {^port, {:exit_status, _}} ->
        :error
    end
  end

  @spec await_end(port()) :: :ok
  defp await_end(port) do
    receive do
      {^port, :closed} -> :ok
      {^port, {:exit_status, _}} -> :ok
    end
  end
end
