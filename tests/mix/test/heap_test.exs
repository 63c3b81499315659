# The slots belong to the whole node, so no other test may run meanwhile.
defmodule HeapTest do
  use ExUnit.Case

  @wait_ms 60_000

  # Starts a call of a function with `fields`, which waits until it is told how to end.
  defp start_calls(count, options \\ []) do
    {:ok, [%{mfa: {Blog, posts, []}} | _]} = Blog.get_config()
    test = self()

    Blog.prepare(fn ->
      send(test, {:waits, self()})
      receive do: (ending -> ending.())
    end)

    for _ <- 1..count do
      {call, _} = Process.spawn(fn -> apply(Blog, posts, [%{}]) end, [:monitor | options])
      assert_receive {:waits, ^call}, @wait_ms
      call
    end
  end

  defp finish(calls, ending) do
    for call <- calls, uniq: true do
      send(call, ending)
      assert_receive {:DOWN, _, _, ^call, reason}, @wait_ms
      reason
    end
  end

  defp large(calls), do: Enum.count(calls, &(elem(Process.info(&1, :heap_size), 1) > 10_000))

  test "F-7601: only few waiting calls have a large heap, and each end gives it to another" do
    for ending <- [fn -> nil end, fn -> exit(:failed) end, fn -> nil end] do
      calls = start_calls(1000)
      assert large(calls) in 32..64
      finish(calls, ending)
    end
  end

  test "F-7602: a function without fields has a large heap only for some calls after one that has needed it" do
    {:ok, configs} = Blog.get_config()
    %{mfa: {Blog, whole, []}} = Enum.find(configs, &(&1.request_type == "whole"))

    starts_large? = fn items ->
      Blog.prepare(fn -> {Process.info(self(), :heap_size), Enum.to_list(1..items)} end)
      {{:heap_size, words}, _} = Task.await(Task.async(fn -> apply(Blog, whole, [%{}]) end), @wait_ms)
      words > 10_000
    end

    for _ <- 1..40, do: starts_large?.(1)
    refute starts_large?.(5000)
    later = for _ <- 1..40, do: starts_large?.(1)
    # A call that another test has killed still holds its slot.
    assert Enum.count(later, & &1) in 16..32
    refute Enum.any?(Enum.drop(later, 32))
  end

  test "F-7602: a function without fields that limits its heap never starts with a large one" do
    {:ok, configs} = Blog.get_config()
    %{mfa: {Blog, whole, []}} = Enum.find(configs, &(&1.request_type == "whole"))
    call = fn -> Task.await(Task.async(fn -> apply(Blog, whole, [%{}]) end), @wait_ms) end
    Blog.prepare(fn -> nil end)
    for _ <- 1..40, do: call.()

    Blog.prepare(fn ->
      Process.flag(:max_heap_size, 1_000_000)
      {Process.info(self(), :heap_size), Enum.to_list(1..5000)}
    end)

    for _ <- 1..5, do: assert(match?({{:heap_size, words}, _} when words < 10_000, call.()))
  end

  test "F-7601: a process with a heap limit keeps its heap, and a function may set a small limit" do
    limited = start_calls(20, max_heap_size: 10_000)
    assert large(limited) == 0
    assert finish(limited, fn -> nil end) == [:normal]
    assert finish(start_calls(20), fn -> Process.flag(:max_heap_size, 5000) && nil end) == [:normal]
  end
end
