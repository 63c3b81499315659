# What the listener for pages needs of Bandit and Thousand Island: HTTP/1 over a transport module, with their limits and
# their habits. One process runs all requests of a connection, and closes it without an answer when the plug raises.

defmodule ThousandIsland.Transports.TCP do
  def listen(port, options),
    do: :gen_tcp.listen(port, [mode: :binary, active: false, nodelay: true, reuseaddr: true] ++ options)

  def peercert(_), do: {:error, :not_secure}
  def handshake(socket), do: {:ok, socket}
  def secure?, do: false

  def sendfile(socket, path, offset, length),
    do: File.open!(path, [:read, :raw], &:file.sendfile(&1, socket, offset, length, []))

  defdelegate accept(socket), to: :gen_tcp
  defdelegate controlling_process(socket, pid), to: :gen_tcp
  defdelegate shutdown(socket, way), to: :gen_tcp
  defdelegate close(socket), to: :gen_tcp
  defdelegate recv(socket, length, timeout), to: :gen_tcp
  defdelegate send(socket, data), to: :gen_tcp
  defdelegate setopts(socket, options), to: :inet
  defdelegate peername(socket), to: :inet
  defdelegate sockname(socket), to: :inet
end

defmodule ThousandIsland do
  def listener_info(server), do: GenServer.call(server, :info)

  def connection_pids(server),
    do: {:ok, for({_, pid, _, _} <- DynamicSupervisor.which_children(GenServer.call(server, :connections)), do: pid)}
end

defmodule Bandit do
  use GenServer

  def start_link(options), do: GenServer.start_link(__MODULE__, options)

  @impl true
  def init(options) do
    Process.flag(:trap_exit, true)
    {plug, argument} = options[:plug]
    island = options[:thousand_island_options]
    transport = island[:transport_module]

    case transport.listen(options[:port], island[:transport_options]) do
      {:ok, socket} ->
        {:ok, connections} = DynamicSupervisor.start_link(strategy: :one_for_one)
        server = %{plug: {plug, plug.init(argument)}, transport: transport, options: options}
        spawn_link(fn -> accept(socket, connections, server) end)
        {:ok, %{socket: socket, connections: connections, server: server}}

      {:error, reason} ->
        {:stop, {:shutdown, {:failed_to_start_child, :listener, reason}}}
    end
  end

  @impl true
  def handle_call(:info, _, state), do: {:reply, state.server.transport.sockname(state.socket), state}
  def handle_call(:connections, _, state), do: {:reply, state.connections, state}

  @impl true
  def terminate(_, state) do
    state.server.transport.close(state.socket)
    Supervisor.stop(state.connections)
  end

  defp accept(listener, connections, server) do
    with {:ok, socket} <- server.transport.accept(listener) do
      island = server.options[:thousand_island_options]
      spawn_options = island[:genserver_options][:spawn_opt] || []
      start = {:proc_lib, :start_link, [Bandit.Adapter, :init, [server], :infinity, spawn_options]}
      child = %{id: :connection, start: start, restart: :temporary, shutdown: island[:shutdown_timeout] || 15_000}
      {:ok, pid} = DynamicSupervisor.start_child(connections, child)
      server.transport.controlling_process(socket, pid)
      send(pid, {:ready, socket})
      accept(listener, connections, server)
    end
  end
end

defmodule Bandit.Adapter do
  def init(server) do
    :proc_lib.init_ack({:ok, self()})
    receive do: ({:ready, socket} -> serve(socket, server))
  end

  def serve(socket, %{transport: transport} = server) do
    Process.flag(:trap_exit, true)
    transport.peername(socket)

    # Thousand Island up to 1.3.6 drops the socket that the handshake returns.
    case transport.handshake(socket) do
      {:ok, _} ->
        with {:ok, data} <- transport.recv(socket, 3, 60_000), do: serve(socket, server, data, 1)
        transport.close(socket)

      {:error, _} ->
        transport.close(socket)
    end
  end

  defp serve(socket, server, data, count) do
    limits = server.options[:http_1_options]
    state = %{socket: socket, transport: server.transport, buffer: data, version: {1, 1}}

    if run(state, limits, server.plug, count != limits[:max_requests]) do
      for key <- Process.get_keys(), key not in [:"$ancestors", :"$initial_call"], do: Process.delete(key)
      server.transport.setopts(socket, active: :once)
      with {:ok, data} <- await(socket), do: serve(socket, server, data, count + 1)
    end
  end

  defp await(socket) do
    receive do
      {:tcp, ^socket, data} -> {:ok, data}
      {:tcp_closed, ^socket} -> :closed
      {:EXIT, _, reason} when reason != :normal -> :closed
      _ -> await(socket)
    end
  end

  # Returns whether the connection is kept.
  defp run(state, limits, {plug, argument}, may_keep) do
    conn = call(plug, conn(state, limits), argument)
    %{adapter: {_, state}} = conn = if conn.state == :set, do: Plug.Conn.send_resp(conn), else: conn
    if conn.state == :chunked, do: chunk(state, "")
    may_keep and state.version == {1, 1} and discard_body(state)
  catch
    :throw, {:refuse, status} -> send_head(state, status, [{"connection", "close"}]) && false
    _, _ -> false
  end

  defp call(plug, conn, argument) do
    plug.call(conn, argument)
  rescue
    exception ->
      :logger.error(Exception.format(:error, exception, __STACKTRACE__), %{conn: conn, domain: [:elixir, :bandit]})
      reraise exception, __STACKTRACE__
  end

  defp conn(state, limits) do
    {{:http_request, method, target, version}, state} =
      packet(state, :http_bin, limits[:max_request_line_length] || 10_000, 414)

    {headers, state} = read_headers(state, limits[:max_header_length] || 32_768, [])
    if length(headers) > (limits[:max_header_count] || 50), do: throw({:refuse, 431})
    header = &List.first(for({^&1, value} <- headers, do: value))
    [path | query] = with({:abs_path, path} <- target, do: path) |> to_string() |> String.split("?", parts: 2)
    scheme = if state.transport.secure?(), do: :https, else: :http
    %URI{host: host, port: port} = URI.parse("#{scheme}://#{header.("host")}")
    {:ok, {address, _}} = state.transport.peername(state.socket)
    unread = if header.("transfer-encoding"), do: :chunked, else: String.to_integer(header.("content-length") || "0")

    state = Map.merge(state, %{method: "#{method}", version: version, unread: unread})
    state = Map.merge(state, %{expects: header.("expect"), gzip: (header.("accept-encoding") || "") =~ "gzip"})

    struct(
      %Plug.Conn{adapter: {__MODULE__, state}, owner: self(), remote_ip: address, method: state.method, host: host},
      [port: port, request_path: path, path_info: String.split(path, "/", trim: true)] ++
        [scheme: scheme, query_string: Enum.join(query), req_headers: headers]
    )
  end

  defp read_headers(state, limit, headers) do
    case packet(state, :httph_bin, limit, 431) do
      {{:http_header, _, _, name, value}, state} ->
        read_headers(state, limit, [{String.downcase(name), value} | headers])

      {:http_eoh, state} ->
        {Enum.reverse(headers), state}
    end
  end

  defp packet(state, type, limit, status) do
    case :erlang.decode_packet(type, state.buffer, packet_size: limit) do
      {:ok, packet, rest} -> {packet, %{state | buffer: rest}}
      {:more, _} -> packet(recv(state, 0), type, limit, status)
      {:error, _} -> throw({:refuse, status})
    end
  end

  defp take(%{buffer: buffer} = state, length) do
    state = if length > byte_size(buffer), do: recv(state, length - byte_size(buffer)), else: state
    {data, rest} = :erlang.split_binary(state.buffer, length)
    {data, %{state | buffer: rest}}
  end

  defp recv(state, length) do
    {:ok, data} = state.transport.recv(state.socket, length, 15_000)
    %{state | buffer: state.buffer <> data}
  end

  defp discard_body(state) do
    {tag, _, state} = read_req_body(%{state | expects: nil}, [])
    tag == :ok or discard_body(state)
  end

  def read_req_body(%{unread: 0} = state, _), do: {:ok, "", state}

  def read_req_body(%{expects: "100-continue"} = state, options) do
    inform(state, 100, [])
    read_req_body(%{state | expects: nil}, options)
  end

  def read_req_body(%{unread: :chunked} = state, _) do
    {line, state} = packet(state, :line, 0, 400)
    size = line |> String.trim() |> String.to_integer(16)
    {data, state} = take(state, size + 2)
    if size == 0, do: {:ok, "", %{state | unread: 0}}, else: {:more, binary_part(data, 0, size), state}
  end

  def read_req_body(state, options) do
    {data, state} = take(state, min(state.unread, options[:length] || 1_000_000))
    unread = state.unread - byte_size(data)
    {if(unread == 0, do: :ok, else: :more), data, %{state | unread: unread}}
  end

  def send_resp(state, status, headers, body) do
    packs = state.gzip and body != ""
    body = if packs, do: :zlib.gzip(body), else: body
    headers = if packs, do: [{"content-encoding", "gzip"} | headers], else: headers
    sent = if has_body?(state, status), do: body, else: ""
    :ok = send_head(state, status, with_length(headers, status, IO.iodata_length(body)), sent)
    {:ok, nil, state}
  end

  def send_file(state, status, headers, path, offset, length) do
    length = if length == :all, do: File.stat!(path).size - offset, else: length
    :ok = send_head(state, status, with_length(headers, status, length))
    if has_body?(state, status), do: {:ok, _} = state.transport.sendfile(state.socket, path, offset, length)
    {:ok, nil, state}
  end

  defp has_body?(state, status), do: status not in [204, 304] and state.method != "HEAD"

  defp with_length(headers, status, _) when status in [204, 304], do: headers
  defp with_length(headers, _, length), do: [{"content-length", "#{length}"} | headers]

  # From Bandit 1.13 on, a stream by HTTP/1.0 has no chunks, and ends with its connection.
  def send_chunked(state, status, headers) do
    is_raw = List.keymember?(headers, "content-length", 0) or state.version == {1, 0}
    :ok = send_head(state, status, if(is_raw, do: headers, else: [{"transfer-encoding", "chunked"} | headers]))
    {:ok, nil, Map.put(state, :is_raw, is_raw)}
  end

  def chunk(%{method: "HEAD"} = state, _), do: {:ok, nil, state}

  def chunk(%{is_raw: true} = state, data),
    do: with(:ok <- state.transport.send(state.socket, data), do: {:ok, nil, state})

  def chunk(state, data) do
    size = Integer.to_string(IO.iodata_length(data), 16)
    with :ok <- state.transport.send(state.socket, [size, "\r\n", data, "\r\n"]), do: {:ok, nil, state}
  end

  def inform(state, status, headers), do: send_head(state, status, headers)

  defp send_head(%{version: {1, minor}} = state, status, headers, body \\ "") do
    if status >= 200, do: send(self(), {:plug_conn, :sent})
    lines = for {name, value} <- headers, do: [to_string(name), ": ", value, "\r\n"]
    state.transport.send(state.socket, ["HTTP/1.#{minor} #{status} \r\n", lines, "\r\n", body])
  end

  def get_http_protocol(%{version: {1, minor}}), do: if(minor == 1, do: :"HTTP/1.1", else: :"HTTP/1.0")

  def get_peer_data(%{transport: transport, socket: socket}) do
    {:ok, {address, port}} = transport.peername(socket)
    %{address: address, port: port, ssl_cert: with({:ok, der} <- transport.peercert(socket), do: der, else: (_ -> nil))}
  end
end
