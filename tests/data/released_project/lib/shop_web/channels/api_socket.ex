defmodule ShopWeb.APISocket do
  @moduledoc "Tells beamgate who calls. The gateway itself serves this socket's channels."
  use Phoenix.Socket

  alias Shop.Accounts.Caller

  # Without the right CSRF token there is no session, and the client is a guest.
  @impl true
  def connect(_params, socket, %{session: session}) do
    caller = Caller.for_session(session["user_token"])
    {:ok, assign(socket, caller: caller)}
  end

  @impl true
  def id(%{assigns: %{caller: caller}}), do: caller && topic(caller.session)

  @doc "Closes the sockets of a session, and so ends its streams."
  def disconnect(token), do: ShopWeb.Endpoint.broadcast(topic(token), "disconnect", %{})

  defp topic(token), do: "users_sessions:" <> Base.url_encode64(token)
end
