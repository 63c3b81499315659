defmodule Beamgate.Dashboard.Tables do
  @moduledoc false
  # The rows of `Beamgate.Dashboard`: what Observer's Table Viewer shows of each gateway, merged. A worker is a gateway.

  @type row :: %{atom() => String.t() | number() | nil}
  @type t :: %{
          gateways: [node()],
          silent: [node()],
          findings: [row()],
          functions: [row()],
          services: [row()],
          nodes: [row()]
        }
  @typep answer :: %{atom() => [tuple()]}

  @timeout_ms 2000
  @tables [
    findings: :beamgate_findings,
    times: :beamgate_functions,
    services: :beamgate_services,
    nodes: :beamgate_nodes
  ]

  @doc "Asks all hidden nodes at once. One that has not answered in time may be a gateway, and is named as silent."
  @spec read(timeout()) :: t()
  def read(timeout_ms \\ @timeout_ms) do
    hidden = Enum.sort(Node.list(:hidden))
    options = [timeout: timeout_ms, on_timeout: :kill_task, max_concurrency: max(length(hidden), 1)]
    outcomes = Enum.zip(hidden, Task.async_stream(hidden, &ask/1, options))
    answers = for {node, {:ok, %{} = answer}} <- outcomes, do: {node, answer}
    silent = for {node, outcome} <- outcomes, outcome in [{:exit, :timeout}, {:ok, :lost}], do: node

    %{
      gateways: Keyword.keys(answers),
      silent: silent,
      findings: own_findings(answers, silent) ++ merge(answers, :findings, &finding/1),
      functions: functions(answers),
      services: merge(answers, :services, &service/1),
      nodes: merge(answers, :nodes, &peer/1)
    }
  end

  @doc "Says whose rows these are."
  @spec coverage(t()) :: String.t()
  def coverage(%{gateways: gateways, silent: silent}) do
    heard = if match?([_], gateways), do: "1 gateway", else: "#{length(gateways)} gateways"
    if silent == [], do: heard, else: "#{heard}; no answer from #{Enum.join(silent, ", ")}"
  end

  @doc "Searches, sorts and cuts rows as a table of LiveDashboard asks. Returns them with the number of those found."
  @spec select([row()], map()) :: {[row()], non_neg_integer()}
  def select(rows, %{search: search, sort_by: column, sort_dir: direction, limit: limit}) do
    wanted = String.downcase(search || "")
    found = Enum.filter(rows, fn row -> Enum.any?(Map.values(row), &(String.downcase("#{&1}") =~ wanted)) end)
    {found |> Enum.sort_by(&(&1[column] || -1), direction) |> Enum.take(limit), length(found)}
  end

  # Asking

  @spec ask(node()) :: answer() | :no_gateway | :lost
  defp ask(node) do
    case :rpc.call(node, Beamgate, :gateway, []) do
      true -> read_gateway(node)
      {:badrpc, :nodedown} -> :lost
      _ -> :no_gateway
    end
  end

  @spec read_gateway(node()) :: answer() | :lost
  defp read_gateway(node) do
    services = :erpc.call(node, PhoenixGenApi.ConfigDb, :get_all_functions, [])
    names = for {service, types} <- services, {type, _versions} <- types, do: {"#{service}", type}
    for {key, table} <- @tables, into: %{names: names}, do: {key, read_table(node, table)}
  catch
    :error, {:erpc, _} -> :lost
    :exit, _ -> :lost
  end

  # Unlike :ets.tab2list/1, this has the gateway send the table in pieces, between which it serves its clients.
  @spec read_table(node(), atom()) :: [tuple()]
  defp read_table(node, table) do
    case :rpc.call(node, :observer_backend, :get_table, [self(), table, :ets]) do
      sender when is_pid(sender) -> receive_objects(sender, Process.monitor(sender))
      {:badrpc, {:EXIT, {:badarg, _}}} -> []
      {:badrpc, reason} -> exit(reason)
    end
  end

  @spec receive_objects(pid(), reference()) :: [tuple()]
  defp receive_objects(sender, monitor) do
    receive do
      {^sender, :"$end_of_table"} -> []
      {^sender, matches} -> Enum.concat(matches) ++ receive_objects(sender, monitor)
      {:DOWN, ^monitor, _, _, reason} -> exit(reason)
    end
  end

  # Rows. Objects are read by position, since a later release may add elements at their end.

  @spec finding(tuple()) :: row()
  defp finding(object), do: cells(object, severity: 1, check: 2, text: 3)

  @spec service(tuple()) :: row()
  defp service(object), do: cells(object, service: 0, source: 1, functions: 2, refused: 3, last_error: 7)

  @spec peer(tuple()) :: row()
  defp peer(object) do
    state = %{true => "up", false => "down", nil => "not connected"}[elem(object, 1)]
    object |> cells(node: 0, calls: 6, reason: 7) |> Map.put(:state, state)
  end

  @spec cells(tuple(), keyword(non_neg_integer())) :: row()
  defp cells(object, places), do: Map.new(places, fn {column, place} -> {column, cell(elem(object, place))} end)

  # LiveView cannot send a text that is not UTF-8, as one that was cut within a character.
  @spec cell(term()) :: String.t() | number() | nil
  defp cell(value) when is_number(value) or is_nil(value), do: value
  defp cell(value), do: "#{value}" |> String.chunk(:valid) |> Enum.map_join(&if(String.valid?(&1), do: &1, else: "�"))

  @spec own_findings([{node(), answer()}], [node()]) :: [row()]
  defp own_findings([], []), do: [own_finding("no gateway is connected to #{node()}", nil)]

  defp own_findings(_answers, silent) do
    for node <- silent, do: own_finding("a hidden node has not answered, and may be a gateway", "#{node}")
  end

  @spec own_finding(String.t(), String.t() | nil) :: row()
  defp own_finding(text, gateways), do: %{severity: "warning", check: "dashboard", text: text, gateways: gateways}

  # What several gateways say alike is one row, with the sum of their calls.
  @spec merge([{node(), answer()}], atom(), (tuple() -> row())) :: [row()]
  defp merge(answers, table, to_row) do
    said = for {gateway, answer} <- answers, object <- answer[table], do: {gateway, to_row.(object)}

    for {row, alike} <- Enum.sort(Enum.group_by(said, fn {_, row} -> Map.delete(row, :calls) end)) do
      calls = for {_, %{calls: calls}} when is_integer(calls) <- alike, do: calls
      gateways = alike |> Keyword.keys() |> Enum.uniq()
      who = if match?([_, _ | _], answers) and length(gateways) == length(answers), do: ["all"], else: gateways
      Map.merge(row, %{calls: if(calls != [], do: Enum.sum(calls)), gateways: Enum.join(who, ", ")})
    end
  end

  @spec functions([{node(), answer()}]) :: [row()]
  defp functions(answers) do
    called = for {_, answer} <- answers, object <- answer.times, elem(object, 1) > 0, do: object
    times = Enum.group_by(called, &elem(&1, 0))
    names = Enum.flat_map(answers, fn {_, answer} -> answer.names end) ++ Map.keys(times)

    for name <- names |> Enum.uniq() |> Enum.sort() do
      name |> cells(service: 0, request_type: 1) |> Map.merge(figures(Map.get(times, name, [])))
    end
  end

  # A function without times has either not been called or is counted among the rest, so it gets no figures.
  @spec figures([tuple()]) :: row()
  defp figures([]), do: %{calls: nil, failures: nil, mean_ms: nil, p99_ms: nil}

  defp figures(objects) do
    times = Enum.map(objects, &cells(&1, calls: 1, failures: 2, mean_us: 4, p99_us: 5))
    sum = fn figure -> times |> Enum.map(figure) |> Enum.sum() end
    calls = sum.(& &1.calls)

    %{
      calls: calls,
      failures: sum.(& &1.failures),
      mean_ms: milliseconds(sum.(&(&1.calls * &1.mean_us)) / calls),
      p99_ms: times |> Enum.map(&(&1.p99_us || 0)) |> Enum.max() |> milliseconds()
    }
  end

  # A float of 1000.0 or more may be printed with an exponent.
  @spec milliseconds(number()) :: number()
  defp milliseconds(us) when us >= 100_000, do: round(us / 1000)
  defp milliseconds(us), do: Float.round(us / 1000, 2)
end
