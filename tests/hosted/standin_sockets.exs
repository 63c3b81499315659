# The stand-in with the sockets /public and /second of phoenix_app.
Code.require_file("standin.exs", __DIR__)

defmodule App.PublicSocket do
  def connect(request) do
    with {:ok, {state, socket}} <- App.UserSocket.connect(request), do: {:ok, {state, %{socket | handler: __MODULE__}}}
  end

  def __channel__("lobby"), do: {App.RoomChannel, []}
  def __channel__(_), do: nil
end

defmodule App.SecondSocket do
  def connect(request) do
    with {:ok, {state, socket}} <- App.UserSocket.connect(request) do
      {:ok, {state, %{socket | handler: __MODULE__, assigns: %{info: Map.delete(request.connect_info, :peer_data)}}}}
    end
  end

  def __channel__("room:" <> _), do: {App.SecondChannel, [assigns: %{role: "second"}]}
  def __channel__(_), do: nil
end

defmodule App.SecondChannel do
  def child_spec(_), do: %{id: __MODULE__, start: {Task, :start, [&join/0]}, restart: :temporary}

  defp join do
    receive do
      {Phoenix.Channel, _payload, {pid, ref}, socket} ->
        monitor = Process.monitor(socket.transport_pid)
        send(pid, {ref, {:ok, socket.assigns}})
        receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
    end
  end
end

connect_info = [:auth_token, :peer_data, :peer_data, :user_agent, user_agent: "fixed", tier: 1, tier: 2]

:persistent_term.put(:more_sockets, [
  {"/public", App.PublicSocket, []},
  {"/second", App.SecondSocket, [auth_token: true, websocket: [connect_info: connect_info]]}
])
