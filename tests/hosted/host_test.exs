# Tests of erl_src/node/beamgate_host*.erl. The test's process takes the gateway's place.
# tests/e2e/hosted/host_module.test.js runs this on the stand-in, and `make phoenix` on Phoenix.
real = Code.ensure_loaded?(Phoenix.Token)

if real do
  Application.put_env(:phoenix, :json_library, Jason)
  for name <- [:phoenix, :bandit], do: {:ok, _} = Application.ensure_all_started(name)
  {:ok, pubsub} = Supervisor.start_link([{Phoenix.PubSub, name: Host.PubSub}], strategy: :one_for_one)
  Process.unlink(pubsub)
else
  Code.require_file("standin/load.exs", __DIR__)
  StandIn.PubSub.start(Host.PubSub)
end

Application.put_env(:host, Host.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  http: [ip: {127, 0, 0, 1}, port: 0],
  url: [host: "host.test"],
  check_origin: ["//a.test", "//b.test"],
  pubsub_server: Host.PubSub,
  secret_key_base: String.duplicate("host", 16),
  render_errors: [view: Host.ErrorView, accepts: ["html"]]
)

defmodule Host.ErrorView do
  def render(template, _assigns), do: template
end

defmodule Host.Socket do
  use Phoenix.Socket

  channel("room:*", Host.Channel)

  def connect(params, socket, _info),
    do: {:ok, assign(socket, user: params["user"], caller: :persistent_term.get(:caller, %{user_id: 1}))}

  def id(socket), do: socket.assigns.user
end

defmodule Host.Channel do
  use Phoenix.Channel

  def join(_topic, _payload, socket), do: {:ok, socket}
  def terminate(reason, _socket), do: send(HostTest, {:channel_ends, reason})
end

# Does what the functions that it is sent tell it to.
defmodule Host.Raw do
  def child_spec(_), do: %{id: __MODULE__, start: {Task, :start_link, [fn -> :ok end]}, restart: :transient}
  def connect(%{params: %{"raise" => _}}), do: raise("no entry")
  def connect(%{params: params}), do: {:ok, params}
  def init(%{"crash" => _}), do: raise("no start")
  def init(params), do: {:ok, params}
  def handle_in({"wait", _}, state), do: receive(do: (:go -> {:ok, state}))
  def handle_in({"raise" <> _, _}, _state), do: raise("no frame")
  def handle_in({"clause" <> _, _} = frame, state), do: Keyword.get(frame, state)
  def handle_in({"stop" <> _, _}, state), do: {:stop, :odd, state}
  def handle_in(_frame, state), do: {:ok, state}
  def handle_control(frame, state), do: handle_in(frame, state)
  def handle_info({:close, detail}, state), do: {:stop, :normal, detail, state}
  def handle_info(function, state) when is_function(function), do: {:push, function.(), state}
  def handle_info(other, state), do: {:push, {:text, "unexpected #{inspect(other)}"}, state}

  def terminate(reason, _state) do
    broadcast = Host.Endpoint.broadcast("any", "bye", %{})

    if test = Process.whereis(HostTest),
      do: send(test, {:terminated, reason, broadcast, Process.whereis(Host.Endpoint)})
  end
end

defmodule Host.Endpoint do
  use Phoenix.Endpoint, otp_app: :host
  @after_compile __MODULE__

  def __after_compile__(_env, code), do: :persistent_term.put(:endpoint_code, code)

  socket("/socket", Host.Socket, websocket: [connect_info: [:peer_data, tier: 1]], longpoll: [path: "/poll/:n"])
  socket("/raw", Host.Raw, websocket: [timeout: 5000, max_frame_size: 99, compress: true, fullsweep_after: 7])

  def call(%{path_info: ["refuse"]} = conn, _) do
    seen = inspect({conn.method, conn.remote_ip, get_sock_data(conn).port, conn |> read_body() |> elem(1)})
    conn |> put_resp_header("Retry-After", "5") |> send_resp(429, seen)
  end

  def call(%{path_info: ["large"]} = conn, _), do: send_resp(conn, 200, :binary.copy("x", 3_000_000))
  def call(%{path_info: ["with"]} = conn, _), do: :persistent_term.get(:plug).(conn)
  def call(%{path_info: ["silent"]} = conn, _), do: conn
  def call(%{path_info: ["killed"]}, _), do: Process.exit(self(), :kill)
  def call(conn, options), do: conn |> inform(103, [{"link", "</a>"}]) |> super(options)
end

defmodule Host do
  use Application

  @impl true
  def start(_type, _arguments),
    do: Supervisor.start_link([{Host.Endpoint, Application.get_env(:host, :child, [])}], strategy: :one_for_one)

  @doc "Loads the modules with this name in the place of beamgate_host, as two releases of the gateway would."
  def load(name) do
    rename = &String.replace(&1, "beamgate_host", "#{name}")
    sources = Path.wildcard(Path.expand("../../erl_src/node/beamgate_host*", __DIR__))
    files = Enum.map(sources, &rename.(Path.basename(&1)))
    for {source, file} <- Enum.zip(sources, files), do: File.write!(file, rename.(File.read!(source)))

    for file <- files, Path.extname(file) == ".erl" do
      options = [:binary, :report, :warnings_as_errors, i: to_charlist(Path.dirname(hd(sources)))]
      {:ok, module, code} = :compile.file(to_charlist(file), options)
      :ok = :code.atomic_load([{module, ~c"beamgate", code}])
    end
  end
end

:ok = :application.load({:application, :host, mod: {Host, []}})
Host.load(:host_one)
ExUnit.start(assert_receive_timeout: 20_000, timeout: 180_000, capture_log: true)

defmodule HostTest do
  use ExUnit.Case
  import ExUnit.CaptureLog

  @compile {:no_warn_undefined, [:host_one, :host_one_owner, :host_two]}
  @max_bytes 2_000_000
  @borrowed [Bandit.HTTP2.Adapter, Plug.Cowboy.Conn]

  setup do
    test = self()
    Process.register(test, HostTest)
    on_exit(fn -> await_end(test) end)
    :ok = Application.ensure_started(:host)
    on_exit(fn -> Application.stop(:host) end)
    %{collector: start(:host_one)}
  end

  # ExUnit does not wait until a test's process has ended, and the next test needs its name.
  defp await_end(test) do
    monitor = Process.monitor(test)
    assert_receive {:DOWN, ^monitor, _, _, _}
  end

  # The gateway's process hands the test each item as a message of its own, and reports each batch's size.
  defp start(module) do
    test = self()
    gateway = spawn_link(fn -> relay(test) end)
    Process.put(:gateway, gateway)
    module.start(gateway, %{max_frame_bytes: @max_bytes})
  end

  defp relay(test) do
    receive do
      {:beamgate, _, items} ->
        send(test, {:batch, :erlang.external_size(items)})
        Enum.each(items, &send(test, &1))
        relay(test)

      :stop ->
        :ok
    end
  end

  defp request(collector, id, target, more \\ %{}) do
    %URI{path: path, query: query} = URI.parse(target)
    handshake = [{"sec-websocket-key", "k"}, {"sec-websocket-version", "13"}]

    request = %{
      method: "GET",
      scheme: :http,
      host: "host.test",
      port: 80,
      request_path: path,
      query_string: query || "",
      req_headers: [{"host", "host.test"}, {"connection", "Upgrade"}, {"upgrade", "websocket"} | handshake],
      peer: %{address: {192, 0, 2, 1}, port: 5, ssl_cert: nil},
      sock: %{address: {192, 0, 2, 2}, port: 6}
    }

    send(collector, {:request, id, Host.Endpoint, Map.merge(request, more)})
  end

  defp open(collector, id, target \\ "/raw/websocket") do
    request(collector, id, target)
    assert_receive {^id, {:upgraded, pid, _headers, _options}}
    pid
  end

  defp probe(collector) do
    send(collector, {:probe, Host.Endpoint})
    assert_receive answer when answer in [:ready, :not_ready]
    answer
  end

  defp push(pid, frames), do: send(pid, fn -> frames end)

  # Returns once all that the client has sent so far is in the mailbox.
  defp settle(collector, pid) do
    eventually(fn -> Process.info(pid, [:status, :message_queue_len])[:status] == :waiting end)
    request(collector, :fence, "/refuse")
    assert_receive {:fence, {:response, 429, _, _}}
  end

  defp eventually(check, tries \\ 2000) do
    unless check.() do
      assert tries > 0
      Process.sleep(10)
      eventually(check, tries - 1)
    end
  end

  defp items(id), do: for(item <- elem(Process.info(self(), :messages), 1), match?({^id, _}, item), do: elem(item, 1))

  defp reconfigure(changes) do
    original = Application.get_env(:host, Host.Endpoint)
    Application.stop(:host)
    Application.put_env(:host, Host.Endpoint, Keyword.merge(original, changes))
    on_exit(fn -> Application.put_env(:host, Host.Endpoint, original) end)
    :ok = Application.start(:host)
  end

  defp set_version(name, version) do
    key = {:loaded, name}
    [{^key, application}] = :ets.lookup(:ac_tab, key)
    at = Enum.find_index(Tuple.to_list(application), &(&1 == Application.spec(name, :vsn)))
    :ets.insert(:ac_tab, {key, put_elem(application, at, version)})
    on_exit(fn -> :ets.insert(:ac_tab, {key, application}) end)
  end

  describe "describe/1" do
    test "finds the endpoint, and tells its sockets and versions" do
      assert {:ok, description} = :host_one.describe(:undefined)
      assert %{endpoint: Host.Endpoint, pubsub: Host.PubSub, host: "host.test", warnings: []} = description
      assert %{server: true, flame: false, websockets: true, client_cert: false} = description
      assert description.phoenix == to_string(Application.spec(:phoenix, :vsn))
      assert description.plug == to_string(Application.spec(:plug, :vsn))
      assert [socket, raw] = description.sockets
      assert %{path: "/socket", module: Host.Socket, routes: ["/socket/websocket", "/socket/poll/:n"]} = socket
      assert %{origins: "//a.test //b.test", connect_info: "peer_data tier", timeout: 60_000} = socket
      assert %{routes: ["/raw/websocket"], timeout: 5000, max_frame_size: 99} = raw
    end

    test "tells what the listeners demand, and that the endpoint does not serve (A-073)", %{collector: collector} do
      tls = [thousand_island_options: [transport_options: [fail_if_no_peer_cert: true]]]
      reconfigure(server: false, http: false, https: [websocket_options: [enabled: false]] ++ tls)
      assert {:ok, %{server: false, websockets: false, client_cert: true}} = :host_one.describe(Host.Endpoint)
      assert probe(collector) == :ready
    end

    test "finds the demand for a certificate in each listener and form, and only that" do
      for scheme <- [:http, :https], demands <- [true, false] do
        tls = [transport_options: %{socket_opts: [verify: :verify_peer, fail_if_no_peer_cert: demands]}]
        reconfigure(Keyword.put([server: false, http: [], https: []], scheme, tls))
        assert {:ok, %{client_cert: ^demands}} = :host_one.describe(Host.Endpoint)
      end
    end

    test "takes `server` from the endpoint's options as a child, and else from Phoenix (N-046)" do
      original = Application.get_env(:host, Host.Endpoint)
      on_exit(fn -> Application.put_all_env(host: [{Host.Endpoint, original}, child: []]) end)
      on_exit(fn -> Application.delete_env(:phoenix, :serve_endpoints) end)
      Application.put_env(:host, Host.Endpoint, Keyword.delete(original, :server))

      for child <- [[server: true], [server: false], []], all <- [true, false] do
        Application.put_all_env(host: [child: child], phoenix: [serve_endpoints: all])
        Application.stop(:host)
        :ok = Application.start(:host)
        assert {:ok, %{server: server}} = :host_one.describe(Host.Endpoint)
        assert server == Keyword.get(child, :server, all)
      end
    end

    test "names what is above the newest tested versions, without a warning" do
      set_version(:phoenix, ~c"1.10.0-rc.1")
      set_version(:plug, ~c"1.21.99")

      for name <- [:bandit, :thousand_island, :websock_adapter],
          Application.spec(name),
          do: set_version(name, ~c"0.5.0")

      assert {:ok, %{untested: "phoenix 1.10.0-rc.1", warnings: []}} = :host_one.describe(:undefined)
    end

    test "warns that a limit on the listener's connections does not apply" do
      reconfigure(server: false, http: [thousand_island_options: [num_connections: 20]])
      assert {:ok, %{warnings: ["its listener's num_connections" <> _]}} = :host_one.describe(Host.Endpoint)
    end

    test "warns of Cowboy's dispatch" do
      reconfigure(server: false, http: [dispatch: [_: []]])
      assert {:ok, %{warnings: ["its listener has Cowboy's dispatch" <> _]}} = :host_one.describe(Host.Endpoint)
    end

    test "an endpoint that does not run has no description, and runs no request", %{collector: collector} do
      Application.stop(:host)
      assert {:configured, "Host.Endpoint"} = :host_one.describe(:undefined)
      assert {:error, "its endpoint does not run"} = :host_one.describe(Host.Endpoint)
      assert probe(collector) == :not_ready
      request(collector, 1, "/raw/websocket")
      assert_receive {1, :unavailable}
      :ok = Application.start(:host)
      open(collector, 2)
    end
  end

  describe "a probe (A-086)" do
    test "and the drain of one socket do not wait for the endpoint's supervisor", %{collector: collector} do
      assert probe(collector) == :ready
      :sys.suspend(Host.Endpoint)
      assert probe(collector) == :ready
      assert {:ok, _} = :host_one.describe(Host.Endpoint)
      send(open(collector, 1, "/socket/websocket?vsn=2.0.0"), :socket_drain)
      assert_receive {1, item}
      :sys.resume(Host.Endpoint)
      assert item == {:close, 1012, ""}
    end

    test "and a request concern only their own endpoint", %{collector: collector} do
      open(collector, 1)
      send(collector, {:probe, Host.Endpoint2})
      assert_receive answer when answer in [:ready, :not_ready]
      assert answer == :not_ready
      send(collector, {:request, 2, Host.Endpoint2, %{}})
      assert_receive {2, item}
      assert item == :unavailable
    end

    test "sees a stop before the endpoint's own children do, and then the next start", %{collector: collector} do
      test = self()

      linger = fn ->
        Process.flag(:trap_exit, true)
        receive do: ({:EXIT, _, :shutdown} -> send(test, {:stopping, self()}))
        receive do: (:go -> exit(:shutdown))
      end

      child = %{id: :lingers, start: {Task, :start_link, [linger]}, shutdown: :infinity}
      {:ok, pid} = Supervisor.start_child(Host.Endpoint, child)
      eventually(fn -> Process.info(pid, :trap_exit) == {:trap_exit, true} end)
      assert probe(collector) == :ready
      stop = Task.async(fn -> Application.stop(:host) end)
      assert_receive {:stopping, ^pid}
      request(collector, 1, "/raw/websocket")
      assert_receive {1, :unavailable}
      assert probe(collector) == :not_ready
      send(pid, :go)
      Task.await(stop, :infinity)
      :ok = Application.start(:host)
      assert probe(collector) == :ready
    end
  end

  # Hands the test each event of the log as a term, also those that Elixir's Logger would drop.
  def log(event, %{config: test}), do: send(test, {:logged, inspect(event, limit: :infinity, structs: false)})

  defp reports(pid, cause) do
    filters = :logger.get_primary_config().filters
    :ok = :logger.set_primary_config(:filters, [])
    :ok = :logger.add_handler(:reports, __MODULE__, %{config: self()})
    monitor = Process.monitor(pid)
    cause.()
    assert_receive {:DOWN, ^monitor, _, _, _}
    :ok = :logger.remove_handler(:reports)
    :ok = :logger.set_primary_config(:filters, filters)
    Enum.join(for {:logged, text} <- elem(Process.info(self(), :messages), 1), do: text)
  end

  describe "the report of a crash (A-2500)" do
    for opcode <- [:text, :binary, :ping, :pong], how <- ["raise", "clause", "stop"] do
      test "has no #{opcode} frame after a #{how}, not even one that waits", %{collector: collector} do
        pid = open(collector, 1)
        frames = for data <- ["wait", "#{unquote(how)} hunter2", "hunter2"], do: {:beamgate, unquote(opcode), data}
        text = reports(pid, fn -> Enum.each(frames ++ [:go], &send(pid, &1)) end)
        assert text =~ "{:beamgate, :#{unquote(opcode)}, [bytes: #{byte_size(unquote(how)) + 8}]}"
        assert text =~ "{:proc_lib, :crash}"
        refute text =~ "hunter2"
      end
    end

    for how <- ["raise", "stop"] do
      test "has neither the dictionary nor other messages after a #{how}", %{collector: collector} do
        pid = open(collector, 1)

        keep_secrets = fn ->
          Process.put(:token, "hunter2")
          send(self(), {:beamgate, :text, unquote(how)})
          send(self(), {:broadcast, "hunter2"})
          {:text, "kept"}
        end

        text = reports(pid, fn -> send(pid, keep_secrets) end)
        assert text =~ "{:proc_lib, :crash}"
        refute text =~ "hunter2"
      end
    end

    test "of the collector has no frame and no request", %{collector: collector} do
      push(open(collector, 1), {:text, "hunter2"})
      assert_receive {1, :text, "hunter2"}

      text =
        reports(collector, fn ->
          :erlang.suspend_process(collector)
          send(collector, {:frame, 1, {:text, ["hunter2", :no_iodata]}})
          request(collector, 2, "/raw/websocket?hunter2")
          :erlang.resume_process(collector)
        end)

      assert text =~ "badarg"
      refute text =~ "hunter2"
    end

    test "of a request has no body", %{collector: collector} do
      :persistent_term.put(:plug, fn _ -> receive(do: (:go -> raise("no page"))) end)
      request(collector, 1, "/with", %{method: "POST", body: "hunter2"})
      :sys.get_state(collector)
      {:links, [pid]} = Process.info(collector, :links)
      text = reports(pid, fn -> send(pid, :go) end)
      assert text =~ "no page"
      refute text =~ "hunter2"
    end
  end

  test "an owner survives a client's crash from the moment that it is started (A-075)", %{collector: collector} do
    for _ <- 1..100 do
      {:ok, owner} = :host_one_owner.start_owner({:owner, Host.Endpoint}, collector)
      assert Process.info(owner, :trap_exit) == {:trap_exit, true}
      Process.unlink(owner)
    end
  end

  test "the collector and the owners have labels, and answer sys messages (A-2501)", %{collector: collector} do
    pid = open(collector, 1)
    label = &elem(Process.info(&1, :dictionary), 1)[:"$process_label"]
    {:monitored_by, watchers} = Process.info(collector, :monitored_by)
    all = [collector | Enum.filter(watchers, label)]
    assert Enum.sort(for one <- all, do: elem(label.(one), 1)) == [:collector, :sentinel, :socket_owner]

    for one <- all do
      assert {:status, ^one, _, _} = :sys.get_status(one)
      assert [:sys.suspend(one), :sys.change_code(one, :any, :old, []), :sys.resume(one)] == [:ok, :ok, :ok]
    end

    push(pid, {:text, "alive"})
    assert_receive {1, :text, "alive"}
    for one <- tl(all), do: :sys.suspend(one)
    :ok = Application.stop(:host)
    assert_receive {1, :leaving}
  end

  describe "a request" do
    test "for a handler of Cowboy's own gets 500, and the log says why", %{collector: collector} do
      upgrade = &Plug.Conn.upgrade_adapter(&1, :websocket, {Host.Raw, {1, 2, 3}, %{}})
      log = capture_log(fn -> assert {:response, 500, _, _} = call_with(collector, 1, upgrade) end)
      assert log =~ "only WebSock handlers"
    end

    test "reports the socket's id and options", %{collector: collector} do
      request(collector, 1, "/socket/websocket?vsn=2.0.0&user=ann")
      assert_receive {1, {:upgraded, _, _, %{id: "ann", serializer: Phoenix.Socket.V2.JSONSerializer} = options}}
      assert options[:max_frame_size] in [8_000_000, 10_000_000], "it is Bandit's default, or WebSockAdapter's"
      request(collector, 2, "/raw/websocket")
      assert_receive {2, {:upgraded, pid, _, options}}
      assert %{handler: Host.Raw, timeout: 5000, timeout_code: 1002, max_frame_size: 99, compress: true} = options
      assert %{max_fragmented_message_size: 8_000_000, max_inflate_ratio: 25, validate_text: true} = options
      assert elem(Process.info(pid, :garbage_collection), 1)[:fullsweep_after] == 7
    end

    test "takes the options of the listener where the socket has none", %{collector: collector} do
      reconfigure(server: false, http: [websocket_options: [compress: false, max_frame_size: 0]])
      upgrade = &Plug.Conn.upgrade_adapter(&1, :websocket, {Host.Raw, %{}, []})
      assert {:upgraded, _, _, %{max_frame_size: :infinity}} = call_with(collector, 1, upgrade)
      request(collector, 2, "/raw/websocket")
      assert_receive {2, {:upgraded, _, _, %{max_frame_size: 99, compress: false}}}
    end

    test "takes validate_utf8 for validate_text_frames from Bandit 1.15 on", %{collector: collector} do
      upgrade = &Plug.Conn.upgrade_adapter(&1, :websocket, {Host.Raw, %{}, [validate_utf8: false]})

      if :application.load({:application, :bandit, vsn: ~c"1.12.5"}) == :ok,
        do: on_exit(fn -> :application.unload(:bandit) end)

      set_version(:bandit, ~c"1.12.5")
      assert {:upgraded, _, _, %{validate_text: true}} = call_with(collector, 1, upgrade)
      set_version(:bandit, ~c"1.15.0")
      assert {:upgraded, _, _, %{validate_text: false}} = call_with(collector, 2, upgrade)
    end

    test "takes the options of the listener of its scheme (A-087)", %{collector: collector} do
      listener = &[websocket_options: [max_fragmented_message_size: &1]]
      reconfigure(server: false, http: listener.(1), https: listener.(2))

      for {scheme, size} <- [http: 1, https: 2] do
        request(collector, size, "/raw/websocket", %{scheme: scheme})
        assert_receive {^size, {:upgraded, _, _, %{max_fragmented_message_size: ^size}}}
      end
    end

    test "gets no limits that its Bandit does not have (A-087)", %{collector: collector} do
      :application.load({:application, :bandit, vsn: ~c"1.12.5"})
      set_version(:bandit, ~c"1.10.4")
      request(collector, 1, "/raw/websocket")
      assert_receive {1, {:upgraded, _, _, options}}
      assert Map.take(options, [:max_fragmented_message_size, :max_inflate_ratio]) == %{}
    end

    test "that opens long polling reports the session and its id", %{collector: collector} do
      request(collector, 1, "/socket/poll/1?vsn=2.0.0&user=ann")
      assert_receive {1, {:response, 200, _, _}}
      assert_received {1, {:session, pid, "ann"}}
      monitor = Process.monitor(pid)
      send(pid, struct(Phoenix.Socket.Broadcast, event: "disconnect"))
      assert_receive {:DOWN, ^monitor, _, _, _}
    end

    test "reports a caller only if it is asked to, and never a struct (H-201)", %{collector: collector} do
      on_exit(fn -> :persistent_term.erase(:caller) end)
      ann = %{user_id: "ann"}

      for {{caller, more, expected}, id} <-
            Enum.with_index([
              {ann, %{}, []},
              {ann, %{wants_caller: true}, [ann]},
              {Map.put(ann, :__struct__, User), %{wants_caller: true}, [:invalid]},
              {%{id: "ann"}, %{wants_caller: true}, [:invalid]},
              {nil, %{wants_caller: true}, [nil]}
            ]) do
        :persistent_term.put(:caller, caller)
        request(collector, id, "/socket/websocket?vsn=2.0.0", more)
        assert_receive {^id, {:upgraded, _, _, options}}
        assert Map.values(Map.take(options, [:caller])) == expected
        request(collector, {:poll, id}, "/socket/poll/1?vsn=2.0.0", more)
        assert_receive {{:poll, ^id}, session} when elem(session, 0) == :session
        assert Enum.drop(Tuple.to_list(session), 3) == expected
      end
    end

    test "for a part of a file gets only that part", %{collector: collector} do
      File.write!("digits", "0123456789")

      for {offset, length, part} <- [{2, 3, "234"}, {8, :all, "89"}, {0, 0, ""}] do
        send_part = fn %{adapter: {adapter, payload}} = conn ->
          adapter.send_file(payload, 200, [], "digits", offset, length)
          %{conn | state: :file}
        end

        assert call_with(collector, offset, send_part) == {:response, 200, [], part}
      end
    end

    test "that fails is logged with its conn, and answered (A-076)", %{collector: collector} do
      for {id, target} <- [{1, "/raw/websocket?raise=1"}, {2, "/silent"}, {3, "/large"}] do
        :logger.add_primary_filter(:spy, {fn event, test -> send(test, event) end, self()})
        request(collector, id, target)
        assert_receive {^id, {:response, 500, _, _}}
        assert_receive %{level: :error, meta: meta}
        :logger.remove_primary_filter(:spy)
        if id < 3, do: assert(%{conn: %Plug.Conn{}, domain: [:elixir, :bandit], crash_reason: {_, _}} = meta)
      end

      request(collector, 4, "/killed")
      assert_receive {4, {:close, 1006, ""}}
    end

    test "whose init/1 crashes is logged (A-076)", %{collector: collector} do
      assert capture_log(fn ->
               open(collector, 1, "/raw/websocket?crash=1")
               assert_receive {1, {:close, 1006, ""}}
             end) =~ "no start"
    end
  end

  describe "a wrong value of the application does not reach the gateway (A-085)" do
    defp call_with(collector, id, plug) do
      :persistent_term.put(:plug, plug)
      request(collector, id, "/with")
      assert_receive {^id, item}
      item
    end

    defp upgrade(conn, state, options), do: WebSockAdapter.upgrade(conn, Host.Raw, state, options)
    defp deep, do: Enum.reduce(1..10_000, "x", fn _, inner -> [inner] end)

    test "as a close detail", %{collector: collector} do
      for detail <- [-1, 2 ** 64, 1000.0, {nil, "x"}, "bye"] do
        assert capture_log(fn ->
                 pid = open(collector, 1)
                 monitor = Process.monitor(pid)
                 send(pid, {:close, detail})
                 assert_receive {1, item}
                 assert item == :crashed
                 assert_receive {:DOWN, ^monitor, _, _, _}
               end) =~ "bad_close_detail"
      end

      send(open(collector, 2), {:close, {4000, :binary.copy("x", 2 * @max_bytes)}})
      assert_receive {2, {:close, 4000, reason}}
      assert byte_size(reason) == 123
    end

    test "in a response", %{collector: collector} do
      respond = fn id, changes -> call_with(collector, id, &Map.merge(Plug.Conn.resp(&1, 200, ""), changes)) end
      assert {:response, 200, [{"a", "x"}], ""} == respond.(1, %{resp_headers: [{"a", deep()}]})
      assert {:response, 500, _, _} = respond.(2, %{resp_headers: [:odd]})
      assert {:response, 500, _, _} = respond.(3, %{status: -1})
    end

    test "in an upgrade", %{collector: collector} do
      large = [{"a", :binary.copy("x", @max_bytes)}]
      assert :too_large = call_with(collector, 1, &upgrade(%{&1 | resp_headers: large}, %{}, []))
      assert_receive {1, {:close, 1006, ""}}
      state = {%{}, %Phoenix.Socket{id: deep(), serializer: deep()}}
      assert {:upgraded, _, _, options} = call_with(collector, 2, &upgrade(&1, state, timeout: deep()))
      assert Map.take(options, [:id, :serializer, :timeout]) == %{}
    end
  end

  takes_any_adapter = real and Application.spec(:websock_adapter, :vsn) >= ~c"0.7.1"

  for {adapter, taken, version} <- [
        {Bandit.HTTP2.Adapter, [], ~c"0.5.9"},
        {Plug.Adapters.Test.Conn, [Bandit.HTTP2.Adapter], ~c"0.5.9"},
        {Plug.Cowboy.Conn, [Bandit.HTTP2.Adapter], ~c"0.5.6"}
      ],
      # Only the stand-in can play an older WebSockAdapter.
      not real or (version == ~c"0.5.9" and not takes_any_adapter) do
    test "#{inspect(adapter)} carries the request as it came (A-005, A-071, A-079)", %{collector: collector} do
      unload = fn -> for name <- @borrowed, do: {:code.purge(name), :code.delete(name), :code.purge(name)} end
      unload.()
      on_exit(unload)
      on_exit(fn -> Application.put_env(:plug, :validate_header_keys_during_test, true) end)
      for name <- unquote(taken), do: Module.create(name, nil, __ENV__)
      set_version(:websock_adapter, unquote(version))

      request(collector, 1, "/refuse", %{method: "get", body: "a body"})
      assert_receive {1, {:response, 429, headers, ~s({"get", {192, 0, 2, 1}, 6, "a body"})}}
      assert {"Retry-After", "5"} in headers

      request(collector, 2, "/raw/websocket")
      assert_receive {2, {:upgraded, pid, _, %{timeout: 5000, max_frame_size: 99, compress: true}}}
      push(pid, {:text, "first"})
      assert_receive {2, :text, text}
      assert text == "first"

      request(collector, 3, "/raw/websocket?raise=1")
      assert_receive {3, {:response, 500, _, "500.html"}}

      testing = unquote(adapter == Plug.Adapters.Test.Conn)
      {:ok, %{warnings: warnings}} = :host_one.describe(:undefined)
      assert Enum.any?(warnings, &(&1 =~ "validate_header_keys_during_test")) == testing
      assert Application.get_env(:plug, :validate_header_keys_during_test, true) != testing
      assert function_exported?(unquote(adapter), :beamgate, 0) != testing
    end
  end

  if not real or takes_any_adapter do
    test "a WebSockAdapter that takes any adapter needs no borrowed name (A-079)", %{collector: collector} do
      for name <- @borrowed, do: {:code.purge(name), :code.delete(name), :code.purge(name)}
      set_version(:websock_adapter, ~c"0.7.2")

      request(collector, 1, "/raw/websocket")
      assert_receive {1, {:upgraded, pid, _, %{timeout: 5000, max_frame_size: 99, compress: true}}}
      push(pid, {:text, "first"})
      assert_receive {1, :text, "first"}
      assert Enum.filter(@borrowed, &function_exported?(&1, :beamgate, 0)) == []
    end
  end

  # Phoenix's own code reloader needs a Mix project.
  unless real do
    test "a request and a description wait for a code reload that has unloaded the endpoint (A-076)", %{
      collector: collector
    } do
      defmodule Elixir.Phoenix.CodeReloader do
        def sync, do: :code.load_binary(Host.Endpoint, ~c"reloaded", :persistent_term.get(:endpoint_code))
      end

      :ets.insert(:ets.new(Host.Endpoint, [:named_table]), {:code_reloader, true})

      for ask <- [fn -> open(collector, 1) end, fn -> assert {:ok, _} = :host_one.describe(Host.Endpoint) end] do
        :code.purge(Host.Endpoint)
        assert :code.delete(Host.Endpoint)
        :code.purge(Host.Endpoint)
        ask.()
      end
    end
  end

  describe "frames" do
    test "cross the link once, and then by their number (A-031)", %{collector: collector} do
      pids = for id <- 1..50, do: open(collector, id)
      text = :binary.copy("x", 5000)
      for pid <- pids, do: push(pid, [{:text, ["a", text]}, {:binary, ["a", text]}])
      for id <- 1..50, _ <- 1..2, do: assert_receive(item when elem(item, 0) == id)
      {:messages, messages} = Process.info(self(), :messages)
      assert Enum.sum(for {:batch, size} <- messages, do: size) < 2 * 5001 + 50 * 500
    end

    test "share a number only if their opcodes and data are equal (A-031)", %{collector: collector} do
      push(open(collector, 1), text: "a", binary: "a", text: "ab", text: "a", text: "ab", binary: "a")
      items = for _ <- 1..6, do: assert_receive(item when elem(item, 0) == 1)
      assert items == [{1, :text, "a"}, {1, :binary, "a"}, {1, :text, "ab"}, {1, 0}, {1, 2}, {1, 1}]
    end

    test "that the handler takes keep its socket from being idle (A-088)", %{collector: collector} do
      [young, busy, quiet] = for id <- 1..3, do: open(collector, id)
      :sys.suspend(busy)
      Process.sleep(2)
      for {pid, ms} <- [{young, 600_000}, {busy, 1}, {quiet, 1}], do: send(pid, {:beamgate, :idle, ms})
      send(busy, {:beamgate, :text, "a"})
      :sys.resume(busy)
      assert_receive {3, :idle}
      refute_receive {_, :idle}, 100
    end

    test "keep their order while their numbers are reused (A-031)", %{collector: collector} do
      texts = for n <- 1..2000, do: "#{rem(n * n, 701)}"
      push(open(collector, 1), for(text <- texts, do: {:text, text}))
      assert read(length(texts), %{}) == texts
    end

    test "come in batches of bounded size", %{collector: collector} do
      pids = for id <- 1..20, do: open(collector, id)
      :erlang.suspend_process(collector)
      for {pid, n} <- Enum.with_index(pids), do: push(pid, {:binary, :binary.copy(<<n>>, @max_bytes)})
      eventually(fn -> elem(Process.info(collector, :message_queue_len), 1) >= 20 end)
      :erlang.resume_process(collector)
      for id <- 1..20, do: assert_receive({^id, :binary, _})
      {:messages, messages} = Process.info(self(), :messages)
      assert Enum.max(for {:batch, size} <- messages, do: size) <= @max_bytes + 4_194_304
    end

    test "that are too large or no iodata end their client alone", %{collector: collector} do
      [large, wrong, other] = for id <- 1..3, do: open(collector, id)
      push(large, {:binary, :binary.copy("x", @max_bytes + 1)})
      push(wrong, {:text, [:atom]})
      for id <- 1..2, do: assert_receive({^id, :crashed})
      assert_received {1, :too_large}
      push(other, {:text, "alive"})
      assert_receive {3, :text, "alive"}
    end

    test "from the client are credited as the handler takes them (A-081)", %{collector: collector} do
      pid = open(collector, 1)
      send(pid, fn -> receive(do: (:go -> [])) end)
      for _ <- 1..22, do: send(pid, {:beamgate, :text, :binary.copy("x", 1024)})
      settle(collector, pid)
      assert items(1) == []
      send(pid, :go)
      for _ <- 1..2, do: assert_receive({1, {:credit, 33_792}})
    end

    test "to the client wait for credit (A-083)", %{collector: collector} do
      pid = open(collector, 1)
      push(pid, List.duplicate({:binary, :binary.copy("x", 65_536 - 64)}, 100))
      assert_receive {1, :binary, _}
      settle(collector, pid)
      assert length(items(1)) == 15
      send(pid, {:beamgate, :written, 524_288})
      eventually(fn -> length(items(1)) >= 23 end)
      settle(collector, pid)
      assert length(items(1)) == 23
      send(pid, {:beamgate, :gone, :remote})
      assert_receive {:terminated, :remote, _, _}
    end
  end

  defp read(0, _), do: []

  defp read(count, known) do
    receive do
      :forget -> read(count, %{})
      {1, :text, text} -> [text | read(count - 1, Map.put(known, map_size(known), text))]
      {1, number} -> [Map.fetch!(known, number) | read(count - 1, known)]
    end
  end

  describe "the end" do
    test "of the application drains, and terminate/2 still has the endpoint (A-075)", %{collector: collector} do
      joined = open(collector, 1, "/socket/websocket?vsn=2.0.0")
      send(joined, {:beamgate, :text, ~s(["1","1","room:1","phx_join",{}])})
      assert_receive {1, :text, _}
      assert :application.get_application(open(collector, 2)) == {:ok, :host}
      push(open(collector, 3), List.duplicate({:binary, :binary.copy("x", 1_048_576)}, 2))
      assert_receive {3, :binary, _}
      Application.stop(:host)
      for _ <- 2..3, do: assert_received({:terminated, :shutdown, :ok, endpoint} when is_pid(endpoint))
      assert_received {:channel_ends, {:shutdown, :draining}}
      for id <- 1..3, do: assert_receive({^id, :leaving})
    end

    test "of the gateway leaves no process and no line in the log (A-070)" do
      before = Process.list()
      collector = start(:host_one)
      pids = for id <- 1..20, do: open(collector, id, "/socket/websocket?vsn=2.0.0")
      for pid <- pids, do: send(pid, {:beamgate, :text, ~s(["1","1","room:1","phx_join",{}])})
      for id <- 1..20, do: assert_receive(item when elem(item, 0) == id)
      push(open(collector, 21), List.duplicate({:binary, :binary.copy("x", 1_048_576)}, 2))
      assert_receive {21, :binary, _}
      started = Process.list() -- before

      assert capture_log([level: :warning], fn ->
               send(Process.get(:gateway), :stop)
               eventually(fn -> not Enum.any?(started, &Process.alive?/1) end)
             end) == ""

      assert length(started) > 40
      assert_received {:terminated, {:error, :closed}, _, _}
    end

    test "of a connection is a normal exit where the endpoint has Cowboy (A-074)", %{collector: collector} do
      reconfigure(server: false, adapter: Phoenix.Endpoint.Cowboy2Adapter)
      request(collector, 1, "/socket/websocket?vsn=2.0.0")
      assert_receive {1, {:upgraded, pid, _, %{timeout_code: 1000}}}
      send(pid, {:beamgate, :text, ~s(["1","1","room:1","phx_join",{}])})
      send(pid, {:beamgate, :gone, :remote})
      assert_receive {:channel_ends, {:shutdown, :closed}}
    end

    test "of one version leaves the clients of another (A-003)", %{collector: old} do
      gateway = Process.get(:gateway)
      Host.load(:host_two)
      new = start(:host_two)
      [one, two] = [open(old, 1), open(new, 2)]
      send(gateway, :stop)
      eventually(fn -> not Process.alive?(one) end)
      push(two, {:text, "alive"})
      assert_receive {2, :text, "alive"}
      request(new, 3, "/refuse")
      assert_receive {3, {:response, 429, _, _}}
    end
  end

  test "the collector gives way once for all messages that wait (A-084)", %{collector: collector} do
    is_idle = fn ->
      Process.info(collector, [:status, :message_queue_len]) == [status: :waiting, message_queue_len: 0]
    end

    eventually(is_idle)
    :erlang.suspend_process(collector)
    for _ <- 1..10, do: send(collector, {:EXIT, self(), :normal})
    :erlang.trace_pattern({:erlang, :process_flag, 2}, [{[:priority, :high], [], []}])
    :erlang.trace(collector, true, [:call])
    :erlang.resume_process(collector)
    assert_receive {:trace, ^collector, :call, _}
    eventually(is_idle)
    delivered = :erlang.trace_delivered(collector)
    assert_receive {:trace_delivered, _, ^delivered}
    :erlang.trace_pattern({:erlang, :process_flag, 2}, false)
    refute_received {:trace, ^collector, :call, _}
  end

  test "the collector waits at normal priority and works at high priority (A-084)", %{collector: collector} do
    pid = open(collector, 1)
    eventually(fn -> Process.info(collector, [:status, :priority]) == [status: :waiting, priority: :normal] end)
    :erlang.trace_pattern({:erlang, :process_flag, 2}, true)
    :erlang.trace(collector, true, [:call])
    push(pid, {:text, "work"})
    assert_receive {:trace, ^collector, :call, {:erlang, :process_flag, [:priority, :high]}}
    :erlang.trace_pattern({:erlang, :process_flag, 2}, false)
  end
end
