# How long a stream's process may live after its client has left. The test plays the gateway.
defmodule CleanupTest do
  use ExUnit.Case, async: true

  # Returns the stream's process, which waits for its first item, when its client has left.
  defp leave(name) do
    {module, wrapper, []} = Enum.find(elem(Desks.get_config(), 1), &(&1.request_type == name)).mfa
    client = spawn(Process, :sleep, [:infinity])
    Task.start_link(module, wrapper, [%{stream_pid: client, stream_credit: 1_000_000, user_id: "ada"}])
    assert_receive {:scope, producer, _}
    send(producer, {:run, fn -> nil end})
    assert_receive {:item, ^producer, _}
    Process.monitor(producer)
    Process.exit(client, :kill)
    producer
  end

  test "F-204: a stream with a timeout runs its cleanup after a pause that kills one without" do
    [slow, endless] = [leave("slow_feed"), leave("endless_feed")]
    assert_receive {:DOWN, _, _, ^endless, :killed}
    refute_receive {:DOWN, _, _, ^slow, _}, 500
    send(slow, {:run, fn -> [true] end})
    assert_receive {:cleanup, ^slow, _}
    send(slow, {:run, fn -> :ok end})
    assert_receive {:DOWN, _, _, ^slow, :shutdown}
  end

  test "F-204: a long timeout does not keep a silent stream" do
    slow = leave("slow_feed")
    assert_receive {:DOWN, _, _, ^slow, :killed}
  end
end
