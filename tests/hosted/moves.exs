# A node of tests/e2e/support/moves_rig.js: on Phoenix if its packages are in the code path, and else on the stand-in.
# With the argument :cowboy in the persistent term :moves_server, Phoenix runs on Cowboy.
real = Code.ensure_loaded?(Phoenix.Token)
cowboy = :persistent_term.get(:moves_server, nil) == :cowboy or (real and not Code.ensure_loaded?(Bandit))
Logger.configure(level: :notice)

config = [http: [ip: {127, 0, 0, 1}, port: 0], url: [host: "moves.test"], pubsub_server: :moves_pubsub, server: true]
adapter = if cowboy, do: [], else: [adapter: Bandit.PhoenixAdapter]
Application.put_env(:moves, Moves.Endpoint, [secret_key_base: String.duplicate("move", 16)] ++ adapter ++ config)

if real do
  # The nodes of the tests have a Phoenix.PubSub of their own in the code path.
  Code.prepend_path(Application.app_dir(:phoenix_pubsub, "ebin"))
  Application.put_env(:phoenix, :json_library, Jason)

  for name <- [:phoenix, if(cowboy, do: :plug_cowboy, else: :bandit)],
      do: {:ok, _} = Application.ensure_all_started(name)

  Code.require_file("moves_app.exs", __DIR__)
else
  Code.eval_file("standin/load.exs", __DIR__)
  StandIn.load([Path.join(__DIR__, "moves_app.exs")])
  StandIn.PubSub.start(:moves_pubsub)
end

:ok = :application.load({:application, :moves, mod: {Moves.Application, []}})
:ok = Application.start(:moves)
