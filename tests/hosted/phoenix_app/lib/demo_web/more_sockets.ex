defmodule DemoWeb.PublicSocket do
  @moduledoc "Lets everybody in, and has none of the rooms."
  use Phoenix.Socket

  channel("lobby", DemoWeb.LobbyChannel)

  def connect(_params, socket, _info), do: {:ok, socket}
  def id(_socket), do: nil
end

defmodule DemoWeb.SecondSocket do
  @moduledoc "Routes the rooms to another channel, as a second version of an API does."
  use Phoenix.Socket

  channel("room:*", DemoWeb.SecondChannel, assigns: %{role: "second"})

  def connect(_params, socket, info), do: {:ok, assign(socket, :info, Map.delete(info, :peer_data))}
  def id(_socket), do: nil
end

defmodule DemoWeb.SecondChannel do
  @moduledoc "Replies to a join with the socket's assigns."
  use Phoenix.Channel

  def join(_topic, _params, socket), do: {:ok, socket.assigns, socket}
end
