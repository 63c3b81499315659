import Config

config :logger, level: :none
config :phoenix_gen_api, client_mode: true

config :shop, Shop.Repo,
  socket_dir: System.get_env("SHOP_DATABASE"),
  username: "shop",
  database: "postgres",
  pool_size: 2

config :shop, Shop.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  http: [ip: {127, 0, 0, 1}, port: String.to_integer(System.get_env("SHOP_PORT", "0"))],
  pubsub_server: Shop.PubSub,
  server: true
