defmodule Beamgate.Gen.Getter do
  @moduledoc false
  # Tells whether a context's getter can refuse a record because of the scope (F-7307). A getter that only logs the
  # scope, and leaves the check to its controller, returns anybody's record.

  alias Beamgate.Gen.{DebugInfo, EctoCalls}

  @reads [:get, :get!, :get_by, :get_by!, :one, :one!]

  @doc "Tells whether a clause gives its first argument to each of its queries, or raises depending on that argument."
  @spec checks_scope?(DebugInfo.clause()) :: boolean()
  def checks_scope?({_, [scope | _], _, body}) do
    expressions = Enum.to_list(Macro.prewalker(body))
    from_scope = Enum.reduce(expressions, DebugInfo.variables(scope), &follow_assignment/2)
    queries = Enum.filter(expressions, &query?/1)
    filters_by_scope = queries != [] and Enum.all?(queries, &mentions?(&1, from_scope))
    raises_by_scope = Enum.any?(expressions, &(branch_raises?(&1) and mentions?(conditions(&1), from_scope)))
    filters_by_scope or raises_by_scope
  end

  # After `query = where(Post, user_id: ^scope.user.id)`, the query stands for the scope too.
  @spec follow_assignment(Macro.t(), [DebugInfo.variable()]) :: [DebugInfo.variable()]
  defp follow_assignment({:=, _, [pattern, value]}, variables),
    do: if(mentions?(value, variables), do: DebugInfo.variables(pattern) ++ variables, else: variables)

  defp follow_assignment(_code, variables), do: variables

  @spec mentions?(Macro.t(), [DebugInfo.variable()]) :: boolean()
  defp mentions?(code, variables), do: Enum.any?(DebugInfo.variables(code), &(&1 in variables))

  @spec query?(Macro.t()) :: boolean()
  defp query?({{:., _, [module, name]}, _, _}) when is_atom(module) and name in @reads, do: EctoCalls.repo?(module)
  defp query?(_code), do: false

  # The compiler has turned `if`, `unless` and `||` into `case`.
  @spec branch_raises?(Macro.t()) :: boolean()
  defp branch_raises?({form, _, parts}) when form in [:case, :cond, :with],
    do: Enum.any?(Macro.prewalker(parts), &raise?/1)

  defp branch_raises?(_code), do: false

  # `raise` builds its exception with a call. The error that `and` has for a value that is no boolean is a tuple.
  @spec raise?(Macro.t()) :: boolean()
  defp raise?(code), do: match?({{:., _, [:erlang, :error]}, _, [{{:., _, _}, _, _} | _]}, code)

  # Returns the code without the bodies of its branches.
  @spec conditions(Macro.t()) :: Macro.t()
  defp conditions(code) do
    Macro.prewalk(code, fn
      {:->, _, [head, _body]} -> head
      other -> other
    end)
  end
end
