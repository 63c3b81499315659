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
