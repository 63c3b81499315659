# The service of order.test.js. A table stands for the database.
defmodule Sheet do
  @moduledoc false
  use Beamgate.Service, name: "sheet", timeout: 60_000

  def open_gate, do: :ets.insert(__MODULE__, {:gate})
  def subscribe, do: :ok
  def mask(_request, _config, response), do: %{response | result: Map.delete(response.result, :salary)}

  @spec save(String.t(), integer(), non_neg_integer()) :: :ok
  @expose allow: :anyone
  def save(cell, value, ms) do
    Process.sleep(ms)
    :ets.insert(__MODULE__, {cell, value})
    :ok
  end

  @spec save_at_gate(String.t(), integer()) :: :ok
  @expose allow: :anyone, read_only: false
  def save_at_gate(cell, value) do
    if :ets.take(__MODULE__, :gate) == [],
      do: with(:ok <- Process.sleep(5), do: save_at_gate(cell, value)),
      else: save(cell, value, 0)
  end

  @spec read(String.t()) :: {:ok, integer()} | :error
  @expose allow: :anyone, read_only: true
  def read(cell), do: Map.fetch(Map.new(:ets.lookup(__MODULE__, cell)), cell)

  @spec read_at_gate(String.t()) :: :ok
  @expose allow: :anyone, read_only: true
  def read_at_gate(cell), do: save_at_gate(cell, 0)

  @spec row(non_neg_integer()) :: non_neg_integer()
  @expose allow: :anyone, live: {__MODULE__, :subscribe}
  def row(ms), do: with(:ok <- Process.sleep(ms), do: ms)

  @spec note(String.t()) :: :ok
  @expose allow: :anyone, response_type: :none
  def note(text), do: save("note", byte_size(text), 0)

  @spec rate(%{stars: 1..5}) :: :ok
  @expose allow: :anyone, response_type: :none
  def rate(review), do: save("stars", review.stars, 0)

  @spec plan(%{due: Date.t()}) :: :ok
  @expose allow: :anyone, response_type: :none
  def plan(task), do: save("day", task.due.day, 0)

  @spec staff(boolean()) :: map() | [map()]
  @expose allow: :anyone, after_execute: {__MODULE__, :mask}
  def staff(as_list), do: if(as_list, do: [%{name: "Ada", salary: 9}], else: %{name: "Ada", salary: 9})
end
