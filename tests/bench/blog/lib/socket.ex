defmodule Blog.MessageChannel do
  @moduledoc "The control for ordered calls. A channel handles its messages one after another."
  use Phoenix.Channel, log_join: false, log_handle_in: false

  @impl true
  def join(_topic, _payload, socket), do: {:ok, socket}

  @impl true
  def handle_in("api", %{"args" => %{"text" => text}}, socket), do: {:reply, {:ok, Blog.Messages.write(text)}, socket}
end

defmodule Blog.Socket do
  @moduledoc false
  use Phoenix.Socket, log: false

  channel("api:*", Blog.MessageChannel)

  @impl true
  def connect(%{"token" => token}, socket, _info) do
    with {:ok, user} <- Phoenix.Token.verify(socket, "user socket", token), do: {:ok, assign(socket, :user_id, user)}
  end

  @impl true
  def id(_socket), do: nil
end
