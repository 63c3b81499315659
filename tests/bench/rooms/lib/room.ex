defmodule Rooms.Room do
  @moduledoc false
  # A document that is loaded at its first use, and saved only when it stops. A file stands in for the database.
  use GenServer, restart: :temporary

  def find(topic) do
    case DynamicSupervisor.start_child(Rooms.Supervisor, {__MODULE__, topic}) do
      {:ok, room} -> room
      {:error, {:already_started, room}} -> room
    end
  end

  def start_link(topic), do: GenServer.start_link(__MODULE__, topic, name: {:via, Registry, {Rooms.Registry, topic}})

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
    Process.sleep(Rooms.number("ROOMS_SAVE_MS"))
    File.write!(topic, Enum.join(edits, "\n"), [:raw])
  end
end
