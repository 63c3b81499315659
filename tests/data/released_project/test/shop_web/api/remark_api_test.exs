defmodule ShopWeb.RemarkAPITest do
  use ExUnit.Case
  use Beamgate.Test

  import Shop.AccountsFixtures
  import Shop.NotesFixtures

  setup do
    ada = user_scope_fixture()
    record = remark_fixture(ada, %{note_id: note_fixture(ada).id})
    %{ada: ada, record: record, id: record.id}
  end

  test "the owner reads and changes remarks", %{ada: ada, id: id} do
    assert {:ok, [%{"id" => ^id} = remark_json]} = call("remarks", "list", %{}, as(ada))
    assert {:ok, ^remark_json} = call("remarks", "get", %{id: id}, as(ada))
    assert {:ok, _} = call("remarks", "delete", %{id: id}, as(ada))
    assert {:ok, []} = call("remarks", "list", %{}, as(ada))
  end

  test "the owner creates remarks", %{ada: ada, record: record, id: id} do
    # The new record takes the fixture's values, which may have to be unique.
    assert {:ok, _} = call("remarks", "delete", %{id: id}, as(ada))
    attrs = Map.take(record, [:body])

    assert {:ok, created} =
             call("remarks", "create", %{note_id: record.note_id, attrs: attrs}, as(ada))

    stored = Shop.Notes.get_remark!(ada, created["id"])
    assert stored.user_id == record.user_id
    assert stored.note_id == record.note_id

    # The parent is Ada's.
    bob = user_scope_fixture()

    assert {:error, %{code: "not_found"}} =
             call("remarks", "create", %{note_id: record.note_id, attrs: attrs}, as(bob))
  end

  test "another user and a guest do not", %{id: id} do
    bob = user_scope_fixture()
    assert {:ok, []} = call("remarks", "list", %{}, as(bob))
    assert {:error, %{code: "not_found"}} = call("remarks", "get", %{id: id}, as(bob))
    assert {:error, %{code: "not_found"}} = call("remarks", "delete", %{id: id}, as(bob))
    assert {:error, %{code: "unauthenticated"}} = call("remarks", "get", %{id: id}, [])
  end

  test "nobody may call update, until the module chooses who" do
    assert {:error, %{code: "permission_denied"}} =
             call("remarks", "update", %{id: 1, attrs: %{}}, user: 1, session: nil)
  end

  defp as(scope) do
    caller = Shop.Accounts.Caller.log_in(to_string(scope.user.id))
    [user: caller.user_id, session: caller.session, roles: Map.get(caller, :roles, [])]
  end
end
