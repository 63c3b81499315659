# What `make bench ONLY=states` adds to Deployed: three usual ways to keep state in processes. Files stand in for the
# database.
defmodule Deployed.Room do
  @moduledoc false
  # A document that is loaded at its first use, and saved only when it stops.
  use GenServer, restart: :temporary

  def find(topic) do
    case DynamicSupervisor.start_child(Deployed.Rooms, {__MODULE__, topic}) do
      {:ok, room} -> room
      {:error, {:already_started, room}} -> room
    end
  end

  def start_link(topic), do: GenServer.start_link(__MODULE__, topic, name: name(topic))

  defp name("global:" <> _ = topic), do: {:global, topic}
  defp name(topic), do: {:via, Registry, {Deployed.Registry, topic}}

  @impl true
  def init(topic) do
    Process.flag(:trap_exit, true)
    edits = if File.exists?(topic), do: String.split(File.read!(topic), "\n"), else: []
    {:ok, {topic, edits}}
  end

  @impl true
  def handle_call({:edit, id}, _from, {topic, edits}), do: {:reply, :ok, {topic, [id | edits]}}
  def handle_call(:edits, _from, {_, edits} = state), do: {:reply, edits, state}

  @impl true
  def terminate(_reason, {topic, edits}) do
    Process.sleep(String.to_integer(System.fetch_env!("DEPLOYED_SAVE_MS")))
    File.write!(topic, Enum.join(edits, "\n"), [:raw])
  end
end

defmodule Deployed.StateChannel do
  @moduledoc false
  use Phoenix.Channel

  @cleanup_ms 20

  def children do
    [
      {Registry, keys: :unique, name: Deployed.Registry},
      {DynamicSupervisor, name: Deployed.Rooms},
      Supervisor.child_spec({Task, &tick/0}, id: Clock)
    ]
  end

  defp tick do
    for _ <- Stream.interval(25),
        do: Phoenix.PubSub.local_broadcast(Deployed.PubSub, "clock", {:tick, System.os_time(:millisecond)})
  end

  @impl true
  def join(topic, %{"user" => user}, socket) do
    Phoenix.PubSub.subscribe(Deployed.PubSub, "clock")
    mark_online(user, self())
    {:ok, assign(socket, :room, Deployed.Room.find(topic))}
  end

  defp mark_online(user, channel) do
    File.write!(user, "online", [:raw])

    spawn(fn ->
      monitor = Process.monitor(channel)
      receive do: ({:DOWN, ^monitor, _, _, _} -> Process.sleep(@cleanup_ms))
      File.write!(user, "offline", [:raw])
    end)
  end

  @impl true
  def handle_in("note", %{"id" => id} = payload, socket) do
    :ok = GenServer.call(socket.assigns.room, {:edit, id})
    Deployed.Journal.note(id)
    Deployed.Channel.handle_in("note", payload, socket)
  end

  def handle_in("edits", _payload, socket) do
    Deployed.Journal.save()
    {:reply, {:ok, %{edits: GenServer.call(socket.assigns.room, :edits)}}, socket}
  end

  @impl true
  def handle_info({:tick, at}, socket) do
    push(socket, "tick", %{at: at})
    {:noreply, socket}
  end
end
