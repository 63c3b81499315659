# Starts the application of stopping.exs on PORT. Its server would wait for a page far longer than any test does.
Application.put_env(:stopping, Stopping.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  http: [
    ip: {127, 0, 0, 1},
    port: String.to_integer(System.fetch_env!("PORT")),
    thousand_island_options: [num_acceptors: 1, shutdown_timeout: 600_000]
  ],
  pubsub_server: Stopping.PubSub,
  secret_key_base: String.duplicate("s", 64),
  check_origin: false
)

file = Path.join(__DIR__, "stopping.exs")

children =
  if Code.ensure_loaded?(Phoenix.Token) do
    Application.put_env(:phoenix, :json_library, Jason)
    for name <- [:phoenix, :bandit], do: {:ok, _} = Application.ensure_all_started(name)
    Code.require_file(file)
    [{Phoenix.PubSub, name: Stopping.PubSub}]
  else
    Code.require_file("standin/load.exs", __DIR__)
    StandIn.load([file])
    StandIn.PubSub.start(Stopping.PubSub)
    []
  end

:ok = :application.load({:application, :stopping, mod: {Stopping, children}})
:ok = Application.start(:stopping)
IO.puts("the application has started")
