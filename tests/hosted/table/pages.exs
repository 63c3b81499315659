# The pages of the table, and of tests/e2e/pages. PAGES_DIR has the files that they send.

defmodule Pages.Routes do
  import Plug.Conn

  def call(%{path_info: ["seen" | _]} = conn), do: seen(conn)
  def call(%{path_info: ["stranger" | _]} = conn), do: Strangers.call(conn)
  def call(%{request_path: "*"} = conn), do: seen(conn)
  def call(%{path_info: [probe]} = conn) when probe in ["health", "ready"], do: send_resp(conn, 200, "my #{probe}")
  def call(%{path_info: ["live", "dashboard"]} = conn), do: send_resp(conn, 200, "a page below a socket")
  def call(%{path_info: ["upgrade"]} = conn), do: WebSockAdapter.upgrade(conn, Pages.Echo, nil, [])
  def call(%{path_info: ["text"]} = conn), do: send_resp(conn, 200, String.duplicate("a line of text\n", 300))
  def call(%{path_info: ["status", code]} = conn), do: send_resp(conn, String.to_integer(code), "")
  def call(%{path_info: ["file", name]} = conn), do: send_file(conn, 200, file(name))
  def call(%{path_info: ["node"]} = conn), do: send_resp(conn, 200, "#{node()}")
  def call(%{path_info: ["raise"]}), do: raise("an intended crash")
  def call(%{path_info: ["task"]} = conn), do: send_resp(conn, 200, Task.await(Task.async(fn -> peer(conn) end)))
  def call(%{path_info: ["too_large"]} = conn), do: send_resp(conn, 413, "too large")

  def call(%{path_info: ["routed"]} = conn),
    do: conn |> put_private(:plug_route, {"/routed", nil}) |> send_resp(200, "")

  def call(%{path_info: ["audit", name]} = conn) do
    Task.start(fn -> wait(name) && note(name, peer(conn)) end)
    send_resp(conn, 200, "at once")
  end

  def call(%{path_info: ["refused"]} = conn),
    do: send_resp(conn, 403, Enum.map_join(conn.req_headers, " ", &elem(&1, 0)))

  def call(%{path_info: ["no_iodata" | rest]} = conn),
    do: call(%{conn | path_info: rest, resp_headers: [{"x-count", [256]}]})

  def call(%{path_info: ["header", bytes]} = conn),
    do: conn |> put_resp_header("x-large", String.duplicate("x", String.to_integer(bytes))) |> send_resp(200, "")

  def call(%{path_info: ["accel", _]} = conn),
    do: conn |> put_resp_header("x-accel-redirect", "/internal/file") |> send_resp(200, "")

  def call(%{path_info: ["cookies"]} = conn),
    do: conn |> put_resp_cookie("a", "1") |> put_resp_cookie("b", "2") |> send_resp(200, "")

  def call(%{path_info: ["asset.js"]} = conn),
    do: conn |> put_resp_header("content-encoding", "gzip") |> send_file(200, file("asset.js.gz"))

  def call(%{path_info: ["range"]} = conn) do
    ["bytes=" <> range] = get_req_header(conn, "range")
    [first, last] = range |> String.split("-") |> Enum.map(&String.to_integer/1)

    conn
    |> put_resp_header("content-range", "bytes #{range}/*")
    |> send_file(206, file("asset.js"), first, last - first + 1)
  end

  def call(%{path_info: ["hints"]} = conn),
    do: conn |> inform(103, [{"link", "</app.css>; rel=preload"}]) |> send_resp(200, "after hints")

  def call(%{path_info: ["upload"]} = conn), do: upload(conn, 0, :erlang.md5_init())
  def call(%{path_info: ["upload", name]} = conn), do: note(name, "begun") && upload(conn, 0, :erlang.md5_init())

  def call(%{path_info: ["accept", name]} = conn) do
    conn = send_resp(conn, 202, "accepted")
    note(name, with({:ok, body, _} <- read_body(conn), do: "#{byte_size(body)}", else: (other -> inspect(other))))
    conn
  end

  # Drops the conn that has read the body, so Bandit reads that many bytes again.
  def call(%{path_info: ["stale"]} = conn), do: send_resp(conn, 200, elem(read_body(conn), 1))

  def call(%{path_info: ["process"], query_string: "chunks"} = conn),
    do: conn |> send_chunked(200) |> chunk(inspect(self())) |> elem(1)

  def call(%{path_info: ["process"]} = conn),
    do: conn |> put_resp_header("content-type", conn.query_string) |> send_resp(200, inspect(self()))

  def call(%{path_info: ["connection"]} = conn),
    do: send_resp(conn, 200, inspect(for(port <- elem(Process.info(self(), :links), 1), is_port(port), do: port)))

  # Each piece waits for a request to /go, so a client that gets one has got it before the next was written.
  def call(%{path_info: ["stream", name]} = conn) do
    :yes = :global.register_name(name, self())
    conn = conn |> put_resp_header("content-type", URI.decode(conn.query_string)) |> send_chunked(200)
    stream(conn, name)
  end

  def call(%{path_info: ["go", name, what]} = conn) do
    send(:global.whereis_name(name), {:go, what})
    send_resp(conn, 200, "")
  end

  def call(%{path_info: ["noted", name]} = conn), do: send_resp(conn, 200, Enum.join(noted(name), " "))

  # These two routes note that they have run. The first answers when it is told to, the second at once but goes on
  # afterwards.
  def call(%{path_info: ["wait", name]} = conn), do: send_resp(conn, 200, wait(name))
  def call(%{path_info: ["linger", name]} = conn), do: tap(send_resp(conn, 200, "at once"), fn _ -> wait(name) end)

  def call(%{path_info: ["die", name]}) do
    note(name, "ran")
    Process.exit(self(), :kill)
  end

  def call(%{path_info: ["order", name]} = conn) do
    {:ok, body, conn} = read_body(conn)
    Process.sleep(5)
    note(name, body)
    send_resp(conn, 200, "#{node()}")
  end

  def call(%{path_info: ["assets", name]} = conn) do
    for key <- [name, "assets"], do: note(key, "asked")

    case noted({:asset, name}) do
      [] -> send_resp(conn, 404, "no such asset")
      offers -> send_asset(conn, List.last(offers))
    end
  end

  def call(%{path_info: ["events"]} = conn) do
    self = self()
    handler = fn [_, _, event], _, %{conn: c}, _ -> if self() == self, do: note("events", "#{event}:#{c.status}") end
    :ok = :telemetry.attach_many(make_ref(), [[:bandit, :request, :stop]], handler, nil)
    send_resp(conn, 201, "")
  end

  def call(conn), do: send_resp(conn, 404, "no such page")

  def noted(name), do: for({_, value} <- :ets.lookup(:noted, name), do: value)
  defp note(name, value), do: :ets.insert(:noted, {name, value})
  defp file(name), do: Path.join(System.fetch_env!("PAGES_DIR"), name)

  def offer(name, headers, body), do: note({:asset, name}, {headers, body})

  def withdraw(name), do: :ets.delete(:noted, {:asset, name})

  # Reflects X-Echo in a header, and in the body :echo.
  defp send_asset(conn, {headers, body}) do
    echo = get_req_header(conn, "x-echo")
    own = [{"x-request-id", "#{System.unique_integer([:positive])}"} | for(value <- echo, do: {"x-echo", value})]
    conn = Enum.reduce(own ++ headers, conn, fn {name, value}, conn -> put_resp_header(conn, name, value) end)

    case body do
      :hang -> send_resp(conn, 500, wait("hang"))
      :die -> Process.exit(self(), :kill)
      {:file, name} -> send_file(conn, 200, file(name))
      status when is_integer(status) -> send_resp(conn, status, "")
      :echo -> send_resp(conn, 200, List.first(echo) || "none")
      :broken -> conn |> send_chunked(200) |> chunk("a part") |> tap(fn _ -> Process.sleep(50) && exit(:normal) end)
      _ -> send_resp(conn, 200, body)
    end
  end

  defp wait(name) do
    :pg.join(:waiting, name, self())
    note(name, "waits")
    receive do: (:go -> :pg.leave(:waiting, name, self()))
    "#{node()}"
  end

  def release(name), do: for(pid <- :pg.get_local_members(:waiting, name), do: send(pid, :go))

  defp peer(conn), do: "#{:inet.ntoa(get_peer_data(conn).address)}"

  defp seen(conn) do
    peer = get_peer_data(conn)

    lines =
      [method: conn.method, url: "#{conn.scheme}://#{conn.host}:#{conn.port}#{conn.request_path}?#{conn.query_string}"] ++
        [remote_ip: :inet.ntoa(conn.remote_ip), peer: :inet.ntoa(peer.address), peer_port: peer.port] ++
        [certificate: Base.encode64(peer.ssl_cert || "")] ++
        for({name, value} <- conn.req_headers, do: {"> #{name}", value})

    send_resp(conn, 200, Enum.map_join(lines, "\n", fn {name, value} -> "#{name}: #{value}" end))
  end

  defp upload(conn, size, md5) do
    {tag, data, conn} = read_body(conn, length: 1_000_000)
    {size, md5} = {size + byte_size(data), :erlang.md5_update(md5, data)}
    digest = fn -> Base.encode16(:erlang.md5_final(md5), case: :lower) end
    if tag == :more, do: upload(conn, size, md5), else: send_resp(conn, 200, "#{size} bytes, MD5 #{digest.()}")
  end

  defp stream(conn, name) do
    receive do
      {:go, "end"} -> tap(conn, fn _ -> :global.unregister_name(name) end)
      {:go, "die"} -> Process.exit(self(), :kill)
      {:go, "on"} -> tap(conn, fn _ -> note(name, write_on(conn)) end)
      {:go, piece} -> conn |> chunk("data: #{piece}\n\n") |> elem(1) |> stream(name)
    end
  end

  defp write_on(conn) do
    Process.sleep(5)
    with {:ok, conn} <- chunk(conn, "more"), do: write_on(conn), else: ({:error, _} -> "failed")
  end
end

defmodule Pages.Echo do
  def child_spec(_), do: %{id: __MODULE__, start: {Task, :start_link, [fn -> :ok end]}, restart: :transient}
  def connect(_), do: {:ok, nil}
  def init(state), do: {:ok, state}
  def handle_in({data, opcode: opcode}, state), do: {:reply, :ok, {opcode, data}, state}
  def handle_info(_, state), do: {:ok, state}
  def terminate(_, _), do: :ok
end

# Refuses every client, and tells which headers it has got.
defmodule Pages.Guarded do
  def child_spec(_), do: %{Pages.Echo.child_spec(nil) | id: __MODULE__}
  def refuse(conn, _), do: Pages.Routes.call(%{conn | path_info: ["refused"]})

  def connect(%{params: params, connect_info: info}) do
    :ets.insert(:noted, {params["note"], Enum.map_join(info[:x_headers] || [], " ", &elem(&1, 0))})
    {:error, :refused}
  end
end

defmodule Pages.ErrorView do
  def render(template, _assigns), do: template
end

defmodule Pages.Endpoint do
  use Phoenix.Endpoint, otp_app: :table

  socket("/live", Pages.Echo, longpoll: true)
  socket("/private", Pages.Echo, longpoll: true)
  socket("/checked", Pages.Echo, websocket: [check_origin: true])

  socket("/guarded", Pages.Guarded,
    websocket: [error_handler: {Pages.Guarded, :refuse, []}],
    longpoll: [connect_info: [:x_headers]]
  )

  plug(:page)
  defp page(conn, _), do: Pages.Routes.call(conn)
end

# An endpoint with force_ssl but without rewrite_on, and with no socket.
defmodule Pages.SecureEndpoint do
  use Phoenix.Endpoint, otp_app: :table

  plug(:page)
  defp page(conn, _), do: Pages.Routes.call(conn)
end

defmodule Pages do
  @doc "Starts the application of pages_node.exs."
  def start(_, _), do: Supervisor.start_link([Pages.SecureEndpoint, Pages.Endpoint], strategy: :one_for_one)
  def stop(_), do: :ok

  @doc "Is a handler for :logger, which keeps the last event that has a conn."
  def log(%{meta: %{conn: _}} = event, _), do: :persistent_term.put(:logged, event)
  def log(_, _), do: :ok

  @doc "Makes a library claim another version, by the table of the application controller."
  def claim(name, version) do
    :application.load({:application, name, vsn: ~c"1.0.0"})
    [{key, record}] = :ets.lookup(:ac_tab, {:loaded, name})
    at = Enum.find_index(Tuple.to_list(record), &(&1 == Application.spec(name, :vsn)))
    :ets.insert(:ac_tab, {key, put_elem(record, at, to_charlist(version))})
  end

  @doc "Starts what the routes need beside an endpoint."
  def start do
    {:ok, _} = :pg.start(:waiting)
    {:ok, _} = Agent.start(fn -> :ets.new(:noted, [:named_table, :public, :duplicate_bag]) end)
  end
end
