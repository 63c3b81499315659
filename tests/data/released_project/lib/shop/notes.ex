defmodule Shop.Notes do
  import Ecto.Changeset

  alias Shop.Accounts.Scope
  alias Shop.Notes.{Board, Draft, Label, Note, Remark, Task}
  alias Shop.Store

  def subscribe_notes(%Scope{}), do: :ok
  def list_notes(%Scope{} = scope, _options \\ []), do: Store.all(Note, scope)
  def get_note!(%Scope{} = scope, id), do: Store.get!(Note, scope, id)
  def create_note(%Scope{} = scope, attrs), do: update_note(scope, %Note{user_id: scope.user.id}, attrs)

  # This casts every field, so only the generated type keeps a client from writing one.
  def update_note(%Scope{}, note, attrs),
    do: note |> cast(attrs, ~w(id title state pin photo folder_id user_id inserted_at)a) |> Store.save()

  def delete_note(%Scope{}, note), do: Store.delete(note)

  def list_remarks(%Scope{} = scope), do: Store.all(Remark, scope)
  def get_remark!(%Scope{} = scope, id), do: Store.get!(Remark, scope, id)
  def delete_remark(%Scope{}, remark), do: Store.delete(remark)

  def create_remark(%Scope{} = scope, attrs) do
    %Remark{user_id: scope.user.id} |> cast(attrs, [:body, :note_id]) |> validate_required([:note_id]) |> Store.save()
  end

  # This guard works only with string keys and JSON's values.
  def update_remark(%Scope{}, remark, attrs) do
    attrs = if attrs["kind"] == "answer", do: Map.drop(attrs, ["verified"]), else: attrs
    remark |> cast(attrs, [:body, :kind, :verified]) |> Store.save()
  end

  def list_labels(%Scope{}), do: [%Label{id: 1}]

  def subscribe_drafts, do: :ok
  def list_drafts(%Scope{}), do: []
  def get_draft!(id), do: %Draft{id: id}

  def list_boards(%Scope{} = scope), do: Store.all(Board, scope)

  # These take a struct that is none of the application's :scopes, as contexts before Phoenix 1.8 do.
  def list_tasks(%Board{} \\ %Board{}), do: []
  def get_task!(%Board{}, id), do: %Task{id: id}
  def create_task(%Board{}, attrs \\ %{}), do: {:ok, struct!(Task, attrs)}
  def update_task(%Task{} = task, attrs, _options \\ []), do: {:ok, struct!(task, attrs)}
  def delete_task(_user, task), do: {:ok, task}
end
