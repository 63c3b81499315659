# What the listener for pages needs of Bandit and Thousand Island: HTTP/1 over a transport module, with their limits and
# their habits. A connection's process runs its requests, and closes it without a word when the plug raises.

defmodule ThousandIsland.Transports.TCP do
  def listen(port, options),
    do: :gen_tcp.listen(port, [mode: :binary, active: false, nodelay: true, reuseaddr: true] ++ options)

  def peercert(_), do: {:error, :not_secure}
  defdelegate accept(socket), to: :gen_tcp
  defdelegate recv(socket, length, timeout), to: :gen_tcp
  defdelegate send(socket, data), to: :gen_tcp
  defdelegate setopts(socket, options), to: :inet
  defdelegate peername(socket), to: :inet
  defdelegate sockname(socket), to: :inet
end

defmodule ThousandIsland do
  def listener_info(server), do: GenServer.call(server, :info)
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
        {:ok, connections} = Task.Supervisor.start_link()
        server = %{plug: {plug, plug.init(argument)}, transport: transport, options: options}
        spawn_link(fn -> accept(socket, connections, server) end)
        {:ok, %{socket: socket, connections: connections, server: server}}

      {:error, reason} ->
        {:stop, {:shutdown, {:failed_to_start_child, :listener, reason}}}
    end
  end

  @impl true
  def handle_call(:info, _, state), do: {:reply, :inet.sockname(state.socket), state}

  @impl true
  def terminate(_, state) do
    :gen_tcp.close(state.socket)
    Supervisor.stop(state.connections)
  end

  defp accept(listener, connections, server) do
    with {:ok, socket} <- server.transport.accept(listener) do
      shutdown = server.options[:thousand_island_options][:shutdown_timeout] || 15_000
      start = fn -> receive(do: (:owner -> Bandit.Adapter.serve(socket, server))) end
      {:ok, pid} = Task.Supervisor.start_child(connections, start, shutdown: shutdown)
      :gen_tcp.controlling_process(socket, pid)
      send(pid, :owner)
      accept(listener, connections, server)
    end
  end
end

defmodule Bandit.Adapter do
  def serve(socket, server) do
    Process.flag(:trap_exit, true)
    server.transport.setopts(socket, packet: :http_bin, buffer: 10_000, active: :once)

    receive do
      {:http, _, {:http_request, method, target, version}} ->
        if run(conn(socket, server, "#{method}", target, version), server), do: serve(socket, server)

      _ ->
        :closed
    end
  end

  defp conn(socket, server, method, target, version) do
    headers = read_headers(socket)
    :inet.setopts(socket, packet: :raw)
    header = &List.first(for({^&1, value} <- headers, do: value))
    [path | query] = with({:abs_path, path} <- target, do: path) |> to_string() |> String.split("?", parts: 2)
    %URI{host: host, port: port} = URI.parse("http://#{header.("host")}")
    {:ok, {address, _}} = server.transport.peername(socket)
    unread = if header.("transfer-encoding"), do: :chunked, else: String.to_integer(header.("content-length") || "0")

    state = %{socket: socket, transport: server.transport, method: method, version: version, unread: unread}
    state = Map.merge(state, %{expects: header.("expect"), gzip: (header.("accept-encoding") || "") =~ "gzip"})

    struct(
      %Plug.Conn{adapter: {__MODULE__, state}, owner: self(), remote_ip: address, method: method, host: host},
      [port: port, request_path: path, path_info: String.split(path, "/", trim: true)] ++
        [query_string: Enum.join(query), req_headers: headers]
    )
  end

  defp read_headers(socket) do
    :inet.setopts(socket, packet: :httph_bin)

    case :gen_tcp.recv(socket, 0) do
      {:ok, {:http_header, _, _, name, value}} -> [{String.downcase(name), value} | read_headers(socket)]
      {:ok, :http_eoh} -> []
      _ -> exit(:normal)
    end
  end

  # Returns whether the connection is kept.
  defp run(%{adapter: {_, state}} = conn, %{plug: {plug, argument}, options: options}) do
    if length(conn.req_headers) > (options[:http_1_options][:max_header_count] || 50) do
      send_head(state, 431, [{"connection", "close"}])
      false
    else
      conn = plug.call(conn, argument)
      if conn.state == :chunked, do: chunk(state, "")
      discard_body(elem(conn.adapter, 1))
      flush() and state.version == {1, 1}
    end
  catch
    _, _ -> false
  end

  defp flush, do: receive(do: ({:plug_conn, :sent} -> flush()), after: (0 -> true))

  defp discard_body(state) do
    with {:more, _, state} <- read_req_body(%{state | expects: nil}, []), do: discard_body(state)
  end

  def read_req_body(%{unread: 0} = state, _), do: {:ok, "", state}

  def read_req_body(%{expects: "100-continue"} = state, options) do
    inform(state, 100, [])
    read_req_body(%{state | expects: nil}, options)
  end

  def read_req_body(%{unread: :chunked, socket: socket} = state, _) do
    :inet.setopts(socket, packet: :line)
    size = state |> recv(0) |> String.trim() |> String.to_integer(16)
    :inet.setopts(socket, packet: :raw)
    data = binary_part(recv(state, size + 2), 0, size)
    if size == 0, do: {:ok, "", %{state | unread: 0}}, else: {:more, data, state}
  end

  def read_req_body(state, options) do
    data = recv(state, min(state.unread, options[:length] || 1_000_000))
    unread = state.unread - byte_size(data)
    {if(unread == 0, do: :ok, else: :more), data, %{state | unread: unread}}
  end

  defp recv(state, length) do
    {:ok, data} = state.transport.recv(state.socket, length, 15_000)
    data
  end

  def send_resp(state, status, headers, body) do
    packs = state.gzip and body != ""
    body = if packs, do: :zlib.gzip(body), else: body
    headers = if packs, do: [{"content-encoding", "gzip"} | headers], else: headers
    send_whole(state, status, headers, IO.iodata_length(body), [body])
  end

  def send_file(state, status, headers, path, offset, length) do
    length = if length == :all, do: File.stat!(path).size - offset, else: length
    {:ok, file} = :file.open(path, [:raw, :binary])
    pieces = Stream.map(0..(length - 1)//65_536, &elem(:file.pread(file, offset + &1, min(65_536, length - &1)), 1))
    send_whole(state, status, headers, length, pieces)
  end

  defp send_whole(state, status, headers, length, pieces) do
    empty = status in [204, 304]
    send_head(state, status, if(empty, do: headers, else: [{"content-length", "#{length}"} | headers]))
    unless empty or state.method == "HEAD", do: Enum.each(pieces, &(:ok = state.transport.send(state.socket, &1)))
    {:ok, nil, state}
  end

  def send_chunked(state, status, headers) do
    send_head(state, status, [{"transfer-encoding", "chunked"} | headers])
    {:ok, nil, state}
  end

  def chunk(state, data) do
    size = Integer.to_string(IO.iodata_length(data), 16)
    with :ok <- state.transport.send(state.socket, [size, "\r\n", data, "\r\n"]), do: {:ok, nil, state}
  end

  def inform(state, status, headers), do: send_head(state, status, headers)

  defp send_head(%{version: {1, minor}} = state, status, headers) do
    if status >= 200, do: send(self(), {:plug_conn, :sent})
    lines = for {name, value} <- headers, do: [to_string(name), ": ", value, "\r\n"]
    state.transport.send(state.socket, ["HTTP/1.#{minor} #{status} \r\n", lines, "\r\n"])
  end

  def get_peer_data(%{transport: transport, socket: socket}) do
    {:ok, {address, port}} = transport.peername(socket)
    %{address: address, port: port, ssl_cert: with({:ok, der} <- transport.peercert(socket), do: der, else: (_ -> nil))}
  end
end
