# A PhoenixGenApi gateway as far as `beamgate --import` and code nodes see one: the library's tables and getters, and
# channels with the clauses that `use PhoenixGenApi` generates. It serves no client. The test compiles it to files.

defmodule PhoenixGenApi.ConfigDb do
  def add(config), do: :ets.insert(__MODULE__, {{config.service, config.request_type, config.version}, config}) && :ok

  def get_all_functions do
    for {{service, type, version}, _} <- :ets.tab2list(__MODULE__), reduce: %{} do
      all -> update_in(all, [Access.key(service, %{}), Access.key(type, [])], &[version | &1])
    end
  end
end

defmodule PhoenixGenApi.ConfigPuller do
  def get_services do
    listed = Application.get_env(:phoenix_gen_api, :gen_api)[:service_configs]
    pushed = for {_, push} <- Agent.get(PhoenixGenApi.ConfigReceiver, & &1), push.module, do: Map.from_struct(push)
    Map.new(listed ++ pushed, &{&1.service, struct(PhoenixGenApi.Structs.ServiceConfig, &1)})
  end

  # A test that deletes a function says what was pulled.
  def get_api_list(service),
    do: :persistent_term.get({:api_list, service}, Map.keys(PhoenixGenApi.ConfigDb.get_all_functions()[service] || %{}))
end

defmodule PhoenixGenApi.ConfigReceiver do
  def push(config, _options) do
    Enum.each(config.fun_configs, &PhoenixGenApi.ConfigDb.add/1)
    Agent.update(__MODULE__, &Map.put(&1, config.service, config))
    {:ok, :accepted}
  end

  def get_all_pushed_services,
    do: Map.new(Agent.get(__MODULE__, & &1), fn {name, push} -> {name, push.config_version} end)

  def get_pushed_config(service), do: Agent.get(__MODULE__, & &1[service])
end

defmodule PhoenixGenApi.RateLimiter do
  def get_configured_limits do
    settings = Application.get_env(:phoenix_gen_api, :rate_limiter, [])
    %{global: settings[:global_limits] || [], api: settings[:api_limits] || []}
  end
end

defmodule PhoenixGenApi.Executor do
  def execute!(_request), do: raise("this gateway serves no client")
  def execute_params!(params), do: execute!(params)
end

defmodule PhoenixGenApi.Relay do
  def table, do: :phoenix_gen_api_relay_groups
end

defmodule PhoenixGenApi.LogContext do
  def with_context(_context, work), do: work.()
end

defmodule PhoenixGenApi.Security do
  def validate_mfa({module, function, _} = mfa) do
    listed = Application.get_env(:phoenix_gen_api, :mfa_allowlist, [module] -- [:os])
    if module in listed or {module, function} in listed, do: :ok, else: {:error, {:mfa_not_allowed, mfa}}
  end
end

defmodule Phoenix.Channel do
  defmacro __using__(_options), do: quote(do: import(Phoenix.Channel, only: [push: 3], warn: false))
  def push(_socket, _event, _payload), do: :ok
end

defmodule PhoenixGenApi do
  defmacro __using__(options) do
    quote location: :keep, bind_quoted: [options: options] do
      @event Keyword.get(options, :event, "phoenix_gen_api")
      @override Keyword.get(options, :override_user_id, true)
      @verify Keyword.get(options, :require_verified_user_id, true)

      def handle_in(@event, payload, socket) do
        PhoenixGenApi.LogContext.with_context([], fn -> do_handle_in(payload, socket) end)
      end

      defp do_handle_in(payload, socket) do
        :logger.debug(fn -> inspect(payload) end)
        payload = if @override, do: Map.put(payload, "user_id", socket.assigns.user_id), else: payload
        if @verify, do: socket.assigns.user_id || push(socket, @event, "Authentication required")
        push(socket, @event, do_handle_request(payload, socket))
      end

      defp do_handle_request(payload, _socket) do
        PhoenixGenApi.Executor.execute!(payload)
      end

      def handle_info({tag, result}, socket) when tag in [:push, :stream_response, :async_call, :relay_message],
        do: push(socket, @event, result)
    end
  end
end

defmodule Old.ApiChannel do
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"
  def handle_in("message:new", %{"body" => body}, socket), do: push(socket, "message", body)
  def join("api:lobby", _payload, socket), do: {:ok, socket}
  def join("api:shop:" <> _, _payload, socket), do: {:ok, socket}
end

defmodule Old.PublicChannel do
  use Phoenix.Channel
  use PhoenixGenApi, event: "it's \"${HOME}\"", override_user_id: false, require_verified_user_id: false
  def join(_topic, _payload, socket), do: {:ok, socket}
  def __intercepts__, do: ["price"]
end

defmodule Old.UserChannel do
  use Phoenix.Channel
  use PhoenixGenApi

  def join("user:" <> id, _payload, socket),
    do: if(id == socket.assigns.user_id, do: {:ok, socket}, else: {:error, %{}})

  # GATEWAY_JOIN
end

defmodule Old.RoomChannel do
  def join(_topic, _payload, socket), do: {:ok, socket}
end

defmodule Old.AdminChannel do
  use Phoenix.Channel
  use PhoenixGenApi, event: "api"
  def handle_in("ping", _payload, socket), do: {:reply, :ok, socket}
  def join(_topic, _payload, socket), do: {:ok, socket}
end

defmodule Old.AdminSocket do
  def __channel__("admin"), do: {Old.AdminChannel, []}
  def __channel__(_), do: nil
  def id(_socket), do: nil
end

defmodule Old.Socket do
  def __channel__("api:" <> _), do: {Old.ApiChannel, []}
  def __channel__("public:secret" <> _), do: {Old.RoomChannel, []}
  def __channel__("public:" <> _), do: {Old.PublicChannel, []}
  def __channel__("user:" <> _), do: {Old.UserChannel, []}
  def __channel__("room:" <> _), do: {Old.RoomChannel, []}
  def __channel__(_), do: nil
  def id(socket), do: "users_socket:#{socket.assigns.user_id}"
end

defmodule Old.LiveSocket do
  def __channel__("lv:" <> _), do: {Old.RoomChannel, []}
  def __channel__(_), do: nil
end

defmodule Old.Endpoint do
  def __sockets__,
    do: config(:sockets) || [{"/socket", Old.Socket, websocket: [timeout: 45_000]}, {"/live", Old.LiveSocket, []}]

  def config(key) do
    defaults = %{
      url: [host: "shop.example"],
      http: [ip: {127, 0, 0, 1}, port: 4000],
      check_origin: true,
      pubsub_server: Shop.PubSub,
      secret_key_base: System.get_env("SECRET_KEY_BASE")
    }

    Application.get_env(:old, key, defaults[key])
  end
end

defmodule Old.Code do
  def log(_request, _config), do: :ok
  def mask(_request, _config, response), do: %{response | result: "#{response.result}, masked on #{node()}"}
  def encode(result), do: "#{result}, encoded on #{node()}"
  def allow(request), do: request.user_id == "ada"
  def nodes, do: [:"svc@127.0.0.1"]
  def where, do: node()
end

# The library pulls a function only from a node that has its module, even if the function is local.
defmodule Old.Shared do
  def where, do: node()
end

defmodule Old do
  def start(settings) do
    :ok = :application.load({:application, :phoenix_gen_api, vsn: ~c"2.25.1"})
    Application.put_all_env(phoenix_gen_api: settings)
    table = fn -> :ets.new(PhoenixGenApi.ConfigDb, [:named_table, :public]) end
    {:ok, _} = Agent.start(table, name: PhoenixGenApi.ConfigDb)
    {:ok, _} = Agent.start(fn -> %{} end, name: PhoenixGenApi.ConfigReceiver)
    {:ok, _} = Agent.start(fn -> nil end, name: Code.ensure_loaded!(Old.Endpoint))

    PhoenixGenApi.ConfigDb.add(%PhoenixGenApi.Structs.FunConfig{
      service: :status,
      request_type: "where",
      nodes: :local,
      mfa: {Old.Code, :where, []},
      response_type: :sync,
      timeout: 30_000,
      choose_node_mode: :random
    })
  end
end
