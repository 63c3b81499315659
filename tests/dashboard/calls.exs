# The calls that LiveDashboard makes to a gateway: records them on the dashboard's node, and makes them again elsewhere.
defmodule DashboardCalls do
  @system_info Phoenix.LiveDashboard.SystemInfo

  # :rpc.call/4 and :erpc.call/4 both end in :erpc.call/5.
  def record(gateway) do
    tracer = spawn(fn -> trace(%{}, MapSet.new()) end)
    Process.register(tracer, __MODULE__)
    Code.ensure_loaded!(:erpc)
    modules = [@system_info, :code, Ecto.Repo]
    patterns = for module <- modules, do: {[gateway, module, :_, :_, :_], [], [{:exception_trace}]}
    :erlang.trace_pattern({:erpc, :call, 5}, patterns, [:local])
    :erlang.trace(:all, true, [:call, tracer: tracer])
  end

  # Each call as source, with the shapes of the answers that it has got.
  def recorded do
    delivered = :erlang.trace_delivered(:all)
    receive do: ({:trace_delivered, _, ^delivered} -> send(__MODULE__, {:tell, self()}))
    receive do: ({:seen, seen} -> seen |> Enum.sort() |> Enum.group_by(&elem(&1, 0), &elem(&1, 1)))
  end

  defp trace(open, seen) do
    receive do
      {:trace, pid, :call, {_, _, [_, module, function, args, _]}} ->
        trace(Map.put(open, pid, source(module, function, args)), seen)

      {:trace, pid, :return_from, _, value} ->
        trace(open, MapSet.put(seen, {open[pid], shape(value)}))

      {:trace, pid, :exception_from, _, {:error, reason}} ->
        trace(open, MapSet.put(seen, {open[pid], raised(reason)}))

      {:tell, pid} ->
        send(pid, {:seen, seen})
        trace(open, seen)
    end
  end

  # What differs from run to run becomes a variable of replay/3.
  defp source(:code, :load_binary, [module, _, _]), do: ~s({:code, :load_binary, [#{inspect(module)}, ~c"", ""]})

  defp source(module, function, args) do
    texts =
      Enum.map(args, fn
        arg when is_pid(arg) -> "pid"
        arg when is_port(arg) -> "port"
        arg when is_reference(arg) -> if(function == :ets_info_callback, do: "table", else: "state")
        arg when is_integer(arg) and function == :memory_allocators_callback -> "1"
        arg -> inspect(arg, limit: :infinity)
      end)

    "{#{inspect(module)}, #{inspect(function)}, [#{Enum.join(texts, ", ")}]}"
  end

  # Returns the shape of the answer. The variables stand for this user's socket, and for a table.
  def replay(gateway, user, source) do
    ask = &:erpc.call(gateway, @system_info, &1, &2)
    {[socket | _], _} = ask.(:sockets_callback, [user, :module, :asc, 1])
    {[table | _], _} = ask.(:ets_callback, [nil, :size, :desc, 1])
    {_, _, state} = ask.(:processes_callback, [nil, :memory, :desc, 1, nil])
    binding = [pid: socket[:connected], port: socket[:port], table: table[:id], state: state]
    {{module, function, args}, _} = Code.eval_string(source, binding)
    shape(:erpc.call(gateway, module, function, args))
  catch
    :error, {:exception, _, _} = reason -> raised(reason)
  end

  defp raised({:exception, reason, _stack}), do: "raises #{inspect(reason)}"
  defp raised(other), do: "fails with #{inspect(other)}"

  # The keys of an answer and the types of their values.
  defp shape({{type, pid, _name}, children}) when is_atom(type) and is_pid(pid) do
    children |> Enum.map(&shape/1) |> Enum.concat(["tree"]) |> Enum.uniq() |> Enum.join(" | ")
  end

  defp shape(%module{}), do: "%#{inspect(module)}{}"
  defp shape(%{} = map), do: "%{#{pairs(map, &shape/1)}}"
  defp shape([{key, _} | _] = keywords) when is_atom(key), do: "[#{pairs(keywords, &field/1)}]"
  defp shape(list) when is_list(list), do: "[#{list |> Enum.map(&shape/1) |> Enum.uniq() |> Enum.join(" | ")}]"
  defp shape(tuple) when is_tuple(tuple), do: "{#{tuple |> Tuple.to_list() |> Enum.map_join(", ", &shape/1)}}"
  defp shape(atom) when is_atom(atom), do: inspect(atom)
  defp shape(value) when is_integer(value), do: "integer"
  defp shape(value) when is_binary(value), do: "binary"
  defp shape(value) when is_pid(value), do: "pid"
  defp shape(value) when is_port(value), do: "port"
  defp shape(value) when is_reference(value), do: "reference"

  defp pairs(pairs, of_value), do: pairs |> Enum.sort() |> Enum.map_join(", ", fn {k, v} -> "#{k}: #{of_value.(v)}" end)

  defp field({module, function, arity}) when is_atom(module) and is_atom(function) and is_integer(arity), do: "mfa"
  defp field(value) when is_list(value), do: "list"
  defp field(value) when is_atom(value), do: "atom"
  defp field(value) when is_map(value) and not is_struct(value), do: "map"
  defp field(value), do: shape(value)
end
