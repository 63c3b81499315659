defmodule ShopWeb.NoteAPITest do
  use ExUnit.Case
  use Beamgate.Test

  import Shop.AccountsFixtures
  import Shop.NotesFixtures

  setup do
    ada = user_scope_fixture()
    record = note_fixture(ada)
    %{ada: ada, record: record, id: record.id}
  end

  test "the owner reads and changes notes", %{ada: ada, id: id} do
    assert {:ok, [%{"id" => ^id} = note_json]} = call("notes", "list", %{}, as(ada))
    assert {:ok, ^note_json} = call("notes", "get", %{id: id}, as(ada))
    assert {:ok, _} = call("notes", "update", %{id: id, attrs: %{}}, as(ada))
    assert {:ok, _} = call("notes", "delete", %{id: id}, as(ada))
    assert {:ok, []} = call("notes", "list", %{}, as(ada))
  end

  test "the owner creates notes", %{ada: ada, record: record, id: id} do
    # The new record takes the fixture's values, which may have to be unique.
    assert {:ok, _} = call("notes", "delete", %{id: id}, as(ada))
    attrs = Map.take(record, [:title, :state, :pin])
    assert {:ok, created} = call("notes", "create", %{attrs: attrs}, as(ada))
    stored = Shop.Notes.get_note!(ada, created["id"])
    assert stored.user_id == record.user_id
  end

  test "another user and a guest do not", %{id: id} do
    bob = user_scope_fixture()
    assert {:ok, []} = call("notes", "list", %{}, as(bob))
    assert {:error, %{code: "not_found"}} = call("notes", "get", %{id: id}, as(bob))

    assert {:error, %{code: "not_found"}} =
             call("notes", "update", %{id: id, attrs: %{}}, as(bob))

    assert {:error, %{code: "not_found"}} = call("notes", "delete", %{id: id}, as(bob))
    assert {:error, %{code: "unauthenticated"}} = call("notes", "get", %{id: id}, [])
  end

  defp as(scope) do
    caller = Shop.Accounts.Caller.log_in(to_string(scope.user.id))
    [user: caller.user_id, session: caller.session, roles: Map.get(caller, :roles, [])]
  end
end
