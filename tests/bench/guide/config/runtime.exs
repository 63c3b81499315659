import Config

config :logger, level: :warning
config :phoenix, json_library: Jason, logger: false

# The queue's target is high, so that the pool lets busy clients wait, and refuses none.
#
# The VM hands a socket's used receive buffer to the next socket that reads. Postgrex would make its own 208 KB large,
# and many idle tabs on the own port would then keep one.
config :guide, Guide.Repo,
  socket_dir: System.get_env("GUIDE_DATABASE"),
  socket_options: [buffer: 9216],
  username: "shop",
  database: "postgres",
  queue_target: 10_000,
  log: false

config :guide, Guide.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  http: [
    ip: {127, 0, 0, 1},
    port: String.to_integer(System.get_env("GUIDE_PORT", "0")),
    thousand_island_options: [genserver_options: [hibernate_after: 5000]]
  ],
  pubsub_server: Guide.PubSub,
  live_view: [signing_salt: "0123456789abcdef"],
  secret_key_base: String.duplicate("0123456789abcdef", 4),
  server: true
