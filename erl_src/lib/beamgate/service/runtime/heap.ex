defmodule Beamgate.Service.Runtime.Heap do
  @moduledoc false
  # Lets a call with `fields` start with a heap that holds a page of records (F-7601). A new process would otherwise
  # collect its garbage about ten times while its heap grows. Such a heap would slow a small call down, so a function
  # without `fields` gets it only for some calls after one that has needed it (F-7602).
  #
  # Thousands of calls may wait in their functions, so only a call that finds its slot free gets such a heap. A slot
  # holds the time at which it is free again, since a killed call cannot give it back.

  @words 17_731
  @slots 64
  @lease_s 600
  @free 0
  @needy_words 8000
  @calls_with_room 32
  @counters 1024

  @doc "Calls `function` in this process. `key` stands for the exposed function, and another may have the same."
  @spec with_room_if_needed(non_neg_integer(), (() -> result)) :: result when result: var
  def with_room_if_needed(key, function) do
    {calls_left, index} = {atomics(:calls_left, @counters), rem(key, @counters) + 1}

    if :atomics.get(calls_left, index) > 0 do
      :atomics.sub(calls_left, index, 1)
      with_room(function)
    else
      result = function.()
      {_, words} = :erlang.process_info(self(), :total_heap_size)
      if words > @needy_words and unlimited?(), do: :atomics.put(calls_left, index, @calls_with_room)
      result
    end
  end

  @doc "Calls `function` in this process, with a larger heap if few other calls have one."
  @spec with_room((() -> result)) :: result when result: var
  def with_room(function) do
    {slots, slot, now_s} = {atomics(:slots, @slots), :erlang.phash2(self(), @slots) + 1, :os.system_time(:second)}
    {free_at, lease_end} = {:atomics.get(slots, slot), now_s + @lease_s}

    if free_at < now_s and may_grow?() and :atomics.compare_exchange(slots, slot, free_at, lease_end) == :ok do
      try do
        grow()
        function.()
      after
        :atomics.compare_exchange(slots, slot, lease_end, @free)
      end
    else
      function.()
    end
  end

  # The Elixir gateway may call a function of its own node in a process that is already large.
  @spec may_grow?() :: boolean()
  defp may_grow? do
    {_, words} = :erlang.process_info(self(), :total_heap_size)
    words < @words and unlimited?()
  end

  # A function that limits its own heap would be killed by the larger one.
  @spec unlimited?() :: boolean()
  defp unlimited?, do: match?({_, %{size: 0}}, Process.info(self(), :max_heap_size))

  # The flag is restored at once, so that the function does not see it, and a later collection may shrink the heap.
  @spec grow() :: term()
  defp grow do
    usual = Process.flag(:min_heap_size, @words)
    :erlang.garbage_collect()
    Process.flag(:min_heap_size, usual)
  end

  @spec atomics(atom(), pos_integer()) :: :atomics.atomics_ref()
  defp atomics(name, count) do
    with nil <- :persistent_term.get({__MODULE__, name}, nil),
         do: tap(:atomics.new(count, []), &:persistent_term.put({__MODULE__, name}, &1))
  end
end
