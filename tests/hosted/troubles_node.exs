# A node with the application of troubles.exs: on Phoenix if its packages are in the code path, and else on the stand-in.
Application.put_env(:trouble, Trouble.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  http: [ip: {127, 0, 0, 1}, port: 0],
  url: [host: "shop.test"],
  check_origin: false,
  pubsub_server: :trouble_pubsub,
  secret_key_base: String.duplicate("trouble", 10),
  live_view: [signing_salt: "troubles"],
  render_errors: [view: Trouble.ErrorView, accepts: ["html"]]
)

Logger.configure(level: :critical)

if Code.ensure_loaded?(Phoenix.Token) do
  # The nodes of the tests have a Phoenix.PubSub of their own in the code path.
  Code.prepend_path(Application.app_dir(:phoenix_pubsub, "ebin"))
  Application.put_env(:phoenix, :json_library, Jason)
  for name <- [:phoenix, :bandit], do: {:ok, _} = Application.ensure_all_started(name)
  Code.require_file("troubles.exs", __DIR__)
  {:ok, pubsub} = Supervisor.start_link([{Phoenix.PubSub, name: :trouble_pubsub}], strategy: :one_for_one)
  Process.unlink(pubsub)
else
  Code.require_file("standin/load.exs", __DIR__)
  StandIn.load(for file <- ~w(standin/telemetry.exs standin/router.exs troubles.exs), do: Path.join(__DIR__, file))
  StandIn.PubSub.start(:trouble_pubsub)
end

:ok = :application.load({:application, :trouble, mod: {Trouble.App, []}})
:ok = Application.start(:trouble)
