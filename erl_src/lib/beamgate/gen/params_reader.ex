defmodule Beamgate.Gen.ParamsReader do
  @moduledoc false
  # A changeset keeps `attrs` in its field `params`, where any function that gets the changeset can read them (F-7302).
  # So this does not ask where the changeset goes. It searches every function that the code calls or captures.

  alias Beamgate.Gen.DebugInfo

  @doc "Returns a function that reads a field `params` and is reachable from this one through such modules, or nil."
  @spec find(mfa(), (module() -> boolean())) :: mfa() | nil
  def find(function, searches?), do: search([function], [], searches?)

  @spec search([mfa()], seen :: [mfa()], (module() -> boolean())) :: mfa() | nil
  defp search([], _seen, _searches?), do: nil

  defp search([{module, _, _} = function | rest], seen, searches?) do
    code = if function not in seen and searches?.(module), do: expressions(function), else: []

    if Enum.any?(code, &reads_params?/1),
      do: function,
      else: search(Enum.flat_map(code, &callees(&1, function)) ++ rest, [function | seen], searches?)
  end

  @spec expressions(mfa()) :: [Macro.t()]
  defp expressions({module, name, arity}) do
    for {{^name, ^arity}, _, _, clauses} <- DebugInfo.definitions(module),
        {_, patterns, guards, body} <- clauses,
        expression <- [patterns, guards, body] |> Macro.prewalk(&without_keys/1) |> Macro.prewalker(),
        do: expression
  end

  # Other structs have a field `params` too, such as those to which Ecto's queries expand.
  @spec without_keys(Macro.t()) :: Macro.t()
  defp without_keys({:%, _, [struct, {:%{}, _, fields}]}) when is_atom(struct) and struct != Ecto.Changeset, do: fields
  defp without_keys(code), do: code

  @spec reads_params?(Macro.t()) :: boolean()
  defp reads_params?({:%{}, _, pairs}), do: List.keymember?(pairs, :params, 0)
  defp reads_params?({:., _, [map, :params]}), do: not is_atom(map)
  defp reads_params?({{:., _, [module, _]}, _, arguments}), do: module != Ecto.Changeset and :params in arguments
  defp reads_params?(_), do: false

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
