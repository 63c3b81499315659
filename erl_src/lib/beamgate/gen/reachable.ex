defmodule Beamgate.Gen.Reachable do
  @moduledoc false
  # Searches every function that a context's function calls or captures (F-7302). A changeset can reach any of them in
  # ways that `Beamgate.Gen.AttrsFlow` cannot follow, so the search does not ask where the changeset goes.
  # The same search tells whether a function concerns a schema (F-7306).

  alias Beamgate.Gen.DebugInfo

  @typedoc "Tells whether the search enters a module."
  @type searches :: (module() -> boolean())

  # The clauses of each function that the search has yet to enter. A module is read once, when the search reaches it.
  @typep unseen :: %{module() => %{{atom(), arity()} => [DebugInfo.clause()]}}

  @doc "Returns a function that reads a field `params`, in which a changeset keeps `attrs`, or nil."
  @spec params_reader(mfa(), searches()) :: mfa() | nil
  def params_reader(function, searches?), do: search([function], %{}, searches?, &reads_params?/1)

  @doc "Returns a function that calls `put_assoc` or `put_embed`, or nil."
  @spec replacer(mfa(), searches()) :: mfa() | nil
  def replacer(function, searches?), do: search([function], %{}, searches?, &replaces?/1)

  @doc "Tells whether these functions lead to one that names the module, as a query names its schema."
  @spec names?([mfa()], module(), searches()) :: boolean()
  def names?(functions, module, searches?), do: search(functions, %{}, searches?, &(&1 == module)) != nil

  @spec search([mfa()], unseen(), searches(), (Macro.t() -> boolean())) :: mfa() | nil
  defp search([], _unseen, _searches?, _wanted?), do: nil

  defp search([{module, name, arity} = function | rest], unseen, searches?, wanted?) do
    functions = unseen[module] || if(searches?.(module), do: clauses_by_function(module), else: %{})
    {clauses, others} = Map.pop(functions, {name, arity}, [])
    {code, unseen} = {expressions(clauses), Map.put(unseen, module, others)}

    if Enum.any?(code, wanted?),
      do: function,
      else: search(Enum.flat_map(code, &callees(&1, function)) ++ rest, unseen, searches?, wanted?)
  end

  @spec clauses_by_function(module()) :: %{{atom(), arity()} => [DebugInfo.clause()]}
  defp clauses_by_function(module),
    do: for({function, _, _, clauses} <- DebugInfo.definitions(module), into: %{}, do: {function, clauses})

  @spec expressions([DebugInfo.clause()]) :: [Macro.t()]
  defp expressions(clauses) do
    for {_, patterns, guards, body} <- clauses,
        expression <- [patterns, guards, body] |> Macro.prewalk(&without_keys/1) |> Macro.prewalker(),
        do: expression
  end

  # Other structs have a field `params` too, such as those to which Ecto's queries expand.
  @spec without_keys(Macro.t()) :: Macro.t()
  defp without_keys({:%, _, [struct, {:%{}, _, fields}]}) when is_atom(struct) and struct != Ecto.Changeset,
    do: [struct | fields]

  defp without_keys(code), do: code

  @spec reads_params?(Macro.t()) :: boolean()
  defp reads_params?({:%{}, _, pairs}), do: List.keymember?(pairs, :params, 0)
  defp reads_params?({:., _, [map, :params]}), do: not is_atom(map)
  defp reads_params?({{:., _, [module, _]}, _, arguments}), do: module != Ecto.Changeset and :params in arguments
  defp reads_params?(_), do: false

  @spec replaces?(Macro.t()) :: boolean()
  defp replaces?({:., _, [Ecto.Changeset, name]}), do: name in [:put_assoc, :put_embed]
  defp replaces?(_), do: false

  @spec callees(Macro.t(), caller :: mfa()) :: [mfa()]
  defp callees({:&, _, [{:/, _, [{function, meta, _}, arity]}]}, caller),
    do: callees({function, meta, List.duplicate(nil, arity)}, caller)

  defp callees({{:., _, [module, name]}, _, arguments}, _) when is_atom(module), do: [{module, name, length(arguments)}]

  defp callees({:super, meta, arguments}, {module, name, _}),
    do: [{module, DebugInfo.super_name(meta, name), length(arguments)}]

  defp callees({name, _, arguments}, {module, _, _}) when is_atom(name) and is_list(arguments),
    do: if(DebugInfo.syntax?(name, length(arguments)), do: [], else: [{module, name, length(arguments)}])

  defp callees(_code, _caller), do: []
end
