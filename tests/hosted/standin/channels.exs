# Sockets, channels and their topics. A topic's channels are a group of the scope :channels of :pg.

defmodule StandIn.PubSub do
  @doc "Joins the group in which Phoenix's own PubSub gets the broadcasts of other nodes."
  def start(name) do
    for scope <- [:channels, Phoenix.PubSub], do: :pg.start(scope)
    :pg.join(Phoenix.PubSub, Module.concat(name, Adapter), spawn(&forward/0))
  end

  def subscribe(topic), do: :pg.join(:channels, {:subscribers, topic}, self())

  def broadcast(name, message) do
    for pid <- :pg.get_members(Phoenix.PubSub, Module.concat(name, Adapter)),
        node(pid) != node(),
        do: send(pid, {:forward_to_local, message.topic, message, Phoenix.Channel.Server})

    local_broadcast(message)
  end

  def local_broadcast(%{topic: topic} = message) do
    for pid <- :pg.get_local_members(:channels, {:subscribers, topic}), do: send(pid, message)
    frame = Phoenix.Socket.V2.JSONSerializer.fastlane!(message)
    Enum.each(:pg.get_local_members(:channels, topic), &send(&1, {:fastlane, frame, message}))
  end

  defp forward do
    receive do
      {:forward_to_local, _, %Phoenix.Socket.Broadcast{} = message, _} -> local_broadcast(message)
      _ -> :ok
    end

    forward()
  end
end

defmodule Phoenix.Socket do
  alias Phoenix.Socket.{Broadcast, Message, Reply}

  defstruct [:channel, :endpoint, :handler, :id, :join_ref, :ref, :serializer, :topic, :transport, :transport_pid] ++
              [assigns: %{}]

  @callback connect(map, %__MODULE__{}, map) :: term
  @callback connect(map, %__MODULE__{}) :: term
  @callback id(%__MODULE__{}) :: String.t() | nil
  @optional_callbacks connect: 2, connect: 3

  defmacro __using__(_) do
    quote do
      @behaviour Phoenix.Socket
      import Phoenix.Socket, only: [channel: 2, channel: 3, assign: 2, assign: 3]
      Module.register_attribute(__MODULE__, :channels, accumulate: true)
      @before_compile Phoenix.Socket
      def connect(request), do: Phoenix.Socket.__connect__(__MODULE__, request)

      def drainer_spec(options),
        do: {Phoenix.Socket.PoolDrainer, {options[:endpoint], __MODULE__, Keyword.put_new(options, :drainer, [])}}

      def init(state), do: Phoenix.Socket.__init__(state)
      def handle_in(frame, state), do: Phoenix.Socket.__in__(frame, state)
      def handle_info(message, state), do: Phoenix.Socket.__info__(message, state)
      def terminate(reason, state), do: Phoenix.Socket.__terminate__(reason, state)
    end
  end

  defmacro channel(pattern, module, options \\ []),
    do: quote(do: @channels({unquote(pattern), unquote(module), unquote(options)}))

  defmacro __before_compile__(_) do
    quote do
      def __channel__(topic) do
        Enum.find_value(Enum.reverse(@channels), fn {pattern, module, options} ->
          prefix = String.trim_trailing(pattern, "*")
          if topic == pattern or (prefix != pattern and String.starts_with?(topic, prefix)), do: {module, options}
        end)
      end
    end
  end

  def assign(socket, key, value), do: assign(socket, [{key, value}])
  def assign(socket, pairs), do: %{socket | assigns: Enum.into(pairs, socket.assigns)}

  def __connect__(handler, %{params: params} = request) do
    with {:ok, version} <- Version.parse(params["vsn"] || "1.0.0"),
         {serializer, _} <- Enum.find(request.options[:serializer], :error, &Version.match?(version, elem(&1, 1))),
         fields = [handler: handler, endpoint: request.endpoint, serializer: serializer, transport: request.transport],
         {:ok, socket} <- handler.connect(params, struct(__MODULE__, fields), request.connect_info) do
      {:ok, {%{channels: %{}}, %{socket | id: handler.id(socket)}}}
    end
  end

  # The state's `channels` map each joined topic to its channel's pid, monitor and join_ref.
  def __init__({first, socket}) do
    if socket.id, do: socket.endpoint.subscribe(socket.id)
    {:ok, {first, %{socket | transport_pid: self()}}}
  end

  def __in__({data, options}, {%{channels: topics}, socket} = state) do
    message = socket.serializer.decode!(data, options)
    route(message, topics[message.topic], state)
  end

  def __info__({:socket_push, opcode, data}, state), do: {:push, {opcode, data}, state}
  def __info__({:socket_close, pid, _}, state), do: ended(pid, "phx_close", %{}, state)
  def __info__({:DOWN, _, _, pid, _}, state), do: ended(pid, "phx_error", %{reason: "channel_crash"}, state)
  def __info__(%Broadcast{event: "disconnect"}, state), do: {:stop, {:shutdown, :disconnected}, 1001, state}
  def __info__(:socket_drain, state), do: {:stop, {:shutdown, :restart}, state}
  def __info__(_, state), do: {:ok, state}

  def __terminate__(_reason, _state), do: :ok

  defp route(%{topic: "phoenix", event: "heartbeat"} = m, _, state), do: reply(%{m | join_ref: nil}, :ok, %{}, state)

  defp route(%{event: "phx_join"} = m, nil, {%{channels: topics}, socket} = state) do
    with {module, options} <- socket.handler.__channel__(m.topic),
         true <- map_size(topics) < 100,
         {:ok, response, pid, monitor} <- Phoenix.Channel.join(assign(socket, options[:assigns] || []), module, m) do
      reply(m, :ok, response, {%{channels: Map.put(topics, m.topic, {pid, monitor, m.join_ref})}, socket})
    else
      nil -> unmatched(m, state)
      false -> reply(m, :error, %{reason: "too many channels joined"}, state)
      {:error, response} -> reply(m, :error, response, state)
    end
  end

  defp route(%{event: "phx_join"} = m, {pid, _, _}, state) do
    Process.exit(pid, {:shutdown, :duplicate_join})
    {:push, {opcode, data}, state} = ended(pid, "phx_close", %{}, state)
    send(self(), {:socket_push, opcode, data})
    route(m, nil, state)
  end

  defp route(%{event: "phx_leave"} = m, nil, state), do: reply(m, :ok, %{}, state)
  defp route(m, nil, state), do: unmatched(m, state)

  defp route(m, {pid, _, join_ref}, state) do
    if m.join_ref in [nil, join_ref], do: send(pid, m)
    {:ok, state}
  end

  defp unmatched(m, state), do: reply(%{m | join_ref: nil}, :error, %{reason: "unmatched topic"}, state)

  defp reply(m, status, payload, {_, socket} = state) do
    reply = %Reply{join_ref: m.join_ref, ref: m.ref, topic: m.topic, status: status, payload: payload}
    {:reply, status, Tuple.delete_at(socket.serializer.encode!(reply), 0), state}
  end

  defp ended(pid, event, payload, {%{channels: topics}, socket} = state) do
    case Enum.find(topics, &match?({_, {^pid, _, _}}, &1)) do
      nil ->
        {:ok, state}

      {topic, {_, monitor, join_ref}} ->
        Process.demonitor(monitor, [:flush])
        message = %Message{join_ref: join_ref, ref: join_ref, topic: topic, event: event, payload: payload}
        rest = %{channels: Map.delete(topics, topic)}
        {:push, Tuple.delete_at(socket.serializer.encode!(message), 0), {rest, socket}}
    end
  end
end

defmodule Phoenix.Channel do
  alias Phoenix.Socket.{Broadcast, Message, Reply}

  defmacro __using__(_) do
    quote do
      import Phoenix.Channel, only: [push: 3, broadcast!: 3]
      import Phoenix.Socket, only: [assign: 2, assign: 3]
    end
  end

  def push(socket, event, payload),
    do: transmit(socket, %Message{join_ref: socket.join_ref, topic: socket.topic, event: event, payload: payload})

  def broadcast!(socket, event, payload), do: socket.endpoint.broadcast(socket.topic, event, payload)

  @doc "Starts a channel. The caller is its transport, and waits for the result of the join."
  def join(socket, module, message) do
    socket = %{socket | channel: module, topic: message.topic, join_ref: message.join_ref || message.ref}
    {pid, monitor} = spawn_monitor(fn -> run(socket, message.payload) end)

    receive do
      {^pid, {:ok, response}} -> {:ok, response, pid, monitor}
      {^pid, {:error, response}} -> {:error, response}
      {:DOWN, ^monitor, _, _, _} -> {:error, %{reason: "join crashed"}}
    end
  end

  defp run(%{transport_pid: transport} = socket, payload) do
    Process.put(:"$callers", [transport])
    Process.monitor(transport)

    case with({:ok, socket} <- socket.channel.join(socket.topic, payload, socket), do: {:ok, %{}, socket}) do
      {:ok, response, socket} ->
        :pg.join(:channels, socket.topic, self())
        StandIn.Pool.join({socket.endpoint, socket.handler}, self())
        send(transport, {self(), {:ok, response}})
        loop(socket)

      {:error, response} ->
        send(transport, {self(), {:error, response}})
    end
  end

  defp loop(%{transport_pid: transport, channel: module} = socket) do
    receive do
      {:fastlane, frame, message} ->
        standard = socket.serializer == Phoenix.Socket.V2.JSONSerializer
        send(transport, if(standard, do: frame, else: socket.serializer.fastlane!(message)))
        loop(socket)

      {:DOWN, _, _, ^transport, reason} ->
        stop(if(reason == :normal, do: {:shutdown, :closed}, else: reason), socket)

      %Broadcast{event: "phx_drain"} ->
        send(transport, :socket_drain)
        stop({:shutdown, :draining}, socket)

      # A real channel is a GenServer, and takes all requests of :sys.
      {:system, from, {:terminate, reason}} ->
        GenServer.reply(from, :ok)
        stop(reason, socket)

      %Message{event: "phx_leave", ref: ref} ->
        reply(%{socket | ref: ref}, {:ok, %{}})
        continue({:stop, {:shutdown, :left}, socket})

      %Message{event: event, payload: payload, ref: ref} ->
        continue(module.handle_in(event, payload, %{socket | ref: ref}))

      other ->
        continue(module.handle_info(other, socket))
    end
  end

  defp continue({:noreply, socket}), do: loop(socket)

  defp continue({:reply, reply, socket}) do
    reply(socket, reply)
    loop(socket)
  end

  defp continue({:stop, reason, socket}) do
    orderly = reason in [:normal, :shutdown] or match?({:shutdown, _}, reason)
    if orderly, do: send(socket.transport_pid, {:socket_close, self(), reason})
    stop(reason, socket)
  end

  defp stop(reason, %{channel: module} = socket) do
    if function_exported?(module, :terminate, 2), do: module.terminate(reason, socket)
    exit(reason)
  end

  defp reply(s, {status, payload}),
    do: transmit(s, %Reply{join_ref: s.join_ref, ref: s.ref, topic: s.topic, status: status, payload: payload})

  defp transmit(socket, message) do
    send(socket.transport_pid, socket.serializer.encode!(message))
    :ok
  end
end
