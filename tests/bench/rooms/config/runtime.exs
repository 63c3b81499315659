import Config

config :logger, level: :error

# A slow disk would hold up the tasks that insert jobs, and they end with their node.
config :rooms, Rooms.Repo,
  socket_dir: System.get_env("ROOMS_DATABASE"),
  username: "shop",
  database: "postgres",
  parameters: [synchronous_commit: "off"]

config :rooms, Rooms.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  http: [ip: {127, 0, 0, 1}, port: String.to_integer(System.fetch_env!("PORT"))],
  pubsub_server: Rooms.PubSub,
  server: true
