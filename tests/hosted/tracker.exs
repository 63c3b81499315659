# TestApp.Presence with the real Phoenix.Tracker, in place of its stand-in of tests/support: the same functions, for the same tests.

defmodule TestApp.Presence do
  @moduledoc false
  use Phoenix.Tracker

  def start(pool_size, options \\ []) do
    test = self()

    spawn(fn ->
      {:ok, _} = Phoenix.PubSub.Application.start(:normal, [])
      children = [{Phoenix.PubSub, name: TestApp.PubSub}, {__MODULE__, [name: __MODULE__, pubsub_server: TestApp.PubSub, pool_size: pool_size] ++ options}]
      {:ok, _} = Supervisor.start_link(children, strategy: :one_for_one)
      send(test, :started)
      Process.sleep(:infinity)
    end)

    receive do: (:started -> :ok)
  end

  def start_link(opts), do: Phoenix.Tracker.start_link(__MODULE__, opts, opts)

  def track(topic, key, meta) do
    pid = spawn(fn -> Process.sleep(:infinity) end)
    {:ok, _} = Phoenix.Tracker.track(__MODULE__, pid, topic, key, meta)
    pid
  end

  def untrack(pid), do: Phoenix.Tracker.untrack(__MODULE__, pid)
  def list(topic), do: __MODULE__ |> Phoenix.Tracker.list(topic) |> Enum.sort()

  def fetch("room:" <> _, presences) do
    for {key, %{metas: [_ | _]} = entry} <- presences, into: %{}, do: {key, Map.put(entry, :user, %{name: "Name of " <> key})}
  end

  @impl true
  def init(opts), do: {:ok, %{pubsub_server: opts[:pubsub_server]}}

  @impl true
  def handle_diff(_diff, state), do: {:ok, state}
end
