defmodule Pooled do
  @moduledoc """
  The service of `make bench ONLY=overload`. Its function `work` needs one of 10 places for 20 ms, and waits for it in the
  order of arrival. Places are booked by the clock, so a node does exactly 500 calls a second, also on a busy machine.

  POOLED_NODES is the number of nodes. The last of them can be spoiled, and is a canary for the function `changed`.
  """
  use Agent
  alias PhoenixGenApi.Structs.FunConfig

  @places 10
  @call_ms 20
  @slow_call_ms 400

  @spec start_link(term) :: Agent.on_start()
  def start_link(_options) do
    pool = %{free_at: List.duplicate(now(), @places), trouble: nil}
    result = Agent.start_link(fn -> pool end, name: __MODULE__)
    IO.puts("the pool is ready")
    result
  end

  @spec nodes() :: [node]
  def nodes, do: for(n <- 1..String.to_integer(System.fetch_env!("POOLED_NODES")), do: :"pooled#{n}@127.0.0.1")

  @spec configs() :: {:ok, [struct]}
  def configs do
    last = List.last(nodes())

    {:ok,
     [
       config(:work, []),
       config(:sound, []),
       config(:changed, if(node() == last, do: [arg_orders: :map], else: [])),
       config(:spoil, nodes: [last])
     ]}
  end

  defp config(name, fields) do
    common = [
      service: "pooled",
      request_type: "#{name}",
      nodes: nodes(),
      choose_node_mode: :random,
      timeout: 5000,
      mfa: {__MODULE__, name, []},
      arg_types: %{"text" => :string},
      arg_orders: ["text"],
      response_type: :sync
    ]

    struct!(FunConfig, Keyword.merge(common, fields))
  end

  @spec work(String.t()) :: {:ok, map}
  def work(text) do
    case Agent.get_and_update(__MODULE__, &book/1, :infinity) do
      :broken -> raise "this node is broken"
      done_at -> Process.sleep(max(done_at - now(), 0))
    end

    sound(text)
  end

  defp book(%{trouble: "raises"} = pool), do: {:broken, pool}

  defp book(%{free_at: [first | others]} = pool) do
    done_at = max(first, now()) + if(pool.trouble == "slow", do: @slow_call_ms, else: @call_ms)
    {done_at, %{pool | free_at: others ++ [done_at]}}
  end

  defp now, do: System.monotonic_time(:millisecond)

  @spec sound(String.t()) :: {:ok, map}
  def sound(text), do: {:ok, %{text: text, node: Atom.to_string(node())}}

  @spec changed(String.t() | map) :: {:ok, map}
  def changed(%{"text" => text}), do: work(text)
  def changed(text), do: work(text)

  @spec spoil(String.t()) :: {:ok, map}
  def spoil(trouble) do
    Agent.update(__MODULE__, &%{&1 | trouble: trouble})
    sound(trouble)
  end
end

defmodule Pooled.Gateway do
  @moduledoc """
  The Elixir gateway of that service. PhoenixGenApi has no HTTP API, so this plug hands requests to its executor.
  """
  import Plug.Conn

  @spec start(String.t()) :: :ok
  def start(ports) do
    [socket_port, http_port] = ports |> String.split() |> Enum.map(&String.to_integer/1)
    Compatibility.Gateway.listen(socket_port)
    {:ok, server} = Bandit.start_link(plug: __MODULE__, ip: {127, 0, 0, 1}, port: http_port)
    Process.unlink(server)
    IO.puts("the gateway listens")
  end

  @spec init(term) :: term
  def init(options), do: options

  @spec call(Plug.Conn.t(), term) :: Plug.Conn.t()
  def call(%{path_info: ["api", service, request_type]} = conn, _options) do
    {:ok, body, conn} = read_body(conn)
    request = %{"service" => service, "request_type" => request_type, "request_id" => "r", "args" => JSON.decode!(body)}

    case PhoenixGenApi.Executor.execute_params!(request) do
      %{success: true, result: result} -> send_resp(conn, 200, JSON.encode!(result))
      %{error: error} -> send_resp(conn, 500, JSON.encode!(%{message: error}))
    end
  end
end
