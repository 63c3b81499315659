defmodule Shop.AccountsFixtures do
  def user_scope_fixture do
    Process.put(:users, Process.get(:users, 0) + 1)
    Shop.Accounts.Scope.for_user(Shop.Accounts.get_user!("#{Process.get(:users)}"))
  end
end

defmodule Shop.NotesFixtures do
  def note_fixture(scope) do
    {:ok, note} = Shop.Notes.create_note(scope, %{title: "A note"})
    ExUnit.Callbacks.on_exit(fn -> :ets.match_delete(:sessions, {:_, %{user_id: scope.user.id}}) end)
    note
  end

  def remark_fixture(scope, attrs \\ %{}) do
    {:ok, remark} = Shop.Notes.create_remark(scope, Enum.into(attrs, %{body: "A remark"}))
    remark
  end
end
