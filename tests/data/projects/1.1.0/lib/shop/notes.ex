defmodule Shop.Notes do
  alias Shop.Accounts.Scope
  alias Shop.Notes.{Board, Label, Note}

  def subscribe_notes(%Scope{}), do: :ok

  def list_notes(%Scope{} = scope, _options \\ []),
    do: for({_, %Note{} = note} <- :ets.tab2list(:sessions), note.user_id == scope.user.id, do: note)

  def get_note!(%Scope{} = scope, id), do: Enum.find(list_notes(scope), &(&1.id == id)) || raise(Ecto.NoResultsError)

  def create_note(%Scope{} = scope, attrs),
    do: update_note(scope, %Note{id: length(list_notes(scope)) + 100 * scope.user.id, user_id: scope.user.id}, attrs)

  # This takes any field, so only the generated type keeps a client from writing one.
  def update_note(%Scope{}, note, attrs) do
    :ets.insert(:sessions, {note.id, struct!(note, attrs)})
    {:ok, struct!(note, attrs)}
  end

  def delete_note(%Scope{}, note), do: :ets.delete(:sessions, note.id) && {:ok, note}

  def list_labels(%Scope{}), do: [%Label{id: 1}]

  def list_boards(%Scope{}), do: [%Board{id: 1}]
end
