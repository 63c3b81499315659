# The application that `make bench ONLY=deploys` replaces again and again. Its function and its page note in a file,
# by a process of the application, when they begin and when they end.
defmodule Deployed do
  @moduledoc false

  def start(_type, _args) do
    if ms = System.get_env("DEPLOYED_BOOT_MS") do
      IO.puts("#{node()} boots")
      Process.sleep(String.to_integer(ms))
    end

    ledger = %{id: Ledger, start: {Agent, :start_link, [fn -> "ledger" end, [name: Deployed.Ledger]]}}
    pubsub = {Phoenix.PubSub, name: Deployed.PubSub}
    state = if System.get_env("DEPLOYED_SAVE_MS"), do: Deployed.StateChannel.children(), else: []
    web = [ledger, pubsub] ++ state ++ [Deployed.Endpoint, {Task, &join/0}] ++ job() ++ admin()
    children = if System.get_env("DEPLOYED_PORT"), do: web, else: []
    shop = if System.get_env("SHOP_LEDGER"), do: [{Task, &push/0}], else: []
    ticker = if System.get_env("DEPLOYED_TICKS"), do: [Supervisor.child_spec({Task, &tick/0}, id: Ticker)], else: []
    {:ok, supervisor} = Supervisor.start_link(children ++ shop ++ ticker ++ pooled(), strategy: :one_for_one)
    Deployed.Journal.add(System.get_env("DEPLOYED_JOURNAL"), supervisor)
    if System.get_env("DEPLOYED_PREP_STOP"), do: add_prep_stop()
    {:ok, supervisor}
  end

  # The mere existence of that callback costs the notice, so only some scenes may have it.
  defp add_prep_stop do
    Code.put_compiler_option(:ignore_module_conflict, true)

    callbacks =
      quote do
        defdelegate prep_stop(state), to: Deployed
        def stop(_state), do: :ok
      end

    Module.create(Deployed.Application, callbacks, __ENV__)
  end

  # A number of milliseconds makes the stop slow. "server" drains the endpoint by hand, as some applications do.
  def prep_stop(state) do
    Deployed.Journal.save()

    case System.fetch_env!("DEPLOYED_PREP_STOP") do
      "server" ->
        ids = [{:terminator, Deployed.PacedSocket}, {:terminator, Deployed.Socket}, {Deployed.Endpoint, :http}]
        for id <- ids, do: :ok = Supervisor.terminate_child(Deployed.Endpoint, id)

      ms ->
        Process.sleep(String.to_integer(ms))
    end

    state
  end

  defp job, do: for(ms <- List.wrap(System.get_env("DEPLOYED_JOB_MS")), do: {Deployed.Job, String.to_integer(ms)})

  defp admin, do: if(System.get_env("DEPLOYED_ADMIN"), do: [{Deployed.Admin, server: false}], else: [])

  defp tick, do: Enum.each(Stream.interval(50), &Deployed.Endpoint.broadcast("notes", "tick", %{n: &1}))

  defp pooled do
    case System.get_env() do
      %{"POOLED_GATEWAY" => ports} -> [{Task, fn -> Pooled.Gateway.start(ports) end}]
      %{"POOLED_NODES" => _} -> [Pooled]
      _ -> []
    end
  end

  defp push do
    for name <- ~w(beamgate gateway), do: :ok = elem(TwoReleases.push(:"#{name}@127.0.0.1", "pushed_asked"), 0)
    IO.puts("#{node()} has pushed")
  end

  # As libcluster's strategy LocalEpmd does.
  defp join do
    {:ok, names} = :erl_epmd.names({127, 0, 0, 1})
    for {name, _} <- names, not List.starts_with?(name, ~c"beamgate"), do: Node.connect(:"#{name}@127.0.0.1")
  end

  def nodes, do: Enum.filter([node() | Node.list()], &String.starts_with?(Atom.to_string(&1), "app"))

  def configs do
    config = %PhoenixGenApi.Structs.FunConfig{
      service: "deployed",
      request_type: "work",
      nodes: {Deployed, :nodes, []},
      choose_node_mode: :random,
      timeout: 10_000,
      mfa: {Deployed, :work, []},
      arg_types: %{"id" => :string, "ms" => :num},
      arg_orders: ["id", "ms"],
      response_type: :sync
    }

    {:ok, [config, %{config | request_type: "note", response_type: :none}]}
  end

  # For the gateway of `beamgate run`, which calls only its own node.
  def own_configs do
    {:ok, configs} = configs()
    {:ok, Enum.map(configs, &%{&1 | nodes: [node()], timeout: 30_000})}
  end

  def work(id, ms) do
    note("began #{id}")
    Process.sleep(ms)
    note("ended #{id}")
    {:ok, id}
  end

  defp note(line), do: Agent.get(Deployed.Ledger, &File.write!(&1, line <> "\n", [:append]))
end

defmodule Deployed.Application do
  @moduledoc false
  defdelegate start(type, arguments), to: Deployed
  def stop(_state), do: :ok
end

defmodule Deployed.Job do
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

defmodule Deployed.Channel do
  @moduledoc false
  use Phoenix.Channel

  @impl true
  def join(_topic, _params, socket), do: {:ok, socket}

  @impl true
  def handle_in("note", %{"id" => id, "ms" => ms}, socket) do
    Process.sleep(ms)
    {:reply, File.write!("ledger", "#{id}\n", [:append, :raw]), socket}
  end
end

defmodule Deployed.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("notes", Deployed.Channel)
  channel("idle*", Deployed.Channel)
  channel("room:*", Deployed.StateChannel)
  channel("global:*", Deployed.StateChannel)

  @impl true
  def connect(_params, socket), do: {:ok, socket}

  @impl true
  def id(_socket), do: nil

  def drainer do
    case System.get_env("DEPLOYED_DRAIN_RATE") do
      nil -> []
      rate -> [batch_size: String.to_integer(rate), batch_interval: 1000]
    end
  end
end

defmodule Deployed.PacedSocket do
  @moduledoc false
  # Stands for a socket of LiveViews, whose mounts a drainer paces.
  use Phoenix.Socket

  channel("idle", Deployed.Channel)

  @impl true
  def connect(_params, socket), do: {:ok, socket}

  @impl true
  def id(_socket), do: nil
end

defmodule Deployed.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :compatibility

  # Phoenix drains its sockets in this order.
  socket("/paced", Deployed.PacedSocket, drainer: [batch_size: 3, batch_interval: 1000])
  socket("/live", Deployed.Socket, drainer: {Deployed.Socket, :drainer, []})

  plug(:answer)

  defp answer(%{method: "POST", path_info: [id, ms]} = conn, _options) do
    {:ok, ^id} = Deployed.work(id, String.to_integer(ms))
    send_resp(conn, 200, id)
  end

  defp answer(%{path_info: ["room:" <> _ = topic]} = conn, _options),
    do: send_resp(conn, 200, "#{length(GenServer.call(Deployed.Room.find(topic), :edits))} edits")

  defp answer(conn, _options), do: send_resp(conn, 200, "up")
end

defmodule Deployed.Admin do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :compatibility

  socket("/admin", Deployed.Socket)
end
