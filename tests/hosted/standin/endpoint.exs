# An endpoint without a web server, and its two transports.

defmodule StandIn.Transport do
  import Plug.Conn

  @serializers [{Phoenix.Socket.V1.JSONSerializer, "~> 1.0.0"}, {Phoenix.Socket.V2.JSONSerializer, "~> 2.0.0"}]
  @defaults [serializer: @serializers, timeout: 60_000, window_ms: 10_000, connect_info: []]
  @bearer "base64url.bearer.phx."

  @doc "Serves the request if its path is that of a socket's transport."
  def dispatch(conn, endpoint) do
    routes =
      for {path, handler, declared} <- endpoint.__sockets__(),
          {transport, default} <- [websocket: true, longpoll: false],
          given = Keyword.get(declared, transport, default),
          options = if(given == true, do: [], else: given) ++ Keyword.take(declared, [:auth_token]) ++ @defaults,
          pattern = String.split("#{path}/#{options[:path] || transport}", "/", trim: true),
          params = match(pattern, conn.path_info, %{}),
          do: {params, %{endpoint: endpoint, handler: handler, transport: transport, options: options}}

    case routes do
      [] -> conn
      [{params, route} | _] -> %{conn | params: params} |> fetch_query_params() |> serve(route) |> halt()
    end
  end

  defp match([], [], params), do: params
  defp match(["*" <> name], rest, params), do: Map.put(params, name, rest)
  defp match([":" <> name | pattern], [part | path], params), do: match(pattern, path, Map.put(params, name, part))
  defp match([part | pattern], [part | path], params), do: match(pattern, path, params)
  defp match(_, _, _), do: nil

  defp serve(conn, %{transport: :longpoll} = route), do: StandIn.LongPoll.serve(conn, route)

  defp serve(%{method: "GET"} = conn, %{options: options} = route) do
    offered = conn |> get_req_header("sec-websocket-protocol") |> Enum.flat_map(&String.split(&1, [",", " "]))
    known = if options[:auth_token], do: ["phoenix" | options[:subprotocols] || []], else: options[:subprotocols]
    chosen = Enum.find(known || [], &(&1 in offered))
    token = List.first(for @bearer <> token <- offered, do: Base.decode64!(token, padding: false))

    cond do
      not origin_allowed?(conn, route) -> send_resp(conn, 403, "")
      chosen -> conn |> put_resp_header("sec-websocket-protocol", chosen) |> upgrade(route, token)
      known && offered != [] -> send_resp(conn, 403, "")
      true -> upgrade(conn, route, token)
    end
  end

  defp serve(conn, _), do: send_resp(conn, 400, "")

  defp upgrade(conn, %{options: options} = route, token) do
    case {connect(conn, route, token).(), options[:error_handler]} do
      {{:ok, state}, _} -> WebSockAdapter.upgrade(conn, route.handler, state, options)
      {{:error, reason}, {module, function, arguments}} -> apply(module, function, [conn, reason | arguments])
      _ -> send_resp(conn, 403, "")
    end
  rescue
    error in WebSockAdapter.UpgradeError -> send_resp(conn, 400, error.message)
  end

  @doc "Returns a function that calls the socket's `connect/1`."
  def connect(conn, %{options: options} = route, token) do
    keys = if options[:auth_token], do: [:auth_token | options[:connect_info]], else: options[:connect_info]
    info = Map.new(keys, &info(&1, conn, token))
    fn -> route.handler.connect(Map.merge(route, %{params: conn.params, connect_info: info})) end
  end

  defp info(:auth_token, _, token), do: {:auth_token, token}
  defp info(:peer_data, conn, _), do: {:peer_data, get_peer_data(conn)}
  defp info(:user_agent, conn, _), do: {:user_agent, List.first(get_req_header(conn, "user-agent"))}
  defp info(:x_headers, conn, _), do: {:x_headers, for({"x-" <> _, _} = header <- conn.req_headers, do: header)}

  defp info(:uri, c, _),
    do: {:uri, %URI{scheme: "#{c.scheme}", host: c.host, port: c.port, path: c.request_path, query: c.query_string}}

  # The session is the cookie itself. Without a CSRF token it is nil, as in Phoenix.
  defp info({:session, _}, conn, _) do
    cookie = List.first(get_req_header(conn, "cookie"))
    {:session, if(conn.params["_csrf_token"] && cookie, do: session(cookie))}
  end

  defp info(pair, _, _), do: pair

  defp session("session:" <> query), do: URI.decode_query(query)
  defp session(cookie), do: %{"cookie" => cookie}

  def origin_allowed?(conn, %{endpoint: endpoint, options: options}) do
    origin = conn |> get_req_header("origin") |> Enum.map(&URI.parse/1) |> List.first()

    case origin && Keyword.get(options, :check_origin, endpoint.config(:check_origin)) do
      none when none in [nil, false] -> true
      true -> origin.host == endpoint.host()
      :conn -> {origin.scheme, origin.host, origin.port} == {"#{conn.scheme}", conn.host, conn.port}
      {module, function, arguments} -> apply(module, function, [origin | arguments]) not in [nil, false]
      list -> origin.host != nil and Enum.any?(list, &fits?(origin, URI.parse(&1)))
    end
  end

  defp fits?(origin, allowed) do
    below = with "*" <> suffix <- allowed.host, do: String.ends_with?("." <> origin.host, suffix)
    allowed.scheme in [nil, origin.scheme] and allowed.port in [nil, origin.port] and below in [true, origin.host]
  end
end

defmodule StandIn.LongPoll do
  use GenServer
  import Plug.Conn
  alias StandIn.Transport

  def serve(conn, route) do
    conn = put_resp_header(conn, "access-control-allow-origin", "*")
    token = List.first(get_req_header(conn, "x-phoenix-longpoll-token")) || conn.params["token"]
    if Transport.origin_allowed?(conn, route), do: answer(conn, route, token), else: json(conn, %{status: 403})
  end

  defp answer(%{method: "OPTIONS"} = conn, _, _) do
    asked = conn |> get_req_header("access-control-request-headers") |> Enum.join(", ")

    conn
    |> put_resp_header("access-control-allow-headers", asked)
    |> put_resp_header("access-control-allow-methods", "get, post, options")
    |> put_resp_header("access-control-max-age", "3600")
    |> send_resp(200, "")
  end

  defp answer(%{method: "GET"} = conn, route, token) do
    case ask(token, :poll) do
      :gone -> open(conn, route)
      messages -> json(conn, %{status: if(messages == [], do: 204, else: 200), token: token, messages: messages})
    end
  end

  defp answer(%{method: "POST"} = conn, _, token) do
    {:ok, body, conn} = read_body(conn)
    batch = get_req_header(conn, "content-type") == ["application/x-ndjson"]
    frames = if batch, do: Enum.map(String.split(body, ["\n", "\r\n"]), &frame/1), else: [{body, opcode: :text}]
    json(conn, %{status: if(:gone in Enum.map(frames, &ask(token, {:frame, &1})), do: 410, else: 200)})
  end

  defp answer(conn, _, _), do: send_resp(conn, 400, "")

  defp frame("[" <> _ = text), do: {text, opcode: :text}
  defp frame(base64), do: {Base.decode64!(base64), opcode: :binary}

  # The token has the parts of a Phoenix.Token, with a constant for a signature.
  defp open(conn, route) do
    connect = Transport.connect(conn, route, List.first(get_req_header(conn, "x-phoenix-authtoken")))

    case GenServer.start(__MODULE__, {connect, route}) do
      {:ok, pid} ->
        data = Base.url_encode64(:erlang.term_to_binary({{:v1, "id", pid, "topic"}, 0, 0}), padding: false)
        json(conn, %{status: 410, token: "SFMyNTY.#{data}.signed", messages: []})

      :ignore ->
        json(conn, %{status: 403})
    end
  end

  defp ask(token, request) do
    ["SFMyNTY", data, "signed"] = String.split(token, ".")
    {{:v1, _, pid, _}, _, _} = :erlang.binary_to_term(Base.url_decode64!(data, padding: false))
    if node(pid) in [node() | Node.list()], do: GenServer.call(pid, request, :infinity), else: :gone
  catch
    _, _ -> :gone
  end

  defp json(conn, data) do
    conn
    |> put_resp_header("content-type", "application/json; charset=utf-8")
    |> put_resp_header("cache-control", "no-store")
    |> send_resp(200, StandIn.Json.encode(data))
  end

  @impl true
  def init({connect, %{handler: handler, options: options}}) do
    case connect.() do
      {:ok, state} ->
        {:ok, state} = handler.init(state)
        {:ok, wait(%{handler: {handler, state}, buffer: [], poll: nil, window: options[:window_ms], timer: nil}, nil)}

      _ ->
        :ignore
    end
  end

  @impl true
  def handle_call(:poll, from, session), do: {:noreply, session |> wait(from) |> flush()}

  def handle_call({:frame, frame}, from, %{handler: {handler, state}} = session) do
    result = handler.handle_in(frame, state)
    GenServer.reply(from, :ok)
    continue(result, session)
  end

  @impl true
  def handle_info({:timeout, timer, :window}, %{timer: current} = session) do
    cond do
      timer != current -> {:noreply, session}
      session.poll -> {:noreply, wait(session, nil)}
      true -> {:stop, {:shutdown, :inactive}, session}
    end
  end

  def handle_info(message, %{handler: {handler, state}} = session),
    do: continue(handler.handle_info(message, state), session)

  defp continue({:ok, state}, %{handler: {handler, _}} = session),
    do: {:noreply, %{session | handler: {handler, state}}}

  defp continue({:reply, _, frame, state}, session), do: continue({:push, frame, state}, session)

  defp continue({:push, {opcode, data}, state}, session) do
    bytes = IO.iodata_to_binary(data)
    message = if opcode == :binary, do: %{binary: Base.encode64(bytes)}, else: bytes
    continue({:ok, state}, flush(%{session | buffer: [message | session.buffer]}))
  end

  defp continue(stop, session), do: {:stop, elem(stop, 1), session}

  defp flush(%{poll: poll, buffer: buffer} = session) when poll == nil or buffer == [], do: session

  defp flush(session) do
    GenServer.reply(session.poll, Enum.reverse(session.buffer))
    wait(%{session | poll: nil, buffer: []}, nil)
  end

  # A poll that still waits gets no messages. A session ends when no poll comes for a window and a half.
  defp wait(session, poll) do
    if session.poll, do: GenServer.reply(session.poll, [])
    if session.timer, do: Process.cancel_timer(session.timer)
    ms = if poll, do: session.window, else: div(session.window * 3, 2)
    %{session | poll: poll, timer: :erlang.start_timer(ms, self(), :window)}
  end
end

# Stands for the supervisors of a socket's channels, which it only counts.
defmodule StandIn.Pool do
  use GenServer

  def supervisor_spec(endpoint, socket) do
    options = [strategy: :one_for_one, name: Module.concat(endpoint, socket)]
    %{id: socket, start: {Supervisor, :start_link, [[{__MODULE__, {endpoint, socket}}], options]}, type: :supervisor}
  end

  def start_link(key), do: GenServer.start_link(__MODULE__, key)
  def join(key, pid), do: :pg.join(:channels, {:pool, key}, pid)
  def channels(key), do: :pg.get_local_members(:channels, {:pool, key})

  @impl true
  def init(key), do: {:ok, key}

  @impl true
  def handle_call(:count_children, _, key), do: {:reply, [active: length(channels(key))], key}
end

# Tells a socket's channels in batches when the endpoint stops, and waits for them.
defmodule Phoenix.Socket.PoolDrainer do
  use GenServer

  def child_spec({_endpoint, socket, _options} = argument),
    do: %{id: {:terminator, socket}, start: {GenServer, :start_link, [__MODULE__, argument]}, shutdown: 30_000}

  @impl true
  def init(argument) do
    Process.flag(:trap_exit, true)
    {:ok, argument}
  end

  @impl true
  def terminate(_, {endpoint, socket, options}) do
    size = options[:drainer][:batch_size] || 10_000
    pids = StandIn.Pool.channels({endpoint, socket})
    monitors = Enum.map(pids, &Process.monitor/1)

    for batch <- Enum.chunk_every(pids, size) do
      for pid <- batch, do: send(pid, %Phoenix.Socket.Broadcast{event: "phx_drain"})
      if length(batch) == size, do: Process.sleep(options[:drainer][:batch_interval] || 2000)
    end

    deadline = Process.send_after(self(), :late, 5000)
    Enum.all?(monitors, &ends_in_time?/1)
    Process.cancel_timer(deadline)
  end

  defp ends_in_time?(monitor) do
    receive do
      {:DOWN, ^monitor, _, _, _} -> true
      :late -> false
    end
  end
end

defmodule Phoenix.Endpoint do
  import Plug.Conn

  defmacro __using__(otp_app: otp_app) do
    quote do
      import Plug.Conn
      import Phoenix.Endpoint, only: [socket: 2, socket: 3, plug: 1]
      Module.register_attribute(__MODULE__, :sockets, accumulate: true)
      Module.register_attribute(__MODULE__, :plugs, accumulate: true)
      @before_compile Phoenix.Endpoint

      def child_spec(options),
        do: %{id: __MODULE__, start: {Phoenix.Endpoint, :start_link, [__MODULE__, options]}, type: :supervisor}

      def config(:otp_app), do: unquote(otp_app)

      def config(key),
        do: (Application.get_env(unquote(otp_app), __MODULE__) ++ :persistent_term.get(__MODULE__, []))[key]

      def host, do: config(:url)[:host]
      def url, do: to_string(%URI{scheme: "http", host: host(), port: config(:url)[:port]})
      defoverridable url: 0
      def path(path), do: Enum.map_join(script_name(), &"/#{&1}") <> path
      def script_name, do: String.split(config(:url)[:path] || "/", "/", trim: true)
      def subscribe(topic), do: StandIn.PubSub.subscribe(topic)

      def broadcast(topic, event, payload),
        do: StandIn.PubSub.broadcast(config(:pubsub_server), b(topic, event, payload))

      def local_broadcast(topic, event, payload), do: StandIn.PubSub.local_broadcast(b(topic, event, payload))
      defp b(topic, event, payload), do: %Phoenix.Socket.Broadcast{topic: topic, event: event, payload: payload}

      def init(options), do: options

      def call(conn, _options) do
        first = [&Phoenix.Endpoint.force_ssl(&1, config(:force_ssl)), &StandIn.Transport.dispatch(&1, __MODULE__)]
        conn = %{conn | secret_key_base: config(:secret_key_base)}
        Enum.reduce(first ++ plugs(), conn, &if(&2.halted, do: &2, else: &1.(&2)))
      end

      defoverridable call: 2
    end
  end

  defmacro socket(path, module, options \\ []),
    do: quote(do: @sockets({unquote(path), unquote(module), unquote(options)}))

  defmacro plug(function), do: quote(do: @plugs(unquote(function)))

  defmacro __before_compile__(env) do
    plugs =
      for name <- Enum.reverse(Module.get_attribute(env.module, :plugs)) do
        if String.starts_with?("#{name}", "Elixir."),
          do: quote(do: &unquote(name).call(&1, unquote(name).init([]))),
          else: quote(do: &unquote(name)(&1, []))
      end

    quote do
      # The last declaration comes first. A test can add some at run time, as a code reload does.
      def __sockets__, do: Enum.reverse(:persistent_term.get(:more_sockets, []), @sockets)
      defp plugs, do: unquote(plugs)
      defoverridable call: 2

      def call(conn, options) do
        super(conn, options)
      catch
        kind, reason -> Phoenix.Endpoint.render_error(conn, kind, reason, __STACKTRACE__)
      end
    end
  end

  def server?(otp_app, endpoint), do: Application.get_env(otp_app, endpoint)[:server] == true

  def start_link(endpoint, options) do
    :persistent_term.put(endpoint, options)
    start = {Supervisor, :start_link, [[], [strategy: :one_for_one]]}
    server = for true <- [endpoint.config(:server)], do: %{id: {endpoint, :http}, start: start, type: :supervisor}

    sockets =
      for {_, socket, own} <- Enum.uniq_by(endpoint.__sockets__(), &elem(&1, 1)),
          Code.ensure_loaded?(socket) and function_exported?(socket, :drainer_spec, 1),
          do: {StandIn.Pool.supervisor_spec(endpoint, socket), socket.drainer_spec([endpoint: endpoint] ++ own)}

    {pools, drainers} = Enum.unzip(sockets)
    Supervisor.start_link(pools ++ server ++ drainers, strategy: :one_for_one, name: endpoint)
  end

  def force_ssl(conn, nil), do: conn

  def force_ssl(conn, options) do
    forwarded =
      :x_forwarded_proto in (options[:rewrite_on] || []) and get_req_header(conn, "x-forwarded-proto") == ["https"]

    if forwarded or conn.scheme == :https do
      put_resp_header(
        %{conn | scheme: :https, port: if(forwarded, do: 443, else: conn.port)},
        "strict-transport-security",
        "max-age=31536000"
      )
    else
      target = String.trim_trailing("https://#{options[:host]}#{conn.request_path}?#{conn.query_string}", "?")
      conn |> put_resp_header("location", target) |> send_resp(301, "") |> halt()
    end
  end

  def render_error(conn, kind, reason, stack) do
    receive do
      {:plug_conn, :sent} -> :ok
    after
      0 ->
        status = Plug.Exception.status(reason)
        conn |> put_resp_header("content-type", "text/html; charset=utf-8") |> send_resp(status, "#{status}.html")
    end

    :erlang.raise(kind, reason, stack)
  end
end
