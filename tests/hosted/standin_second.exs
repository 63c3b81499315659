# The stand-in with a second endpoint, which has the same socket path and another host.
Code.require_file("standin.exs", __DIR__)

defmodule Admin.UserSocket do
  use Phoenix.Socket

  channel("room:*", App.RoomChannel)

  def connect(_params, socket, _info), do: {:ok, assign(socket, :user, "admin")}
  def id(_socket), do: nil
end

defmodule Admin.Endpoint do
  use Phoenix.Endpoint, otp_app: :app

  socket("/socket", Admin.UserSocket, websocket: [compress: true])
  socket("/socket/staff", Admin.UserSocket, [])

  plug(:page)

  defp page(conn, _), do: send_resp(conn, 200, "a page for every path")
end

config = Keyword.put(Application.get_env(:app, App.Endpoint), :url, host: "admin.test")
Application.put_env(:app, Admin.Endpoint, config)
{:ok, _} = Supervisor.start_child(App, Admin.Endpoint)
