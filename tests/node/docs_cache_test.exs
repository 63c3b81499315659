# Tests of beamgate_docs_cache.erl, and of what a description costs (S-8101).
defmodule DocsCacheTest do
  use ExUnit.Case

  @records 12

  # Each record leads to two others, so that written out they have no end.
  defp record(n) do
    """
    defmodule Cyclic#{n} do
      @derive Jason.Encoder
      defstruct [:id, :parent, :owner]
      @type t :: %__MODULE__{id: integer, parent: Cyclic#{rem(n + 1, @records)}.t(), owner: Cyclic#{rem(n + 5, @records)}.t()}
      @spec get() :: t
      def get, do: nil
    end
    """
  end

  @source """
  defmodule Configured do
    defstruct [:id]
    @type t :: %__MODULE__{id: integer}
    @spec get() :: t
    def get, do: nil

    defimpl Jason.Encoder do
      def encode(struct, protocol), do: StandIn.json(%{Application.fetch_env!(:docs_cache, :key).() => struct.id}, protocol)
    end
  end

  defmodule Zoned do
    @type zone :: #{Enum.map_join(1..420, " | ", &":america_some_city_#{&1}")}
    @spec book() :: {:ok, integer} | {:error, {:zones_differ, %{from: zone, to: zone}}}
    def book, do: nil
  end
  """

  setup_all do
    folder = Path.expand("cached")
    File.mkdir_p!(folder)
    source = @source <> Enum.map_join(0..(@records - 1), &record/1)
    for {module, code} <- Code.compile_string(source), do: File.write!(Path.join(folder, "#{module}.beam"), code)
    Code.prepend_path(folder)
    Application.put_env(:phoenix, :json_library, Jason)
    on_exit(fn -> Application.delete_env(:phoenix, :json_library) end)
  end

  defp new_round, do: System.unique_integer([:positive])

  defp ask(module, round \\ new_round()), do: Task.async(:beamgate_docs, :encode, [:docs, {module, false, round}])

  defp answer(module, round \\ new_round()), do: Task.await(ask(module, round), :infinity)

  defp calls(function, work) do
    :erlang.trace_pattern(function, true, [:local, :call_count])
    work.()
    {:call_count, count} = :erlang.trace_info(function, :call_count)
    :erlang.trace_pattern(function, false, [:local, :call_count])
    count
  end

  test "unchanged code is described once" do
    first = answer(Cyclic0)
    assert calls({:beamgate_docs, :docs, 2}, fn -> assert answer(Cyclic0) == first end) == 0
  end

  test "eight workers that ask at once cause one description" do
    all = fn -> Task.await_many(for(_ <- 1..8, do: ask(Cyclic1)), :infinity) end
    assert calls({:beamgate_docs, :docs, 2}, all) == 1
  end

  test "the questions of a round look at each module once" do
    all = fn modules, round -> Enum.each(modules, &answer(&1, round)) end
    all.([Cyclic2, Cyclic3, Cyclic4], new_round())
    reads = &calls({:beamgate_docs_code, :read, 1}, fn -> all.(&1, new_round()) end)
    # The table that they share may end once meanwhile.
    assert reads.([Cyclic2, Cyclic3, Cyclic4]) < 2.5 * reads.([Cyclic2])
  end

  test "rounds that overlap share a look, and a later round takes its own" do
    on_exit(fn -> Application.delete_env(:docs_cache, :key) end)
    [early, late] = [new_round(), new_round()]
    Application.put_env(:docs_cache, :key, fn -> "old" end)
    assert answer(Configured, early) =~ "old"
    Application.put_env(:docs_cache, :key, fn -> "new" end)
    assert answer(Configured, late) =~ "new"
    assert answer(Configured, early) =~ "new"
  end

  test "structs that lead to each other are given up as soon as they are too long to write out" do
    assert calls({:beamgate_docs_struct, :schema, 3}, fn -> send(self(), answer(Cyclic5)) end) < 150
    assert_received json when is_binary(json)
    assert %{"get/0" => %{"named" => %{"result" => %{"$ref" => _}}} = function, "Cyclic11" => _} = Jason.decode!(json)
    refute is_map_key(function, "result")
  end

  test "details that are too long to write out cost only the written-out errors" do
    book = Jason.decode!(answer(Zoned))["book/0"]
    assert %{"result" => %{"type" => "integer"}, "named" => %{"errors" => [%{"reason" => "zones_differ"}]}} = book
    refute is_map_key(book, "errors")
  end

  test "an encoder that has failed, or reads a setting, is described as it writes now" do
    on_exit(fn -> Application.delete_env(:docs_cache, :key) end)
    keys = fn -> Map.keys(Jason.decode!(answer(Configured))["get/0"]["result"]["properties"] || %{}) end
    assert keys.() == []

    for key <- ["id", "number"] do
      Application.put_env(:docs_cache, :key, fn -> key end)
      assert keys.() == [key]
    end
  end

  test "an encoder that hangs holds up no other module, and its end frees its own" do
    test = self()
    on_exit(fn -> Application.delete_env(:docs_cache, :key) end)
    Application.put_env(:docs_cache, :key, fn -> send(test, :hangs) && Process.sleep(:infinity) end)
    hanging = ask(Configured)
    assert_receive :hangs
    lock = Process.monitor(:beamgate_describes_any)
    assert answer(Cyclic6) =~ "Cyclic7"
    assert_receive {:DOWN, ^lock, _, _, _}, 10_000
    Application.put_env(:docs_cache, :key, fn -> "freed" end)
    waiting = ask(Configured)
    Task.shutdown(hanging, :brutal_kill)
    assert Task.await(waiting, :infinity) =~ "freed"
  end

  test "a description is not begun again while it runs, and is killed after five minutes" do
    test = self()
    on_exit(fn -> Application.delete_env(:docs_cache, :key) end)
    Process.flag(:trap_exit, true)
    :erlang.trace_pattern({:erlang, :send_after, 3}, [{[:_, :_, :overdue], [], []}], [])
    :erlang.trace(:new_processes, true, [:call])
    Application.put_env(:docs_cache, :key, fn -> send(test, :hangs) && Process.sleep(:infinity) end)
    %{pid: hanging} = ask(Configured)
    assert_receive :hangs
    assert_receive {:trace, holder, :call, {:erlang, :send_after, [300_000, _, :overdue]}}
    :erlang.trace(:new_processes, false, [:call])
    Application.put_env(:docs_cache, :key, fn -> if(Process.alive?(hanging), do: "beside", else: "after") end)
    waiting = ask(Configured)
    assert answer(Cyclic8) =~ "Cyclic9"
    send(holder, :overdue)
    assert_receive {:EXIT, ^hanging, :killed}
    assert Task.await(waiting, :infinity) =~ "after"
  end
end
