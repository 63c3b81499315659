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
