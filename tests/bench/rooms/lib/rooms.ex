# The supervision tree. Each scene of notices.js gives it another shape, by variables of the environment.
defmodule Rooms do
  @moduledoc false

  @live_views Phoenix.LiveView.Socket

  def start(_type, _args) do
    state = [{Registry, keys: :unique, name: Rooms.Registry}, {DynamicSupervisor, name: Rooms.Supervisor}]
    earlier = database() ++ [{Phoenix.PubSub, name: Rooms.PubSub}, Rooms.Presence] ++ oban("before") ++ state
    later = oban("after") ++ job() ++ admin()
    {:ok, supervisor} = Supervisor.start_link(earlier ++ [Rooms.Endpoint] ++ later, strategy: :one_for_one)
    Rooms.Journal.add(System.get_env("ROOMS_STORE"), supervisor)
    if System.get_env("ROOMS_PREP_STOP"), do: add_prep_stop()
    for n <- 1..number("ROOMS_LIVE_VIEWS")//1, do: add_live_view(n)
    join_cluster()
    IO.puts("#{node()} has started")
    {:ok, supervisor}
  end

  def number(variable), do: String.to_integer(System.get_env(variable, "0"))

  defp database do
    migration = {Agent, fn -> Ecto.Migrator.up(Rooms.Repo, 1, Rooms.Migration) end}
    if System.get_env("ROOMS_OBAN"), do: [Rooms.Repo, migration], else: []
  end

  defp oban(place),
    do: if(System.get_env("ROOMS_OBAN") == place, do: [{Oban, repo: Rooms.Repo, queues: [default: 2]}], else: [])

  defp job, do: for(ms <- List.wrap(System.get_env("ROOMS_LATER_MS")), do: {Rooms.SlowChild, String.to_integer(ms)})
  defp admin, do: if(System.get_env("ROOMS_ADMIN"), do: [{Rooms.Admin, server: false}], else: [])

  # The mere existence of that callback costs the notice, so only some scenes may have it.
  defp add_prep_stop do
    Code.put_compiler_option(:ignore_module_conflict, true)

    callbacks =
      quote do
        def prep_stop(state), do: with(:ok <- Rooms.Journal.save(), do: state)
        def stop(_state), do: :ok
      end

    Module.create(Rooms.Application, callbacks, __ENV__)
  end

  # Phoenix's drainer counts this process as a LiveView, and its message ends it.
  defp add_live_view(n) do
    task = Task.child_spec(fn -> receive do: (_drain -> :ok) end)
    {:ok, _} = Phoenix.Socket.PoolSupervisor.start_child(%{endpoint: Rooms.Endpoint, handler: @live_views}, n, task)
  end

  # As libcluster's strategy LocalEpmd does.
  defp join_cluster do
    {:ok, names} = :erl_epmd.names({127, 0, 0, 1})
    for {name, _} <- names, List.starts_with?(name, ~c"app"), do: Node.connect(:"#{name}@127.0.0.1")
  end
end

defmodule Rooms.Application do
  @moduledoc false
  defdelegate start(type, arguments), to: Rooms
  def stop(_state), do: :ok
end

defmodule Rooms.SlowChild do
  @moduledoc false
  # Stands for a job queue, which lets its running jobs finish when it stops.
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

defmodule Rooms.Repo do
  @moduledoc false
  use Ecto.Repo, otp_app: :rooms, adapter: Ecto.Adapters.Postgres
end

defmodule Rooms.Migration do
  @moduledoc false
  use Ecto.Migration

  def up, do: Oban.Migration.up()
end
