defmodule Shop.BlogTest do
  use ExUnit.Case
  use Beamgate.Test

  test "a user gets a session, or brings one" do
    assert call("blog", "author", %{}, user: 1) == {:ok, "ada@example.com"}
    assert {:error, %{code: "unauthenticated"}} = call("blog", "author")

    %{session: token} = Shop.Accounts.Caller.log_in("bob@example.com")
    assert call("blog", "author", %{}, user: 2, session: token) == {:ok, "bob@example.com"}
    Shop.Accounts.delete_user_session_token(token)
    assert {:error, %{code: "unauthenticated"}} = call("blog", "author", %{}, user: 2, session: token)
    assert Enum.to_list(stream("blog", "follow_posts", %{}, user: 1)) == [ok: %{"id" => 1}, ok: %{"id" => 2}]
  end
end
