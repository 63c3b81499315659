defmodule Beamgate.Service.Runtime.Items do
  @moduledoc false
  # Changes each item of a stream in its producer, for `fields` or the stream's own `result_encoder` (F-213).

  @doc "Takes what a stream's function has returned. An error stays as it is."
  @spec map(term(), (term() -> term())) :: term()
  def map({:ok, items}, change), do: Stream.map(items, change)
  def map(error, _) when elem(error, 0) in [:error, :EXIT, :badrpc], do: error
  def map(tuple, _) when is_tuple(tuple), do: {:"$unsendable", [], "a stream cannot be a tuple. Return {:ok, items}"}
  def map(items, change), do: Stream.map(items, change)

  @doc "Applies an encoder, or raises. The exception has no value, since a gateway may show it to the client."
  @spec encode!(term(), {module(), atom()} | {module(), atom(), [term()]}) :: term()
  def encode!(item, {module, function}), do: encode!(item, {module, function, []})

  def encode!(item, {module, function, args}) do
    apply(module, function, [item | args])
  catch
    kind, reason ->
      cause = if kind == :error, do: inspect(Exception.normalize(kind, reason).__struct__), else: kind
      reraise("result encoding failed: #{cause}", Enum.map(__STACKTRACE__, &without_arguments/1))
  else
    {:ok, encoded} -> encoded
    {:error, _} -> raise "result encoding failed: #{inspect(module)}.#{function} has returned an error"
    encoded -> encoded
  end

  @spec without_arguments(Exception.stacktrace_entry()) :: Exception.stacktrace_entry()
  defp without_arguments({module, function, args, place}) when is_list(args),
    do: {module, function, length(args), Keyword.take(place, [:file, :line])}

  defp without_arguments(entry), do: entry
end
