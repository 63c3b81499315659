defmodule Shop.NotesTest do
  use ExUnit.Case
  use Beamgate.Test

  import Shop.{AccountsFixtures, NotesFixtures}

  test "F-5606: a client writes no key or timestamp, and reads no redacted field" do
    for {field, value} <- [id: 7, user_id: 2, folder_id: 1, inserted_at: "2030-01-01T00:00:00Z", photo: "", state: "?"] do
      assert {:error, %{code: "invalid_argument"}} = call("notes", "create", %{attrs: %{field => value}}, user: 1)
    end

    assert {:ok, note} = call("notes", "create", %{attrs: %{title: "A", state: "done", pin: "1234"}}, user: 1)
    on_exit(fn -> :ets.delete(:sessions, note["id"]) end)
    assert Map.keys(note) == ~w(folder_id id inserted_at state title)
    assert [{_, %{pin: "1234", state: :done}}] = :ets.lookup(:sessions, note["id"])
    assert {:error, %{code: "invalid_argument"}} = call("notes", "get", %{id: 10 ** 19}, user: 1)
  end

  test "F-7300: a blank input stores the field's default, as in a controller, and null clears the field" do
    %{id: id} = note_fixture(user_scope_fixture())

    for {sent, stored} <- [{"done", "done"}, {"", "draft"}, {nil, nil}],
        do: assert({:ok, %{"state" => ^stored}} = call("notes", "update", %{id: id, attrs: %{state: sent}}, user: 1))
  end

  test "F-5605: list and get are live" do
    assert Enum.take(stream("notes", "list:changes", %{}, user: 1), 1) == [ok: true]
    assert Enum.take(stream("notes", "get:changes", %{id: note_fixture(user_scope_fixture()).id}, user: 1), 1) == [ok: true]
  end

  test "F-7304: a live get ignores only what is certainly about another record" do
    ada = user_scope_fixture()
    [own, other] = [note_fixture(ada), note_fixture(ada)]
    assert {:ignore, ignores?} = ShopWeb.NoteAPI.subscribe_one(ada, own.id)
    for event <- [:created, :updated, :deleted], do: assert(ignores?.({event, other}) and not ignores?.({event, own}))

    for message <- [:reload, {:reordered, other}, {:updated, [other]}, {:updated, %Shop.Notes.Remark{id: other.id}}],
        do: refute(ignores?.(message))

    assert [error: %{code: "not_found"}] = Enum.take(stream("notes", "get:changes", %{id: own.id}, user: 2), 1)
  end

  test "F-7303: only the owner of a note adds a remark to it" do
    %{id: id} = note_fixture(user_scope_fixture())
    args = %{note_id: id, attrs: %{body: "B"}}
    assert {:ok, %{"note_id" => ^id, "body" => "B"}} = call("remarks", "create", args, user: 1)
    assert {:error, %{code: "not_found"}} = call("remarks", "create", args, user: 2)
    assert {:error, %{code: "invalid_argument"}} = call("remarks", "create", %{args | attrs: %{note_id: 7}}, user: 1)

    assert {:ok, _} = call("notes", "update", %{id: id, attrs: %{title: "Public"}}, user: 1)
    assert {:ok, _} = call("notes", "get", %{id: id}, user: 2)
    assert {:error, %{code: "not_found"}} = call("remarks", "create", args, user: 2)
  end

  test "F-5605: only its owner changes or deletes a note that everybody may read" do
    %{id: id} = note_fixture(user_scope_fixture())
    assert {:ok, _} = call("notes", "update", %{id: id, attrs: %{title: "Public"}}, user: 1)
    assert {:error, %{code: "not_found"}} = call("notes", "update", %{id: id, attrs: %{title: "Mine"}}, user: 2)
    assert {:error, %{code: "not_found"}} = call("notes", "delete", %{id: id}, user: 2)
    assert {:ok, %{"title" => "Public"}} = call("notes", "get", %{id: id}, user: 2)
  end

  test "F-7300, F-7302: a context that reads attrs is closed, and gets string keys and JSON's values" do
    ada = user_scope_fixture()
    %{id: id} = remark_fixture(ada, %{note_id: note_fixture(ada).id})
    assert {:ok, %{kind: :answer, verified: nil}} = ShopWeb.RemarkAPI.update(ada, id, %{kind: :answer, verified: true})
    assert {:error, %{code: "permission_denied"}} = call("remarks", "update", %{id: id, attrs: %{}}, user: 1)
  end

  test "F-5605: a context that is not wholly scoped is closed" do
    for service <- ~w(labels drafts),
        do: assert({:error, %{code: "permission_denied"}} = call(service, "list", %{}, user: 1))
  end

  test "F-5602: a team refuses everybody until its check is filled in" do
    assert {:error, %{code: "not_found"}} = call("boards", "list", %{org: "acme"}, user: 1)
    assert {:error, %{code: "unauthenticated"}} = call("boards", "list", %{org: "acme"})
  end
end
