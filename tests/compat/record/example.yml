# A configuration to start from. The manual's configuration.md lists every option with its default.
# Check your changes with: beamgate --check FILE
# A value can come from the environment: write ${NAME} or ${NAME:-default}.

node:
  # The gateway's name in the cluster. Other nodes must be able to reach the host.
  name: beamgate@127.0.0.1
  # The file with the cluster's cookie. Only the gateway's user or group should be able to read it.
  cookie_file: /etc/beamgate/cookie

listen:
  # Use "::" to accept clients from other machines. Change auth below before you do.
  address: 127.0.0.1
  port: 4000
  # Turn this off if a response can hold both a secret and text that an attacker chooses.
  gzip: true
  # tls_certificate: /etc/beamgate/fullchain.pem
  # tls_key: /etc/beamgate/privkey.pem

sockets:
  - path: /socket
    # This trusts whatever user a client claims to be. In production, replace it with a token.
    auth: [{type: param, param: user_id}]
    # auth:
    #   - type: phoenix_token
    #     secret: ${SECRET_KEY_BASE}
    #     salt: user socket
    channels:
      - topic: "api:*"
        # The sync calls of a channel run in the order in which they were sent, as with PhoenixGenApi.
        in_order: true

# The gateway pulls FunConfigs from these services. Replace this example with your own.
services:
  - service: demo
    nodes: [demo_service@127.0.0.1]
    module: DemoService.Supporter
    function: get_config
    args: [demo]

requests:
  # Functions with request_info are told these facts about their caller, and these claims of the token.
  request_info: [roles, assigns, ip_address]
  # claims: [tenant]

push:
  # Keeps the functions that services have pushed across restarts.
  # snapshot_file: /var/lib/beamgate/pushed

# Offers the same functions as POST /api/SERVICE/FUNCTION.
# http_api:
#   path: /api
#   openapi: {public: true, title: My API}

# Read-only functions answer GET too.
# functions:
#   - {match: "my_service/get_*", read_only: true}

# Offers the listed functions to AI assistants, as MCP tools.
# mcp:
#   path: /mcp
#   functions: ["my_service/get_*"]

# The gateway can also be the front of a Phoenix application, for its sockets and its pages.
# applications:
#   - nodes: [my_app@127.0.0.1]
#     endpoint: MyAppWeb.Endpoint
#     pages: true
#     # Immutable assets are kept in memory. Plugs before Plug.Static do not see a hit.
#     asset_cache: true

# The admin port serves /metrics and a console for calling functions. Set token_file before you use another address.
admin:
  address: 127.0.0.1
  port: 9568

log:
  level: info
