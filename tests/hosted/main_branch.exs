# An application on Phoenix's main branch, with resumable sockets. Its own port, OWN_PORT, is the control.

# The tests' own nodes have a stand-in for Phoenix.PubSub.
Code.prepend_path(Application.app_dir(:phoenix_pubsub, "ebin"))
Application.put_env(:phoenix, :json_library, Jason)

Application.put_env(:next, Next.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  http: [ip: {127, 0, 0, 1}, port: String.to_integer(System.fetch_env!("OWN_PORT"))],
  secret_key_base: String.duplicate("next", 16),
  pubsub_server: Next.PubSub,
  check_origin: false
)

defmodule Next.Channel do
  @moduledoc false
  use Phoenix.Channel

  def join(_topic, _payload, socket), do: {:ok, assign(socket, count: 0)}

  def handle_in("count", _payload, socket) do
    count = socket.assigns.count + 1
    push(socket, "counted", %{count: count})
    {:reply, {:ok, %{count: count}}, assign(socket, count: count)}
  end
end

defmodule Next.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("room:*", Next.Channel)

  def connect(%{"user" => user}, socket, _info),
    do: {:ok, assign(socket, caller: %{user_id: user, session: "users:" <> user})}

  def id(socket), do: socket.assigns.caller.session
end

defmodule Next.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :next

  socket("/shared", Next.Socket, websocket: [resumable: true], longpoll: true)
  socket("/app", Next.Socket, websocket: [resumable: true], longpoll: true)
end

defmodule Next do
  @moduledoc false

  def start(_type, _arguments),
    do: Supervisor.start_link([{Phoenix.PubSub, name: Next.PubSub}, Next.Endpoint], strategy: :one_for_one)
end

:ok = :application.load({:application, :next, mod: {Next, []}, applications: [:phoenix, :bandit]})
{:ok, _} = Application.ensure_all_started(:next)
