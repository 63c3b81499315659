# The stand-in with the sockets /public and /second of phoenix_app.
Code.require_file("standin.exs", __DIR__)

defmodule App.PublicSocket do
  use Phoenix.Socket

  channel("lobby", App.RoomChannel)

  def connect(_params, socket, _info), do: {:ok, assign(socket, :user, "anonymous")}
  def id(_socket), do: nil
end

defmodule App.SecondSocket do
  use Phoenix.Socket

  channel("room:*", App.SecondChannel, assigns: %{role: "second"})

  def connect(_params, socket, info), do: {:ok, assign(socket, :info, Map.delete(info, :peer_data))}
  def id(_socket), do: nil
end

defmodule App.SecondChannel do
  def join(_topic, _params, socket), do: {:ok, socket.assigns, socket}
end

connect_info = [:auth_token, :peer_data, :peer_data, :user_agent, user_agent: "fixed", tier: 1, tier: 2]

:persistent_term.put(:more_sockets, [
  {"/public", App.PublicSocket, []},
  {"/second", App.SecondSocket, [auth_token: true, websocket: [connect_info: connect_info]]}
])
