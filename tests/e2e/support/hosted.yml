# A gateway whose clients have channels on the nodes app1 and app2. Functions share the socket: topics api:*.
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
    user_id_param: user
    check_origin: "false"
    channels:
      - topic: "api:*"
applications:
  - nodes: ["app1@127.0.0.1", "app2@127.0.0.1"]
    endpoint: App.Endpoint
    on_node_loss: keep
    rejoin_topics: ["room:feed*"]
limits: {connects_per_s_per_address: 10000, max_connections_per_address: 10000}
