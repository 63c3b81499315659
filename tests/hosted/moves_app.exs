# The application of moves.exs. Each push that has run is a line of the file `ledger`, which all nodes share.

defmodule Moves.Socket do
  use Phoenix.Socket

  channel("room:*", Moves.Channel)
  channel("kept:*", Moves.Channel)
  channel("lv:*", Moves.Channel)
  channel("__absinthe__:*", Moves.Channel)

  # Only the node that has issued a token takes it, as if it had expired at any later move.
  def connect(%{"token" => issuer}, socket, _info), do: if(issuer == "#{node()}", do: {:ok, socket}, else: :error)
  def connect(_params, socket, _info), do: {:ok, socket}
  def id(_socket), do: nil
end

# A drainer belongs to a socket's module, on whichever path.
defmodule Moves.PacedSocket do
  use Phoenix.Socket

  channel("room:*", Moves.Channel)

  def connect(_params, socket, _info), do: {:ok, socket}
  def id(_socket), do: nil
end

# Only this socket's name matters, since its default drainer can be slow.
unless Code.ensure_loaded?(Phoenix.LiveView.Socket) do
  defmodule Phoenix.LiveView.Socket do
    use Phoenix.Socket

    channel("lv:*", Moves.Channel)

    def connect(_params, socket, _info), do: {:ok, socket}
    def id(_socket), do: nil
  end
end

if Code.ensure_loaded?(Phoenix.Presence) do
  defmodule Moves.Presence do
    use Phoenix.Presence, otp_app: :moves, pubsub_server: :moves_pubsub
  end
end

defmodule Moves.Channel do
  use Phoenix.Channel

  @compile {:no_warn_undefined, Moves.Presence}

  def join(_topic, payload, socket) do
    Moves.pass(payload["gate"])
    if payload["queries"], do: Agent.get(:database, &Process.sleep/1, :infinity)
    if payload["traps_exits"], do: Process.flag(:trap_exit, true)
    if payload["present"], do: send(self(), :track)
    socket = assign(socket, :join, payload)
    note(socket, "joined")
    {:ok, %{node: node()}, socket}
  end

  def handle_info(:track, socket) do
    {:ok, _} = Moves.Presence.track(socket, socket.assigns.join["writer"], %{node: node()})
    push(socket, "presence_state", Moves.Presence.list(socket))
    {:noreply, socket}
  end

  def handle_in("write", {:binary, n}, socket) do
    note(socket, n)
    {:reply, {:ok, {:binary, "#{node()}"}}, socket}
  end

  # With "gate", the push runs once the process of that name has ended.
  def handle_in("write", %{"n" => n} = payload, socket) do
    Process.sleep(payload["ms"] || 0)
    Moves.pass(payload["gate"])
    for size <- payload["results"] || [], do: push(socket, "result", %{text: String.duplicate("x", size)})
    note(socket, n)
    {:reply, {:ok, %{node: node()}}, socket}
  end

  # With "last_gate" in its join, the channel takes until that gate opens to save its state.
  def terminate(reason, socket) do
    Moves.pass(socket.assigns.join["last_gate"])
    note(socket, "ended:#{inspect(reason) |> String.replace(" ", "")}")
  end

  defp note(%{assigns: %{join: join}} = socket, what),
    do: Moves.note("#{join["writer"]} #{socket.topic} #{what} #{join["doc"]}")
end

defmodule Moves.Endpoint do
  use Phoenix.Endpoint, otp_app: :moves

  # Phoenix drains its sockets in this order.
  socket("/socket", Moves.Socket, longpoll: true)
  socket("/live", Phoenix.LiveView.Socket)
  socket("/paced", Moves.PacedSocket, drainer: [batch_size: 2, batch_interval: 1000])

  plug(:page)

  defp page(conn, _options) do
    Moves.pass("page")
    Plug.Conn.send_resp(conn, 200, "done")
  end
end

# A second endpoint, which Moves.start_admin/1 adds.
defmodule Moves.Admin do
  use Phoenix.Endpoint, otp_app: :moves

  socket("/admin", Moves.Socket)
end

# Stands for a game or a document. It saves its state when the application stops, once the gate :save has opened.
defmodule Moves.Store do
  use GenServer, shutdown: :infinity

  def start_link(_), do: GenServer.start_link(__MODULE__, 0, name: __MODULE__)
  def set_save_ms(ms), do: :sys.replace_state(__MODULE__, fn _ -> ms end)

  @impl true
  def init(save_ms) do
    Process.flag(:trap_exit, true)
    {:ok, save_ms}
  end

  @impl true
  def terminate(_reason, save_ms) do
    Moves.pass("save")
    Process.sleep(save_ms)
    Moves.note("store all saved -")
  end
end

defmodule Moves.Pause do
  use GenServer, shutdown: :infinity

  def start_link(ms), do: GenServer.start_link(__MODULE__, ms)

  @impl true
  def init(ms) do
    Process.flag(:trap_exit, true)
    {:ok, ms}
  end

  @impl true
  def terminate(_reason, ms), do: Process.sleep(ms)
end

# Stands for a job queue that the application lists after its endpoint. It stops once the gate :job has opened.
defmodule Moves.Job do
  use GenServer, shutdown: :infinity

  def start do
    Moves.shut(:job)
    {:ok, _} = Supervisor.start_child(Moves, __MODULE__)
  end

  def start_link(_), do: GenServer.start_link(__MODULE__, nil)

  @impl true
  def init(nil), do: {:ok, Process.flag(:trap_exit, true)}

  @impl true
  def terminate(_reason, _state), do: Moves.pass("job")
end

# An application that stops before the endpoint's, once the gate :late has opened, or after so many milliseconds.
defmodule Moves.Late do
  use Application

  def start(ms \\ :infinity) do
    Moves.shut(:late)
    :ok = :application.load({:application, :late, mod: {__MODULE__, ms}})
    Application.start(:late)
  end

  @impl true
  def start(_type, ms) do
    {:ok, supervisor} = Supervisor.start_link([], strategy: :one_for_one)
    {:ok, supervisor, ms}
  end

  @impl true
  def prep_stop(ms) do
    monitor = Process.monitor(:late)

    receive do
      {:DOWN, ^monitor, _, _, _} -> ms
    after
      ms -> ms
    end
  end
end

# The application's callback module, which Moves.add_prep_stop/1 replaces.
defmodule Moves.Application do
  defdelegate start(type, arguments), to: Moves
  def stop(_state), do: :ok
end

defmodule Moves do
  def start(_type, _arguments) do
    {:ok, _} = Agent.start(fn -> 0 end, name: :database)
    real = Code.ensure_loaded?(Moves.Presence)
    children = if real, do: [{Phoenix.PubSub, name: :moves_pubsub}, Moves.Presence], else: []
    Supervisor.start_link(children ++ [Moves.Store, Moves.Endpoint], strategy: :one_for_one, name: Moves)
  end

  def add_prep_stop(body) do
    Code.put_compiler_option(:ignore_module_conflict, true)

    callbacks =
      quote do
        def prep_stop(_state), do: unquote(body)
        def stop(_state), do: :ok
      end

    {:module, _, _, _} = Module.create(Moves.Application, callbacks, __ENV__)
    :ok
  end

  # Gives the endpoint a supervisor of its own.
  def nest_endpoint do
    :ok = Supervisor.terminate_child(Moves, Moves.Endpoint)
    :ok = Supervisor.delete_child(Moves, Moves.Endpoint)
    start = {Supervisor, :start_link, [[Moves.Endpoint], [strategy: :one_for_one]]}
    {:ok, _} = Supervisor.start_child(Moves, %{id: :web, type: :supervisor, start: start})
  end

  # Another release's shutdown_func leaves this mark, and then calls the function that it has replaced.
  def stop_as_another_release(reason) do
    Process.put(:beamgate_drain_14329b06, :has_run)
    {module, function} = :persistent_term.get(:replaced_shutdown_func)
    apply(module, function, [reason])
  end

  # Leaves at SIGTERM what the hook of another release leaves once it has waited. The newest hook runs first.
  def wait_as_another_release do
    :persistent_term.put(:replaced_shutdown_func, Application.fetch_env!(:kernel, :shutdown_func))
    Application.put_env(:kernel, :shutdown_func, {Moves, :stop_as_another_release})

    hook = fn
      _, {:in, {:notify, :sigterm}}, _ ->
        Application.put_all_env(beamgate_drain_14329b06: [has_waited: true, stops_at_sigterm: false])

      _, _, _ ->
        :ok
    end

    :sys.install(:erl_signal_server, {:another_release, hook, :ok})
  end

  # The reply of the channel that waits at the gate will be in its socket's mailbox, behind the order to close.
  def open_when_socket_closes(gate) do
    {:monitored_by, [channel]} = Process.info(Process.whereis(gate), :monitored_by)
    {:dictionary, keys} = Process.info(channel, :dictionary)
    [socket | _] = keys[:"$callers"]

    spawn(fn ->
      :erlang.suspend_process(socket)
      await_message(socket, :EXIT)
      open(gate)
      await_message(socket, :socket_push)
      :erlang.resume_process(socket)
    end)
  end

  defp await_message(pid, tag) do
    {:messages, messages} = Process.info(pid, :messages)
    List.keymember?(messages, tag, 0) or (Process.sleep(5) && await_message(pid, tag))
  end

  # Adds what Phoenix takes for channels of the endpoint's own port. Each notes its end if there are only a few.
  def add_own_channels(socket, count) do
    for _ <- 1..count, do: start_in_pool(socket, fn -> receive(do: (_ -> count < 100 and note("own all ended -"))) end)
    :ok
  end

  if Code.ensure_loaded?(Phoenix.Presence) do
    defp start_in_pool(socket, work) do
      [{_, pool, _, _} | _] = Supervisor.which_children(Module.concat(Moves.Endpoint, socket))
      DynamicSupervisor.start_child(pool, {Task, work})
    end
  else
    defp start_in_pool(socket, work), do: StandIn.Pool.join({Moves.Endpoint, socket}, spawn(work))
  end

  # A function that returns once the gate :call has opened.
  def held_call do
    pass("call")
    {:ok, note("call all ran -")}
  end

  # In a shutdown, so much time passes between this endpoint's end and the other one's.
  def start_admin(pause_ms) do
    {:ok, _} = Supervisor.start_child(Moves, {Moves.Pause, pause_ms})
    Application.put_env(:moves, Moves.Admin, Application.get_env(:moves, Moves.Endpoint))
    {:ok, _} = Supervisor.start_child(Moves, Moves.Admin)
  end

  def note(text), do: File.write!("ledger", "#{text} #{node()} #{System.os_time(:millisecond)}\n", [:append, :raw])

  # Broadcasts a number every 50 ms: as text on room:1, and as bytes on room:bytes.
  def tick do
    spawn(fn ->
      for n <- Stream.iterate(1, &(&1 + 1)) do
        Moves.Endpoint.broadcast("room:1", "tick", %{n: n})
        Moves.Endpoint.broadcast("room:bytes", "tick", {:binary, "#{n}"})
        Process.sleep(50)
      end
    end)
  end

  # Joins with "queries" take turns at a database, each for so long.
  def set_query_ms(ms), do: Agent.update(:database, fn _ -> ms end)

  def pass(nil), do: :ok

  def pass(gate) do
    monitor = Process.monitor(String.to_atom(gate))
    receive do: ({:DOWN, ^monitor, _, _, _} -> :ok)
  end

  def shut(gate, ms \\ :infinity), do: Process.register(spawn(Process, :sleep, [ms]), gate)
  def open(gate), do: Process.exit(Process.whereis(gate), :kill)
  def waiting(gate), do: length(elem(Process.info(Process.whereis(gate), :monitored_by), 1))
end
