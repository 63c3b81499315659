defmodule Beamgate.Service.Runtime.Batch do
  @moduledoc false
  # Decides when a stream's producer may run ahead of its relay, so that several items share a write to the link (E-7601).
  #
  # The relay gives the producer a lead: a number of bytes that it may hand over without waiting for an answer. The
  # producer's mailbox belongs to the application, so the relay withdraws a lead by an atomic flag, not by a message.

  alias Beamgate.Service.Runtime.Credit

  @lead_bytes 16_384
  # An encoder may be slow, and no item may wait for a later one. So only a stream whose items need none has batches.
  @plain_items_before_batches 32
  # In batches, one item in so many is searched for structs.
  @search_interval 16

  @typedoc "The relay's state. `plain` counts the latest items that have needed no encoder, and then the batched ones."
  @type t :: {plain :: non_neg_integer(), withdrawn :: :atomics.atomics_ref() | nil}
  @typedoc "The producer's state."
  @type lead :: :none | {bytes :: integer(), withdrawn :: :atomics.atomics_ref()}

  @doc "Returns the state of a stream that has sent nothing."
  @spec new() :: t()
  def new, do: {0, nil}

  @doc "Notes whether a lone item has gone as it was. Most subscriptions never get so far that they need the flag."
  @spec note(t(), is_plain :: boolean()) :: t()
  def note({_, withdrawn}, false), do: {0, withdrawn}
  def note({plain, nil}, true) when plain + 1 == @plain_items_before_batches, do: {plain + 1, :atomics.new(1, [])}
  def note({plain, withdrawn}, true) when plain < @plain_items_before_batches, do: {plain + 1, withdrawn}
  def note(batch, true), do: batch

  @doc "Decides whether an item may join a batch. `encoder` is the gateway's module, which may not be loaded yet."
  @spec admit(t(), term(), {module(), term()} | nil) :: {:joins | :alone, t()}
  def admit({plain, withdrawn} = batch, item, encoder) do
    cond do
      not allowed?(batch) -> {:alone, batch}
      rem(plain, @search_interval) == 0 and has_structs?(item, encoder) -> {:alone, {0, withdrawn}}
      true -> {:joins, {plain + 1, withdrawn}}
    end
  end

  @spec has_structs?(term(), {module(), term()} | nil) :: boolean()
  defp has_structs?(_, nil), do: false
  defp has_structs?(item, {module, _}), do: :erlang.module_loaded(module) and module.has_structs(item)

  @spec allowed?(t()) :: boolean()
  defp allowed?({plain, _}), do: plain >= @plain_items_before_batches

  @doc "Returns the producer's next lead. It is a part of the credit, so the gateway gets no more than without batches."
  @spec lead(t(), Credit.t()) :: lead()
  def lead(batch, credit), do: if(allowed?(batch), do: {Credit.cap(credit, @lead_bytes), elem(batch, 1)}, else: :none)

  @doc "Makes the producer wait for an answer to its next item."
  @spec withdraw_lead(t()) :: :ok
  def withdraw_lead({_, withdrawn}) when withdrawn != nil, do: :atomics.put(withdrawn, 1, 1)
  def withdraw_lead(_), do: :ok

  @doc "Returns the item's cost and the rest of the lead, or `:wait` if the lead does not cover the item."
  @spec take(lead(), term()) :: {pos_integer(), lead()} | :wait
  def take(:none, _), do: :wait

  def take({left, withdrawn}, item) do
    bytes = Credit.cost(item)
    if bytes < left and :atomics.get(withdrawn, 1) == 0, do: {bytes, {left - bytes, withdrawn}}, else: :wait
  end
end
