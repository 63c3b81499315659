# The library's own gateway, with the same socket, service and rate limit as beamgate has in gen_api.test.js.

defmodule Compatibility.Channel do
  @moduledoc false
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"

  @impl true
  def join(_topic, _payload, socket), do: {:ok, socket}
end

defmodule Compatibility.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("api:*", Compatibility.Channel)

  @impl true
  def connect(params, socket, _info), do: {:ok, assign(socket, :user_id, params["user_id"])}

  @impl true
  def id(_socket), do: nil
end

defmodule Compatibility.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :compatibility

  socket("/socket", Compatibility.Socket, websocket: true)
end

defmodule Compatibility.Gateway do
  @moduledoc false

  def start(port, service_node) do
    service = %{service: "table", nodes: [service_node], module: Table, function: :configs, args: []}
    limit = %{service: "table", request_type: "rate_limit", key: :user_id, max_requests: 1, window_ms: 600_000}
    Application.put_env(:phoenix_gen_api, :gen_api, service_configs: [service])
    Application.put_env(:phoenix_gen_api, :rate_limiter, api_limits: [limit])
    listen(port)
  end

  def listen(port, more \\ []) do
    settings = [
      adapter: Bandit.PhoenixAdapter,
      http: [ip: {127, 0, 0, 1}, port: port],
      server: true,
      pubsub_server: Compatibility.PubSub
    ]

    Application.put_env(:compatibility, Compatibility.Endpoint, settings ++ more)
    {:ok, _} = Application.ensure_all_started(:compatibility)
    children = [{Phoenix.PubSub, name: Compatibility.PubSub}, Compatibility.Endpoint]
    {:ok, supervisor} = Supervisor.start_link(children, strategy: :one_for_one)
    Process.unlink(supervisor)
  end
end
