# The gateway of the end-to-end tests. @...@ is filled in by harness.js. As in the recordings: the socket /socket takes
# the user from the connect parameter user_id, and the channel event is "api". Many tests run calls side by side on one
# channel, so it keeps no order; functions/order.test.js has the default.
node:
  name: "@NAME@"
  cookie_file: "@COOKIE_FILE@"
  listen_address: 127.0.0.1
  reconnect_min_ms: 100
  reconnect_max_ms: 500

listen:
  address: 127.0.0.1
  port: @PORT@

sockets:
  - path: /socket
    user_id_param: user_id
    channels:
      - topic: "api:*"
        in_order: false
        event: api

services:
  - service: user_service
    nodes: ["svc@127.0.0.1"]
    module: TestService.Supporter
    function: get_config
    args: [user_service]
    version_module: TestService.Supporter
    version_function: get_config_version

pull:
  interval_ms: 1000
  timeout_ms: 5000

console:
  enabled: true

log:
  level: info
