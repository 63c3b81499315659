defmodule Beamgate.Service.Runtime.Selection do
  @moduledoc false
  # Applies the option `fields` to a result (F-210).

  alias Beamgate.Service.Runtime.{ResultTypes, ScalarText}

  @typedoc "Each field has `nil` if its value is taken as it is, or the selection of its own fields."
  @type t :: [{atom(), t() | nil}]
  @typedoc "Whether dates and decimals become the text that the gateway would write, or stay for a hook."
  @type scalars :: :text | :structs
  @typedoc "The path is for gateways that log only a term's atoms."
  @type failure :: {:"$unsendable", path :: [atom()], String.t()}

  # The innermost field comes first. A struct's field is followed by the struct's module.
  @typep path :: [atom() | {:struct, module()}]

  @scalars [Date, DateTime, Decimal, NaiveDateTime, Time]

  @doc """
  Calls `function`, and selects from what it returns or throws. A failure is returned as a tuple that is no error, since
  gateways may repeat a call after an error or an exception.
  """
  @spec result((() -> term()), t(), scalars()) :: term() | failure()
  def result(function, fields, scalars) do
    case outcome(function) do
      {:ok, value} -> try_select(value, fields, scalars)
      error when elem(error, 0) in [:error, :EXIT, :badrpc] -> error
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

  # A record that has just been inserted may have a date in its JSON, where a loaded one has a text without fields.
  defp select(%module{} = record, fields, path, as_text) do
    if module in @scalars and in_column?(Enum.drop(path, 1)),
      do: select(record, nil, path, as_text),
      else: :maps.from_list(pairs(record, fields, [{:struct, module} | path], as_text))
  end

  defp select(%{} = record, fields, path, as_text), do: :maps.from_list(pairs(record, fields, path, as_text))
  defp select([_ | _] = items, fields, path, as_text), do: select_items(items, fields, path, as_text, [])
  defp select(tuple, _, path, _) when is_tuple(tuple), do: fail(path, "it has a tuple. Return a map in its place")
  defp select(without_fields, _, _, _), do: without_fields

  # A deep stack would make each garbage collection of a long list slower.
  @spec select_items(term(), t(), path(), ScalarText.modules(), [term()]) :: maybe_improper_list()
  defp select_items([item | items], fields, path, as_text, done),
    do: select_items(items, fields, path, as_text, [select(item, fields, path, as_text) | done])

  defp select_items(tail, fields, path, as_text, done), do: :lists.reverse(done, select(tail, fields, path, as_text))

  @spec pairs(map(), t(), path(), ScalarText.modules()) :: [{atom(), term()}]
  defp pairs(_, [], _, _), do: []

  defp pairs(record, [{name, inner} | fields], path, as_text) do
    case fetch(record, name, inner, path) do
      {:ok, value} -> [{name, select(value, inner, [name | path], as_text)} | pairs(record, fields, path, as_text)]
      :error -> pairs(record, fields, path, as_text)
    end
  end

  # A plain map may have optional keys, and that of a JSON column has strings.
  @compile {:inline, fetch: 4}
  @spec fetch(map(), atom(), t() | nil, path()) :: {:ok, term()} | :error
  defp fetch(record, name, inner, path) do
    case record do
      %{^name => value} -> {:ok, value}
      %module{} -> fail([name | path], "%#{inspect(module)}{} has no such field")
      _ -> fetch_by_string(record, name, inner, path)
    end
  end

  # A string key may be a user's text, as after `Enum.group_by/2`. So it sends a map whole only inside a column.
  @spec fetch_by_string(map(), atom(), t() | nil, path()) :: {:ok, term()} | :error
  defp fetch_by_string(map, name, inner, path) do
    with {:ok, value} <- Map.fetch(map, Atom.to_string(name)) do
      if inner == nil and has_fields?(value) and not in_column?(path),
        do: fail([name | path], "a map under a string key needs a list of its own fields"),
        else: {:ok, value}
    end
  end

  @spec in_column?(path()) :: boolean()
  defp in_column?([name, {:struct, module} | path]),
    do: ResultTypes.column_type(module, name) != nil or in_column?(path)

  defp in_column?([_ | path]), do: in_column?(path)
  defp in_column?([]), do: false

  @spec has_fields?(term()) :: boolean()
  defp has_fields?([item | items]), do: has_fields?(item) or has_fields?(items)
  defp has_fields?(set) when is_struct(set, MapSet), do: has_fields?(Enum.to_list(set))
  defp has_fields?(%module{}), do: module not in @scalars
  defp has_fields?(value), do: is_map(value) and map_size(value) > 0

  @dialyzer {:no_return, fail: 2}
  @spec fail(path(), String.t()) :: no_return()
  defp fail(path, reason), do: throw({for(name when is_atom(name) <- Enum.reverse(path), do: name), reason})
end
