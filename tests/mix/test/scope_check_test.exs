defmodule ScopeCheckTest do
  use ExUnit.Case, async: true

  alias Beamgate.Service.Runtime.ScopeCheck

  defp start(check, interval_ms) do
    ScopeCheck.keep(check)
    ScopeCheck.start(self(), %{stream_pid: self(), scope_check_interval_ms: interval_ms})
  end

  # Each bound lies ten standard deviations from the mean.
  test "F-5410: the first checks of 10,000 streams that start at once are spread over the period" do
    day = 86_400_000
    waits = for _ <- 1..10_000, do: Process.cancel_timer(start(fn -> :ok end, day)) || 0
    assert Enum.max(waits) <= day + 1
    counts = Enum.frequencies_by(waits, &div(min(&1, day - 1) * 10, day))
    for tenth <- 0..9, do: assert(counts[tenth] in 700..1300)
  end

  test "F-5411: a check that hangs is killed after its timeout, and ends no stream" do
    test = self()
    ScopeCheck.keep(fn -> Process.sleep(:infinity) end, test)
    ScopeCheck.start(test, %{stream_pid: test, scope_check_interval_ms: 1})
    assert_receive {ScopeCheck, %{timeout_ms: 30_000} = due}, 60_000
    :erlang.trace(test, true, [:procs, :set_on_spawn, tracer: spawn_link(fn -> report_kill(test) end)])
    ScopeCheck.run(%{due | timeout_ms: 1})
    assert_receive {ScopeCheck, :ended, {:undecided, "a timeout"}}, 20_000
    assert_receive :killed, 20_000
    refute_received {:error, _}
  end

  test "F-5411: the third undecided check in a row interrupts the stream" do
    {test, outcomes} = {self(), start_supervised!({Agent, fn -> ~w(fails fails passes fails fails fails)a end})}
    ScopeCheck.keep(fn -> :passes = Agent.get_and_update(outcomes, &List.pop_at(&1, 0)) end, test)
    ScopeCheck.start(test, %{stream_pid: test, scope_check_interval_ms: 1})
    assert_receive {ScopeCheck, %{} = due}

    for kind <- ~w(undecided undecided passed undecided undecided)a do
      ScopeCheck.run(due)
      assert_receive {ScopeCheck, :ended, {^kind, _}}
    end

    refute_received {:error, _}
    ScopeCheck.run(due)
    assert_receive {:error, {:exit, {:shutdown, :scope_changed}}}, 20_000
  end

  defp report_kill(test), do: receive(do: ({:trace, _, :exit, :killed} -> send(test, :killed)))

  test "F-5410: a stream whose check has been purged is interrupted, and not left unchecked" do
    [{module, _}] = Code.compile_string("defmodule ScopeCheckTest.Old do def check, do: fn -> self() end end")
    start(module.check(), 1)
    :code.delete(module)
    :code.purge(module)
    Code.compile_string("defmodule ScopeCheckTest.Old do def check, do: :changed end")
    assert_receive {ScopeCheck, due}, 60_000
    ScopeCheck.run(due)
    assert_receive {:error, {:exit, {:shutdown, :scope_changed}}}, 60_000
  end
end
