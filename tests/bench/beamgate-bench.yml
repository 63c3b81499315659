# The gateway of the benchmarks. run.sh fills in @...@.
node:
  name: "beamgate_bench@127.0.0.1" # run.sh gives each its own
  cookie_file: "@DIR@/cookie"
  listen_address: 127.0.0.1
  call_way: @CALL_WAY@

listen:
  address: 127.0.0.1
  port: @PORT@

sockets:
  - path: /socket
    user_id_param: user_id
    channels:
      - topic: "api:*"
        event: api

  # For clients that show a Phoenix.Token: the secret is that of the tests.
  - path: /verified
    auth:
      - type: phoenix_token
        secret: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
        salt: user socket
        max_age_s: 1000000000
    channels: [{topic: "api:*", event: api}]

services:
  - service: bench_service
    nodes: [@NODES@]
    module: bench_service
    function: configs
    args: [@FUNCTIONS@]

log:
  level: warning

# The load generator is one address and one user that does what no client may.
limits:
  max_connections_per_address: 1000000
  max_connections_per_user: 1000000
  connects_per_s: 1000000
  connects_per_s_per_address: 1000000
  messages_per_s: 10000000
  bytes_per_s: 1000000000
  bytes_per_s_per_address: 1000000000
  joins_per_s: 1000000
requests:
  max_in_flight_per_client: 1000000
