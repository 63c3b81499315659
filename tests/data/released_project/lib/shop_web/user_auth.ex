defmodule ShopWeb.UserAuth do
  import Plug.Conn

  alias Shop.Accounts

  def log_out_user(conn) do
    user_token = List.last(conn.path_info)
    user_token && Accounts.delete_user_session_token(user_token)
    user_token && ShopWeb.APISocket.disconnect(user_token)
    send_resp(conn, 200, "")
  end

  def log_in_user(conn, user) do
    conn
    |> disconnect_previous_session()
    |> renew_session(user)
    |> send_resp(200, Accounts.generate_user_session_token(user))
  end

  # An open socket keeps the token that it connected with, which a logout would no longer end.
  # So it must connect again, a second later, when the browser has the new cookie.
  defp disconnect_previous_session(conn) do
    if token = get_session(conn, :user_token) do
      register_before_send(conn, fn conn ->
        :timer.apply_after(1000, ShopWeb.APISocket, :disconnect, [token])
        conn
      end)
    else
      conn
    end
  end

  # The path has the previous token, in place of a cookie.
  def get_session(conn, :user_token), do: Enum.at(conn.path_info, 2)

  defp renew_session(conn, _user), do: conn
end
