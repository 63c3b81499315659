defmodule Jobs do
  @moduledoc """
  A service whose functions wait at a gate, as behind a stalled database. It counts their runs, and how many have run at
  a time. It also works with the real PhoenixGenApi.
  """
  use GenServer

  def start, do: GenServer.start(__MODULE__, nil, name: __MODULE__)

  @doc "Closes the gate, and forgets all runs."
  def reset, do: GenServer.call(__MODULE__, :reset)
  def open, do: GenServer.call(__MODULE__, :open)

  @doc "Lets the call pass that has waited longest."
  def let_one_pass, do: GenServer.call(__MODULE__, :let_one_pass)

  @doc "Returns as text: the runs, their different ids, how many wait at the gate, and the most that have."
  def counts, do: GenServer.call(__MODULE__, :counts)

  @doc "Sets `:nodes`, which the FunConfigs name, or `:raises`, which breaks the function `brief` on this node."
  def set(key, value), do: :persistent_term.put({__MODULE__, key}, value)
  defp get(key, default), do: :persistent_term.get({__MODULE__, key}, default)

  def brief(id), do: if(get(:raises, false), do: raise("this node is broken"), else: job(id))
  def job(id), do: GenServer.call(__MODULE__, {:run, id}, :infinity) && {:ok, id}
  def raises_once(id), do: GenServer.call(__MODULE__, {:run, id}, :infinity) > 1 or raise("the first run fails")
  def text(id, bytes), do: job(id) && {:ok, String.pad_trailing(id, 8) <> String.duplicate("x", bytes)}

  def get_config do
    id = %{"id" => :string}

    {:ok,
     [
       config("sync", :job, id, []),
       config("brief", :brief, id, timeout: 500),
       config("async", :job, id, response_type: :async),
       config("none", :job, id, response_type: :none),
       config("stream", :job, id, response_type: :stream),
       config("retried", :raises_once, id, response_type: :none, retry: 3),
       config("text", :text, Map.put(id, "bytes", :num), arg_orders: ["id", "bytes"])
     ]}
  end

  defp config(name, function, types, more) do
    nodes = get(:nodes, [node()])
    usual = [service: "jobs", request_type: name, nodes: nodes, choose_node_mode: :random, timeout: 120_000]
    call = [response_type: :sync, mfa: {__MODULE__, function, []}, arg_types: types, arg_orders: ["id"]]
    struct!(PhoenixGenApi.Structs.FunConfig, usual ++ call ++ more)
  end

  @impl true
  def init(nil), do: {:ok, %{open: false, runs: %{}, waiting: [], most: 0}}

  @impl true
  def handle_call(:reset, _from, state), do: {:reply, :ok, %{release(state) | open: false, runs: %{}, most: 0}}
  def handle_call(:open, _from, state), do: {:reply, :ok, %{release(state) | open: true}}

  def handle_call(:let_one_pass, _from, state) do
    {others, oldest} = Enum.split(state.waiting, -1)
    {:reply, :ok, %{release(%{state | waiting: oldest}) | waiting: others}}
  end

  def handle_call(:counts, _from, state) do
    counts = [Enum.sum(Map.values(state.runs)), map_size(state.runs), length(state.waiting), state.most]
    {:reply, Enum.join(counts, " "), state}
  end

  def handle_call({:run, id}, from, state) do
    runs = Map.update(state.runs, id, 1, &(&1 + 1))
    waiting = [{from, runs[id]} | state.waiting]

    if state.open,
      do: {:reply, runs[id], %{state | runs: runs}},
      else: {:noreply, %{state | runs: runs, waiting: waiting, most: max(state.most, length(waiting))}}
  end

  defp release(state) do
    for {from, runs} <- state.waiting, do: GenServer.reply(from, runs)
    %{state | waiting: []}
  end
end
