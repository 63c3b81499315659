# Tests of the small scripts and modules that the gateway runs on nodes.
defmodule CallTest do
  use ExUnit.Case

  defp ending(function, arguments) do
    {_, monitor} = spawn_monitor(:beamgate_call, function, arguments)
    assert_receive {:DOWN, ^monitor, _, _, reason}
    reason
  end

  test "a call has the user process as its group leader" do
    assert ending(:run, [[7, Process, :group_leader, []]]) == {7, :return, Process.whereis(:user)}
  end

  test "a stream's worker sends what is returned or thrown, and ends normally unless the function fails" do
    assert ending(:run_and_send, [self(), [1, :erlang, :abs, [-5]]]) == :normal
    assert ending(:run_and_send, [self(), [2, :erlang, :throw, [:ball]]]) == :normal
    assert ending(:run_and_send, [self(), [3, :erlang, :exit, [:broken]]]) == {3, :exit, :broken}
    assert Process.info(self(), :messages) == {:messages, [{1, 5}, {2, :ball}]}
  end
end

defmodule MembersTest do
  use ExUnit.Case

  test "the watcher reports members of other nodes, also of a scope that starts later, and ends with the gateway" do
    test = self()
    gateway = spawn(fn -> receive do: (report -> send(test, report)) end)
    {watcher, monitor} = spawn_monitor(:beamgate_members, :watch, [gateway, :members_test])
    assert :sys.get_state(watcher, 60_000) == %{gateway: node()}
    arguments = [~c"-setcookie", to_charlist(Node.get_cookie()), ~c"-start_epmd", ~c"false"]
    {:ok, peer, other} = :peer.start_link(%{name: :member, host: ~c"127.0.0.1", args: arguments, wait_boot: 60_000})
    start_supervised!(%{id: :pg, start: {:pg, :start_link, [:members_test]}})
    :ok = :pg.join(:members_test, :own, self())
    {:ok, scope} = :erpc.call(other, :pg, :start, [:members_test])
    :ok = :erpc.call(other, :pg, :join, [:members_test, :theirs, scope])

    assert_receive {:member, group, node}
    assert {group, node} == {:theirs, other}
    assert_receive {:DOWN, ^monitor, _, _, :normal}
    :peer.stop(peer)
  end
end
