defmodule Beamgate.Gen.Getter do
  @moduledoc false
  # Tells whether a context's getter can refuse a record because of the scope (F-7307). A getter that only logs the
  # scope, and leaves the check to its controller, returns anybody's record.

  import Beamgate.Gen.DebugInfo, only: [derived: 2, mentions?: 2]

  alias Beamgate.Gen.{DebugInfo, EctoCalls, ScopeFilter}

  @reads [:get, :get!, :get_by, :get_by!, :one, :one!]

  @doc """
  Tells whether a clause of the module loads the record itself, and either filters each of its queries by the scope,
  or raises after a condition that concerns both the scope and the record.
  """
  @spec checks_scope?(module(), DebugInfo.clause()) :: boolean()
  def checks_scope?(module, {_, [scope, id | _], _, body}) do
    clause = ScopeFilter.new(module, scope, Macro.postwalk(body, &without_preload/1))
    queries = Enum.filter(clause.expressions, &query?/1)
    unfiltered = Enum.reject(queries, &ScopeFilter.filtered_read?(&1, clause))
    from_id = derived(id, clause.expressions)
    # What such a query finds, or does not find, says nothing about the caller.
    blind = Macro.prewalk(clause.body, &if(&1 in unfiltered and mentions?(&1, from_id), do: id, else: &1))
    queries != [] and (unfiltered == [] or raises_for_stranger?(blind, scope, id))
  end

  @spec raises_for_stranger?(Macro.t(), Macro.t(), Macro.t()) :: boolean()
  defp raises_for_stranger?(body, scope, id) do
    expressions = Enum.to_list(Macro.prewalker(body))
    [from_scope, from_id] = for parameter <- [scope, id], do: derived(parameter, expressions)
    conditions = for code <- expressions, raises?(code), condition <- conditions(code), do: condition
    Enum.any?(conditions, &(mentions?(&1, from_scope) and mentions?(&1, from_id)))
  end

  # A preload that uses the scope narrows only the record's associations.
  @spec without_preload(Macro.t()) :: Macro.t()
  defp without_preload({{:., _, [_repo, :preload]}, _, [record | _]}), do: record
  defp without_preload(code), do: code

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
