# Phoenix's structs have no type t, so the specs name the structs themselves.
# credo:disable-for-this-file Credo.Check.Warning.SpecWithStruct
defmodule ShopWeb.NoteAPI do
  @moduledoc "What clients may do with notes."
  use Beamgate.Service,
    name: "notes",
    scope: {Shop.Accounts.Scope, {Shop.Accounts.Caller, :scope}}

  alias Shop.Accounts.Scope
  alias Shop.Notes
  alias Shop.Notes.Note

  # Clients get only these fields, and may send only those of attrs.
  # <<>> lets a form's blank input through to the changeset.
  @fields [:id, :title, :state, :folder_id, :inserted_at]
  @type attrs :: %{
          optional(:title) => String.t() | nil,
          optional(:state) => :draft | :done | <<>> | nil,
          optional(:pin) => String.t() | nil
        }

  @type id :: 1..9_223_372_036_854_775_807

  @spec list(%Scope{}) :: [%Note{}]
  @expose allow: :any_authenticated,
          read_only: true,
          fields: @fields,
          live: {Notes, :subscribe_notes}
  def list(scope), do: Notes.list_notes(scope)

  @spec get(%Scope{}, id) :: %Note{}
  @expose allow: :any_authenticated,
          read_only: true,
          fields: @fields,
          live: {__MODULE__, :subscribe_one, [:id]}
  def get(scope, id), do: Notes.get_note!(scope, id)

  # This does not set folder_id. To set a parent, see beamgate's docs/growing-api.md.
  @spec create(%Scope{}, attrs) :: {:ok, %Note{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, read_only: false, fields: @fields
  def create(scope, attrs), do: Notes.create_note(scope, params(attrs))

  @spec update(%Scope{}, id, attrs) :: {:ok, %Note{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, read_only: false, fields: @fields
  def update(scope, id, attrs),
    do: Notes.update_note(scope, own!(scope, get(scope, id)), params(attrs))

  @spec delete(%Scope{}, id) :: {:ok, %Note{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, read_only: false, fields: [:id]
  def delete(scope, id), do: Notes.delete_note(scope, own!(scope, get(scope, id)))

  # A live get is not fetched again when other notes change.
  # If a write also changes other rows, such as their positions, broadcast those rows too.
  @doc false
  def subscribe_one(scope, id) do
    own = get(scope, id).id

    with :ok <- Notes.subscribe_notes(scope),
         do: {:ignore, &about_another?(&1, own)}
  end

  defp about_another?({event, %Note{id: id}}, own)
       when event in [:created, :updated, :deleted],
       do: id not in [own, nil]

  defp about_another?(_message, _own), do: false

  # Only its owner may change a record or add to it, even if the getter finds public records too.
  # The getter must select user_id, or the owner gets not_found as well.
  defp own!(scope, %schema{} = record) do
    if record.user_id == scope.user.id,
      do: record,
      else: raise(Ecto.NoResultsError, queryable: schema)
  end

  # The context gets what a JSON controller would give it: string keys, and JSON's values.
  defp params(attrs) do
    json = Phoenix.json_library()
    json.decode!(json.encode!(attrs))
  end
end
