import Config

config :logger, level: :warning
config :phoenix, json_library: Jason, logger: false
if Code.ensure_loaded?(PhoenixGenApi), do: config(:phoenix_gen_api, client_mode: true)

# The queue's target is high, so that the pool lets busy clients wait, and refuses none.
config :blog, Blog.Repo,
  socket_dir: System.get_env("BLOG_DATABASE"),
  username: "shop",
  database: "postgres",
  queue_target: 10_000,
  log: false

port = String.to_integer(System.get_env("BLOG_PORT", "0"))

config :blog, Blog.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  http: [ip: {127, 0, 0, 1}, port: port],
  url: [host: "127.0.0.1", port: port],
  secret_key_base: String.duplicate("0123456789abcdef", 4),
  pubsub_server: Blog.PubSub,
  server: true
