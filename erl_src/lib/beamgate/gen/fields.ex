defmodule Beamgate.Gen.Fields do
  @moduledoc false
  # Decides which fields of an Ecto schema clients read and write (F-5606).

  alias Beamgate.Gen.{Migrations, Secrets}

  # A larger id would make the database's driver raise.
  @id "1..9_223_372_036_854_775_807"
  @types %{
    :id => "integer",
    :integer => "integer",
    :float => "float",
    :boolean => "boolean",
    :string => "String.t()",
    :map => "map",
    :binary_id => "Ecto.UUID.t()",
    Ecto.UUID => "Ecto.UUID.t()",
    :decimal => "Decimal.t()",
    :date => "Date.t()",
    :time => "Time.t()",
    :time_usec => "Time.t()",
    :naive_datetime => "NaiveDateTime.t()",
    :naive_datetime_usec => "NaiveDateTime.t()",
    :utc_datetime => "DateTime.t()",
    :utc_datetime_usec => "DateTime.t()"
  }

  @typedoc """
  `written` has the fields that clients may write if the changeset casts them, with their types. Ecto does not update
  those in `insert_only`. `owners` are the keys of scopes, and `foreign` the other foreign keys. `present` has those of
  `read` that each stored record has, and `present_when_new` those that an insert returns too. `notes` say what is
  withheld from clients, and why.
  """
  @type t :: %{
          key: atom(),
          key_type: String.t(),
          owners: [atom()],
          foreign: [atom()],
          read: [atom()],
          present: keyword(String.t()),
          present_when_new: keyword(String.t()),
          written: keyword(String.t()),
          insert_only: [atom()],
          notes: [String.t()]
        }

  @doc "Reads the schema. `owner_keys` are the `schema_key`s of the application's scopes."
  @spec read!(module(), [atom()]) :: t()
  def read!(schema, owner_keys) do
    key = key!(schema)
    {owners, others} = Enum.split_with(schema.__schema__(:fields), &(&1 in owner_keys))
    {offered, untyped} = Enum.split_with(others, &field_type(schema, &1))
    {embeds, untyped} = Enum.split_with(untyped, &(&1 in schema.__schema__(:embeds)))
    secrets = Secrets.find(schema, offered -- [key])
    automatic = [key, :inserted_at, :updated_at | schema.__schema__(:autogenerate_fields)]
    columns = Migrations.read(schema.__schema__(:source))
    {foreign, own} = Enum.split_with(offered -- automatic, &foreign_key?(schema, columns, &1))
    {read_only, stored} = Enum.split_with(own, &(&1 in dropped(schema, :insertable_fields)))
    {hashes, written} = Enum.split_with(stored, &Secrets.hash?/1)
    insert_only = Enum.filter(written, &(&1 in dropped(schema, :updatable_fields)))
    virtual = schema.__schema__(:virtual_fields)
    read = Enum.uniq([key | offered -- Enum.flat_map(secrets, &elem(&1, 0))])
    {present, present_when_new} = present(schema, read, columns)

    notes = [
      Enum.map(owners, &note([&1], "hidden because it identifies the owner")),
      note(untyped, "left out because the task knows no JSON form of the type"),
      note(embeds, "left out because you must list the fields of embeds yourself. See docs/growing-api.md"),
      note(virtual, "left out because of virtual: true. Add to the type of attrs what the changeset casts"),
      for({names, reason} <- secrets, do: note(names, "not sent to clients because #{reason}")),
      note(foreign, "not in attrs because what looks like a foreign key could name another user's data"),
      note(read_only, "not writable because of writable: :never"),
      note(insert_only, "not writable in update because of writable: :insert"),
      note(hashes, "not writable because the name suggests a hash")
    ]

    %{
      key: key,
      key_type: key_type(schema, key),
      owners: owners,
      foreign: foreign,
      read: read,
      present: present,
      present_when_new: present_when_new,
      written: typed(schema, written),
      insert_only: insert_only,
      notes: notes |> List.flatten() |> Enum.reject(&is_nil/1)
    }
  end

  @doc """
  Returns those of these fields that each stored record has, and those that an insert returns too. The primary key is
  left out, since clients know that it is never null.
  """
  @spec present(module(), [atom()], [Migrations.change()]) :: {keyword(String.t()), keyword(String.t())}
  def present(schema, names, columns) do
    others = names -- schema.__schema__(:primary_key)
    stored = typed(schema, Enum.filter(others, &Migrations.not_null?(columns, column(schema, &1))))
    {stored, Enum.filter(stored, fn {name, _} -> typed_when_new?(schema, columns, name) end)}
  end

  @doc "Returns these fields with their types, without those for which JSON has none."
  @spec typed(module(), [atom()]) :: keyword(String.t())
  def typed(schema, names), do: for(name <- names, type = field_type(schema, name), do: {name, type})

  # An insert returns the struct as it was built. That lacks what the database has filled in, and has the schema's
  # default as it was written, such as the number 0 for a decimal (F-8101).
  @spec typed_when_new?(module(), [Migrations.change()], atom()) :: boolean()
  defp typed_when_new?(schema, columns, field) do
    case Map.get(schema.__struct__(), field) do
      nil -> field in schema.__schema__(:autogenerate_fields) or Migrations.required?(columns, column(schema, field))
      default -> is_struct(default) or not (field_type(schema, field) =~ "Decimal")
    end
  end

  @spec column(module(), atom()) :: atom()
  defp column(schema, field), do: schema.__schema__(:field_source, field)

  @doc "Returns the sentence that these fields are in this state, or nil if there are none."
  @spec note([atom()], String.t()) :: String.t() | nil
  def note([], _state), do: nil
  def note([name], state), do: "#{name} is #{state}."
  def note(names, state), do: "#{Enum.join(names, ", ")} are #{state}."

  @doc "Returns the type of an argument that names a record by this key, or nil if JSON has none."
  @spec key_type(module(), atom()) :: String.t() | nil
  def key_type(schema, key), do: with("integer" <- field_type(schema, key), do: @id)

  @spec key!(module()) :: atom()
  defp key!(schema) do
    with [key] <- schema.__schema__(:primary_key),
         true <- field_type(schema, key) != nil and key not in schema.__schema__(:redact_fields) do
      key
    else
      _ ->
        keys = for key <- schema.__schema__(:primary_key), do: {key, schema.__schema__(:type, key)}

        Mix.raise(
          "Expected #{inspect(schema)} to have one primary key that is an integer, a UUID or a string and is not " <>
            "redacted, got #{inspect(keys)}. Expose its functions by hand, as docs/expose.md shows"
        )
    end
  end

  # Returns the fields that `writable:` keeps out of an insert or an update. Before 3.12, Ecto has neither that option
  # nor these questions.
  @spec dropped(module(), :insertable_fields | :updatable_fields) :: [atom()]
  defp dropped(schema, question) do
    {_written, dropped} = schema.__schema__(question)
    dropped
  rescue
    FunctionClauseError -> []
  end

  # Phoenix's generator declares a reference as a plain field.
  @spec foreign_key?(module(), [Migrations.change()], atom()) :: boolean()
  defp foreign_key?(schema, columns, field) do
    owner_keys = for name <- schema.__schema__(:associations), do: schema.__schema__(:association, name).owner_key
    is_declared = field in owner_keys or Migrations.references(columns, field) != []
    is_declared or schema.__schema__(:type, field) in [:id, :binary_id] or "#{field}" =~ ~r/_(uu)?ids?\z/
  end

  @spec field_type(module(), atom()) :: String.t() | nil
  defp field_type(schema, field), do: type(schema.__schema__(:type, field))

  @spec type(term()) :: String.t() | nil
  defp type({:array, inner}), do: type(inner) && "[#{type(inner)}]"
  defp type({:map, inner}), do: type(inner) && "%{optional(String.t()) => #{type(inner)}}"
  defp type({:parameterized, {Ecto.Enum, %{mappings: all}}}), do: Enum.map_join(all, " | ", &inspect(elem(&1, 0)))
  # This is the form before Ecto 3.12.
  defp type({:parameterized, module, parameters}), do: type({:parameterized, {module, parameters}})
  defp type(other), do: @types[other]
end
