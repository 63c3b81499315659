import Config

config :logger, level: :none
config :phoenix_gen_api, client_mode: true

config :shop, Shop.Repo,
  socket_dir: System.get_env("SHOP_DATABASE"),
  username: "shop",
  database: "postgres",
  pool_size: 2
