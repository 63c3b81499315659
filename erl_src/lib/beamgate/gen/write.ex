defmodule Beamgate.Gen.Write do
  @moduledoc false
  # Decides what the generated `create` or `update` takes, and whether it is safe to open (F-7302, F-7303).

  alias Beamgate.Gen.{AttrsFlow, Casts, Context, Fields, Migrations, Parent}

  @enforce_keys [:fields, :casts, :hazard]
  defstruct @enforce_keys ++ [parents: [], unset: [], missing: [], suspected: []]

  @typedoc """
  `fields` are those of `attrs`, with their types. The function loads its `parents` through the scope, and leaves the
  `unset` ones out. `missing` is what the changeset or the table requires, but neither the client nor
  the context supplies. `suspected` is what the changeset only may require. That closes the function, but loads no
  parent, since the parent may be optional.
  `hazard` says how a call could lose data although `attrs` is understood, and how to fix that.
  """
  @type t :: %__MODULE__{
          fields: keyword(String.t()),
          casts: Casts.t(),
          hazard: String.t() | nil,
          parents: [Parent.t()],
          unset: [Parent.t()],
          missing: [atom()],
          suspected: [atom()]
        }

  @doc "Reads the context's function for this action. `scope` is that of `Beamgate.Gen.Resource`."
  @spec read(:create | :update, Context.t(), module(), Fields.t(), keyword() | nil) :: t()
  def read(action, context, schema, fields, scope) do
    %{name: name, takes_scope: takes_scope} = context.calls[action]
    own_arguments = if action == :create, do: [:attrs], else: [:record, :attrs]
    arguments = if takes_scope, do: [:unknown | own_arguments], else: own_arguments
    casts = AttrsFlow.follow(context.module, name, arguments, schema)
    hazard = omitted_arguments(context.module, name, length(arguments)) || replacement(action, casts)
    writable = if action == :create, do: fields.written, else: Keyword.drop(fields.written, fields.insert_only)
    offered = if casts.unclear, do: writable, else: Keyword.take(writable, Casts.always(casts))
    has_value = &(Keyword.has_key?(offered, &1) or present?(action, schema, &1))
    [missing, suspected] = Enum.map([casts.required, casts.suspected], &Enum.reject(&1, has_value))
    write = %__MODULE__{fields: offered, casts: casts, hazard: hazard, missing: missing, suspected: suspected}
    if action == :create, do: with_parents(write, schema, fields, scope), else: write
  end

  # The application's own callers pass such an argument. Its default, such as `tags \\ []`, may mean "remove all".
  @spec omitted_arguments(module(), atom(), arity()) :: String.t() | nil
  defp omitted_arguments(module, name, arity) do
    longest = Enum.max(Keyword.get_values(module.__info__(:functions), name), fn -> arity end)

    if longest > arity do
      "Expected #{name} to take only what the module passes, " <>
        "but #{Exception.format_mfa(module, name, longest)} takes more. " <>
        "Pass the others too, or check that leaving them out loses no data."
    end
  end

  # A new record has nothing to lose.
  @spec replacement(:create | :update, Casts.t()) :: String.t() | nil
  defp replacement(:update, %{replaces: reason}) when reason != nil do
    "Expected an update that changes only the record's columns, but #{reason}. " <>
      "Check that a call keeps the related data that the client has not sent."
  end

  defp replacement(_action, _casts), do: nil

  # A new record has its defaults, and a stored one has its columns and associations too.
  @spec present?(:create | :update, module(), atom()) :: boolean()
  defp present?(:create, schema, field) do
    is_column = field in (schema.__schema__(:fields) -- schema.__schema__(:embeds))
    is_column and Map.fetch!(schema.__struct__(), field) not in [nil, ""]
  end

  defp present?(:update, schema, field),
    do: field in schema.__schema__(:query_fields) or field in schema.__schema__(:associations)

  @spec with_parents(t(), module(), Fields.t(), keyword() | nil) :: t()
  defp with_parents(%{casts: casts} = write, schema, fields, scope) do
    # Unclear code usually puts the owner into attrs, where the walk does not see it.
    keys = if casts.unclear, do: fields.foreign, else: fields.foreign ++ fields.owners
    columns = Migrations.read(schema.__schema__(:source))
    parents = for key <- keys -- casts.always_set, do: Parent.find(schema, key, scope, columns)

    missing =
      Enum.uniq(write.missing ++ Enum.filter(left_null(write, schema, keys), &Migrations.required?(columns, &1)))

    is_needed = &(&1.key in missing and &1.key in Casts.always(casts))
    {loaded, others} = Enum.split_with(parents, &(is_needed.(&1) and &1.context != nil and &1.key in fields.foreign))
    unset = Enum.filter(others, &(&1.id != nil or reference?(schema, &1.key)))
    supplied = Enum.map(loaded, & &1.key)
    %{write | parents: loaded, unset: unset, missing: missing -- supplied, suspected: write.suspected -- supplied}
  end

  # Returns those of the keys and the cast fields to which nothing gives a value. A field that the code derives from
  # another, such as a slug, is usually set only if the changeset is valid. So only a key must be set in every branch.
  @spec left_null(t(), module(), [atom()]) :: [atom()]
  defp left_null(%{casts: casts} = write, schema, keys) do
    automatic = schema.__schema__(:primary_key) ++ schema.__schema__(:autogenerate_fields)
    given = Keyword.keys(write.fields) ++ casts.always_set ++ (casts.set -- keys) ++ automatic

    Enum.filter(
      keys ++ Casts.ever(casts) ++ casts.nested,
      &(&1 not in given and Map.get(schema.__struct__(), &1) == nil)
    )
  end

  # A `uuid` or a `stripe_id` is withheld like a foreign key, but names no parent.
  @spec reference?(module(), atom()) :: boolean()
  defp reference?(schema, key),
    do: schema.__schema__(:type, key) in [:id, :binary_id, :integer, Ecto.UUID] and String.ends_with?("#{key}", "_id")

  @doc "Returns why nobody may call the function and how to fix that, or nil if it may be opened."
  @spec obstacle(t()) :: String.t() | nil
  def obstacle(write) do
    case Enum.reject([attrs_obstacle(write), write.hazard], &is_nil/1) do
      [] -> nil
      reasons -> Enum.join(reasons, " ") <> " Then choose allow:."
    end
  end

  @spec attrs_obstacle(t()) :: String.t() | nil
  defp attrs_obstacle(%{casts: %{unclear: nil}, missing: [], suspected: []}), do: nil

  defp attrs_obstacle(%{casts: %{unclear: nil}, missing: [], suspected: suspected}) do
    "Expected a record that clients can fill in, but it may require #{Enum.join(suspected, ", ")}, which they cannot " <>
      "send: the context calls add_error, or computes the list for validate_required. " <>
      "Check that a call succeeds without that, or supply it in the function."
  end

  defp attrs_obstacle(%{casts: %{unclear: nil}, missing: missing}) do
    "Expected a record that clients can fill in, but it requires #{Enum.join(missing, ", ")}, which they cannot " <>
      "send, and the task cannot tell that the context always sets it. " <>
      "Supply that in the function, or add it to the type of attrs if it cannot name another user's data."
  end

  defp attrs_obstacle(%{casts: %{unclear: reason}}) do
    "Expected attrs to go only to cast with a fixed list of columns, but #{reason}. " <>
      "Make the type of attrs list the keys that clients may send, and check what the context does when a key is " <>
      "missing. The context gets string keys, as from a controller."
  end
end
