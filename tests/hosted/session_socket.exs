# A socket that names its caller by a session like that of phx.gen.auth. It runs on Phoenix and on the stand-in.
defmodule Sessions.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("room:*", Sessions.Room)

  def connect(params, socket, %{session: session}) do
    token = token(session)
    socket = assign(socket, token: token, password_hash: "a secret of the node")

    case token && SessionService.connect(token) do
      {:ok, caller} -> {:ok, assign(socket, :caller, shaped(caller, params["shape"]))}
      _ -> {:ok, socket}
    end
  end

  def id(socket), do: socket.assigns.token && "users_sessions:" <> Base.url_encode64(socket.assigns.token)

  defp token(%{"user_token" => token}), do: token
  defp token(%{"cookie" => text}), do: Base.url_decode64!(text)
  defp token(_), do: nil

  defp shaped(caller, nil), do: caller
  defp shaped(caller, "no_session"), do: Map.delete(caller, :session)
  defp shaped(caller, "struct"), do: Map.put(caller, :__struct__, User)
  defp shaped(caller, "id"), do: caller.user_id
  defp shaped(caller, "no_user"), do: Map.delete(caller, :user_id)
  defp shaped(caller, "session"), do: %{caller | session: %{}}
  defp shaped(caller, "large"), do: Map.put(caller, :note, String.duplicate("x", 20_000))
  defp shaped(caller, "roles_by_node"), do: %{caller | roles: [node()]}
end

defmodule Sessions.Room do
  @moduledoc false
  use Phoenix.Channel

  def join(_topic, _payload, socket), do: {:ok, socket}
end
