# The gateway on which a release's probes are observed, with something in each of its tables.
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {port: @PORT@}
admin: {port: @ADMIN@}
sockets:
  - path: /api
    timeout_ms: 3600000
    user_id_param: user_id
    id: "users:{user_id}"
    channels:
      - {topic: "api:*", event: api}
      - {topic: "group:*", require_user: true, relay: {group: g, create: public}}
services:
  - {service: user_service, nodes: [svc@127.0.0.1], module: TestService.Supporter, function: get_config, args: [user_service]}
applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint}]
push: {snapshot_file: "@DIR@/pushed"}
rate_limiter:
  global_limits: [{key: user_id, max_requests: 100000, window_ms: 3600000}]
  api_limits: [{service: user_service, request_type: limited, key: user_id, max_requests: 100, window_ms: 3600000}]
http_api: {path: /http}
mcp: {path: /mcp, functions: [user_service/echo, user_service/add, user_service/stream, user_service/fail_*]}
console: {enabled: true}
control: {socket: "@DIR@/ctl.sock"}
