import Config

# `make bench ONLY=gen_api` runs this project as a release, and names the node to pull from.
if node = System.get_env("BENCH_SERVICE_NODE") do
  service = %{
    service: "bench_service",
    nodes: [String.to_atom(node)],
    module: :bench_service,
    function: :configs,
    args: [3]
  }

  config :phoenix_gen_api, :gen_api, service_configs: [service]
end

# `make bench ONLY=deploys` runs it as the gateway of deployed nodes, and as those nodes.
if System.get_env("DEPLOYED_GATEWAY") do
  service = %{service: "deployed", nodes: {Deployed, :nodes, []}, module: Deployed, function: :configs, args: []}
  config :phoenix_gen_api, :gen_api, service_configs: [service]
end

if port = System.get_env("DEPLOYED_PORT") do
  config :compatibility, Deployed.Endpoint,
    adapter: Bandit.PhoenixAdapter,
    http: [ip: {127, 0, 0, 1}, port: String.to_integer(port)],
    pubsub_server: Deployed.PubSub,
    server: true
end

# `make bench ONLY=overload` runs it as the gateway of a service with a pool, and as that service's nodes. Logging
# thousands of errors a second would take the cores from what is measured.
if System.get_env("POOLED_NODES") do
  service = %{service: "pooled", nodes: [:"pooled1@127.0.0.1"], module: Pooled, function: :configs, args: []}
  config :phoenix_gen_api, :gen_api, service_configs: [service]
  config :phoenix_gen_api, client_mode: is_nil(System.get_env("POOLED_GATEWAY"))
  config :logger, level: :none
end
