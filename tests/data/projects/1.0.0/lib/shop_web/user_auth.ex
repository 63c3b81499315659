defmodule ShopWeb.UserAuth do
  alias Shop.Accounts

  def log_out_user(conn) do
    user_token = List.last(conn.path_info)
    user_token && Accounts.delete_user_session_token(user_token)
    user_token && ShopWeb.APISocket.disconnect(user_token)
    Plug.Conn.send_resp(conn, 200, "")
  end
end
