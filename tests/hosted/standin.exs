# Stand-in for a Phoenix application, for tests that must run without Phoenix: what a gateway that hosts
# channels can see of one, and no more. Elixir 1.14 or later, no packages.
#   elixir --name app@127.0.0.1 -r tests/hosted/standin.exs --no-halt
# Start it twice with different names for tests of node loss; with PEERS=name@host they share their topics.

for {name, fields} <- [
      {Phoenix.Socket,
       [assigns: %{}, private: %{}, joined: false] ++
         Enum.map(
           ~w(channel channel_pid endpoint handler id join_ref pubsub_server ref serializer topic transport transport_pid)a,
           &{&1, nil}
         )},
      {Phoenix.Socket.Message, [topic: nil, event: nil, payload: nil, ref: nil, join_ref: nil]},
      {Phoenix.Socket.Reply, [topic: nil, status: nil, payload: nil, ref: nil, join_ref: nil]},
      {Phoenix.Socket.Broadcast, [topic: nil, event: nil, payload: nil]}
    ] do
  Module.create(name, quote(do: defstruct(unquote(Macro.escape(fields)))), Macro.Env.location(__ENV__))
end

defmodule Phoenix.Socket.V2.JSONSerializer do
  # iodata in the pieces that Jason makes, improper tails included
  def encode!(%{__struct__: Phoenix.Socket.Reply, payload: {:binary, data}} = r),
    do: binary(1, [r.join_ref, r.ref, r.topic, to_string(r.status)], data)

  def encode!(%{__struct__: Phoenix.Socket.Reply} = r),
    do: text([r.join_ref, r.ref, r.topic, "phx_reply", %{status: r.status, response: r.payload}])

  def encode!(%{__struct__: Phoenix.Socket.Message, payload: {:binary, data}} = m),
    do: binary(0, [m.join_ref, m.topic, m.event], data)

  def encode!(m), do: text([m.join_ref, m.ref, m.topic, m.event, m.payload])

  def fastlane!(%{payload: {:binary, data}} = b), do: binary(2, [b.topic, b.event], data)
  def fastlane!(b), do: text([nil, nil, b.topic, b.event, b.payload])

  def decode!(text, opcode: :text) do
    {:ok, tokens, _} = text |> String.to_charlist() |> :erl_scan.string()
    {[join_ref, ref, topic, event, payload], []} = value(tokens)
    message(join_ref, ref, topic, event, payload)
  end

  def decode!(<<0, a, b, c, d, names::binary-size(a + b + c + d), data::binary>>, opcode: :binary) do
    <<join_ref::binary-size(a), ref::binary-size(b), topic::binary-size(c), event::binary>> = names
    message(join_ref, ref, topic, event, {:binary, data})
  end

  defp message(join_ref, ref, topic, event, payload),
    do: struct(Phoenix.Socket.Message, join_ref: join_ref, ref: ref, topic: topic, event: event, payload: payload)

  # the tokens of JSON are Erlang's, too
  defp value([{:"[", _} | rest]), do: items(rest, :"]", &value/1)

  defp value([{:"{", _} | rest]) do
    {pairs, rest} = items(rest, :"}", fn [{:string, _, key}, {:":", _} | rest] -> with({v, rest} <- value(rest), do: {{to_string(key), v}, rest}) end)
    {Map.new(pairs), rest}
  end

  defp value([{:string, _, text} | rest]), do: {to_string(text), rest}
  defp value([{:atom, _, :null} | rest]), do: {nil, rest}
  defp value([{_, _, value} | rest]), do: {value, rest}

  defp items([{ends, _} | rest], ends, _), do: {[], rest}
  defp items([{:",", _} | rest], ends, read), do: items(rest, ends, read)

  defp items(tokens, ends, read) do
    {item, rest} = read.(tokens)
    {items, rest} = items(rest, ends, read)
    {[item | items], rest}
  end

  defp text(list), do: {:socket_push, :text, json(list)}

  defp binary(kind, parts, data) do
    parts = Enum.map(parts, &(&1 || ""))
    {:socket_push, :binary, IO.iodata_to_binary([kind, Enum.map(parts, &byte_size/1), parts, data])}
  end

  defp json(nil), do: "null"
  defp json(b) when is_boolean(b), do: Atom.to_string(b)
  defp json(a) when is_atom(a), do: json(Atom.to_string(a))
  defp json(n) when is_number(n), do: to_string(n)
  defp json(s) when is_binary(s), do: [?", escape(s), ?"]
  defp json(l) when is_list(l), do: [?[ | Enum.map_intersperse(l, ?,, &json/1)] ++ [?]]
  defp json(%DateTime{} = t), do: json(DateTime.to_iso8601(t))
  defp json(m) when m == %{}, do: "{}"

  defp json(%{} = m) do
    [_ | pairs] = Enum.flat_map(m, fn {k, v} -> [~s(,"), escape(to_string(k)), ~s(":), json(v)] end)
    [~s({") | pairs] ++ [?}]
  end

  # Like Jason, this adds a level of list for each character that it escapes.
  defp escape(s, acc \\ []) do
    case :binary.match(s, ["\\", "\"", "\n"]) do
      :nomatch ->
        [acc | s]

      {at, 1} ->
        <<plain::binary-size(at), char, rest::binary>> = s
        escape(rest, [acc, plain | if(char == ?\n, do: "\\n", else: <<?\\, char>>)])
    end
  end
end

# An application's own: the fields of a text frame, and the bytes of a binary one, stand in reverse order.
defmodule App.ReverseSerializer do
  alias Phoenix.Socket.V2.JSONSerializer, as: V2

  def encode!(%{__struct__: Phoenix.Socket.Reply, payload: {:binary, _}} = r), do: reverse(V2.encode!(r))
  def encode!(%{payload: {:binary, _}} = m), do: reverse(V2.encode!(m))

  def encode!(%{__struct__: Phoenix.Socket.Reply} = r),
    do: V2.encode!(%{join_ref: %{status: r.status, response: r.payload}, ref: "phx_reply", topic: r.topic, event: r.ref, payload: r.join_ref})

  def encode!(m), do: V2.encode!(%{join_ref: m.payload, ref: m.event, topic: m.topic, event: m.ref, payload: m.join_ref})
  def fastlane!(b), do: encode!(Map.merge(b, %{ref: nil, join_ref: nil}))

  # and what a test wants of it
  def decode!(bytes, opts) do
    case decode(bytes, opts) do
      %{payload: %{"decode" => code}} = message -> elem(Code.eval_string(code, message: message), 0)
      message -> message
    end
  end

  defp decode(bytes, opcode: :binary), do: V2.decode!(reversed(bytes), opcode: :binary)

  defp decode(text, opcode: :text) do
    m = V2.decode!(text, opcode: :text)
    %{m | join_ref: m.payload, ref: m.event, event: m.ref, payload: m.join_ref}
  end

  defp reverse({:socket_push, :binary, data}), do: {:socket_push, :binary, reversed(data)}
  defp reversed(bytes), do: bytes |> :binary.bin_to_list() |> Enum.reverse() |> :binary.list_to_bin()
end

defmodule Plug.Conn do
  defstruct [:status, :resp_body, :owner, :adapter, resp_headers: []]

  # Up to Plug 1.18 the owner is told, too.
  def send_resp(%{adapter: {Plug.Adapters.Test.Conn, %{owner: adapters, ref: ref}}, owner: owner} = conn, status, body) do
    send(adapters, {ref, {status, conn.resp_headers, body}})
    send(owner, {:plug_conn, :sent})
    %{conn | status: status, resp_body: body}
  end
end

defmodule Phoenix.Socket.Transport do
  def load_config(true, module), do: load_config([], module)

  def load_config(config, Phoenix.Transports.WebSocket) do
    [
      connect_info: [],
      path: "/websocket",
      timeout: 60_000,
      error_handler: {App.UserSocket, :handle_error, []}
    ]
    |> with_serializers(config)
  end

  def load_config(config, Phoenix.Transports.LongPoll), do: with_serializers([path: "/longpoll"], config)

  defp with_serializers(defaults, config) do
    defaults
    |> Keyword.merge(serializer: [{Phoenix.Socket.V2.JSONSerializer, "~> 2.0.0"}, {App.ReverseSerializer, "~> 3.0.0"}])
    |> Keyword.merge(config)
    |> with_auth_token(config[:auth_token])
  end

  defp with_auth_token(config, true), do: Keyword.update(config, :connect_info, [:auth_token], &[:auth_token | &1])
  defp with_auth_token(config, _), do: config

  # a "session" is the cookie itself here; nil without a token, as in Phoenix
  def connect_info(conn, _endpoint, keys, _opts \\ []) do
    cookie = List.keyfind(conn.req_headers, "cookie", 0)

    for {:session, _} <- keys,
        into: %{},
        do: {:session, if(conn.params["_csrf_token"] && cookie, do: %{"cookie" => elem(cookie, 1)})}
  end
end

defmodule Phoenix.Socket.PoolSupervisor do
  def start_child(%{endpoint: endpoint, handler: handler}, _key, %{start: {module, function, args}}) do
    endpoint.config({:socket, handler}) || raise(ArgumentError, "no socket supervision tree")
    apply(module, function, args)
  end
end

defmodule Phoenix.Channel.Server do
  # the short way in: one call, the result comes after the first pushes
  def join(socket, channel, %{payload: payload} = message, opts) do
    from = {self(), make_ref()}

    {:ok, pid} =
      Phoenix.Socket.PoolSupervisor.start_child(socket, from, channel.child_spec({socket.endpoint, from}))

    monitor = Process.monitor(pid)
    assigns = Map.merge(socket.assigns, Keyword.get(opts, :assigns, %{}))

    socket = %{
      socket
      | topic: message.topic,
        channel: channel,
        join_ref: message.join_ref || message.ref,
        assigns: assigns
    }

    send(pid, {Phoenix.Channel, payload, from, socket})

    receive do
      {ref, {:ok, reply}} when ref == elem(from, 1) -> {:ok, reply, pid}
      {ref, {:error, reply}} when ref == elem(from, 1) -> {:error, reply}
      {:DOWN, ^monitor, _, _, _} -> {:error, %{reason: "join crashed"}}
    end
  end
end

defmodule App.Endpoint do
  # more: what a test adds
  def __sockets__ do
    [{"/socket", App.UserSocket, [websocket: [connect_info: [session: []]], longpoll: [connect_info: [:user_agent]]]} | :persistent_term.get(:more_sockets, [])]
  end

  def config(:pubsub_server), do: App.PubSub
  def config(:check_origin), do: false
  # a reference while channels can be started
  def config({:socket, _}), do: Process.whereis(__MODULE__) && make_ref()
  def config(_), do: nil

  def start, do: Process.register(spawn(fn -> Process.sleep(:infinity) end), __MODULE__)

  # as the drainer of an endpoint that stops
  def stop do
    Process.exit(Process.whereis(__MODULE__), :kill)
    drain = %{__struct__: Phoenix.Socket.Broadcast, topic: nil, event: "phx_drain", payload: nil}
    for topic <- :pg.which_groups(:channels), pid <- :pg.get_local_members(:channels, topic), do: send(pid, drain)
    :ok
  end

  def broadcast(topic, event, payload) do
    b = %{__struct__: Phoenix.Socket.Broadcast, topic: topic, event: event, payload: payload}
    frames = Map.new([Phoenix.Socket.V2.JSONSerializer, App.ReverseSerializer], &{&1, &1.fastlane!(b)})
    for pid <- :pg.get_members(:channels, topic), do: send(pid, {:fastlane, frames})
    # what members of the PubSub's own group get, for "disconnect"
    for pid <- :pg.get_members(Phoenix.PubSub, App.PubSub.Adapter),
        do: send(pid, {:forward_to_local, topic, b, Phoenix.Channel.Server})

    :ok
  end
end

defmodule App.UserSocket do
  def connect(%{params: %{"reject" => "busy"}}), do: {:error, :busy}
  def connect(%{params: %{"reject" => _}}), do: :error

  def connect(%{params: %{"vsn" => vsn} = params} = map) when vsn in ["2.0.0", "3.0.0"] do
    user = params["user"] || "anonymous"
    if ms = params["wait"], do: Process.sleep(String.to_integer(ms))

    socket =
      struct(Phoenix.Socket,
        handler: __MODULE__,
        endpoint: map.endpoint,
        pubsub_server: App.PubSub,
        transport: map.transport
      )

    own = vsn == "3.0.0" or Map.has_key?(params, "reversed")
    # a test may give the next ones another
    serializer = :persistent_term.get(:serializer, if(own, do: App.ReverseSerializer, else: Phoenix.Socket.V2.JSONSerializer))

    {:ok,
     {%{max_channels_per_transport: 100},
      %{socket | serializer: serializer, id: "user:" <> user, assigns: %{user: user, info: Map.keys(map.connect_info)}}}}
  end

  def connect(_), do: :error
  def __channel__("room:" <> _), do: {App.RoomChannel, []}
  def __channel__("guest:" <> _), do: {App.RoomChannel, [assigns: %{role: "guest"}]}
  def __channel__(_), do: nil

  def handle_error(conn, :busy), do: conn |> Map.put(:resp_headers, [{"retry-after", "5"}]) |> Plug.Conn.send_resp(429, "busy")
end

defmodule App.RoomChannel do
  def child_spec(arg), do: %{id: __MODULE__, start: {__MODULE__, :start, [arg]}, restart: :temporary}
  def start({_endpoint, {from, _}}), do: {:ok, spawn(fn -> wait(Process.monitor(from)) end)}

  defp wait(monitor) do
    receive do
      {:DOWN, ^monitor, _, _, reason} ->
        exit(reason)

      {Phoenix.Channel, payload, {pid, ref}, socket} ->
        Process.demonitor(monitor, [:flush])
        join(socket.topic, payload, socket, &send(pid, {ref, &1}))
    end
  end

  defp join("room:deny", _, _, answer),
    do:
      (
        answer.({:error, %{reason: "unauthorized"}})
        exit(:shutdown)
      )

  defp join("room:crash", _, _, _), do: exit({:no_room, []})

  defp join(topic, payload, socket, answer) do
    if ms = payload["ms"], do: Process.sleep(ms)
    Process.monitor(socket.transport_pid)
    :pg.join(:channels, topic, self())
    answer.({:ok, Map.merge(%{user: socket.assigns.user, role: socket.assigns[:role], params: payload}, more(topic))})

    if payload["greet"] do
      push(socket, "hello", %{from: "server"})
      App.Endpoint.broadcast(topic, "entered", %{user: socket.assigns.user})
    end

    loop(socket)
  end

  # replies that are no JSON by themselves
  defp more("room:date"), do: %{at: ~U[2026-01-02 03:04:05Z]}
  defp more("room:tuple"), do: %{at: {1, 2}}
  defp more(_), do: %{}

  defp loop(%{transport_pid: transport} = socket) do
    receive do
      {:fastlane, frames} ->
        send(transport, frames[socket.serializer])

      {:DOWN, _, _, ^transport, reason} ->
        exit(if reason == :normal, do: {:shutdown, :closed}, else: reason)

      %{__struct__: Phoenix.Socket.Broadcast, event: "phx_drain"} ->
        send(transport, :socket_drain)
        exit({:shutdown, :draining})

      %{event: event, payload: payload} = message ->
        event(event, payload, message, socket)
    end

    loop(socket)
  end

  defp event("phx_leave", _, m, s),
    do:
      (
        reply(s, m, :ok, %{})
        stop(s, {:shutdown, :left})
      )

  defp event("echo", p, m, s), do: reply(s, m, :ok, p)
  defp event("bin", p, m, s), do: reply(s, m, :ok, p)
  defp event("refuse", p, m, s), do: reply(s, m, :error, p)
  defp event("where", _, m, s), do: reply(s, m, :ok, %{node: node()})
  # as code that takes the transport for a process of its own node
  defp event("via", _, m, s), do: reply(s, m, :ok, %{via: s.transport, info: s.assigns.info})
  defp event("local", _, m, s), do: reply(s, m, :ok, %{alive: Process.alive?(s.transport_pid)})
  # whatever may reach a transport
  defp event("raw", %{"term" => code}, _, s), do: send(s.transport_pid, elem(Code.eval_string(code, me: self(), transport: s.transport_pid), 0))
  defp event("push", p, _, s), do: push(s, "pushed", p)
  defp event("shout", p, _, s), do: App.Endpoint.broadcast(s.topic, "shout", p)
  defp event("stop", %{"why" => "normal"}, _, s), do: stop(s, :normal)
  defp event("stop", _, _, _), do: exit(:odd)
  defp event(other, _, _, _), do: exit({:function_clause, other})

  defp stop(socket, reason),
    do:
      (
        send(socket.transport_pid, {:socket_close, self(), reason})
        exit(reason)
      )

  defp push(s, event, p),
    do:
      send(
        s.transport_pid,
        s.serializer.encode!(
          struct(Phoenix.Socket.Message, topic: s.topic, event: event, payload: p, join_ref: s.join_ref)
        )
      )

  defp reply(s, m, status, p),
    do:
      send(
        s.transport_pid,
        s.serializer.encode!(
          struct(Phoenix.Socket.Reply,
            topic: s.topic,
            status: status,
            payload: p,
            ref: m.ref,
            join_ref: s.join_ref
          )
        )
      )
end

# unlinked: whoever loads this file may end
for scope <- [:channels, Phoenix.PubSub], do: {:ok, _} = :pg.start(scope)
App.Endpoint.start()
# its place in the PubSub, which others send to
:ok = :pg.join(Phoenix.PubSub, App.PubSub.Adapter, spawn(fn -> Process.sleep(:infinity) end))
for peer <- String.split(System.get_env("PEERS", ""), ",", trim: true), do: Node.connect(String.to_atom(peer))
