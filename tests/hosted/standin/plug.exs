# What the tests need of Plug and WebSockAdapter. Like the originals, these reach a web server only through its adapter.

defmodule Plug.Conn.Adapter do
  @callback send_resp(term, integer, list, iodata) :: term
  @callback send_file(term, integer, list, binary, integer, term) :: term
  @callback send_chunked(term, integer, list) :: term
  @callback chunk(term, iodata) :: term
  @callback read_req_body(term, keyword) :: term
  @callback inform(term, integer, list) :: term
  @callback upgrade(term, atom, term) :: term
  @callback get_peer_data(term) :: term
  @callback get_sock_data(term) :: term
  @callback get_ssl_data(term) :: term
  @callback get_http_protocol(term) :: term
end

defmodule Plug.Conn.NotSentError do
  defexception message: "no response was sent"
end

defmodule Plug.Conn.Status do
  def code(status) when is_integer(status), do: status
end

defmodule Plug.Exception do
  def status(%{plug_status: status}), do: status
  def status(_), do: 500
end

defmodule Plug.Conn do
  defstruct [:adapter, :owner, :remote_ip, :status, :resp_body, :secret_key_base, script_name: []] ++
              [method: "GET", scheme: :http, host: "www.example.com", port: 0, request_path: "", path_info: []] ++
              [query_string: "", query_params: %{}, params: %{}, req_headers: [], private: %{}, halted: false] ++
              [state: :unset, resp_headers: [{"cache-control", "max-age=0, private, must-revalidate"}]]

  def halt(conn), do: %{conn | halted: true}
  def put_private(conn, key, value), do: put_in(conn.private[key], value)
  def get_req_header(conn, name), do: for({^name, value} <- conn.req_headers, do: value)
  def get_peer_data(conn), do: ask(conn, :get_peer_data, [])
  def get_http_protocol(conn), do: ask(conn, :get_http_protocol, [])
  def get_sock_data(conn), do: ask(conn, :get_sock_data, [])
  def resp(conn, status, body), do: %{conn | state: :set, status: status, resp_body: body}
  def send_resp(conn, status, body), do: conn |> resp(status, body) |> send_resp()
  def send_resp(%{state: :set} = conn), do: answer(conn, :sent, :send_resp, [conn.resp_body])
  def register_before_send(conn, fun), do: put_private(conn, :before_send, [fun | conn.private[:before_send] || []])

  def send_chunked(conn, status),
    do: answer(%{conn | status: status, state: :set_chunked}, :chunked, :send_chunked, [])

  def send_file(conn, status, path, offset \\ 0, length \\ :all),
    do: answer(%{conn | status: status, state: :set_file}, :file, :send_file, [path, offset, length])

  def put_resp_cookie(conn, name, value) do
    secure = if conn.scheme == :https, do: "; secure", else: ""
    %{conn | resp_headers: [{"set-cookie", "#{name}=#{value}; path=/#{secure}; HttpOnly"} | conn.resp_headers]}
  end

  def put_resp_header(conn, name, value) do
    testing = match?({Plug.Adapters.Test.Conn, _}, conn.adapter)

    if testing and name != String.downcase(name) and
         Application.get_env(:plug, :validate_header_keys_during_test, true),
       do: raise(ArgumentError, "the header #{name} is not in lower case")

    %{conn | resp_headers: List.keystore(conn.resp_headers, name, 0, {name, value})}
  end

  def merge_resp_headers(conn, headers),
    do: Enum.reduce(headers, conn, fn {name, value}, conn -> put_resp_header(conn, name, value) end)

  def fetch_query_params(conn) do
    query = conn.query_string |> URI.query_decoder() |> Map.new() |> Map.delete("")
    %{conn | query_params: query, params: Map.merge(query, conn.params)}
  end

  def read_body(conn, options \\ []) do
    {tag, data, payload} = ask(conn, :read_req_body, [options])
    {tag, data, keep(conn, payload)}
  end

  def chunk(conn, data) do
    with {:ok, body, payload} <- ask(conn, :chunk, [data]), do: {:ok, %{keep(conn, payload) | resp_body: body}}
  end

  def inform(conn, status, headers) do
    ask(conn, :inform, [status, headers])
    conn
  end

  def upgrade_adapter(conn, protocol, arguments) do
    {:ok, payload} = ask(conn, :upgrade, [protocol, arguments])
    %{keep(conn, payload) | state: :upgraded}
  end

  defp answer(conn, state, function, arguments) do
    conn = Enum.reduce(conn.private[:before_send] || [], conn, & &1.(&2))
    {:ok, body, payload} = ask(conn, function, [conn.status, conn.resp_headers | arguments])
    %{keep(conn, payload) | state: state, resp_body: body}
  end

  defp ask(%{adapter: {module, payload}}, function, arguments), do: apply(module, function, [payload | arguments])
  defp keep(%{adapter: {module, _}} = conn, payload), do: %{conn | adapter: {module, payload}}
end

# Keeps its results as messages to the process that made the conn.
defmodule Plug.Adapters.Test.Conn do
  def send_resp(state, status, headers, body) do
    send(state.owner, {:plug_conn, :sent})
    send(state.owner, {state.ref, {status, headers, IO.iodata_to_binary(body)}})
    {:ok, IO.iodata_to_binary(body), state}
  end

  def send_file(state, status, headers, path, 0, :all), do: send_resp(state, status, headers, File.read!(path))
  def send_chunked(state, _status, _headers), do: {:ok, "", Map.put(state, :chunks, "")}
  def chunk(state, data), do: {:ok, state.chunks <> data, %{state | chunks: state.chunks <> data}}
  def read_req_body(state, _options), do: {:ok, state.body, %{state | body: ""}}
  def inform(state, status, headers), do: send(state.owner, {state.ref, :inform, {status, headers}})
  def get_peer_data(state), do: state.peer
  def get_sock_data(state), do: state.sock
  def get_http_protocol(_state), do: :"HTTP/1.1"

  def upgrade(state, protocol, arguments) do
    send(state.owner, {state.ref, :upgrade, {protocol, arguments}})
    {:ok, state}
  end
end

defmodule Plug.Test do
  def conn(method, path, body) do
    local = %{address: {127, 0, 0, 1}, port: 111_317}
    state = %{owner: self(), ref: make_ref(), body: body, peer: local, sock: local, ssl: nil}
    uri = URI.parse(path)
    conn = %Plug.Conn{adapter: {Plug.Adapters.Test.Conn, state}, method: method, request_path: uri.path}
    %{conn | path_info: String.split(uri.path || "", "/", trim: true), query_string: uri.query || ""}
  end

  def put_peer_data(conn, data), do: put(conn, :peer, data)
  def put_sock_data(conn, data), do: put(conn, :sock, data)
  def put_ssl_data(conn, data), do: put(conn, :ssl, data)
  def sent_upgrades(conn), do: sent(conn, :upgrade)
  def sent_informs(conn), do: sent(conn, :inform)

  defp put(%{adapter: {module, state}} = conn, key, data), do: %{conn | adapter: {module, %{state | key => data}}}

  defp sent(%{adapter: {_, %{ref: ref}}} = conn, kind) do
    receive do
      {^ref, ^kind, what} -> [what | sent(conn, kind)]
    after
      0 -> []
    end
  end
end

defmodule WebSockAdapter.UpgradeError do
  defexception [:message]
end

defmodule WebSockAdapter do
  @bandit [Bandit.Adapter, Bandit.HTTP1.Adapter, Bandit.HTTP2.Adapter]

  def upgrade(%{adapter: {adapter, _}} = conn, handler, state, options) do
    arguments = arguments(adapter, handler, state, options)

    if Plug.Conn.get_req_header(conn, "upgrade") == [],
      do: raise(WebSockAdapter.UpgradeError, "'connection' header must contain 'upgrade', got []")

    Plug.Conn.upgrade_adapter(conn, :websocket, arguments)
  end

  defp arguments(Plug.Cowboy.Conn, handler, state, options) do
    cowboy = options |> Keyword.take([:compress, :max_frame_size]) |> Map.new()
    flags = options |> Keyword.take([:fullsweep_after, :max_heap_size]) |> Map.new()
    {WebSockAdapter.CowboyAdapter, {handler, flags, state}, Map.put(cowboy, :idle_timeout, options[:timeout] || 60_000)}
  end

  # Versions before 0.5.7 refuse the test adapter. Those from 0.7.1 on take any adapter.
  defp arguments(adapter, handler, state, options) do
    testing = adapter == Plug.Adapters.Test.Conn and Application.spec(:websock_adapter, :vsn) >= ~c"0.5.7"
    takes_any = Application.spec(:websock_adapter, :vsn) >= ~c"0.7.1"
    if not (adapter in @bandit or testing or takes_any), do: raise(ArgumentError, "unknown adapter")
    {handler, state, options}
  end
end
