defmodule Shop.NotesTest do
  use ExUnit.Case
  use Beamgate.Test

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

  test "F-5605: list and get are live" do
    assert Enum.take(stream("notes", "list:changes", %{}, user: 1), 1) == [ok: true]
    assert Enum.take(stream("notes", "get:changes", %{id: 1}, user: 1), 1) == [ok: true]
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
