defmodule Rooms.Journal do
  @moduledoc false
  # Takes each edit by a cast, and is saved at the point of the shutdown that ROOMS_STORE names.
  use GenServer

  @doc "Adds the journal to the supervisor, or to an application that stops before the endpoint's."
  def add("child", supervisor), do: Supervisor.start_child(supervisor, {__MODULE__, :saves})

  def add("application", _supervisor) do
    :ok = :application.load({:application, :journal, mod: {__MODULE__, []}})
    spawn(fn -> start_application() end)
  end

  def add(hook, _supervisor) when hook in ["signal", "on_request"] do
    {:ok, _} = GenServer.start(__MODULE__, :is_saved, name: __MODULE__)
    if hook == "signal", do: System.trap_signal(:sigterm, &save/0)
  end

  def add(_other_store, _supervisor), do: :ok

  defp start_application do
    if List.keymember?(Application.started_applications(), :rooms, 0),
      do: Application.start(:journal),
      else: Process.sleep(10) && start_application()
  end

  def start(_type, _arguments), do: Supervisor.start_link([{__MODULE__, :saves}], strategy: :one_for_one)
  def stop(_state), do: :ok

  def start_link(mode), do: GenServer.start_link(__MODULE__, mode, name: __MODULE__)
  def note(id), do: GenServer.cast(__MODULE__, id)
  def save, do: if(Process.whereis(__MODULE__), do: GenServer.call(__MODULE__, :save), else: :ok)

  @impl true
  def init(mode) do
    Process.flag(:trap_exit, mode == :saves)
    {:ok, []}
  end

  @impl true
  def handle_cast(id, ids), do: {:noreply, [ids, id, "\n"]}

  @impl true
  def handle_call(:save, _from, ids), do: {:reply, write(ids), []}

  @impl true
  def terminate(_reason, ids), do: write(ids)

  def write(ids), do: File.write!("journal", ids, [:append, :raw])
end
