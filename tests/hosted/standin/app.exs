# The application of ../standin.exs.

# The fields of a text frame, and the bytes of a binary one, stand in reverse order.
defmodule App.ReverseSerializer do
  alias Phoenix.Socket.Reply
  alias Phoenix.Socket.V2.JSONSerializer, as: V2

  def encode!(%{payload: {:binary, _}} = m), do: {:socket_push, :binary, reversed(elem(V2.encode!(m), 2))}

  def encode!(%Reply{} = r),
    do: encode!(%{Map.put(Map.from_struct(r), :event, "phx_reply") | payload: %{status: r.status, response: r.payload}})

  def encode!(m), do: V2.encode!(swap(m))

  def fastlane!(%{payload: {:binary, _}} = b), do: {:socket_push, :binary, reversed(elem(V2.fastlane!(b), 2))}
  def fastlane!(b), do: encode!(Map.merge(b, %{ref: nil, join_ref: nil}))

  def decode!(bytes, opcode: :binary), do: V2.decode!(reversed(bytes), opcode: :binary)
  def decode!(text, opcode: :text), do: swap(V2.decode!(text, opcode: :text))

  defp swap(m), do: %{m | join_ref: m.payload, ref: m.event, event: m.ref, payload: m.join_ref}
  defp reversed(bytes), do: bytes |> :binary.bin_to_list() |> Enum.reverse() |> :binary.list_to_bin()
end

# A connect or a join with the parameter "gate" waits for as long as a process of that name lives.
defmodule App.Gate do
  def shut(name), do: Process.register(spawn(Process, :sleep, [:infinity]), name)
  def open(name), do: Process.exit(Process.whereis(name), :kill)
  def waiting(name), do: length(elem(Process.info(Process.whereis(name), :monitored_by), 1))

  def pass(%{"gate" => name}) do
    monitor = Process.monitor(String.to_existing_atom(name))
    receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
  end

  def pass(_), do: :ok
end

defmodule App.UserSocket do
  use Phoenix.Socket

  channel("room:*", App.RoomChannel)
  channel("guest:*", App.RoomChannel, assigns: %{role: "guest"})
  channel("lv:*", App.RoomChannel)

  def connect(%{"reject" => "busy"}, _socket, _info), do: {:error, :busy}
  def connect(%{"reject" => _}, _socket, _info), do: :error

  def connect(params, socket, info) do
    App.Gate.pass(params)
    user = params["user"] || "anonymous"
    serializer = if params["reversed"], do: App.ReverseSerializer, else: socket.serializer
    socket = %{socket | serializer: :persistent_term.get(:serializer, serializer)}
    if user in :persistent_term.get(:banned, []), do: :error, else: {:ok, assign(socket, user: user, info: info)}
  end

  def id(%{assigns: %{user: "anonymous"}}), do: nil
  def id(socket), do: "user:" <> socket.assigns.user

  def handle_error(conn, :busy),
    do: conn |> Plug.Conn.put_resp_header("retry-after", "5") |> Plug.Conn.send_resp(429, "busy")
end

defmodule App.RoomChannel do
  use Phoenix.Channel

  def join("room:deny", _, _), do: {:error, %{reason: "unauthorized"}}
  def join("room:crash", _, _), do: exit({:no_room, []})

  def join(topic, payload, socket) do
    App.Gate.pass(payload)
    if ms = payload["ms"], do: Process.sleep(ms)
    if payload["greet"], do: send(self(), :greet)
    {:ok, Map.merge(%{user: socket.assigns.user, role: socket.assigns[:role], params: payload}, more(topic)), socket}
  end

  # Only the application can encode the first reply, and nobody the second.
  defp more("room:date"), do: %{at: ~U[2026-01-02 03:04:05Z]}
  defp more("room:tuple"), do: %{at: {1, 2}}
  defp more(_), do: %{}

  def handle_info(:greet, s) do
    push(s, "hello", %{from: "server"})
    noreply(broadcast!(s, "entered", %{user: s.assigns.user}), s)
  end

  def handle_in(event, payload, s) when event in ["echo", "bin"], do: {:reply, {:ok, payload}, s}
  def handle_in("refuse", payload, s), do: {:reply, {:error, payload}, s}
  def handle_in("where", _, s), do: {:reply, {:ok, %{node: node()}}, s}
  def handle_in("via", _, s), do: {:reply, {:ok, %{via: s.transport, info: Map.keys(s.assigns.info)}}, s}
  def handle_in("local", _, s), do: {:reply, {:ok, %{alive: Process.alive?(s.transport_pid)}}, s}
  def handle_in("push", payload, s), do: noreply(push(s, "pushed", payload), s)
  def handle_in("shout", payload, s), do: noreply(broadcast!(s, "shout", payload), s)
  def handle_in("stop", %{"why" => "normal"}, s), do: {:stop, :normal, s}
  def handle_in("stop", _, s), do: {:stop, :odd, s}

  def handle_in("note", %{"line" => line} = note, s) do
    Process.sleep(note["ms"] || 0)
    File.write!("notes", line <> "\n", [:append, :raw])
    {:reply, {:ok, %{node: node()}}, s}
  end

  def handle_in("silent", _, s), do: {:noreply, s}

  def handle_in("later", %{"ms" => ms} = payload, s) do
    Process.sleep(ms)
    {:reply, {:ok, payload}, s}
  end

  # Pushes `count` texts of `bytes` bytes.
  def handle_in("flood", %{"count" => count, "bytes" => bytes}, s),
    do: noreply(for(n <- 1..count, do: push(s, "flood", %{n: n, text: :binary.copy("x", bytes)})), s)

  # Sends the value of this Elixir expression to the transport.
  def handle_in("raw", %{"term" => code}, s) do
    {term, _} = Code.eval_string(code, me: self(), transport: s.transport_pid)
    noreply(send(s.transport_pid, term), s)
  end

  def handle_in(other, _, _), do: exit({:function_clause, other})

  defp noreply(_, socket), do: {:noreply, socket}
end

defmodule App.Endpoint do
  use Phoenix.Endpoint, otp_app: :app

  @serializers [
    {Phoenix.Socket.V1.JSONSerializer, "~> 1.0.0"},
    {Phoenix.Socket.V2.JSONSerializer, "~> 2.0.0"},
    {App.ReverseSerializer, "~> 3.0.0"}
  ]

  socket("/socket", App.UserSocket,
    websocket: [
      connect_info: [session: []],
      serializer: @serializers,
      error_handler: {App.UserSocket, :handle_error, []}
    ],
    longpoll: [connect_info: [:user_agent], serializer: @serializers]
  )

  plug(:page)

  def start, do: Supervisor.restart_child(App, __MODULE__)
  def stop, do: Supervisor.terminate_child(App, __MODULE__)

  defp page(%{path_info: ["page"]} = conn, _), do: send_resp(conn, 200, "a page")
  defp page(conn, _), do: send_resp(conn, 404, "Not Found")
end

defmodule App do
  use Application

  @impl true
  def start(_type, _arguments), do: Supervisor.start_link([App.Endpoint], strategy: :one_for_one, name: App)
end
