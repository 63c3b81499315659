defmodule ShopWeb.UserAuth do
  import Plug.Conn

  alias Shop.Accounts

  def log_out_user(conn) do
    user_token = List.last(conn.path_info)
    user_token && Accounts.delete_user_session_token(user_token)
    send_resp(conn, 200, "")
  end

  def log_in_user(conn, user) do
    conn
    |> renew_session(user)
    |> send_resp(200, Accounts.generate_user_session_token(user))
  end

  # The path has the previous token, in place of a cookie.
  def get_session(conn, :user_token), do: Enum.at(conn.path_info, 2)

  defp renew_session(conn, _user), do: conn
end
