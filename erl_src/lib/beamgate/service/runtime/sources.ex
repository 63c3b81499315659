defmodule Beamgate.Service.Runtime.Sources do
  @moduledoc false
  # Notes the modules from which a service's rules are read, and tells later whether one of them has changed (F-200).
  # Decoding their types takes far longer than that.

  @typedoc "The code path, and each module with its file and its checksums. That of the code does not cover types."
  @type t :: {non_neg_integer(), %{module() => stamp()}}
  @typep stamp :: {code :: binary() | nil, path :: charlist() | nil, file :: non_neg_integer(), status :: tuple() | nil}

  @doc "Returns the result of `read`, and the modules that it has named to `beam/1` or `note/1`."
  @spec record((() -> result)) :: {result, t()} when result: var
  def record(read) do
    path = code_path()
    Process.put(__MODULE__, %{})
    result = read.()
    {result, {path, Process.get(__MODULE__)}}
  after
    Process.delete(__MODULE__)
  end

  @doc "Returns the contents of a module's file."
  @spec beam(module()) :: {:ok, binary()} | :error
  def beam(module) do
    now = :os.system_time(:second)
    {path, beam} = search(module)

    with %{} = stamps when not is_map_key(stamps, module) <- Process.get(__MODULE__) do
      stamp = {checksum(module), path, :erlang.crc32(beam), settled(status(path), now)}
      Process.put(__MODULE__, Map.put(stamps, module, stamp))
    end

    if path, do: {:ok, beam}, else: :error
  end

  @doc "Notes that the result depends on a module which is about to be called."
  @spec note(module()) :: :ok
  def note(module) do
    with %{} = stamps when not is_map_key(stamps, module) <- Process.get(__MODULE__), do: beam(module)
    :ok
  end

  @spec unchanged?(t()) :: boolean()
  def unchanged?({path, stamps}) do
    path == code_path() and
      Enum.all?(stamps, fn {module, {code, path, file, status}} ->
        checksum(module) == code and
          ((status != nil and status(path) == status) or :erlang.crc32(read_again(module, path)) == file)
      end)
  end

  # This takes one system call, and reading the file takes four.
  @spec status(charlist() | nil) :: tuple() | nil
  defp status(path) do
    with {:ok, info} <- path && :file.read_file_info(path, [:raw, time: :posix]) do
      stat = File.Stat.from_record(info)
      {stat.ctime, stat.mtime, stat.size, stat.inode}
    else
      _ -> nil
    end
  end

  # A file's times have whole seconds, so one that has just been written may change again unseen.
  @spec settled(tuple() | nil, now :: integer()) :: tuple() | nil
  defp settled(status, now), do: if(status != nil and elem(status, 0) < now - 1, do: status)

  # A hot upgrade loads no module of which only the types have changed, but it changes the path.
  @spec code_path() :: non_neg_integer()
  defp code_path, do: :erlang.crc32(:erlang.term_to_binary(:code.get_path()))

  @spec checksum(module()) :: binary() | nil
  defp checksum(module), do: if(Code.ensure_loaded?(module), do: module.module_info(:md5))

  @spec search(module()) :: {charlist() | nil, binary()}
  defp search(module),
    do: with({_, beam, path} <- :code.get_object_code(module), do: {path, beam}, else: (_ -> {nil, ""}))

  # The code server and the file server each serve one process at a time, so neither is asked if that can be avoided.
  @spec read_again(module(), charlist() | nil) :: binary()
  defp read_again(module, path) do
    case path && :file.open(path, [:raw, :read, :binary]) do
      {:ok, device} ->
        read = with {:ok, size} <- :file.position(device, :eof), do: :file.pread(device, 0, size)
        :file.close(device)
        with({:ok, beam} <- read, do: beam, else: (_ -> ""))

      _ ->
        elem(search(module), 1)
    end
  end

  @doc "Runs `work` while no other process does so under this name. The lock also ends with its caller."
  @spec with_lock(atom(), (() -> result)) :: result when result: var
  def with_lock(name, work) do
    caller = self()

    holder =
      spawn(fn ->
        Process.monitor(caller)
        receive do: (_ -> :ok)
      end)

    acquire(name, holder)

    try do
      work.()
    after
      send(holder, :done)
    end
  end

  @spec acquire(atom(), pid()) :: true
  defp acquire(name, holder) do
    :erlang.register(name, holder)
  rescue
    ArgumentError ->
      monitor = Process.monitor(name)
      receive do: ({:DOWN, ^monitor, _, _, _} -> acquire(name, holder))
  end
end
