import Config

config :logger, level: :error
config :rooms, Rooms.Repo, socket_dir: System.get_env("ROOMS_DATABASE"), username: "shop", database: "postgres"

config :rooms, Rooms.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  http: [ip: {127, 0, 0, 1}, port: String.to_integer(System.fetch_env!("PORT"))],
  pubsub_server: Rooms.PubSub,
  server: true
