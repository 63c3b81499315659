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

  defp select(%{} = record, fields, path, as_text) do
    if map_of_records?(record, fields),
      do: fail(path, "it has a map of records in place of a record. Return a list"),
      else: :maps.from_list(pairs(record, fields, path, as_text))
  end

  defp select([_ | _] = items, fields, path, as_text), do: select_items(items, fields, path, as_text, [])
  defp select(tuple, _, path, _) when is_tuple(tuple), do: fail(path, "it has a tuple. Return a map in its place")
  defp select(without_fields, _, _, _), do: without_fields

  # A deep stack would make each garbage collection of a long list slower.
  @spec select_items(term(), t(), path(), ScalarText.modules(), [term()]) :: maybe_improper_list()
  defp select_items([item | items], fields, path, as_text, done),
    do: select_items(items, fields, path, as_text, [select(item, fields, path, as_text) | done])

  defp select_items(tail, fields, path, as_text, done), do: :lists.reverse(done, select(tail, fields, path, as_text))

  # The keys of such a map, as of `Enum.group_by/2`, may be users' text. One that equals a name would send its records whole.
  @spec map_of_records?(map(), t()) :: boolean()
  defp map_of_records?(struct, _) when is_struct(struct), do: false

  defp map_of_records?(map, fields) do
    has_own_field = Enum.any?(fields, fn {name, _} -> is_map_key(map, name) end)
    not has_own_field and only_records?(Map.values(map), fields)
  end

  @spec only_records?([term()], t()) :: boolean()
  defp only_records?(values, fields) do
    present = Enum.reject(values, &(&1 in [nil, [], %{}, MapSet.new()]))
    present != [] and Enum.all?(present, &has_record?(&1, fields))
  end

  # A record is known by one of the selected names.
  @spec has_record?(term(), t()) :: boolean()
  defp has_record?([item | items], fields), do: has_record?(item, fields) or has_record?(items, fields)
  defp has_record?(set, fields) when is_struct(set, MapSet), do: has_record?(Enum.to_list(set), fields)

  defp has_record?(%{} = map, fields) do
    Enum.any?(fields, fn {name, _} -> is_map_key(map, name) or is_map_key(map, Atom.to_string(name)) end) or
      map_of_records?(map, fields)
  end

  defp has_record?(_, _), do: false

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
