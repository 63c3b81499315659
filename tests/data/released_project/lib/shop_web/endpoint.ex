defmodule ShopWeb.Room do
  use Phoenix.Channel

  def join(_topic, _payload, socket), do: {:ok, socket}
end

defmodule ShopWeb.UserSocket do
  use Phoenix.Socket

  channel("room:*", ShopWeb.Room)

  def connect(params, socket, _info), do: if(params["banned"], do: :error, else: {:ok, socket})
  def id(_socket), do: nil
end

defmodule ShopWeb.Endpoint do
  use Phoenix.Endpoint, otp_app: :shop

  alias Shop.Accounts

  @session_options []

  socket("/socket", ShopWeb.UserSocket, websocket: [connect_info: [session: @session_options]])

  socket("/api_socket", ShopWeb.APISocket,
    websocket: [connect_info: [session: @session_options]],
    longpoll: [connect_info: [session: @session_options]]
  )

  plug(:page)

  defp page(conn, _) do
    case conn.path_info do
      ["log-in", id | _] -> ShopWeb.UserAuth.log_in_user(conn, Accounts.get_user!(id))
      ["log-out", _token] -> ShopWeb.UserAuth.log_out_user(conn)
      _ -> send_resp(conn, 200, "a page")
    end
  end
end
