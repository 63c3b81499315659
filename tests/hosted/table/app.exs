# The declarations of tests/e2e/hosted/endpoint_table.test.js. They compile with Phoenix 1.5 to 1.8, and with the stand-in.

defmodule Table.Gone do
  defexception message: "gone", plug_status: 410
end

defmodule Table.ErrorView do
  def render(template, _assigns), do: template
end

defmodule Table.Socket do
  use Phoenix.Socket
  import Plug.Conn, except: [assign: 3]

  channel("room:*", Table.Channel)

  def connect(%{"refuse" => "plainly"}, _, _), do: :error
  def connect(%{"refuse" => how}, _, _), do: {:error, how}
  def connect(%{"raise" => "gone"}, _, _), do: raise(Table.Gone)

  def connect(%{"raise" => _}, _, _) do
    Table.Channel.log("connect", "runs")
    raise "an intended crash"
  end

  def connect(params, socket, info) do
    records = for n <- 1..300, params["records"], do: %{id: n, at: DateTime.utc_now()}
    kept = %{counter: :counters.new(1, []), pattern: Regex.compile!("^a+$"), records: records}
    {:ok, Phoenix.Socket.assign(socket, params: params, info: info, kept: kept)}
  end

  def id(%{assigns: %{params: %{"user" => "unique"}}}), do: "user:#{System.unique_integer()}"
  def id(%{assigns: %{params: params}}), do: params["user"] && "user:#{params["user"]}"

  def origin?(origin), do: Enum.find(["file://", "null", "https://found.test"], &(&1 == URI.to_string(origin)))

  def refuse(conn, "busy"), do: conn |> put_resp_header("Retry-After", "5") |> send_resp(429, "busy")
  def refuse(conn, "redirect"), do: conn |> put_resp_header("location", conn.query_params["to"]) |> send_resp(307, "")
  def refuse(conn, "unsent"), do: resp(conn, 402, "unsent")
  def refuse(conn, "file"), do: send_file(conn, 403, Path.join(System.fetch_env!("TABLE_DIR"), "refusal.txt"))

  def refuse(conn, "chunks"),
    do: Enum.reduce(["one ", "two"], send_chunked(conn, 403), &elem(chunk(&2, &1), 1))

  def refuse(conn, "lingering") do
    conn = send_resp(conn, 403, "at once")
    Table.Endpoint.subscribe("release")
    receive do: (%{topic: "release"} -> conn), after: (30_000 -> conn)
  end
end

defmodule Table.Channel do
  use Phoenix.Channel

  @doc "Tells the clients of room:log what a client cannot see for itself."
  def log(what, value), do: Table.Endpoint.broadcast("room:log", what, %{value: value})

  def join("room:banned", _, _), do: {:error, %{reason: "banned", until: ~U[2027-01-01 00:00:00Z]}}
  def join("room:binary", _, _), do: {:error, {:binary, "no"}}
  def join("room:crash", _, _), do: raise("an intended crash")
  def join("room:watched", _, socket), do: {:ok, assign(socket, :watched, Process.flag(:trap_exit, true))}

  def join(_, payload, socket) do
    Process.sleep(payload["ms"] || 0)
    {:ok, socket}
  end

  def handle_in("echo", payload, s), do: {:reply, {:ok, payload}, s}
  def handle_in("params", _, s), do: {:reply, {:ok, %{socket: inspect(s.handler), params: s.assigns.params}}, s}
  def handle_in("info", _, s), do: {:reply, {:ok, Map.new(s.assigns.info, &shown/1)}, s}
  def handle_in("shout", payload, s), do: noreply(broadcast!(s, "shout", payload), s)
  def handle_in("release", _, s), do: noreply(s.endpoint.broadcast("release", "now", %{}), s)
  def handle_in("log_out", _, s), do: noreply(s.endpoint.broadcast(s.id, "disconnect", %{}), s)
  def handle_in("log_out_here", _, s), do: noreply(s.endpoint.local_broadcast(s.id, "disconnect", %{}), s)
  def handle_in("drain", _, s), do: {:reply, {:ok, %{sent: send(s.transport_pid, :socket_drain)}}, s}
  def handle_in("stop", _, s), do: {:stop, :normal, s}
  def handle_in("crash", _, _), do: raise("an intended crash")

  def handle_in("kept", _, %{assigns: %{kept: kept}} = s) do
    :counters.add(kept.counter, 1, 1)
    {:reply, {:ok, %{all: [:counters.get(kept.counter, 1), "aa" =~ kept.pattern, length(kept.records)]}}, s}
  end

  def handle_in("local", _, s) do
    pids = [s.transport_pid | Process.get(:"$callers", [])]
    {:reply, {:ok, %{alive: Enum.all?(pids, &Process.alive?/1)}}, s}
  end

  def handle_info(_, socket), do: {:noreply, socket}

  def terminate(reason, %{assigns: %{watched: _}}), do: log("channel", inspect(reason))
  def terminate(_, _), do: :ok

  defp shown({:uri, uri}), do: {:uri, Map.take(uri, [:scheme, :host, :port, :path, :query])}
  defp shown({:x_headers, headers}), do: {:x_headers, headers |> Enum.sort() |> Enum.map(&Tuple.to_list/1)}

  defp shown({:peer_data, %{address: address, port: port, ssl_cert: certificate}}) do
    certificate = if is_binary(certificate), do: Base.encode64(certificate)
    {:peer_data, %{address: Tuple.to_list(address), port: port, certificate: certificate}}
  end

  defp shown(pair), do: pair
  defp noreply(_, socket), do: {:noreply, socket}
end

defmodule Table.OtherSocket do
  use Phoenix.Socket

  channel("room:other", Table.Channel)

  def connect(params, socket, info), do: Table.Socket.connect(params, socket, info)
  def id(_), do: nil
end

# Wraps Phoenix's callbacks: its token expires, it filters messages, and it watches heartbeats.
defmodule Table.WrappedSocket do
  use Phoenix.Socket
  defoverridable init: 1, handle_in: 2, handle_info: 2, terminate: 2

  channel("room:*", Table.Channel)

  def connect(params, socket, info), do: Table.Socket.connect(params, socket, info)
  def id(_), do: nil

  def init({_, socket} = state) do
    if socket.assigns.params["expires"], do: Process.send_after(self(), :expired, 100)
    Phoenix.Socket.__init__(state)
  end

  def handle_in({text, _} = frame, state) do
    if text =~ "heartbeat", do: Table.Channel.log("heartbeat", "seen")
    if text =~ "forbidden", do: {:reply, :error, {:text, "filtered"}, state}, else: super(frame, state)
  end

  def handle_info(:expired, state), do: {:stop, :normal, state}
  def handle_info(message, state), do: Phoenix.Socket.__info__(message, state)

  def terminate(reason, {_, socket} = state) do
    if socket.assigns.params["watched"], do: Table.Channel.log("terminate", inspect(reason))
    Phoenix.Socket.__terminate__(reason, state)
  end
end

# A transport without channels.
defmodule Table.Raw do
  def child_spec(_), do: %{id: __MODULE__, start: {Task, :start_link, [fn -> :ok end]}, restart: :transient}
  def connect(%{params: params}), do: {:ok, params}

  def init(%{"crash" => _}), do: raise("an intended crash")
  def init(params), do: {:ok, params}

  def handle_in({"close " <> code, _}, s), do: {:stop, :normal, {String.to_integer(code), "bye"}, s}
  def handle_in({"detail " <> code, _}, s), do: {:stop, :normal, elem(Code.eval_string(code), 0), s}
  def handle_in({"last words", _}, s), do: {:stop, :normal, 4001, [{:text, "one"}, {:binary, "two"}], s}
  def handle_in({"stop", _}, s), do: {:stop, :normal, s}
  def handle_in({"fail", _}, s), do: {:stop, {:shutdown, :failed}, s}
  def handle_in({"crash", _}, _), do: raise("an intended crash")
  def handle_in({"ping", _}, s), do: {:reply, :ok, {:ping, "from the server"}, s}
  def handle_in({"empty ping", _}, s), do: {:reply, :ok, {:ping, ""}, s}
  def handle_in({"sleep " <> ms, _}, s), do: {:reply, Process.sleep(String.to_integer(ms)), {:text, "awake"}, s}
  def handle_in({"much", _}, s), do: {:reply, :ok, {:binary, :binary.copy("0123456789", 2_000_000)}, s}
  def handle_in({"size " <> data, _}, s), do: {:reply, :ok, {:text, "#{byte_size(data)}"}, s}
  def handle_in({data, opcode: opcode}, s), do: {:reply, :ok, {opcode, data}, s}

  def handle_control({data, opcode: opcode}, s), do: {:reply, :ok, {:text, "#{opcode} #{data}"}, s}
  def handle_info(message, s), do: {:push, {:text, "unexpected #{inspect(message)}"}, s}
  def terminate(reason, %{"watched" => _}), do: Table.Channel.log("terminate", inspect(reason))
  def terminate(_, _), do: :ok
end

# Each frame is its V2 form in Base64.
defmodule Table.Serializer do
  alias Phoenix.Socket.V2.JSONSerializer, as: V2

  def encode!(message), do: wrap(V2.encode!(message))
  def fastlane!(message), do: wrap(V2.fastlane!(message))
  def decode!(data, options), do: V2.decode!(Base.decode64!(data), options)

  defp wrap({:socket_push, opcode, data}), do: {:socket_push, opcode, Base.encode64(IO.iodata_to_binary(data))}
end

defmodule Table.Endpoint do
  use Phoenix.Endpoint, otp_app: :table
  alias Table.{OtherSocket, Raw, Socket}

  socket("/socket", Socket, websocket: [error_handler: {Socket, :refuse, []}], longpoll: true)
  socket("/window", Socket, longpoll: [window_ms: 2000])
  socket("/info", Socket, websocket: [connect_info: [:peer_data, :uri, :x_headers]], longpoll: true)
  socket("/token", Socket, auth_token: true, longpoll: true)
  socket("/packed", Socket, websocket: [compress: true])
  socket("/guarded", Socket)
  socket("/wrapped", Table.WrappedSocket)
  socket("/base64", Socket, websocket: [serializer: [{Table.Serializer, "~> 2.0.0"}]])
  socket("/protocols", Socket, websocket: [subprotocols: ["v2.app"]])

  socket("/origin/wild", Socket, websocket: [check_origin: ["//*.example.com"]])
  socket("/origin/slash", Socket, websocket: [check_origin: ["https://example.com/"]])
  socket("/origin/function", Socket, websocket: [check_origin: {Socket, :origin?, []}])
  socket("/origin/none", Socket, websocket: [check_origin: []])
  socket("/origin/conn", Socket, websocket: [check_origin: :conn])
  socket("/origin/split", Socket, websocket: [check_origin: false], longpoll: [check_origin: ["https://example.com"]])

  socket("/polls", Socket, websocket: false, longpoll: true)
  socket("/short", Socket, websocket: [path: "/"], longpoll: [path: "/poll"])
  socket("/p/:org", Socket, websocket: [path: "/project/:project"])
  socket("/two", Socket, websocket: [path: "/a"])
  socket("/two", OtherSocket, websocket: [path: "/b"])
  socket("/t/:tenant", Socket)
  socket("/t/staff", OtherSocket)
  socket("/glob", Socket, websocket: [path: "/*rest"])

  socket("/raw", Raw)
  socket("/small", Raw, websocket: [max_frame_size: 1000])
  socket("/large", Raw, websocket: [max_frame_size: :infinity])
  socket("/idle", Raw, websocket: [timeout: 300])
  socket("/patient", Raw, websocket: [timeout: 1500])
  socket("/compressed", Raw, websocket: [compress: true])

  plug(:page)

  def call(%{path_info: ["guarded" | _]} = conn, options) do
    if get_req_header(conn, "authorization") == ["Basic YTpi"],
      do: conn |> put_resp_header("x-guard", "passed") |> super(options),
      else: conn |> put_resp_header("WWW-Authenticate", "Basic") |> send_resp(401, "who?")
  end

  def call(conn, options), do: super(conn, options)

  defp page(conn, _), do: send_resp(conn, 404, "")
end

defmodule Table.SslEndpoint do
  use Phoenix.Endpoint, otp_app: :table

  socket("/ssl", Table.Socket, websocket: [connect_info: [:uri]])
end

defmodule Table.DeviceEndpoint do
  use Phoenix.Endpoint, otp_app: :table

  socket("/device", Table.Socket, websocket: [connect_info: [:peer_data]])
end

# An endpoint whose listener has websocket_options.
defmodule Table.StrictEndpoint do
  use Phoenix.Endpoint, otp_app: :table

  socket("/strict", Table.Raw, websocket: [compress: true])
end
