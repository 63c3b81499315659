import Config

config :shop, :scopes,
  user: [default: true, module: Shop.Accounts.Scope, access_path: [:user, :id], schema_table: :users]

config :shop, ShopWeb.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  check_origin: false,
  url: [host: "localhost"],
  secret_key_base: String.duplicate("s", 64),
  pubsub_server: Shop.PubSub
import_config "scopes.exs"
