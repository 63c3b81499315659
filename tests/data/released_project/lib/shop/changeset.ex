# The part of Ecto.Changeset that the contexts here run. It converts no value but an enum's and a blank one.
defmodule Ecto.Changeset do
  defstruct [:data, :params, changes: %{}, errors: []]
  @type t :: %__MODULE__{}

  def cast(%schema{} = data, params, fields) do
    params = Map.new(params, fn {key, value} -> {"#{key}", value} end)

    for field <- fields, {:ok, value} <- [Map.fetch(params, "#{field}")], reduce: %__MODULE__{data: data, params: params} do
      changeset when value == "" -> put_change(changeset, field, Map.fetch!(struct(schema), field))
      changeset -> put_change(changeset, field, convert(schema.__schema__(:type, field), value))
    end
  end

  defp convert({:parameterized, _}, value) when is_binary(value), do: String.to_existing_atom(value)
  defp convert(_type, value), do: value

  def put_change(changeset, field, value), do: put_in(changeset.changes[field], value)
  def add_error(changeset, field, message), do: update_in(changeset.errors, &[{field, {message, []}} | &1])
  def apply_changes(changeset), do: struct!(changeset.data, changeset.changes)

  def validate_required(changeset, fields) do
    blank = for field <- List.wrap(fields), Map.fetch!(apply_changes(changeset), field) == nil, do: field
    %{changeset | errors: changeset.errors ++ Enum.map(blank, &{&1, {"can't be blank", []}})}
  end
end

# It keeps each record in the table of the sessions.
defmodule Shop.Store do
  def __adapter__, do: :ets

  def all(schema, scope),
    do: for({_, %^schema{} = record} <- :ets.tab2list(:sessions), record.user_id == scope.user.id, do: record)

  # Everybody may read a record with the title "Public".
  def get!(schema, scope, id) do
    case :ets.lookup(:sessions, id) do
      [{_, %^schema{} = record}] when record.user_id == scope.user.id or record.title == "Public" -> record
      _ -> raise Ecto.NoResultsError, queryable: schema
    end
  end

  def delete(record), do: :ets.delete(:sessions, record.id) && {:ok, record}

  def save(%{errors: []} = changeset) do
    record = Map.update!(Ecto.Changeset.apply_changes(changeset), :id, &(&1 || :ets.update_counter(:sessions, :last_id, 1, {:last_id, 99})))
    :ets.insert(:sessions, {record.id, record})
    {:ok, record}
  end

  def save(changeset), do: {:error, changeset}
end
