defmodule Beamgate.Service.Runtime.Selection do
  @moduledoc false
  # Applies the option `fields` to a result (F-210).

  alias Beamgate.Service.Runtime.ScalarText

  @typedoc "Each field has `nil` if its value is taken as it is, or the selection of its own fields."
  @type t :: [{atom(), t() | nil}]
  @typedoc "Whether dates and decimals become the text that the gateway would write, or stay for a hook."
  @type scalars :: :text | :structs
  @typedoc "The path is for gateways that log only a term's atoms."
  @type failure :: {:"$unsendable", path :: [atom()], String.t()}

  # The innermost field comes first.
  @typep path :: [atom()]

  @doc """
  Calls `function`, and selects from what it returns or throws. A failure is returned as a tuple that is no error, since
  gateways may repeat a call after an error or an exception.
  """
  @spec result((() -> term()), t(), scalars()) :: term() | failure()
  def result(function, fields, scalars) do
    case outcome(function) do
      {:ok, value} -> try_select(value, fields, scalars)
      error when is_tuple(error) -> error
      value -> with({:ok, selected} <- try_select(value, fields, scalars), do: selected)
    end
  end

  @doc "Selects from an item of a stream, or raises."
  @spec item!(term(), t()) :: term()
  def item!(item, fields) do
    case try_select(item, fields, :text) do
      {:ok, selected} -> selected
      {:"$unsendable", _, text} -> raise text
    end
  end

  @spec outcome((() -> term())) :: term()
  defp outcome(function) do
    function.()
  catch
    thrown -> thrown
  end

  @spec try_select(term(), t(), scalars()) :: {:ok, term()} | failure()
  defp try_select(value, fields, scalars) do
    {:ok, select(value, fields, [], if(scalars == :text, do: ScalarText.modules(), else: %{}))}
  catch
    {path, reason} ->
      place = if path == [], do: "fields", else: Enum.join(path, ".")
      {:"$unsendable", path, "cannot select #{place}: #{reason}"}
  end

  @spec select(term(), t() | nil, path(), ScalarText.modules()) :: term()
  defp select(%{__struct__: Ecto.Association.NotLoaded}, _, path, _),
    do: fail(path, "the association is not loaded. Preload it")

  defp select(%module{} = scalar, nil, _, as_text) when is_map_key(as_text, module), do: ScalarText.convert(scalar)
  defp select(value, nil, _, _), do: value

  defp select(set, fields, path, as_text) when is_struct(set, MapSet),
    do: select(Enum.to_list(set), fields, path, as_text)

  defp select(%{} = record, fields, path, as_text), do: :maps.from_list(pairs(record, fields, path, as_text))

  defp select([item | items], fields, path, as_text),
    do: [select(item, fields, path, as_text) | select(items, fields, path, as_text)]

  defp select(tuple, _, path, _) when is_tuple(tuple), do: fail(path, "it has a tuple. Return a map in its place")
  defp select(without_fields, _, _, _), do: without_fields

  @spec pairs(map(), t(), path(), ScalarText.modules()) :: [{atom(), term()}]
  defp pairs(_, [], _, _), do: []

  defp pairs(record, [{name, inner} | fields], path, as_text) do
    case fetch(record, name, path) do
      {:ok, value} -> [{name, select(value, inner, [name | path], as_text)} | pairs(record, fields, path, as_text)]
      :error -> pairs(record, fields, path, as_text)
    end
  end

  # A plain map may have optional keys, and that of a JSON column has strings.
  @compile {:inline, fetch: 3}
  @spec fetch(map(), atom(), path()) :: {:ok, term()} | :error
  defp fetch(record, name, path) do
    case record do
      %{^name => value} -> {:ok, value}
      %module{} -> fail([name | path], "%#{inspect(module)}{} has no such field")
      _ -> Map.fetch(record, Atom.to_string(name))
    end
  end

  @dialyzer {:no_return, fail: 2}
  @spec fail(path(), String.t()) :: no_return()
  defp fail(path, reason), do: throw({Enum.reverse(path), reason})
end
