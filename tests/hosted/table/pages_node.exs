# A node for tests/e2e/pages: the endpoints of pages.exs in an application, so that SIGTERM stops them in order. They run
# on Phoenix if its packages are in the code path, and else on the stand-in. The second one is configured for Cowboy,
# and has no server: the test itself listens on its port, PAGES_OWN_PORT.
common =
  [url: [host: "shop.test"], check_origin: false, pubsub_server: nil, secret_key_base: String.duplicate("pages", 13)] ++
    [render_errors: [view: Pages.ErrorView, accepts: ["html"]]]

own = [ip: {127, 0, 0, 1}, port: 0, thousand_island_options: [num_acceptors: 1, shutdown_timeout: 120_000]]
other = [port: System.fetch_env!("PAGES_OWN_PORT")]
cowboy = Code.ensure_loaded?(Plug.Cowboy)

first =
  if cowboy,
    do: [http: [ip: {127, 0, 0, 1}, port: System.fetch_env!("PAGES_COWBOY_PORT")]],
    else: [adapter: Bandit.PhoenixAdapter, http: own]

Application.put_env(:table, Pages.Endpoint, [server: true] ++ first ++ common)
Application.put_env(:table, Pages.SecureEndpoint, [adapter: Phoenix.Endpoint.Cowboy2Adapter, http: other] ++ common)
Logger.configure(level: :warning)

if Code.ensure_loaded?(Phoenix.Token) do
  Application.put_env(:phoenix, :json_library, Jason)
  server = if cowboy, do: :plug_cowboy, else: :bandit
  for name <- [:phoenix, server], do: {:ok, _} = Application.ensure_all_started(name)
  for file <- ~w(strangers.exs pages.exs), do: Code.require_file(file, __DIR__)
else
  Code.require_file("../standin/load.exs", __DIR__)
  StandIn.load(for file <- ~w(strangers.exs pages.exs), do: Path.join(__DIR__, file))
end

Pages.start()
:ok = :application.load({:application, :table, mod: {Pages, []}})
:ok = Application.start(:table)
