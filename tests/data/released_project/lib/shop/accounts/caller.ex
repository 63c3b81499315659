defmodule Shop.Accounts.Caller do
  @moduledoc "Connects the callers of exposed functions with sessions and scopes."

  alias Shop.Accounts
  alias Shop.Accounts.Scope

  @doc "Returns the caller with this session token, or nil."
  def for_session(token) do
    if user = find_user(token), do: %{user_id: user.id, session: token, roles: roles_of(user)}
  end

  @doc "Returns the caller's scope, or nil. It runs for each call, so a logout applies at once."
  def scope(%{session: get_token}) do
    if user = find_user(get_token.()), do: Scope.for_user(user)
  end

  def scope(_guest), do: Scope.for_user(nil)

  @doc "Returns the present roles. It runs for each call that needs a role, so a lost role applies at once."
  def roles(scope), do: roles_of(scope.user)

  # For allow: {:role, ["admin"]}, return the user's roles here.
  defp roles_of(_user), do: []

  if Mix.env() in [:dev, :test] do
    @doc "Returns a caller with a new session, for the console and for tests."
    def log_in(email_or_id) do
      user = Accounts.get_user_by_email(email_or_id) || Accounts.get_user!(email_or_id)
      for_session(Accounts.generate_user_session_token(user))
    end
  end

  defp find_user(nil), do: nil

  # No plug or on_mount hook runs for a call. Return nil here for a user who is banned, for example.
  defp find_user(token) do
    with {user, _inserted_at} <- Accounts.get_user_by_session_token(token), do: user
  end
end
