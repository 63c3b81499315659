# A node of tests/e2e/hosted/hosted_nodes.test.js: on Phoenix if its packages are in the code path, and else on the
# stand-in. Its endpoint gets `server: true` as a child option.
real = Code.ensure_loaded?(Phoenix.Token)
cowboy = Code.ensure_loaded?(Plug.Cowboy)
Logger.configure(level: :warning)

config = [http: [ip: {127, 0, 0, 1}, port: 0], url: [host: "pair.test"], pubsub_server: :pair_pubsub]
adapter = if cowboy, do: [], else: [adapter: Bandit.PhoenixAdapter]
Application.put_env(:pair, Pair.Endpoint, [secret_key_base: String.duplicate("pair", 16)] ++ adapter ++ config)

pubsub =
  if real do
    # The nodes of the tests have a Phoenix.PubSub of their own in the code path.
    Code.prepend_path(Application.app_dir(:phoenix_pubsub, "ebin"))
    Application.put_env(:phoenix, :json_library, Jason)

    for name <- [:phoenix, if(cowboy, do: :plug_cowboy, else: :bandit)],
        do: {:ok, _} = Application.ensure_all_started(name)

    Code.require_file("pair_app.exs", __DIR__)
    [{Phoenix.PubSub, name: :pair_pubsub}]
  else
    Code.require_file("standin/load.exs", __DIR__)
    StandIn.load([Path.join(__DIR__, "pair_app.exs")])
    StandIn.PubSub.start(:pair_pubsub)
    []
  end

{:ok, supervisor} = Supervisor.start_link(pubsub ++ [{Pair.Endpoint, server: true}], strategy: :one_for_one)
Process.unlink(supervisor)
