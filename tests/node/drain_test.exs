# Tests of beamgate_drain.erl, which makes a node that stops wait for what it still serves.
defmodule DrainTest do
  use ExUnit.Case

  @shared :beamgate_drain_14329b06

  def hold(test) do
    receive do: (:beamgate_node_stops -> send(test, {:warned, self()}))
    receive do: (:done -> :ok)
  end

  # The entry is that of a gateway that has gone, whose timeout still bounds the wait for files.
  setup do
    before = :persistent_term.get(:beamgate_file_holders, :none)
    :persistent_term.put(:beamgate_file_holders, {__MODULE__, :hold, 1})
    Application.put_env(@shared, :gone, {self(), 0, 600_000, false})

    on_exit(fn ->
      :persistent_term.put(:beamgate_file_holders, before)
      Application.delete_env(@shared, :gone)
    end)
  end

  test "waits for the last holder of a file, whichever that is (F-1639)" do
    for order <- [& &1, &Enum.reverse/1] do
      holders = for _ <- 1..2, do: spawn_link(__MODULE__, :hold, [self()])
      stop = Task.async(fn -> :beamgate_drain.stop(:shutdown) end)
      for holder <- holders, do: assert_receive({:warned, ^holder})

      [first, last] = order.(holders)
      monitor = Process.monitor(first)
      send(first, :done)
      assert_receive {:DOWN, ^monitor, _, _, _}
      assert Task.yield(stop, 500) == nil

      send(last, :done)
      assert Task.await(stop, :infinity) == :ok
    end
  end
end
