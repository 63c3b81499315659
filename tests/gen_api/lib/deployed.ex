# The application that `make bench ONLY=deploys` replaces again and again. Its function and its page note in a file,
# by a process of the application, when they begin and when they end.
defmodule Deployed do
  @moduledoc false

  def start(_type, _args) do
    ledger = %{id: Ledger, start: {Agent, :start_link, [fn -> "ledger" end, [name: Deployed.Ledger]]}}
    web = [ledger, {Phoenix.PubSub, name: Deployed.PubSub}, Deployed.Endpoint, {Task, &join/0}]
    children = if System.get_env("DEPLOYED_PORT"), do: web, else: []
    Supervisor.start_link(children ++ pooled(), strategy: :one_for_one)
  end

  def stop(_state), do: :ok

  defp pooled do
    case System.get_env() do
      %{"POOLED_GATEWAY" => ports} -> [{Task, fn -> Pooled.Gateway.start(ports) end}]
      %{"POOLED_NODES" => _} -> [Pooled]
      _ -> []
    end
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

    {:ok, [config]}
  end

  def work(id, ms) do
    note("began #{id}")
    Process.sleep(ms)
    note("ended #{id}")
    {:ok, id}
  end

  defp note(line), do: Agent.get(Deployed.Ledger, &File.write!(&1, line <> "\n", [:append]))
end

defmodule Deployed.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :compatibility

  plug(:answer)

  defp answer(%{method: "POST", path_info: [id, ms]} = conn, _options) do
    {:ok, ^id} = Deployed.work(id, String.to_integer(ms))
    send_resp(conn, 200, id)
  end

  defp answer(conn, _options), do: send_resp(conn, 200, "up")
end
