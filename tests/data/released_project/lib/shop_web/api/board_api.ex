# Phoenix's structs have no type t, so the specs name the structs themselves.
# credo:disable-for-this-file Credo.Check.Warning.SpecWithStruct
defmodule ShopWeb.BoardAPI do
  @moduledoc "What clients may do with boards."
  use Beamgate.Service,
    name: "boards",
    scope: {Shop.Accounts.Scope, {Shop.Accounts.OrganizationCaller, :scope}},
    scope_args: [org: String.t()]

  alias Shop.Accounts.Scope
  alias Shop.Notes
  alias Shop.Notes.Board

  # Clients get only these fields, and may send only those of attrs.
  @fields [:id]

  @type id :: 1..9_223_372_036_854_775_807

  @spec list(%Scope{}) :: [%Board{}]
  @expose allow: :any_authenticated, read_only: true, fields: @fields
  def list(scope), do: Notes.list_boards(scope)
end
