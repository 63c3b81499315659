defmodule Beamgate.Gen.Parent do
  @moduledoc false
  # The record that a foreign key names, such as a comment's post, and the function that loads it for a user (F-7303).

  alias Beamgate.Gen.{Context, EctoCalls, Fields, Migrations}
  alias Beamgate.Project

  @enforce_keys [:key]
  defstruct [:key, :schema, :id, :type, :context]

  @typedoc """
  `key` is the child's field. `id` is the parent's field that it refers to, and `type` the type of that field. `schema`
  is nil if the parent is not known, or if `id` is not its primary key. `context` is nil unless it has a getter that
  uses the scope and takes the primary key.
  """
  @type t :: %__MODULE__{
          key: atom(),
          schema: module() | nil,
          id: atom() | nil,
          type: String.t() | nil,
          context: Context.t() | nil
        }

  @doc "Finds the parent behind a key of the child's schema. `scope` is that of `Beamgate.Gen.Resource`."
  @spec find(module(), atom(), keyword() | nil, [Migrations.change()]) :: t()
  def find(child, key, scope, columns) do
    with {schema, id} <- declared(child, key) || migrated(columns, key),
         true <- Code.ensure_loaded?(schema) and schema.__schema__(:primary_key) == [id],
         type when type != nil <- Fields.key_type(schema, id) do
      %__MODULE__{key: key, schema: schema, id: id, type: type, context: scope && scoped_context(schema, scope)}
    else
      _ -> %__MODULE__{key: key, id: List.first(for {_table, id} <- Migrations.references(columns, key), do: id)}
    end
  end

  @spec scoped_context(module(), keyword()) :: Context.t() | nil
  defp scoped_context(schema, scope) do
    context = Context.find(schema, [scope[:module]])
    may_need_team = Enum.any?(scope[:other_teams], &(&1 in schema.__schema__(:fields)))
    if context && !may_need_team && Context.scoped_getter?(context, schema, scope), do: context
  end

  @spec declared(module(), atom()) :: {module(), atom()} | nil
  defp declared(child, key) do
    Enum.find_value(EctoCalls.associations(child), fn
      %{relationship: :parent, owner_key: ^key, related: schema, related_key: id} -> {schema, id}
      _ -> nil
    end)
  end

  # Phoenix's generator declares a reference as a plain field, and names its table only in the migration. The field's
  # name is no proof: checking the owner of a record in the wrong table would let a stranger in.
  @spec migrated([Migrations.change()], atom()) :: {module(), atom()} | nil
  defp migrated(columns, key) do
    with [{table, id}] <- Migrations.references(columns, key),
         [schema] <- Enum.filter(Project.modules_with(:__schema__, 2), &(&1.__schema__(:source) == table)) do
      {schema, id}
    else
      _ -> nil
    end
  end
end
