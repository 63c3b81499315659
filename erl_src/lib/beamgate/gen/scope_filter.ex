defmodule Beamgate.Gen.ScopeFilter do
  @moduledoc false
  # Tells whether the scope decides which rows a read of a Repo finds (F-7307). A query may also use the scope in a
  # `select`, a left join or an option, and then still finds anybody's record.
  #
  # The code comes from debug info, where Ecto's macros have become structs and calls of its builders.

  alias Beamgate.Gen.DebugInfo

  @enforce_keys [:module, :body, :expressions, :from_scope, :entered]
  defstruct @enforce_keys

  @typedoc "A clause's code, its variables that come from the scope, and the functions that have led to it."
  @type t :: %__MODULE__{
          module: module(),
          body: Macro.t(),
          expressions: [Macro.t()],
          from_scope: [DebugInfo.variable()],
          entered: [mfa()]
        }

  @doc "Describes a clause of the module, in which the patterns `scope` hold the scope or a part of it."
  @spec new(module(), Macro.t(), Macro.t()) :: t()
  def new(module, scope, body) do
    body = Macro.prewalk(body, &without_counts/1)
    expressions = Enum.to_list(Macro.prewalker(body))
    from_scope = DebugInfo.derived(scope, expressions)
    %__MODULE__{module: module, body: body, expressions: expressions, from_scope: from_scope, entered: []}
  end

  # A condition names its own query to number a binding, and would so seem to use all that this query uses.
  @spec without_counts(Macro.t()) :: Macro.t()
  defp without_counts({{:., _, [Ecto.Query.Builder, name]}, _, _}) when name in [:count_alias!, :count_binds], do: 0
  defp without_counts(code), do: code

  @doc "Takes a call of a Repo's `get`, `get_by` or `one` in that clause."
  @spec filtered_read?(Macro.t(), t()) :: boolean()
  def filtered_read?({{:., _, [_repo, name]}, _, [query | rest]}, clause) do
    {keys, options} = Enum.split(rest, if(name in [:one, :one!], do: 0, else: 1))
    prefixes = for list when is_list(list) <- options, {:prefix, prefix} <- list, do: prefix
    uses_scope?([keys, prefixes], clause) or filters?(query, clause)
  end

  # Follows only the query itself, since a subquery in its `select` or `preload` has filters of its own.
  @spec filters?(Macro.t(), t()) :: boolean()
  defp filters?({:%, _, [struct, {:%{}, _, fields}]}, clause), do: part_filters?(struct, fields, clause)
  defp filters?({:%{}, _, fields}, clause), do: part_filters?(field(fields, :__struct__), fields, clause)
  defp filters?({:__block__, _, expressions}, clause), do: filters?(List.last(expressions), clause)
  defp filters?({:=, _, [_pattern, value]}, clause), do: filters?(value, clause)
  defp filters?({:->, _, [_head, body]}, clause), do: filters?(body, clause)

  defp filters?({kind, _, parts}, clause) when kind in [:case, :cond] and is_list(parts),
    do: Enum.any?(List.last(parts)[:do], &filters?(&1, clause))

  defp filters?({{:., _, [module, name]}, _, arguments}, clause) when is_atom(module) do
    if String.starts_with?(inspect(module), "Ecto.") or module == Ecto,
      do: uses_scope?(conditions({module, name}, arguments), clause) or Enum.any?(arguments, &filters?(&1, clause)),
      else: function_filters?(module, name, arguments, clause)
  end

  defp filters?({name, _, arguments}, clause) when is_atom(name) and is_list(arguments),
    do: not DebugInfo.syntax?(name, length(arguments)) and function_filters?(clause.module, name, arguments, clause)

  defp filters?({name, _, context} = variable, clause) when is_atom(name) and is_atom(context) do
    values =
      for {:=, _, [{^name, _, _} = target, value]} <- clause.expressions,
          DebugInfo.variables(target) == DebugInfo.variables(variable),
          do: value

    Enum.any?(values, &filters?(&1, clause))
  end

  defp filters?(_code, _clause), do: false

  @spec part_filters?(Macro.t(), [Macro.t()], t()) :: boolean()
  defp part_filters?(Ecto.Query, fields, clause) do
    parts = Enum.flat_map([:from, :wheres, :joins], &List.wrap(field(fields, &1)))
    uses_scope?(field(fields, :prefix), clause) or Enum.any?(parts, &filters?(&1, clause))
  end

  defp part_filters?(Ecto.Query.FromExpr, fields, clause),
    do: uses_scope?(field(fields, :prefix), clause) or filters?(field(fields, :source), clause)

  defp part_filters?(Ecto.Query.BooleanExpr, fields, clause),
    do: field(fields, :op) == :and and uses_scope?(values(fields, [:params, :subqueries]), clause)

  defp part_filters?(Ecto.Query.JoinExpr, fields, clause),
    do: inner?(fields) and uses_scope?(values(fields, [:on, :params, :source, :prefix]), clause)

  defp part_filters?(_struct, _fields, _clause), do: false

  # Returns the arguments by which one of Ecto's functions narrows a query.
  @spec conditions({module(), atom()}, [Macro.t()]) :: Macro.t()
  defp conditions({Ecto.Query.Builder.Filter, :filter!}, [_kind, :and, _query, condition | _]), do: condition
  defp conditions({Ecto.Query.Builder.From, :apply}, [_query, _binds, _as, prefix | _]), do: prefix
  defp conditions({Ecto.Query, :put_query_prefix}, [_query, prefix]), do: prefix
  defp conditions({Ecto, :assoc}, [owner | _]), do: owner

  defp conditions({Ecto.Query.Builder.Join, :join!}, [_query, {:%, _, [_, {:%{}, _, join}]}, condition | _]),
    do: if(inner?(join), do: condition)

  defp conditions(_function, _arguments), do: nil

  # A function that takes a filtered query first is trusted to keep the filter.
  @spec function_filters?(module(), atom(), [Macro.t()], t()) :: boolean()
  defp function_filters?(module, name, arguments, caller) do
    {_, _, arity} = function = {module, name, length(arguments)}
    enters = function not in caller.entered and uses_scope?(arguments, caller)
    clauses = for true <- [enters], {{^name, ^arity}, _, _, all} <- DebugInfo.definitions(module), one <- all, do: one

    filters?(List.first(arguments), caller) or
      Enum.any?(clauses, fn {_, parameters, _, body} ->
        scope =
          for {parameter, argument} <- Enum.zip(parameters, arguments), uses_scope?(argument, caller), do: parameter

        clause = %{new(module, scope, body) | entered: [function | caller.entered]}
        filters?(clause.body, clause)
      end)
  end

  @spec inner?([Macro.t()]) :: boolean()
  defp inner?(join), do: field(join, :qual) in [:inner, :inner_lateral]

  @spec uses_scope?(Macro.t(), t()) :: boolean()
  defp uses_scope?(code, clause), do: DebugInfo.mentions?(code, clause.from_scope)

  # The fields of an updated map are no keyword list.
  @spec values([Macro.t()], [atom()]) :: [Macro.t()]
  defp values(fields, keys), do: for({key, value} <- fields, key in keys, do: value)

  @spec field([Macro.t()], atom()) :: Macro.t()
  defp field(fields, key), do: List.first(values(fields, [key]))
end
