# A gateway with the real PhoenixGenApi that uses rate limits, versions and relay groups as the library's guide does.
# It also has a login, a hook, and a channel with Presence and terminate/2.

defmodule Guide.ChatChannel do
  use Phoenix.Channel
  use PhoenixGenApi, event: "chat"

  def join("chat:" <> group, _payload, socket) do
    with {:ok, _} <- PhoenixGenApi.Relay.join_group(group, socket.assigns.user_id, self()), do: {:ok, socket}
  end

  # The guide has this clause, although that of `use PhoenixGenApi` comes first.
  def handle_info({:relay_message, response}, socket) do
    push(socket, "chat", response.result)
    {:noreply, socket}
  end

  # GATEWAY_JOIN
end

defmodule Guide.Presence do
  use Phoenix.Presence, otp_app: :compatibility, pubsub_server: Guide.PubSub
  def fetch(_topic, all), do: Map.new(all, fn {id, entry} -> {id, Map.put(entry, :name, String.capitalize(id))} end)
end

defmodule Guide.Staff do
  def role("ann"), do: :dispatcher
  def role(_user), do: :driver
  def mask(_request, _config, response), do: %{response | result: "masked"}
end

defmodule Guide.RoomChannel do
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"

  def join("room:" <> _, _payload, socket) do
    send(self(), :after_join)
    {:ok, assign(socket, :role, Guide.Staff.role(socket.assigns.user_id))}
  end

  def handle_info(:after_join, socket) do
    {:ok, _} = Guide.Presence.track(socket, socket.assigns.user_id, %{role: socket.assigns.role})
    push(socket, "presence_state", Guide.Presence.list(socket))
    {:noreply, socket}
  end

  def terminate(_reason, socket), do: Guide.Endpoint.broadcast(socket.topic, "left", %{user: socket.assigns.user_id})

  # ROOM_FUNCTIONS
end

defmodule Guide.Socket do
  use Phoenix.Socket
  channel("api:*", Compatibility.Channel)
  channel("chat:*", Guide.ChatChannel)
  channel("room:*", Guide.RoomChannel)

  def connect(%{"token" => token}, socket, _info) do
    with {:ok, user} <- Phoenix.Token.verify(socket, "user socket", token), do: {:ok, assign(socket, :user_id, user)}
  end

  def id(_socket), do: nil
end

defmodule Guide.Login do
  def init(options), do: options

  def call(%{path_info: ["login", user]} = conn, _),
    do: Plug.Conn.send_resp(conn, 200, Phoenix.Token.sign(conn, "user socket", user))

  def call(conn, _), do: Plug.Conn.send_resp(conn, 404, "")
end

defmodule Guide.Endpoint do
  use Phoenix.Endpoint, otp_app: :compatibility
  socket("/socket", Guide.Socket, websocket: true)
  plug(Guide.Login)
end

# Each function has one call of the library, which the test turns into an rpc if the import names it.
defmodule Guide.Admin do
  def reset(user), do: PhoenixGenApi.RateLimiter.reset_rate_limit(user, {"users", "report"}, :user_id)
  def check(user), do: PhoenixGenApi.RateLimiter.check_rate_limit(user, {"users", "report"}, :user_id)
  def limit(limit), do: PhoenixGenApi.RateLimiter.add_global_limit(limit)
  def unlimit(key), do: PhoenixGenApi.RateLimiter.remove_global_limit(key)
  def disable(version), do: PhoenixGenApi.ConfigDb.disable("users", "get", version)
  def enable(version), do: PhoenixGenApi.ConfigDb.enable("users", "get", version)
  def latest, do: PhoenixGenApi.ConfigDb.get_latest("users", "get")
  def create(group, type, pid), do: PhoenixGenApi.Relay.create_group(group, type, "admin", pid)
  def accept(group, user), do: PhoenixGenApi.Relay.accept_member(group, "admin", user)
  def mute(group, user), do: PhoenixGenApi.Relay.mute_member(group, "admin", user)
  def relay(request), do: PhoenixGenApi.Relay.handle_relay(request, nil)
end

defmodule Guide.Chat do
  alias PhoenixGenApi.Structs.{FunConfig, Request}

  # The library calls handle_relay/2 with a FunConfig's arguments, so its own gateway needs this function around it.
  def say(group, message, info) do
    args = %{"group_id" => group, "message" => message}
    response = Guide.Admin.relay(%Request{request_id: info.request_id, user_id: info.user_id, args: args})
    {:ok, response.success}
  end

  def configs do
    config = %FunConfig{
      service: "chat",
      request_type: "send_message",
      nodes: :local,
      mfa: {PhoenixGenApi.Relay, :handle_relay, []},
      arg_types: %{"group_id" => :string, "message" => :string},
      arg_orders: ["group_id", "message"],
      response_type: :sync,
      choose_node_mode: :random,
      timeout: 30_000,
      check_permission: :any_authenticated
    }

    [config, %{config | request_type: "say", mfa: {Guide.Chat, :say, []}, request_info: true}]
  end
end

defmodule Guide do
  def start(port, secret) do
    service = %{service: "users", nodes: [:"svc@127.0.0.1"], module: Users, function: :configs, args: []}
    limit = %{service: "users", request_type: "report", key: :user_id, max_requests: 1, window_ms: 600_000}
    http = [ip: {127, 0, 0, 1}, port: port]
    endpoint = [adapter: Bandit.PhoenixAdapter, http: http, server: true, pubsub_server: Guide.PubSub]
    Application.put_env(:phoenix_gen_api, :gen_api, service_configs: [service])
    Application.put_env(:phoenix_gen_api, :rate_limiter, api_limits: [limit])
    Application.put_env(:compatibility, Guide.Endpoint, [secret_key_base: secret] ++ endpoint)
    {:ok, _} = Application.ensure_all_started(:compatibility)
    children = [{Phoenix.PubSub, name: Guide.PubSub}, Guide.Presence, Guide.Endpoint]
    {:ok, pid} = Supervisor.start_link(children, strategy: :one_for_one)
    Process.unlink(pid)

    for config <- Guide.Chat.configs(), do: :ok = PhoenixGenApi.ConfigDb.add(config)
  end
end
