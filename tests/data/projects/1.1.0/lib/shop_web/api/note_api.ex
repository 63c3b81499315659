defmodule ShopWeb.NoteAPI do
  @moduledoc "What clients may do with notes."
  use Beamgate.Service,
    name: "notes",
    scope: {Shop.Accounts.Scope, {Shop.Accounts.Caller, :scope}}

  alias Shop.Accounts.Scope
  alias Shop.Notes
  alias Shop.Notes.Note

  # Clients get only these fields, and may send only those of attrs.
  @fields [:id, :title, :state, :folder_id, :inserted_at]
  @type attrs :: %{
          optional(:title) => String.t() | nil,
          optional(:state) => :draft | :done | nil,
          optional(:pin) => String.t() | nil
        }
  @type id :: 1..9_223_372_036_854_775_807

  @spec list(%Scope{}) :: [%Note{}]
  @expose allow: :any_authenticated, fields: @fields, live: {Notes, :subscribe_notes}
  def list(scope), do: Notes.list_notes(scope)

  @spec get(%Scope{}, id) :: %Note{}
  @expose allow: :any_authenticated, fields: @fields, live: {Notes, :subscribe_notes}
  def get(scope, id), do: Notes.get_note!(scope, id)

  @spec create(%Scope{}, attrs) :: {:ok, %Note{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, fields: @fields
  def create(scope, attrs), do: Notes.create_note(scope, attrs)

  @spec update(%Scope{}, id, attrs) :: {:ok, %Note{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, fields: @fields
  def update(scope, id, attrs), do: Notes.update_note(scope, get(scope, id), attrs)

  @spec delete(%Scope{}, id) :: {:ok, %Note{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, fields: [:id]
  def delete(scope, id), do: Notes.delete_note(scope, get(scope, id))
end
