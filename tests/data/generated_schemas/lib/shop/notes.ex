defmodule Shop.Notes do
  alias Shop.Accounts.Scope
  alias Shop.Notes.{Board, Draft, Label, Note, Task}

  def subscribe_notes(%Scope{}), do: :ok

  def list_notes(%Scope{} = scope, _options \\ []),
    do: for({_, %Note{} = note} <- :ets.tab2list(:sessions), note.user_id == scope.user.id, do: note)

  def get_note!(%Scope{} = scope, id), do: Enum.find(list_notes(scope), &(&1.id == id)) || raise(Ecto.NoResultsError)

  def create_note(%Scope{} = scope, attrs),
    do: update_note(scope, %Note{id: System.unique_integer([:positive]), user_id: scope.user.id}, attrs)

  # This takes any field, so only the generated type keeps a client from writing one.
  def update_note(%Scope{}, note, attrs) do
    :ets.insert(:sessions, {note.id, struct!(note, attrs)})
    {:ok, struct!(note, attrs)}
  end

  def delete_note(%Scope{}, note), do: :ets.delete(:sessions, note.id) && {:ok, note}

  def list_labels(%Scope{}), do: [%Label{id: 1}]

  def subscribe_drafts, do: :ok
  def list_drafts(%Scope{}), do: []
  def get_draft!(id), do: %Draft{id: id}

  def list_boards(%Scope{}), do: [%Board{id: 1}]

  # These take a struct that is none of the application's :scopes, as contexts before Phoenix 1.8 do.
  def list_tasks(%Board{} \\ %Board{}), do: []
  def get_task!(%Board{}, id), do: %Task{id: id}
  def create_task(%Board{}, attrs \\ %{}), do: {:ok, struct!(Task, attrs)}
  def update_task(%Task{} = task, attrs, _options \\ []), do: {:ok, struct!(task, attrs)}
  def delete_task(_user, task), do: {:ok, task}
end
