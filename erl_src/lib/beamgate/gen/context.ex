defmodule Beamgate.Gen.Context do
  @moduledoc false
  # Finds the functions that a compiled context has for a schema, by the names of Phoenix's generator (F-5605).

  alias Beamgate.Gen.DebugInfo

  @type action :: :list | :get | :create | :update | :delete | :subscribe
  @typedoc "`struct` is the one that the first argument of each clause matches, or nil."
  @type call :: %{name: atom(), takes_scope: boolean(), struct: module() | nil}
  @type t :: %{module: module(), one: String.t(), many: String.t(), calls: %{optional(action()) => call()}}

  @doc "Is like `find/2`, but raises if the schema has no context."
  @spec find!(module(), [module()]) :: t()
  def find!(schema, structs) do
    functions = "list_#{schema.__schema__(:source)} or get_#{Macro.underscore(List.last(Module.split(schema)))}!"

    find(schema, structs) ||
      Mix.raise(
        "Expected a context above #{inspect(schema)} with #{functions}, but found none. " <>
          "Add one of these functions, or expose your own as docs/expose.md shows"
      )
  end

  @doc "Returns the nearest module above the schema that lists or gets it. `structs` are those of the scopes."
  @spec find(module(), [module()]) :: t() | nil
  def find(schema, structs) do
    parts = Module.split(schema)
    one = Macro.underscore(List.last(parts))
    plurals = [schema.__schema__(:source), one <> "s", one <> "es", String.replace_suffix(one, "y", "ies")]

    candidates =
      for count <- (length(parts) - 1)..1//-1,
          module = Module.concat(Enum.take(parts, count)),
          Code.ensure_loaded?(module) and not has_namesake?(module, schema) do
        many = Enum.find(plurals, hd(plurals), &Keyword.has_key?(module.__info__(:functions), :"list_#{&1}"))
        %{module: module, one: one, many: many, calls: calls(module, schema, {one, many}, structs)}
      end

    Enum.find(candidates, &(&1.calls[:list] || &1.calls[:get]))
  end

  # Accounts.get_user! returns an Accounts.User, and not an Accounts.Oidc.User.
  @spec has_namesake?(module(), module()) :: boolean()
  defp has_namesake?(context, schema) do
    other = Module.concat(context, List.last(Module.split(schema)))
    other != schema and Code.ensure_loaded?(other) and function_exported?(other, :__schema__, 2)
  end

  @doc "Returns the name of each action's function, and its arity without a scope."
  @spec expected(String.t(), String.t()) :: [{action(), {atom(), arity()}}]
  def expected(one, many) do
    [
      list: {:"list_#{many}", 0},
      get: {:"get_#{one}!", 1},
      create: {:"create_#{one}", 1},
      update: {:"update_#{one}", 2},
      delete: {:"delete_#{one}", 1},
      subscribe: {:"subscribe_#{many}", 0}
    ]
  end

  @spec calls(module(), module(), {String.t(), String.t()}, [module()]) :: %{optional(action()) => call()}
  defp calls(module, schema, {one, many}, structs) do
    # Without debug info no head is known, and so nothing counts as scoped.
    definitions = DebugInfo.definitions(module)

    for {action, {name, arity}} <- expected(one, many),
        [is_plain, is_longer] = Enum.map([arity, arity + 1], &function_exported?(module, name, &1)),
        is_plain or is_longer,
        into: %{} do
      struct = first_struct(definitions, name, arity + 1)
      # A default at the end gives `create_post(%User{}, attrs \\ %{})` the plain arity too (F-5653).
      begins_with_owner = is_longer and arity > 0 and first_struct(definitions, name, arity) not in [nil, schema]
      {action, %{name: name, takes_scope: struct in structs or not is_plain or begins_with_owner, struct: struct}}
    end
  end

  # A function with defaults has its heads at its highest arity.
  @spec clauses([DebugInfo.definition()], atom(), arity()) :: [DebugInfo.clause()]
  defp clauses(definitions, name, arity) do
    found =
      for {{^name, highest}, :def, meta, clauses} <- definitions,
          arity in (highest - Keyword.get(meta, :defaults, 0))..highest,
          do: {highest, clauses}

    {_, clauses} = Enum.max_by(found, &elem(&1, 0), fn -> {arity, []} end)
    clauses
  end

  @spec first_struct([DebugInfo.definition()], atom(), arity()) :: module() | nil
  defp first_struct(definitions, name, arity) do
    case Enum.uniq(for {_, [first | _], _, _} <- clauses(definitions, name, arity), do: matched_struct(first)) do
      [struct] -> struct
      _ -> nil
    end
  end

  @spec matched_struct(Macro.t()) :: module() | nil
  defp matched_struct({:%, _, [struct, _]}) when is_atom(struct), do: struct
  defp matched_struct({:=, _, [left, right]}), do: matched_struct(left) || matched_struct(right)
  defp matched_struct(_), do: nil

  @doc "Tells whether the context keeps the records of this scope apart: by all its heads, and by the schema's key."
  @spec scoped?(t(), module(), keyword()) :: boolean()
  def scoped?(context, schema, scope) do
    scope[:schema_key] in schema.__schema__(:fields) and
      Enum.all?(Map.values(context.calls), &(&1.struct == scope[:module]))
  end

  @doc "Tells whether the schema has the scope's key, and its getter both takes the scope and uses it."
  @spec scoped_getter?(t(), module(), keyword()) :: boolean()
  def scoped_getter?(%{calls: %{get: get}} = context, schema, scope) do
    scoped?(%{context | calls: %{get: get}}, schema, scope) and
      Enum.any?(clauses(DebugInfo.definitions(context.module), get.name, 2), fn {_, [first | _], _, body} ->
        Enum.any?(DebugInfo.variables(first), &(&1 in DebugInfo.variables(body)))
      end)
  end

  def scoped_getter?(_context, _schema, _scope), do: false
end
