# The service of stream_pace.test.js. A stream's process has the name that its caller gives, and counts its items.
defmodule Exports do
  @moduledoc false
  use Beamgate.Service, name: "exports"

  @type row :: %{n: pos_integer(), of: String.t(), day: Date.t(), text: String.t()}

  @spec rows(String.t(), pos_integer(), non_neg_integer()) :: Enumerable.t(row())
  @expose allow: :any_authenticated
  def rows(name, count, bytes) do
    Process.register(self(), String.to_atom(name))
    text = String.duplicate("x", bytes)

    next = fn
      n when n > count -> {:halt, n}
      n -> {[%{n: note(name, n), of: name, day: ~D[2026-03-01], text: text}], n + 1}
    end

    Stream.resource(fn -> 1 end, next, fn _ -> note(name <> " cleanup", true) end)
  end

  @spec timed_rows(String.t(), pos_integer(), non_neg_integer()) :: Enumerable.t(row())
  @expose allow: :any_authenticated, timeout: 3000
  def timed_rows(name, count, bytes), do: Stream.concat(rows(name, count, bytes), messages(false))

  @spec rows_and_file(String.t(), pos_integer(), non_neg_integer()) :: Enumerable.t(row())
  @expose allow: :any_authenticated
  def rows_and_file(name, count, bytes) do
    file = %{n: count + 1, of: name, day: ~D[2026-03-01], text: String.duplicate("x", 1_400_000)}
    Stream.concat(rows(name, count, bytes), [file])
  end

  @spec follow(String.t(), boolean()) :: Enumerable.t(map())
  @expose allow: :any_authenticated
  def follow(name, is_brief) do
    Process.register(self(), String.to_atom(name))
    note(name, length(Enum.map(1..50_000, &{&1, &1})))
    messages(is_brief)
  end

  def note(name, value), do: :ets.insert(:notes, {name, value}) && value
  def noted(name), do: :ets.lookup_element(:notes, name, 2)

  def publish(name, numbers, bytes) do
    producer = Process.whereis(String.to_atom(name))
    Enum.each(numbers, &send(producer, %{n: &1, text: :binary.copy("x", bytes)}))
  end

  # The relay sees none of these rows before the producer has handed over all that it may, so they share a batch.
  def publish_at_once(name, depths) do
    {producer, relay} = {Process.whereis(String.to_atom(name)), relay(name)}
    :erlang.suspend_process(relay)
    for {depth, n} <- Enum.with_index(depths, 1), do: send(producer, %{n: n, text: nested(depth - 1)})
    await(fn -> Process.info(relay, :message_queue_len) >= {:message_queue_len, length(depths)} end)
    :erlang.resume_process(relay)
  end

  defp nested(0), do: "x"
  defp nested(depth), do: [nested(depth - 1)]

  defp await(condition), do: condition.() || (Process.sleep(1) && await(condition))

  def relay(name) do
    {:monitored_by, [relay]} = Process.info(Process.whereis(String.to_atom(name)), :monitored_by)
    relay
  end

  defp messages(is_brief) do
    Stream.repeatedly(fn ->
      receive do
        :work -> %{n: length(Enum.map(1..50_000, &{&1, &1}))}
        %{} = change -> if is_brief, do: Map.take(change, [:n]), else: change
      end
    end)
  end
end
