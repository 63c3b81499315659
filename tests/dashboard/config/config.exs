import Config

config :phoenix, :json_library, Jason
config :logger, level: :warning

config :watch, Watch.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  check_origin: false,
  pubsub_server: Watch.PubSub,
  secret_key_base: String.duplicate("only-for-tests-", 5),
  live_view: [signing_salt: "only-for-tests"]
