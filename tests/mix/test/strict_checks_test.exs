# A twin's subscriber, and what the checks of a stream do. The test plays the gateway.
defmodule StrictChecksTest do
  use ExUnit.Case, async: true

  @wait_ms 60_000
  @permission %{permission_check: {Desks, :allowed?, {:request}}}

  # The first check begins at once, and then waits for the test to give it a scope.
  defp start(name, more) do
    {module, wrapper, []} = Enum.find(elem(Desks.get_config(), 1), &(&1.request_type == name)).mfa
    usual = %{stream_pid: self(), stream_credit: 1_000_000, user_id: "ada", scope_check_interval_ms: 1}
    info = Map.merge(usual, more)
    Task.start_link(module, wrapper, [info])
  end

  defp answer(what, body) do
    assert_receive {^what, process, argument}, @wait_ms
    send(process, {:run, body})
    {process, argument}
  end

  defp scope(facts), do: answer(:scope, fn -> facts end)
  defp assert_notice, do: assert_receive({:result, true}, @wait_ms)
  defp assert_interrupted(reason), do: assert_receive({:error, {:exit, {:shutdown, ^reason}}}, @wait_ms)

  # A check begins only when the last one has ended.
  defp assert_goes_on do
    assert_receive {:scope, _, _} = next, @wait_ms
    refute_received {:error, _}
    send(self(), next)
  end

  defp start_twin(subscribe, more \\ %{}) do
    start("list:changes", more)
    scope(:red)
    {subscriber, :red} = answer(:subscribe, subscribe)
    assert_notice()
    subscriber
  end

  defp start_feed(facts, more \\ %{}) do
    start("feed", more)
    scope(facts)
    assert_notice()
  end

  test "F-7400: only a filter's true drops a message" do
    test = self()
    subscriber = start_twin(fn -> {:ignore, fn body -> body.() end} end)
    :erlang.trace(subscriber, true, [:send])
    for _ <- 1..100, do: send(subscriber, fn -> true end)
    send(subscriber, fn -> send(test, true) end)
    assert_receive {:trace, ^subscriber, :send, first, _}, @wait_ms
    assert first == true

    for body <- [fn -> false end, fn -> :yes end, fn -> raise "no clause" end, fn -> exit(:gone) end] do
      send(subscriber, body)
      assert_notice()
    end
  end

  test "F-7400: a subscriber sees what its scope has stored in the process" do
    test = self()
    start("list:changes", %{})

    for tenant <- [:red, :blue] do
      answer(:scope, fn -> Process.put(:tenant, tenant) end)
      answer(:subscribe, fn -> send(test, {:tenant, Process.get(:tenant)}) end)
      assert_receive {:tenant, ^tenant}, @wait_ms
    end
  end

  test "F-7400: a twin ends with its subscriber" do
    Process.exit(start_twin(fn -> :ok end), {:shutdown, :pubsub})
    assert_interrupted(:pubsub)
  end

  test "F-7400: a twin's call fails if the subscribing function ends its process normally" do
    {:ok, call} = start("list:changes", %{})
    monitor = Process.monitor(call)
    scope(:red)
    answer(:subscribe, fn -> Process.exit(self(), :normal) end)
    assert_receive {:DOWN, ^monitor, _, _, _}, @wait_ms
    refute_received {:result, _}
  end

  test "F-7401: a check ends the old subscriber, subscribes with the new scope, and only then sends a notice" do
    old = start_twin(fn -> Process.flag(:trap_exit, true) end)
    scope(:blue)
    assert_receive {:subscribe, new, :blue}, @wait_ms
    refute Process.alive?(old)
    refute_received {:result, _}
    send(new, {:run, fn -> :ok end})
    assert_notice()
    send(new, :broadcast)
    assert_notice()
  end

  test "F-7401: a subscription that fails is tried again, and its third failure interrupts the twin" do
    start_twin(fn -> :ok end)
    scope(:red)
    {crashed, _} = answer(:subscribe, fn -> raise "the database is away" end)
    answer(:subscribe, fn -> :ok end)
    assert_notice()
    refute Process.alive?(crashed)
    scope(:red)
    for _ <- 1..3, do: answer(:subscribe, fn -> {:error, :not_found} end)
    assert_interrupted(:cannot_subscribe_again)
    refute_received {:result, _}
  end

  test "F-7401: a check that crashes keeps the subscriber and sends its notice" do
    subscriber = start_twin(fn -> :ok end)

    for body <- [fn -> raise "the database is away" end, fn -> Process.exit(self(), :kill) end] do
      answer(:scope, body)
      assert_notice()
      assert Process.alive?(subscriber)
    end
  end

  @member %{team: "red", rooms: [1, 2], seen: {:at, ~U[2026-01-01 00:00:00Z]}, removed_at: nil, odd: [1 | 2]}

  for change <- [[team: "blue"], [rooms: [1]], [removed_at: ~D[2026-01-02]], [seen: {:at, nil}]] do
    test "F-7402: a stream is interrupted when its scope gets #{inspect(change)}" do
      start_feed(@member)
      for _ <- 1..2, do: scope(Enum.into(unquote(Macro.escape(change)), @member))
      assert_interrupted(:scope_changed)
    end
  end

  test "F-7402: another time, another order and a random value interrupt nothing" do
    start_feed(@member)
    for _ <- 1..2, do: scope(%{@member | rooms: [2, 1], seen: {:at, ~U[2026-02-02 00:00:00Z]}})
    for _ <- 1..2, do: scope(make_ref())
    assert_goes_on()
  end

  test "F-7403: a callback's refusal interrupts a stream, even if its scope crashes, and a callback's crash does not" do
    start_feed(:red, @permission)

    for body <- [fn -> true end, fn -> raise "the database is away" end] do
      scope(:red)
      assert {_, :request} = answer(:callback, body)
      assert_goes_on()
    end

    answer(:scope, fn -> exit(:timeout) end)
    answer(:callback, fn -> :ok end)
    assert_interrupted(:permission_lost)
  end

  test "F-7403: a twin whose callback refuses does not subscribe again" do
    subscriber = start_twin(fn -> :ok end, @permission)
    scope(:blue)
    answer(:callback, fn -> false end)
    assert_interrupted(:permission_lost)
    send(subscriber, :broadcast)
    assert_notice()
    refute_received {:subscribe, _, _}
  end
end
