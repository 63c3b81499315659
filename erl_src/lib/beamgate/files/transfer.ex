defmodule Beamgate.Files.Transfer do
  @moduledoc false
  # Carries a file from the process that holds it to a reader, which may be on another node (F-1638).
  #
  # A reader claims a holder, which answers only its first claim. The holder then sends a part at a time and waits until
  # the reader has written it, so a slow reader fills neither a mailbox nor a link. Only the message `:done` makes a
  # file whole. The reader monitors the holder throughout, so a part that a broken link has lost always ends the transfer.

  @typedoc "The process at the other end, and the tag of the messages. The tag is also the reader's monitor."
  @type peer :: {pid(), reference()}

  @typedoc "The holder has ended, or its node cannot be reached."
  @type loss :: :gone | :unreachable

  @typep gathered :: {iodata(), bytes :: non_neg_integer(), due_ms :: integer()}

  @part_bytes 256_000
  @gather_bytes 64_000
  @gather_ms 100
  # An honest client claims its file at once. An abandoned file delays a node's stop by no more than this.
  @prompt_ms 3_000

  ## The reader

  @doc "Returns the holder's first answer, or a `t:loss/0`. Call `close/1` afterwards."
  @spec claim(pid()) :: {peer(), term()}
  def claim(holder) do
    tag = Process.monitor(holder)
    send(holder, {__MODULE__, :claim, {self(), tag}})
    {{holder, tag}, next({holder, tag})}
  end

  @spec close(peer()) :: boolean()
  def close({_, tag}), do: Process.demonitor(tag, [:flush])

  @doc "Calls `write` with each part. Returns `{:done, state}`, an error of `write`, or the holder's last word."
  @spec read(peer(), state, (binary(), state -> {:ok, state} | {:error, term()})) :: {:done, state} | term()
        when state: var
  def read({holder, tag} = peer, state, write) do
    with {:part, part} <- next(peer), {:ok, state} <- write.(part, state) do
      send(holder, {tag, :next})
      read(peer, state, write)
    else
      :done -> {:done, state}
      failure -> failure
    end
  end

  @doc "Returns the holder's next message, or a `t:loss/0`."
  @spec next(peer()) :: term()
  def next({holder, tag}) do
    receive do
      {^tag, message} -> message
      {:DOWN, ^tag, _, _, :noconnection} -> unreachable(node(holder))
      {:DOWN, ^tag, _, _, _} -> :gone
    end
  end

  @spec unreachable(node()) :: :unreachable
  defp unreachable(other) do
    :logger.warning(
      "beamgate: a file's transfer has failed, because #{node()} cannot reach #{other}. " <>
        "Unless that node has stopped, check their cookie, names and distribution ports"
    )

    :unreachable
  end

  ## The holder

  @doc "Starts a process for which a stopping node waits (F-1639). beamgate_drain knows it by its initial call."
  @spec spawn_holder((() -> term())) :: pid()
  def spawn_holder(work) do
    :persistent_term.put(:beamgate_file_holders, {__MODULE__, :run_holder, 1})
    spawn(__MODULE__, :run_holder, [work])
  end

  @spec run_holder((() -> result)) :: result when result: var
  def run_holder(work), do: work.()

  @spec await_claim(pos_integer()) :: {:ok, peer()} | :expired
  def await_claim(ms) do
    receive do
      {__MODULE__, :claim, reader} -> {:ok, reader}
    after
      @prompt_ms -> await_late_claim(max(ms - @prompt_ms, 0))
    end
  end

  @spec await_late_claim(non_neg_integer()) :: {:ok, peer()} | :expired
  defp await_late_claim(ms) do
    receive do
      {__MODULE__, :claim, reader} -> {:ok, reader}
      :beamgate_node_stops -> :expired
    after
      ms -> :expired
    end
  end

  @doc "Refuses all claims until the monitored process has ended."
  @spec refuse_claims(monitor :: reference()) :: :ok
  def refuse_claims(monitor) do
    receive do
      {__MODULE__, :claim, reader} ->
        tell(reader, :gone)
        refuse_claims(monitor)

      {:DOWN, ^monitor, _, _, _} ->
        :ok
    end
  end

  @spec tell(peer(), term()) :: term()
  def tell({reader, tag}, message), do: send(reader, {tag, message})

  @doc """
  Tells the reader something, and returns its reply or `:gone`. An application's enumerable may receive any message, so
  the mailbox has ours only while this function waits.
  """
  @spec ask(peer(), term()) :: term()
  def ask({pid, tag} = reader, message) do
    monitor = Process.monitor(pid)
    tell(reader, message)

    receive do
      {^tag, reply} -> tap(reply, fn _ -> Process.demonitor(monitor, [:flush]) end)
      {:DOWN, ^monitor, _, _, _} -> :gone
    end
  end

  @doc "Sends an enumerable of iodata. It is halted if the reader ends."
  @spec write(peer(), Enumerable.t()) :: term()
  def write(reader, items) do
    with {rest, _, _} <- Enum.reduce_while(items, nothing_gathered(), &gather(&1, &2, reader)),
         true <- hand_over(reader, rest),
         do: tell(reader, :done)
  end

  # The lines of an export would otherwise cost a round trip each. Slow ones must flow all the same, since only a
  # write shows that the client has left.
  @spec gather(iodata(), gathered(), peer()) :: {:cont, gathered()} | {:halt, :gone}
  defp gather(item, {earlier, earlier_bytes, due_ms}, reader) do
    bytes = earlier_bytes + IO.iodata_length(item)

    cond do
      bytes < @gather_bytes and now_ms() < due_ms -> {:cont, {[earlier, item], bytes, due_ms}}
      hand_over(reader, [earlier, item]) -> {:cont, nothing_gathered()}
      true -> {:halt, :gone}
    end
  end

  @spec nothing_gathered() :: gathered()
  defp nothing_gathered, do: {[], 0, now_ms() + @gather_ms}

  @spec now_ms() :: integer()
  defp now_ms, do: :erlang.monotonic_time(:millisecond)

  @spec hand_over(peer(), iodata()) :: boolean()
  defp hand_over(reader, data), do: Enum.all?(split(data), &(ask(reader, {:part, &1}) == :next))

  @spec split(iodata()) :: [binary()]
  defp split(data) when not is_binary(data), do: split(IO.iodata_to_binary(data))
  defp split(<<part::binary-size(@part_bytes), rest::binary>>), do: [part | split(rest)]
  defp split(""), do: []
  defp split(rest), do: [rest]

  @doc "Is `File.stat/1` without the node's one file server."
  @spec stat(Path.t()) :: {:ok, File.Stat.t()} | {:error, term()}
  def stat(path) do
    with {:ok, record} <- :file.read_file_info(IO.chardata_to_string(path), [:raw, time: :posix]),
         do: {:ok, File.Stat.from_record(record)}
  end

  @doc "Opens a file, which stays open until this process ends. Returns its size, and exactly that many bytes in parts."
  @spec open_file!(Path.t()) :: {non_neg_integer(), Enumerable.t()}
  def open_file!(path) do
    file = File.open!(path, [:read, :raw, :binary])
    {:ok, size} = :file.position(file, :eof)
    {size, Stream.unfold(0, &if(&1 < size, do: read_part!(file, &1, min(size - &1, @part_bytes), path)))}
  end

  @spec shrunk!(Path.t()) :: no_return()
  def shrunk!(path), do: raise("#{path} has shrunk while it was sent")

  @spec read_part!(:file.fd(), non_neg_integer(), pos_integer(), Path.t()) :: {binary(), pos_integer()}
  defp read_part!(file, offset, bytes, path) do
    case :file.pread(file, offset, bytes) do
      {:ok, part} -> {part, offset + byte_size(part)}
      :eof -> shrunk!(path)
      {:error, reason} -> raise File.Error, reason: reason, action: "read", path: path
    end
  end
end
