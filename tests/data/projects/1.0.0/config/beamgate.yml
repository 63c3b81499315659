# The gateway's configuration, for development, tests, types and the release.
defaults: 1.0
listen:
  # Your platform's router. Remove `listen` if clients reach this port directly.
  trusted_proxies: [private]
sockets:
  - path: /api_socket
    auth: [{type: application}] # ShopWeb.APISocket names the caller.
    channels: [{topic: "api:*"}]
services:
  - {service: "info", module: Shop.Info, function: get_config, nodes: ["${BEAMGATE_NODE}"]}
  - {service: "blog", module: Shop.Blog, function: get_config, nodes: ["${BEAMGATE_NODE}"]}
  - {service: "unscoped", module: Shop.Unscoped, function: get_config, nodes: ["${BEAMGATE_NODE}"]}
