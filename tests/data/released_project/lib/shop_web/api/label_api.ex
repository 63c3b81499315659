# Phoenix's structs have no type t, so the specs name the structs themselves.
# credo:disable-for-this-file Credo.Check.Warning.SpecWithStruct
defmodule ShopWeb.LabelAPI do
  @moduledoc "What clients may do with labels."
  use Beamgate.Service,
    name: "labels",
    scope: {Shop.Accounts.Scope, {Shop.Accounts.Caller, :scope}}

  alias Shop.Accounts.Scope
  alias Shop.Notes
  alias Shop.Notes.Label

  # Clients get only these fields, and may send only those of attrs.
  @fields [:id, :name]

  @type id :: 1..9_223_372_036_854_775_807

  # The context does not keep users apart. Check the scope in each function, then choose its allow:.

  @spec list(%Scope{}) :: [%Label{}]
  @expose allow: :nobody, read_only: true, fields: @fields
  def list(scope), do: Notes.list_labels(scope)
end
