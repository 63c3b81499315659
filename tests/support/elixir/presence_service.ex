# What an application with Phoenix.Presence is for other nodes: a member of its PubSub, and a replica that tells who is here
# and hears who is elsewhere (T- in docs/internals/spec). It takes only what Phoenix.Tracker takes; anything else ends it.

defmodule TestApp.Presence do
  @moduledoc false
  use GenServer

  @group TestApp.PubSub.Adapter
  @topic "phx_presence:Elixir.TestApp.Presence_shard0"
  @period 1500
  @silence 30_000

  def start do
    # TestPubSub may have done so
    _ = :pg.start(Phoenix.PubSub)
    {:ok, _} = GenServer.start(__MODULE__, nil, name: @group)
    :ok
  end

  # Somebody who stays until untrack/1 of the returned pid.
  def track(topic, key, meta) do
    pid = spawn(fn -> Process.sleep(:infinity) end)
    GenServer.call(@group, {:track, pid, topic, key, meta})
    pid
  end

  def untrack(pid), do: GenServer.call(@group, {:untrack, pid})
  def list(topic), do: GenServer.call(@group, {:list, topic})

  # As an application's own fetch/2: it knows users by their keys. In "private:" topics it also removes things.
  def fetch(topic, presences) when binary_part(topic, 0, 8) == "private:" do
    if :persistent_term.get(:fetch_fails, false), do: raise("the database is down")
    if topic == "private:slow", do: Process.sleep(2100)
    hidden = :persistent_term.get(:hidden_devices, [])

    for {key, %{metas: metas}} <- presences, key != "invisible", into: %{} do
      shown = for meta <- metas, meta[:device] not in hidden, do: Map.delete(meta, :ip)
      {if(key == "anonymous", do: "guest", else: key), %{metas: shown}}
    end
  end

  def fetch(topic, presences) when is_binary(topic) do
    for {key, %{metas: [_ | _]} = entry} <- presences,
        into: %{},
        do: {key, Map.put(entry, :user, %{name: "Name of " <> key})}
  end

  @impl true
  def init(nil) do
    :ets.new(__MODULE__, [:named_table]) |> :ets.insert({:pool_size, 1})
    :ok = :pg.join(Phoenix.PubSub, @group, self())
    send(self(), :heartbeat)
    {:ok, %{me: {node(), System.os_time(:microsecond)}, clock: 0, told: 0, values: %{}, gone: [], others: %{}}}
  end

  @impl true
  def handle_call({:track, pid, topic, key, meta}, _from, s) do
    meta = Map.put(meta, :phx_ref, Base.url_encode64(:crypto.strong_rand_bytes(12)))
    {:reply, :ok, %{s | clock: s.clock + 1, values: Map.put(s.values, {s.me, s.clock + 1}, {pid, topic, key, meta})}}
  end

  def handle_call({:untrack, pid}, _from, s) do
    {[{tag, _}], rest} = Enum.split_with(s.values, fn {_, value} -> elem(value, 0) == pid end)
    {:reply, :ok, %{s | clock: s.clock + 1, values: Map.new(rest), gone: [tag | s.gone]}}
  end

  def handle_call({:list, topic}, _from, s) do
    all = Enum.flat_map([s | Map.values(s.others)], &Map.values(&1.values))
    {:reply, for({_, ^topic, key, meta} <- all, do: {key, meta}) |> Enum.sort(), s}
  end

  @impl true
  def handle_info(:heartbeat, s) do
    Process.send_after(self(), :heartbeat, @period)
    clocks = Map.new(s.others, fn {name, o} -> {{name, o.vsn}, o.clock} end) |> Map.put(s.me, s.clock)
    delta = if s.clock == s.told, do: :empty, else: delta(s)

    for pid <- :pg.get_members(Phoenix.PubSub, @group), node(pid) != node() do
      send(pid, forward({:pub, :heartbeat, s.me, delta, {s.me, clocks}}))
    end

    others = Map.filter(s.others, fn {_, o} -> now() - o.heard < @silence end)
    {:noreply, %{s | told: s.clock, gone: [], others: others}}
  end

  def handle_info({:forward_to_local, @topic, message, Phoenix.PubSub}, s), do: {:noreply, take(message, s)}

  defp take({:pub, :heartbeat, {name, _} = who, delta, {who, clocks}}, s) do
    other = if delta == :empty, do: known(s, who), else: merge(known(s, who), delta, who)
    missing = Map.keys(clocks) == [who] and clocks[who] > other.clock
    if missing, do: answer(name, {:pub, :transfer_req, make_ref(), s.me, {s.me, %{who => other.clock}}})
    put_in(s.others[name], %{other | heard: now()})
  end

  defp take({:pub, :transfer_req, ref, {name, _} = who, {who, clocks}}, s) when is_reference(ref) do
    about_us = Map.has_key?(clocks, s.me)
    context = if about_us, do: %{s.me => s.clock}, else: %{}
    values = if about_us, do: s.values, else: %{}
    answer(name, {:pub, :transfer_ack, ref, s.me, {state(s, :normal, nil, context, %{}, {%{}, %{}}), values}})
    s
  end

  defp take({:pub, :transfer_ack, ref, {name, _} = who, {state, values}}, s) when is_reference(ref) do
    %{__struct__: Phoenix.Tracker.State, mode: :normal, values: nil} = state
    other = known(s, who)
    newer = Map.get(state.context, who, -1) >= other.clock
    other = if newer, do: %{other | clock: state.context[who], values: values}, else: other
    put_in(s.others[name], other)
  end

  defp take({:pub, :graceful_permdown, {name, _}}, s), do: %{s | others: Map.delete(s.others, name)}

  defp known(s, {name, vsn}) do
    case s.others do
      %{^name => %{vsn: ^vsn} = other} -> other
      _ -> %{vsn: vsn, clock: 0, values: %{}, heard: now()}
    end
  end

  defp now, do: System.monotonic_time(:millisecond)

  # What a delta says about its sender; after a gap nothing.
  defp merge(other, %{__struct__: Phoenix.Tracker.State, mode: :delta, delta: :unset, pids: nil} = delta, who) do
    {%{^who => from}, %{^who => to}} = delta.range
    %{^who => %MapSet{} = tags} = delta.clouds
    old = fn {_, clock} = tag -> clock <= Map.get(delta.context, who, 0) or MapSet.member?(tags, tag) end
    kept = for {tag, value} <- other.values, not old.(tag) or is_map_key(delta.values, tag), into: %{}, do: {tag, value}

    new =
      for {{^who, clock}, {pid, _, _, %{phx_ref: _}}} = value <- delta.values,
          clock > other.clock,
          is_pid(pid),
          do: value

    if from > other.clock,
      do: other,
      else: %{other | clock: max(to, other.clock), values: Map.merge(kept, Map.new(new))}
  end

  defp delta(s) do
    new = for {{_, clock}, _} = value <- s.values, clock > s.told, into: %{}, do: value
    tags = MapSet.new(s.gone ++ for(clock <- (s.told + 1)..s.clock, do: {s.me, clock}))
    state(s, :delta, new, %{}, %{s.me => tags}, {%{s.me => s.told}, %{s.me => s.clock}})
  end

  defp state(s, mode, values, context, clouds, range) do
    %{
      __struct__: Phoenix.Tracker.State,
      replica: s.me,
      mode: mode,
      values: values,
      context: context,
      clouds: clouds,
      range: range,
      delta: :unset,
      pids: nil,
      replicas: %{}
    }
  end

  defp answer(name, message), do: send({@group, name}, forward(message))
  defp forward(message), do: {:forward_to_local, @topic, message, Phoenix.PubSub}
end
