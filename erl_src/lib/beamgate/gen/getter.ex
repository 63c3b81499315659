defmodule Beamgate.Gen.Getter do
  @moduledoc false
  # Tells whether a context's getter can refuse a record because of the scope (F-7307). A getter that only logs the
  # scope, and leaves the check to its controller, returns anybody's record.

  alias Beamgate.Gen.{DebugInfo, EctoCalls}

  @reads [:get, :get!, :get_by, :get_by!, :one, :one!]

  @doc """
  Tells whether a clause loads the record itself, and either gives the scope to each of its queries, or raises after
  a condition that concerns both the scope and the record.
  """
  @spec checks_scope?(DebugInfo.clause()) :: boolean()
  def checks_scope?({_, [scope, id | _], _, body}) do
    expressions = body |> Macro.postwalk(&without_preload/1) |> Macro.prewalker() |> Enum.to_list()
    [from_scope, from_id] = for parameter <- [scope, id], do: derived(parameter, expressions)
    queries = Enum.filter(expressions, &query?/1)
    conditions = for code <- expressions, raises?(code), condition <- conditions(code), do: condition

    filters_by_scope = Enum.all?(queries, &mentions?(&1, from_scope))
    raises_for_stranger = Enum.any?(conditions, &(mentions?(&1, from_scope) and mentions?(&1, from_id)))
    queries != [] and (filters_by_scope or raises_for_stranger)
  end

  # A preload that uses the scope narrows only the record's associations.
  @spec without_preload(Macro.t()) :: Macro.t()
  defp without_preload({{:., _, [_repo, :preload]}, _, [record | _]}), do: record
  defp without_preload(code), do: code

  # Returns the parameter's variables, and those that are assigned from them, as a query or a record is.
  @spec derived(Macro.t(), [Macro.t()]) :: [DebugInfo.variable()]
  defp derived(parameter, expressions) do
    for {operator, _, [pattern, value]} when operator in [:=, :<-] <- expressions,
        reduce: DebugInfo.variables(parameter) do
      variables -> if mentions?(value, variables), do: DebugInfo.variables(pattern) ++ variables, else: variables
    end
  end

  @spec mentions?(Macro.t(), [DebugInfo.variable()]) :: boolean()
  defp mentions?(code, variables), do: Enum.any?(DebugInfo.variables(code), &(&1 in variables))

  @spec query?(Macro.t()) :: boolean()
  defp query?({{:., _, [module, name]}, _, _}) when is_atom(module) and name in @reads, do: EctoCalls.repo?(module)
  defp query?(_code), do: false

  # `raise` builds its exception with a call. The error that `and` has for a value that is no boolean is a tuple.
  @spec raises?(Macro.t()) :: boolean()
  defp raises?(code),
    do: Enum.any?(Macro.prewalker(code), &match?({{:., _, [:erlang, :error]}, _, [{{:., _, _}, _, _} | _]}, &1))

  # Returns what chooses among the code's branches. The compiler has turned `if`, `unless` and `||` into `case`.
  @spec conditions(Macro.t()) :: [Macro.t()]
  defp conditions({:case, _, [value, [do: clauses]]}), do: for({:->, _, [head, _]} <- clauses, do: [value | head])
  defp conditions({:cond, _, [[do: clauses]]}), do: for({:->, _, [head, _]} <- clauses, do: head)
  defp conditions({:with, _, steps}) when is_list(steps), do: for({:<-, _, _} = step <- steps, do: step)
  defp conditions(_code), do: []
end
