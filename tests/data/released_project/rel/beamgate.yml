# The gateway's configuration, for development, tests, types and the release.
# To check it: mix beamgate run --check --config rel/beamgate.yml -- true
listen:
  # Your platform's router. Remove `listen` if clients reach this port directly.
  trusted_proxies: [private]
  # On Fly.io, add client_address_header: Fly-Client-IP
sockets:
  - path: /api_socket
    auth: [{type: application}] # ShopWeb.APISocket names the caller.
    channels: [{topic: "api:*"}]
functions:
  # Twice Ecto's pool_size. Further calls wait here, so a burst does not overrun the pool.
  - {match: "*/*", max_running_per_node: 20}
services:
  # Every module with `use Beamgate.Service`.
  - {otp_app: shop, nodes: ["${BEAMGATE_NODE}"]}
