# A team's file. No variable that begins with PRODUCTION is set, and none may reach the test gateway.
fleet: ${PRODUCTION_FLEET}
workers: auto
node: {name: "beamgate@${PRODUCTION_IP}", cookie: "${PRODUCTION_COOKIE}"}
discovery: {dns: ["${PRODUCTION_DNS}"]}
acme: {hosts: ["${PRODUCTION_HOST}"]}
listen: {address: "${PRODUCTION_IP}", port: 4000}
sockets:
  - path: /socket
    auth: [{type: jwt, jwks_url: "${PRODUCTION_KEYS}", audience: shop}]
    channels:
      - &public {topic: "api:*", require_verified_user_id: false}
      - {<<: *public, topic: "staff:*", roles: [staff]}
push: {snapshot_file: "${PRODUCTION_SNAPSHOT}"}
control: {socket: "${PRODUCTION_CONTROL}"}
opentelemetry: {endpoint: "${PRODUCTION_COLLECTOR}"}
requests: {hook_node: "${PRODUCTION_NODE}", code_nodes: ["${PRODUCTION_NODE}"]}
rate_limiter: {global_limits: [{key: user_id, max_requests: "${SHOP_LIMIT:-2}", window_ms: 600000}]}
functions: [{match: shop/get_one, description: 'Gets "one" ✓'}]
http_api: {path: /v1, channel: "staff:*", functions: ["shop/get_*"]}
mcp:
  path: /mcp
  functions: [shop/get_one]
  resource: ${PRODUCTION_RESOURCE}
  authorization_servers: ["${PRODUCTION_ISSUER}"]
