defmodule Shop.Accounts.Scope do
  defstruct [:user, :organization]

  def for_user(user), do: user && %__MODULE__{user: user}
end

defmodule Shop.Accounts do
  @users [%{id: 1, email: "ada@example.com"}, %{id: 2, email: "bob@example.com"}]

  def get_user_by_email(email), do: Enum.find(@users, &(&1.email == email))
  def get_user!(id), do: Enum.find(@users, &("#{&1.id}" == id)) || raise("no such user")
  def get_user_by_session_token(token), do: List.first(for {_, user} <- :ets.lookup(:sessions, token), do: {user, nil})
  def delete_user_session_token(token), do: :ets.delete(:sessions, token)

  def generate_user_session_token(user) do
    token = Base.encode16(:crypto.strong_rand_bytes(16))
    :ets.insert(:sessions, {token, user})
    token
  end
end
