# Phoenix's structs have no type t, so the specs name the structs themselves.
# credo:disable-for-this-file Credo.Check.Warning.SpecWithStruct
defmodule ShopWeb.RemarkAPI do
  @moduledoc "What clients may do with remarks."
  use Beamgate.Service,
    name: "remarks",
    scope: {Shop.Accounts.Scope, {Shop.Accounts.Caller, :scope}}

  alias Shop.Accounts.Scope
  alias Shop.Notes
  alias Shop.Notes.Remark

  # Clients get only these fields, and may send only those of attrs.
  # <<>> lets a form's blank input through to the changeset.
  @fields [:id, :body, :kind, :verified, :note_id]
  @type create_attrs :: %{
          optional(:body) => String.t() | nil
        }
  @type update_attrs :: %{
          optional(:body) => String.t() | nil,
          optional(:kind) => :question | :answer | <<>> | nil,
          optional(:verified) => boolean | <<>> | nil
        }

  @type id :: 1..9_223_372_036_854_775_807

  @spec list(%Scope{}) :: [%Remark{}]
  @expose allow: :any_authenticated, read_only: true, fields: @fields
  def list(scope), do: Notes.list_remarks(scope)

  @spec get(%Scope{}, id) :: %Remark{}
  @expose allow: :any_authenticated, read_only: true, fields: @fields
  def get(scope, id), do: Notes.get_remark!(scope, id)

  @spec create(%Scope{}, id, create_attrs) :: {:ok, %Remark{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, read_only: false, fields: @fields
  def create(scope, note_id, attrs) do
    params = Map.put(params(attrs), "note_id", own!(scope, Notes.get_note!(scope, note_id)).id)
    Notes.create_remark(scope, params)
  end

  # Expected attrs to go only to cast with a fixed list of columns, but
  # Shop.Notes.update_remark/3 reads a key of attrs. Make the type of attrs list the keys that
  # clients may send, and check what the context does when a key is missing. The context gets
  # string keys, as from a controller. Then choose allow:.
  @spec update(%Scope{}, id, update_attrs) :: {:ok, %Remark{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :nobody, read_only: false, fields: @fields
  def update(scope, id, attrs),
    do: Notes.update_remark(scope, own!(scope, get(scope, id)), params(attrs))

  @spec delete(%Scope{}, id) :: {:ok, %Remark{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, read_only: false, fields: [:id]
  def delete(scope, id), do: Notes.delete_remark(scope, own!(scope, get(scope, id)))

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
