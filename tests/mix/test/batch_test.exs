# The test's process stands for the gateway, and gets the messages of a stream's relay.
defmodule BatchTest do
  use ExUnit.Case, async: true

  alias Beamgate.Service.Runtime.{Credit, Producer}

  @wait_ms 60_000

  # The encoder of the gateway's code. It takes as long for an item `{:slow, _}` as the test says.
  def stream_item({:slow, n}, test, state) do
    send(test, {:encoding, self()})
    receive do: (:encode -> {n, state})
  end

  def stream_item(item, _, state), do: {item, state}
  def has_structs(item), do: is_tuple(item)

  # Starts a stream that has sent so many items that it may run ahead. It then sends each Enumerable that it is given.
  defp start(info \\ []) do
    test = self()
    usual = %{stream_pid: test, stream_credit: 1_000_000, item_encoder: {__MODULE__, nil}}

    next = fn _ ->
      send(test, {:waits, self()})
      receive do: (items -> {items, nil})
    end

    items = Stream.concat(-40..-1, Stream.resource(fn -> nil end, next, fn _ -> send(test, :cleanup) end))
    assert {:ok, _} = Producer.start(Enum.into(info, usual), fn -> items end)
    assert_receive {:waits, producer}, @wait_ms
    unless info[:stream_pid], do: assert(Enum.concat(messages(40)) == Enum.to_list(-40..-1))
    {:monitored_by, watchers} = Process.info(producer, :monitored_by)
    [relay] = watchers -- [test]
    {producer, relay}
  end

  # Returns the items of each message, until so many items have come.
  defp messages(0), do: []

  defp messages(count) do
    receive do
      {:result, item} -> [[item] | messages(count - 1)]
      {:"$batch", results} -> [Keyword.values(results) | messages(count - length(results))]
    after
      @wait_ms -> flunk("#{count} items are missing")
    end
  end

  defp await(condition), do: condition.() || (Process.sleep(1) && await(condition))

  defp rests?(pid),
    do: Process.info(pid, [:status, :message_queue_len]) in [nil, [status: :waiting, message_queue_len: 0]]

  # The producer gets as far as it can before its relay sees the first of these items.
  defp produce({producer, relay}, items) do
    :erlang.suspend_process(relay)
    send(producer, items)
    await(fn -> rests?(producer) end)
    :erlang.resume_process(relay)
  end

  test "E-7601: items that wait share a message, and none waits for a later one" do
    stream = start()
    produce(stream, [1, 2, 3])
    assert messages(3) == [[1, 2, 3]]
    produce(stream, [4])
    assert messages(1) == [[4]]
  end

  test "E-7601: the producer is at most 16 KB ahead" do
    produce(start(), 1..3000)
    [first | _] = all = messages(3000)
    assert Enum.sum(Enum.map(first, &Credit.cost/1)) in 15_000..16_384
    assert Enum.concat(all) == Enum.to_list(1..3000)
  end

  test "E-7601: batches spend the credit as single items would" do
    batches = until_held(start(stream_credit: 5000))
    spent = Enum.sum(Enum.map(Enum.concat([-40..-1 | batches]), &Credit.cost/1))
    assert spent in 5000..(5000 + Credit.cost(3000) - 1)
    assert length(batches) < 5
  end

  defp until_held(stream) do
    produce(stream, 1..3000)
    assert_receive {:"$encoding_us", _}, @wait_ms
    {:messages, all} = Process.info(self(), :messages)

    for {kind, sent} when kind in [:result, :"$batch"] <- all,
        do: if(kind == :result, do: [sent], else: Keyword.values(sent))
  end

  test "E-7601: no item waits for the encoder of a later one" do
    produce(start(), Enum.to_list(1..20) ++ for(n <- 21..100, do: {:slow, n}))
    assert_receive {:encoding, relay}, @wait_ms
    assert_received {:"$batch", earlier}
    assert length(earlier) in 20..36
    send(relay, :encode)
    assert_receive {:encoding, ^relay}, @wait_ms
    assert messages(1) == [[length(earlier) + 1]]
    Process.exit(relay, :kill)
  end

  test "E-7601: the items before a failure come first" do
    produce(start(), Stream.map(1..3, &if(&1 == 3, do: exit(:broken), else: &1)))
    assert_receive {first, _} when first in [:"$batch", :error], @wait_ms
    assert first == :"$batch"
    assert_receive {:error, {:exit, :broken}}, @wait_ms
    assert_received :cleanup
  end

  test "F-204: a producer with a lead is halted at its next item after the client has left" do
    {client, monitor} = spawn_monitor(Process, :sleep, [:infinity])
    {producer, relay} = start(stream_pid: client)
    Process.exit(client, :kill)
    assert_receive {:DOWN, ^monitor, _, _, _}, @wait_ms
    await(fn -> Process.info(relay, :monitors) == {:monitors, [process: producer]} and rests?(relay) end)
    send(producer, [1])
    assert_receive :cleanup, @wait_ms
    refute_received {:waits, _}
  end
end
