# What a node with {Phoenix.PubSub, name: MyApp.PubSub, pool_size: n} says and understands, on OTP's own pg, for tests without
# the library (B-001 to B-008): a scope, a process in each group, broadcasts to all other nodes. As strict as the real one: a
# message that Phoenix cannot encode for a subscriber ends the group's process.

defmodule TestPubSub do
  @moduledoc false
  @adapter MyApp.PubSub.Adapter

  def group(1), do: @adapter
  def group(n), do: :"#{@adapter}_#{n}"

  # phoenix: false is a node that has Phoenix.PubSub alone, and so lacks the dispatcher of channels.
  def start(pool_size \\ 1, options \\ []) do
    parent = self()

    if Keyword.get(options, :phoenix, true) and not Code.ensure_loaded?(Phoenix.Channel.Server),
      do: Module.create(Phoenix.Channel.Server, quote(do: def(dispatch(_, _, _), do: :ok)), __ENV__)

    spawn(fn ->
      :ets.new(__MODULE__, [:named_table, :public, :bag])
      send(parent, :table)
      Process.sleep(:infinity)
    end)

    receive do: (:table -> :persistent_term.put(__MODULE__, pool_size))
    {:ok, _} = :pg.start(Phoenix.PubSub)
    for n <- 1..pool_size, do: spawn(fn -> supervise(group(n)) end)
    wait_for_workers([])
  end

  # pg crashes and is started anew, and with it the workers.
  def restart_scope do
    ref = Process.monitor(scope())
    Process.exit(scope(), :kill)
    receive do: ({:DOWN, ^ref, _, _, _} -> {:ok, _} = :pg.start(Phoenix.PubSub))
    restart_workers()
  end

  def restart_workers do
    old = workers()
    for pid <- old, do: Process.exit(pid, :kill)
    wait_for_workers(old)
  end

  def scope, do: Process.whereis(Phoenix.PubSub)
  def workers, do: for(n <- 1..:persistent_term.get(__MODULE__), do: Process.whereis(group(n)))
  def members(group), do: :pg.get_members(Phoenix.PubSub, group) |> Enum.map(&node/1) |> Enum.sort()

  defp wait_for_workers(old) do
    Process.sleep(1)
    if Enum.any?(workers(), &(&1 in [nil | old])), do: wait_for_workers(old), else: :ok
  end

  defp supervise(group) do
    {_, ref} =
      spawn_monitor(fn ->
        :ok = :pg.join(Phoenix.PubSub, group, self())
        Process.register(self(), group)
        work()
      end)

    receive do: ({:DOWN, ^ref, _, _, _} -> supervise(group))
  end

  defp work do
    receive do
      {:forward_to_local, topic, message, dispatcher} -> dispatch(topic, message, dispatcher)
      _ -> :ok
    end

    work()
  end

  # Subscribers, which are few here, are known by topic; heard/1 tells what came.
  def subscribe(topic), do: :ets.insert(__MODULE__, {{:subscribed, topic}, true})
  def dispatchers(topic), do: for({_, module} <- :ets.lookup(__MODULE__, {:dispatcher, topic}), do: module)
  def heard(topic), do: for({_, message} <- :ets.lookup(__MODULE__, {:heard, topic}), do: message)

  defp dispatch(topic, message, dispatcher) when is_binary(topic) do
    if :ets.member(__MODULE__, {:subscribed, topic}) do
      true = dispatcher in [Phoenix.Channel.Server, Phoenix.PubSub]
      true = dispatcher == Phoenix.PubSub or function_exported?(dispatcher, :dispatch, 3)
      if dispatcher == Phoenix.Channel.Server, do: encode(message)
      :ets.insert(__MODULE__, {{:dispatcher, topic}, dispatcher})
      :ets.insert(__MODULE__, {{:heard, topic}, message})
    end
  end

  # Phoenix.Socket.V2.JSONSerializer.fastlane!/1
  defp encode(%{__struct__: Phoenix.Socket.Broadcast, payload: {:binary, data}} = b)
       when is_binary(data) and byte_size(b.topic) < 256 and byte_size(b.event) < 256,
       do: :ok

  defp encode(%{__struct__: Phoenix.Socket.Broadcast, payload: %{}} = b), do: json([b.topic, b.event, b.payload])

  defp json(list) when is_list(list), do: Enum.each(list, &json/1)
  defp json(%{} = map), do: Enum.each(map, fn {k, v} -> json([to_string(k), v]) end)
  defp json(text) when is_binary(text), do: true = String.valid?(text)
  defp json(other) when is_number(other) or is_atom(other), do: :ok

  # Phoenix.PubSub.broadcast/3 and Endpoint.broadcast/3: to subscribers here, and to one group's members elsewhere.
  def broadcast(topic, event, payload) do
    message = %{__struct__: Phoenix.Socket.Broadcast, topic: topic, event: event, payload: payload}
    send_all(topic, message, Phoenix.Channel.Server)
    dispatch(topic, message, Phoenix.Channel.Server)
    :ok
  end

  def send_all(topic, message, dispatcher) do
    group = group(:erlang.phash2(self(), :persistent_term.get(__MODULE__)) + 1)
    for pid <- :pg.get_members(Phoenix.PubSub, group), node(pid) != node(), do: send(pid, {:forward_to_local, topic, message, dispatcher})
    :ok
  end

  # Through one group, which the real one draws by its sender.
  def broadcast_in(group, topic, event, payload \\ %{}) do
    message = %{__struct__: Phoenix.Socket.Broadcast, topic: topic, event: event, payload: payload}

    for pid <- :pg.get_members(Phoenix.PubSub, group), node(pid) != node() do
      send(pid, {:forward_to_local, topic, message, Phoenix.Channel.Server})
    end

    :ok
  end

  # Phoenix.PubSub.direct_broadcast/4
  def direct_broadcast(node, topic, message), do: send({group(1), node}, {:forward_to_local, topic, message, Phoenix.PubSub})
end

defmodule Phoenix.PubSub do
  @moduledoc false
  def broadcast(_pubsub, topic, message), do: TestPubSub.send_all(topic, message, __MODULE__)
end
