defmodule Shop.Repo do
  @moduledoc false
  use Ecto.Repo, otp_app: :shop, adapter: Ecto.Adapters.Postgres
end

defmodule Shop do
  @moduledoc """
  Functions whose queries sleep in PostgreSQL, so that the pool sets their capacity, and not the machine.
  POOLED_NODES is the number of nodes, of which the last can be made to hang.
  """
  use Application

  @impl true
  def start(_type, _args) do
    :persistent_term.put(:query_us, :counters.new(2, []))
    :ok = :telemetry.attach(Shop, [:shop, :repo, :query], &Shop.note_query/4, nil)
    Supervisor.start_link([Shop.Repo], strategy: :one_for_one) |> tap(fn _ -> IO.puts("the pool is ready") end)
  end

  @spec configs() :: {:ok, [struct]}
  def configs do
    nodes = for n <- 1..String.to_integer(System.fetch_env!("POOLED_NODES")), do: :"pooled#{n}@127.0.0.1"

    functions = [
      sound: [mfa: {Shop, :run, [[]]}],
      work: [mfa: {Shop, :run, [[30, 30, 30, 30]]}],
      guarded: [mfa: {Shop, :run, [[90]]}, permission_callback: {Shop, :permit, []}],
      quick: [mfa: {Shop, :run, [[40]]}],
      keyed: [mfa: {Shop, :run, [[50]]}, choose_node_mode: {:hash, "text"}],
      job: [mfa: {Shop, :job, []}, response_type: :none],
      spoil: [mfa: {Shop, :spoil, []}, nodes: [List.last(nodes)]]
    ]

    common = [service: "pooled", nodes: nodes, choose_node_mode: :random, timeout: 5000, response_type: :sync]
    args = [arg_types: %{"text" => :string}, arg_orders: ["text"]]
    config = &struct!(PhoenixGenApi.Structs.FunConfig, common ++ args ++ &1)
    {:ok, for({name, own} <- functions, do: config.([request_type: "#{name}"] ++ own))}
  end

  @spec run([non_neg_integer], String.t()) :: {:ok, map}
  def run(queries_ms, text) do
    Enum.each(queries_ms, &query/1)
    {:ok, %{text: text, node: Atom.to_string(node()), speed: speed()}}
  end

  @spec permit(struct) :: true
  def permit(_request), do: query(30) && true

  @spec job(String.t()) :: {:ok, map}
  def job(text), do: Process.sleep(4000) && run([1], text)

  @spec spoil(String.t()) :: {:ok, map}
  def spoil(text), do: :persistent_term.put(:hangs, true) && run([], text)

  @spec note_query(list, map, map, nil) :: :ok
  def note_query(_event, %{query_time: took}, %{params: [seconds], result: {:ok, _}}, nil) do
    :counters.add(:persistent_term.get(:query_us), 1, round(seconds * 1_000_000))
    :counters.add(:persistent_term.get(:query_us), 2, System.convert_time_unit(took, :native, :microsecond))
  end

  def note_query(_event, _measurements, _metadata, nil), do: :ok

  # The time that queries were to sleep, divided by the time for which they have had their connection.
  defp speed do
    sums = :persistent_term.get(:query_us)
    :counters.get(sums, 1) / max(:counters.get(sums, 2), 1)
  end

  defp query(ms) do
    if :persistent_term.get(:hangs, false), do: Process.sleep(:infinity)
    Shop.Repo.query!("SELECT pg_sleep($1)", [ms / 1000], cache_statement: "sleep")
  end
end
