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

  test "F-5411: a slow check still refuses within its timeout, and no second one starts beside it" do
    test = self()
    start(fn -> send(test, {:checks, self()}) && receive(do: (:go -> {:error, :banned})) end, 1)
    assert_receive {ScopeCheck, due}
    ScopeCheck.run(%{due | timeout_ms: 600_000})
    assert_receive {:checks, checker}
    assert_receive {ScopeCheck, next}
    ScopeCheck.run(next)
    refute_receive {:checks, _}, 200
    send(checker, :go)
    assert_receive {:error, :banned}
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

  defmodule Failure do
    defexception [:plug_status, message: "the session's token"]
  end

  test "F-5411: only an error or a status of 4xx refuses, and no verdict quotes a failure" do
    raising = &fn -> raise Failure, plug_status: &1 end

    for {check, expected} <- [
          {fn -> {:error, :banned} end, :refused},
          {raising.(400), :refused},
          {raising.(499), :refused},
          {raising.(399), :undecided},
          {raising.(500), :undecided},
          {fn -> exit("the session's token") end, :undecided},
          {fn -> throw({:ok, "the session's token"}) end, :undecided}
        ] do
      state = %{check: check, permission: nil, callers: []}
      assert {:shutdown, {ScopeCheck, {^expected, _} = verdict}} = catch_exit(ScopeCheck.check_and_exit(state))
      refute inspect(verdict) =~ "token"
    end
  end

  test "F-5410: a refusal does not say that the running function has not run" do
    state = %{check: fn -> {:error, %{beamgate_not_run: true}} end, permission: nil, callers: []}
    assert {_, {_, {:refused, {:error, %{beamgate_not_run: false}}}}} = catch_exit(ScopeCheck.check_and_exit(state))
  end

  test "F-5410: the next check is due after one period, also if this one is skipped" do
    day = 86_400_000
    busy = %{last: self(), interval_ms: day}
    assert Process.cancel_timer(ScopeCheck.run(busy)) in (day - 600_000)..day
  end

  test "F-7402: a refusal of either build of a scope ends its stream" do
    for builds <- [[error: :banned], [ok: 2, error: :banned]] do
      Process.put(:builds, builds)
      build = fn -> hd(Process.put(:builds, tl(Process.get(:builds)))) end
      assert ScopeCheck.compare(1, build) == {:error, :banned}
    end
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
