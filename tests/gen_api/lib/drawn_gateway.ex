# The library's own gateway for drawn_calls.js, with a channel for each way of treating users and roles.

# Each `use PhoenixGenApi` defines the JSON encoder of Response, which two files must not do at the same time.
Code.ensure_compiled!(Compatibility.Channel)

defmodule Drawn.ApiChannel do
  @moduledoc false
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"

  @impl true
  def join(_topic, _payload, socket), do: {:ok, socket}
end

defmodule Drawn.OpenChannel do
  @moduledoc false
  use Phoenix.Channel
  use PhoenixGenApi, event: "api", require_verified_user_id: false

  @impl true
  def join(_topic, _payload, socket), do: {:ok, socket}
end

defmodule Drawn.RolesChannel do
  @moduledoc false
  use Phoenix.Channel
  use PhoenixGenApi, event: "api", require_authenticated_roles: true

  @impl true
  def join(_topic, _payload, socket), do: {:ok, socket}
end

defmodule Drawn.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("api:*", Drawn.ApiChannel)
  channel("open:*", Drawn.OpenChannel)
  channel("roles:*", Drawn.RolesChannel)

  @impl true
  def connect(params, socket, info) do
    {:ok, caller} = Drawn.connect(params, info)
    {:ok, assign(socket, user_id: caller.user_id, user_roles: caller.roles)}
  end

  @impl true
  def id(_socket), do: nil
end

defmodule Drawn.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :compatibility

  socket("/socket", Drawn.Socket, websocket: true)
end

defmodule Drawn.Library do
  @moduledoc false

  def start(port, nodes, limited, settings) do
    service = %{service: "drawn", nodes: nodes, module: Drawn, function: :configs, args: []}
    limit = &%{service: "drawn", request_type: &1, key: :user_id, max_requests: 1, window_ms: 3_600_000}
    pulls = [service_configs: [service], pull_timeout: 60_000, pull_interval: 3_600_000]
    http = [ip: {127, 0, 0, 1}, port: port]

    Application.put_all_env(
      phoenix_gen_api: [gen_api: pulls, rate_limiter: [api_limits: Enum.map(limited, limit)]] ++ settings,
      compatibility: [
        {Drawn.Endpoint, adapter: Bandit.PhoenixAdapter, http: http, server: true, pubsub_server: Drawn.PubSub}
      ]
    )

    {:ok, _} = Application.ensure_all_started(:compatibility)
    children = [{Phoenix.PubSub, name: Drawn.PubSub}, Drawn.Endpoint]
    {:ok, supervisor} = Supervisor.start_link(children, strategy: :one_for_one)
    Process.unlink(supervisor)
  end

  # Returns whether all async calls and streams have ended.
  def idle? do
    pools = Enum.map([:async_pool, :stream_pool], &PhoenixGenApi.WorkerPool.status/1)
    stream? = &match?({PhoenixGenApi.StreamCall, _, _}, :proc_lib.initial_call(&1))
    Enum.all?(pools, &(&1.busy_workers + &1.queued_tasks == 0)) and not Enum.any?(Process.list(), stream?)
  end
end
