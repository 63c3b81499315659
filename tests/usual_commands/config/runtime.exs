import Config

{:ok, ip} = :inet.parse_address(String.to_charlist(System.get_env("IP", "127.0.0.1")))

config :site, Site.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  http: [ip: ip, port: String.to_integer(System.get_env("PORT", "4000"))],
  url: [host: "localhost"],
  check_origin: false,
  pubsub_server: Site.PubSub
