# beamgate.yml: example configuration and manual.
#
# Every option is listed with its default, unless the comment says otherwise. Options that are commented out have no
# default. Required are node.name (here or as --name), listen.port, and sockets or applications.
#
# Check a file:  beamgate --check FILE
# Times end in _ms or _s, sizes in _bytes. Unknown or repeated keys are errors.

# --- the node in the cluster ----------------------------------------------------------------------------------------
node:
  # Name in the cluster, as name@host. Other nodes must be able to reach this machine by that host: an IP address or a
  # full host name if they run with -name, a short host name if they run with -sname. --name overrides it.
  name: beamgate@127.0.0.1

  # File with the cluster's cookie, readable only by this user (chmod 600) or its group (chmod 640). On a machine with
  # Erlang nodes it is ~/.erlang.cookie. Precedence: --cookie-file, BEAMGATE_COOKIE in the environment, cookie_file, cookie.
  cookie_file: /etc/beamgate/cookie

  # The cookie itself, instead of cookie_file. Then protect this file like a password.
  # cookie: change-me

  # IP address on which to accept other nodes. Default: all addresses.
  # listen_address: 127.0.0.1

  # Port for other nodes. 0 uses any free port, which epmd tells the others. Set it if there is a firewall.
  listen_port: 0

  # Register with epmd, the Erlang port mapper (port 4369 or ERL_EPMD_PORT), and find other nodes there. While epmd is
  # down, the gateway keeps trying.
  epmd: true

  # Seconds between signs of life on a silent connection: a quarter of the other nodes' net_ticktime (default 60). A node
  # that is silent for four of them counts as down.
  tick_interval_s: 15

  # Seconds for a new connection to identify itself, like net_kernel's net_setuptime.
  handshake_timeout_s: 7

  # First and longest pause before reconnecting to a lost node. The pause doubles each time, with some randomness.
  reconnect_min_ms: 100
  reconnect_max_ms: 10000

  # Largest message from another node; a function's result is one message. A larger one is skipped, and its request fails.
  max_packet_bytes: 67108864

  # Unsent bytes for one node. Above it, requests to that node fail at once.
  max_output_bytes: 67108864

  # Connections from nodes that have not proved the cookie. Beyond it, the oldest one that has not said its name is dropped.
  max_pending: 256

  # Other gateways. They find each other through the nodes that they share; name here only those that share none, and,
  # with their ports, all of them if epmd is false.
  # gateways: [beamgate@10.0.0.2]

  # How functions are called. erpc: as PhoenixGenApi does; processes that are linked to a call end with it. rex: cheaper, but
  # linked processes stay, and all calls wait for the node's one rpc server. spawn: like erpc, and a timeout or a client that
  # leaves kills the function.
  call_way: erpc

  # TLS between nodes, if the cluster runs with -proto_dist inet_tls. PEM files: this node's certificate with its chain, its
  # key without a pass phrase, and the authorities that sign the other nodes' certificates. Read again at every reload.
  # tls_certificate: /etc/beamgate/node.pem
  # tls_key: /etc/beamgate/node-key.pem
  # tls_ca: /etc/beamgate/cluster-ca.pem

  # Oldest TLS version to accept: "1.2" or "1.3".
  tls_min_version: "1.2"

  # The certificate of a node to which we connect must match the host in its name.
  tls_check_host: true

  # Nodes that connect to us must present a certificate.
  tls_require_certificate: true

# --- where clients connect ------------------------------------------------------------------------------------------
listen:
  # IP address for clients. 0.0.0.0 is every IPv4 address, :: every address.
  address: 127.0.0.1

  # Required. 0 uses any free port; the log's start line shows it.
  port: 4000

  # Host name of the web pages that may connect (see check_origin). Default: the request's Host header, which a malicious
  # page can control. Set it on the open internet.
  # host: gw.example.com

  # Time for a client to send its request head, including the TLS handshake.
  handshake_timeout_ms: 10000

  # Clients that have not done so yet. Beyond it, the one that has taken longest is dropped.
  max_pending: 4096

  # Size and number of headers of a request. Larger requests get 431.
  max_head_bytes: 16384
  max_headers: 100

  # TLS for clients (wss://, https://). PEM files: the certificate with its chain, and its key without a pass phrase. To renew
  # them, replace the files and reload.
  # tls_certificate: /etc/beamgate/fullchain.pem
  # tls_key: /etc/beamgate/privkey.pem

  # Oldest TLS version to accept: "1.2" or "1.3".
  tls_min_version: "1.2"

  # Accept only clients with a certificate signed by one of these authorities.
  # tls_client_ca: /etc/beamgate/clients-ca.pem

  # Your proxies, by address or range. The gateway takes the client's address from their X-Forwarded-For, and the page's scheme
  # from X-Forwarded-Proto. docs/proxies.md has examples for nginx and haproxy.
  # trusted_proxies: [10.0.0.0/8, "2001:db8::/32", 192.0.2.1]

  # true: only trusted proxies may use this port, and each connection begins with a PROXY protocol header (version 1 or 2).
  proxy_protocol: false

# Up to 8 more ports. Each may have address, port, proxy_protocol, tls_certificate, tls_key, tls_min_version and
# tls_client_ca. The other settings of listen apply to all ports.
# listeners:
#   - address: 0.0.0.0
#     port: 443
#     tls_certificate: /etc/beamgate/fullchain.pem
#     tls_key: /etc/beamgate/privkey.pem

# Phoenix sockets with functions of your services.
sockets:
    # Required. Clients connect with `new Socket("ws://HOST:PORT/socket")`, which adds /websocket.
  - path: /socket

    # Connect parameter with the user, as in `new Socket(url, {params: {user_id: "42"}})`. Clients can claim to be anybody, so
    # use it only behind something that verifies it. Default: sockets have no user.
    user_id_param: user_id

    # Authentication, instead of user_id_param: methods to try in order. See docs/configuration.md, Authentication.
    # auth:
    #     # phoenix_token: made with Phoenix.Token.sign(endpoint, salt, data)    phoenix_encrypted: with Phoenix.Token.encrypt
    #     # jwt: a JSON Web Token    remote: a function of a service decides    param: a connect parameter    none: anybody
    #   - type: phoenix_token
    #     # File with the application's secret_key_base, readable only by this user; or the text itself as secret: "...".
    #     secret_file: /etc/beamgate/secret_key_base
    #     salt: user socket
    #     # Only if the application gives these options to Phoenix.Token.
    #     key_digest: sha256
    #     key_iterations: 1000
    #     key_length: 32
    #     # Connect parameter with the token. It may also come as `Authorization: Bearer`, or as authToken of phoenix.js.
    #     param: token
    #     # Maximum age of a token. 0: whatever the token says.
    #     max_age_s: 0
    #     # Where the token's data has the user, the roles and the device. Default: the data is the user.
    #     user_id_path: user.id
    #     roles_path: roles
    #     device_id_path: device
    #   - type: jwt
    #     # Keys: a key set, read again when it changes; or a PEM file; or secret_file for HS256 and its kin.
    #     jwks_file: /etc/beamgate/jwks.json
    #     # key_file: /etc/beamgate/jwt.pem
    #     # algorithm: ES256
    #     # Required values of iss and aud. Default: any.
    #     issuer: https://id.example.com
    #     audience: my-gateway
    #     # Allowed difference between the clocks.
    #     leeway_s: 0
    #   - type: remote
    #     # connect(params, connect_info) returns {:ok, assigns}, :error or {:error, reason}. It runs on one of the nodes.
    #     module: MyApp.Auth
    #     function: connect
    #     nodes: [my_service@127.0.0.1]
    #     timeout_ms: 5000
    #     # How long a yes is remembered for the same parameters and token. 0: every client is asked about.
    #     cache_ms: 0

    # Responses for {:error, reason} of the connect function. Default: 403 without a body.
    # refusals:
    #   - reason: rate_limit
    #     status: 429
    #     body: Too many requests

    # Name of all sockets of a user, by which they can be closed.
    # id: "users_socket:{user_id}"

    # Which web pages may connect, by the Origin that browsers send. Other programs send none and always pass.
    #   true: pages of listen.host, or those in origins    conn: pages with the scheme, host and port of the request
    #   remote: origin_function decides    false: all pages
    check_origin: true

    # With check_origin true: the allowed origins.
    # origins: ["//example.com", "https://example.com:888", "//*.example.com"]

    # With check_origin remote: origin_allowed?(uri, ...origin_args) returns true or false. It runs on one of the nodes.
    # origin_module: MyApp.Auth
    # origin_function: origin_allowed?
    # origin_args: [:my_app]
    # origin_nodes: [my_service@127.0.0.1]
    origin_timeout_ms: 5000
    # How long a yes is remembered for an Origin.
    origin_cache_ms: 0

    # A socket that is silent for so long is closed. phoenix.js sends a heartbeat every 30 s.
    timeout_ms: 60000

    # Long polling, for clients whose WebSocket does not get through, and how long a request of theirs waits for messages.
    long_poll: true
    long_poll_ms: 10000

    # Topics that one socket may have joined. Further joins are refused.
    max_channels: 100

    # A longer message closes the socket with 1009.
    max_frame_bytes: 10000000

    # Joins of longer topics are refused.
    max_topic_bytes: 1024

    # Topics that clients may join, at least one. The first match counts.
    channels:
        # Required. A topic, or a prefix that ends in *. With {user_id} users can only join their own: "user:{user_id}".
      - topic: "api:*"

        # Event name of requests and results.
        event: phoenix_gen_api

        # Replace user_id in requests by the socket's user.
        override_user_id: true

        # Requests on a socket without a user get "Authentication required".
        require_verified_user_id: true

        # A sync call waits for the earlier ones of its channel, as with PhoenixGenApi. Default: false, they run at the same time.
        in_order: true

        # Only sockets with a user may join; only users with one of these roles.
        require_user: false
        # roles: [admin]

        # A function that decides about joins: join(topic, payload, socket) returns {:ok, assigns}, {:ok, reply, assigns} or
        # {:error, reason}. It runs on one of the nodes.
        # join_module: MyApp.Auth
        # join_function: join
        # join_nodes: [my_service@127.0.0.1]
        # join_timeout_ms: 5000

        # Clients get what the application broadcasts on these topics. Default: false. Needs pubsub, below.
        # broadcasts: true

        # Messages that each topic keeps for clients that lost their connection, and for how long. Default: none.
        # history:
        #   size: 100
        #   ttl_s: 300
        #   last_only: false

        # Clients that join a topic also join this relay group. Default: none. {topic_rest} is the part of the topic that * stands for.
        # relay:
        #   group: "{topic_rest}"
        #   # Create the group if it does not exist, as public, private or strict_private. Default: refuse the join.
        #   create: public

# --- where functions come from --------------------------------------------------------------------------------------
# Services whose functions the gateway pulls. Default: none. This entry is for the demo service.
services:
    # Required: the name that clients send as `service`.
  - service: demo

    # Required: the service's nodes. The gateway stays connected to them. Without epmd add the port: name@host:9100.
    nodes: [demo_service@127.0.0.1]

    # Required: the function that returns {ok, [FunConfig]}. Write modules as in Elixir; :my_mod is an Erlang module.
    module: DemoService.Supporter
    function: get_config

    # Its arguments. ":name" is an atom, "::name" the text ":name", "5" a text, 5 a number. Default: [].
    args: [demo]

    # A function that is called before each pull. If it returns the same as before, nothing is pulled. Optional.
    version_module: DemoService.Supporter
    version_function: get_config_version
    version_args: []

    # true: /ready answers 503 after a start until this service is loaded. false: until any service is.
    required: false

pull:
  # Time for one call of a pull.
  timeout_ms: 5000
  # Time between two pulls. A node that comes up is pulled at once.
  interval_ms: 30000

# Functions that services push, with ConfigPusher of the Elixir library.
push:
  # File with a token that pushes must present, readable only by this user. Services set the same text as
  # `config :phoenix_gen_api, push_token: "..."`. Precedence: BEAMGATE_PUSH_TOKEN in the environment, token_file, token. Default: no
  # token is needed.
  # token_file: /etc/beamgate/push_token

  # The token itself, instead of token_file. Then protect this file like a password.
  # token: change-me

  # Services that can be pushed. Further ones are refused.
  max_services: 1000

  # File that keeps pushed functions across restarts. Default: they are gone until they are pushed again.
  # snapshot_file: /var/lib/beamgate/pushed

  # Who may push what. `*` matches any characters. Both the pushing node and the nodes in its PushConfig must match. Default: any
  # node may push any service.
  # allow:
  #   - service: chat
  #     nodes: ["chat*@10.0.0.5", chat@10.0.0.6]

# Phoenix applications whose channels, Presence and LiveViews run on their own nodes while their clients are connected here. Sockets, paths
# and limits are learned from the nodes. docs/phoenix.md shows what to change in the web server.
# applications:
  # Required: the nodes. With node.epmd false each needs its port, as in name@host:9100.
  # - nodes: [myapp1@10.0.0.5, myapp2@10.0.0.6]
    # The endpoint. Default: the only one that runs there.
    # endpoint: MyAppWeb.Endpoint
    # Paths of the sockets to serve, as the endpoint has them. Default: all.
    # paths: [/socket, /live]
    # When a node is lost: how many of its clients are told per second. They join again on other nodes.
    # rejoin_rate: 1000
    # Topics that beamgate joins again for its clients when a node is lost, so that they notice nothing. Only for channels whose state comes
    # from the join's payload alone, such as feeds and tickers.
    # rejoin_topics: ["ticker:*"]
    # Memory for one client's socket: its assigns and the client's request. A client that needs more is refused.
    # max_socket_bytes: 65536
    # Where a client's transport process (socket.transport_pid) runs: gateway or node. Set node if the application calls Process.info or
    # :erlang.garbage_collect with it, as Absinthe's gc_interval does. It costs the node 3 KB for each client. Default: gateway.
    # transport: node
    # Serve sockets whose module defines init, handle_in, handle_info or terminate itself, although these functions do not run.
    # ignore_callbacks: false

# What services send to many clients: broadcasts on topics, and "disconnect" to the id of sockets. The gateway joins the
# application's Phoenix.PubSub as a member.
pubsub:
  # The names, as in {Phoenix.PubSub, name: MyApp.PubSub}. Default: none.
  # names: [MyApp.PubSub]

  # Nodes where it runs, if it runs on no node of a service. The others are found through them.
  # nodes: [web@10.0.0.10]

  # A broadcast whose payload is larger does not reach clients.
  max_broadcast_bytes: 262144

  # No longer needed: the gateway learns the size of the pool from the nodes.
  pool_size: 1

# Relay groups: a message to a group goes to all its members. The limits hold for all gateways together.
relay_groups:
  # strict: only an admin may delete a group, and no process of another node may join one.
  trust_mode: legacy

  # Groups, and members of all groups together.
  max_groups: 100000
  max_members: 1000000

  # Members of one group, bytes of one message, connections that it may go to. 0: no limit.
  max_group_size: 0
  max_message_bytes: 0
  max_recipients: 0

  # Delete a group when its last member leaves.
  delete_empty: false

  # The service and the functions by which clients use groups. Default: relay_msg, leave_group and group_info. Others: create_group,
  # delete_group, join_group, accept_member, mute_member, unmute_member.
  service: relay
  # client_functions: [relay_msg, leave_group, group_info, join_group]

# Show clients who is in a topic, together with those of Phoenix.Presence. Default: off.
# presence:
#   # Required: the application's Presence module, and its pubsub_server.
#   - module: MyAppWeb.Presence
#     pubsub: MyApp.PubSub
#     # Required: topics, written as for channels.
#     topics: ["room:*"]
#     # What identifies a client: {user_id} or {device_id}.
#     key: "{user_id}"
#     # What others see of a client. Default: nothing.
#     meta: {device: "{device_id}", online_at: "{joined_at}"}
#     # Call the module's fetch/2 and show what it adds.
#     fetch: false

# security:
  # Modules and functions that FunConfigs may name, also for hooks and callbacks. Default: all except those that could take over a
  # node. os, file, code, erlang, net, rpc, global and inet are never allowed.
  # mfa_allowlist: [MyApp.Users, "MyApp.Chat:send", ":my_mod"]

  # What other nodes may change: change_detail_error, update_rate_limit_config, push_config, enable_tracing, disable_tracing, relay. Default:
  # nothing; they get {error, admin_action_denied}.
  # admin_actions: [enable_tracing, disable_tracing]

# --- requests -------------------------------------------------------------------------------------------------------
# "Unavailable" below means the answer "Service temporarily unavailable" with can_retry.
requests:
  # Requests that wait for their answer, of all clients; one client alone may have half of them. Further ones are unavailable.
  max_in_flight: 100000

  # The same for one client: a user with all sockets, or a socket without a user. It protects your services from a single
  # client.
  max_in_flight_per_client: 1000

  # Memory of all waiting requests. Further ones are unavailable.
  max_kept_bytes: 268435456

  # Size of a request's payload as an Erlang term. A larger one gets an error.
  max_payload_bytes: 1000000

  # Size of a result as JSON. A larger one is an error for its client and a line in the log.
  max_result_bytes: 67108864

  # Nesting depth of a message, and keys of one object. Beyond it the socket is closed.
  max_depth: 64
  max_keys: 10000

  # Functions of type async, stream and none: how many run at a time, how many wait, and for how long. Further ones are unavailable.
  async_limit: 1000
  async_queue: 10000
  queue_timeout_ms: 10000

  # After so many time-outs in a row the gateway asks the node whether it still answers. If not, it uses other nodes, and asks again
  # after each cooldown. 1000000 practically switches this off.
  breaker_threshold: 5
  breaker_cooldown_ms: 5000

  # How long to remember the answer if a FunConfig has {Module, Function, Args} for its nodes.
  nodes_cache_ms: 7000

  # Values of choose_node_mode {sticky, KEY} that keep their node when nodes come or go. One client has at most half of them.
  max_sticky: 100000

  # If the producer of a stream ends without a last message, how long to wait for another one. If it crashes, the stream ends at once.
  stream_grace_ms: 5000

  # Pieces of one stream that wait for its first call or for its client; beyond that the stream ends with an error. 0: as much as
  # max_result_bytes.
  max_stream_backlog_bytes: 0

  # Node on which before_execute and after_execute run. While it is down, functions with a before hook are refused. Default: the node
  # of the call.
  # hook_node: hooks@127.0.0.1

  # Apply a FunConfig's retry also when the function returned {error, Reason}, as the Elixir library does. It always applies when the
  # function raised, timed out or could not be reached.
  retry_on_error: false

  # Tell clients the reason of an internal error. For development only.
  detail_error: false

  # Pass {error, Reason} with a text or an atom on to the client, instead of "Internal Server Error".
  pass_error_reason: false

  # Call the next node when a function raised, timed out or lost its node, as the Elixir library does. It may then run more than once,
  # and a request that crashes its node can crash all of them. false: use the next node only if nothing has run.
  fallback_on_exit: false

  # Limits for arguments whose FunConfig sets none: bytes of a text, items of a list, keys of a map.
  string_max_bytes: 3000
  list_max_items: 1000
  map_max_items: 1000

# --- rate limits ----------------------------------------------------------------------------------------------------
# How often clients may call functions: max_requests in any window of window_ms for each value of a key. Further requests get "Rate
# limit exceeded. Please retry after N seconds." Each gateway counts for itself.
rate_limiter:
  enabled: true

  # Memory for counters, about 100 bytes per value. If it is full, fail_open decides about new values. true: serve them and forget the
  # oldest ones. false: refuse them with "Rate limit service unavailable".
  max_bytes: 67108864
  fail_open: true

  # Time between two searches for expired counters.
  cleanup_interval_ms: 60000

  # Limits for all functions together. Default: none. Keys: user_id (of the socket), device_id (of the request), ip_address, or args.NAME
  # for an argument. Requests without that value are not limited.
  # global_limits:
  #     # Required: key, max_requests (0 refuses everything), window_ms (up to a week).
  #   - key: user_id
  #     max_requests: 2000
  #     window_ms: 60000
  #     # true: only count and log. Default: false.
  #     dry_run: true

  # Limits for one function. Default: none.
  # api_limits:
  #   - {service: demo, request_type: get_user, key: user_id, max_requests: 10, window_ms: 1000}

# --- limits ---------------------------------------------------------------------------------------------------------
limits:
  # Clients at a time. Further ones get 503. Each needs a file descriptor: see LimitNOFILE in the systemd unit.
  max_connections: 50000

  # The same for one address (IPv6: one /64) and for one user. Further ones get 429.
  max_connections_per_address: 1000
  max_connections_per_user: 100

  # New connections a second, in all and from one address. Beyond the first, clients wait; beyond the second, they get 429.
  connects_per_s: 5000
  connects_per_s_per_address: 100

  # What one client may send in a second. A client that sends more is slowed down, and closed with 1008 if it stays above the rate for
  # flood_ms.
  messages_per_s: 500
  bytes_per_s: 4194304
  flood_ms: 10000

  # The same for all clients of one address together. They are only slowed down.
  bytes_per_s_per_address: 16777216

  # Time for a client to send one message. Then its socket is closed with 1008.
  message_timeout_ms: 60000

  # Joins of one client in a second. Further ones are refused.
  joins_per_s: 100

  # Limits that only count and log, by the names of their options. See docs/operations.md.
  # dry_run: [max_connections_per_address, messages_per_s]

  # Unsent bytes for one client. Above it the client is closed.
  max_buffered_bytes: 8388608

  # Time for a client to read 64 KiB. A slower one is closed.
  max_unread_ms: 30000

  # Memory for the histories of all topics. When it is full, the topic that was unused for longest loses its history.
  max_history_bytes: 67108864

  # Memory for all presences, about 500 bytes each. When it is full, further ones are not shown.
  max_presence_bytes: 67108864

  # Functions that the gateway knows. Further ones are refused and logged.
  max_functions: 100000

  # Channels and streams at a time. Above it joins are refused.
  max_processes: 1000000

# A page at / for trying functions. Do not enable it on the open internet.
console:
  # Default: false.
  enabled: true
  # phoenix.js for that page. Default: the built-in one.
  # phoenix_js: /usr/share/javascript/phoenix/phoenix.min.js

# --- the port for operators -----------------------------------------------------------------------------------------
admin:
  # Serves /metrics for Prometheus, /health, /ready and the console, on a port that clients need not reach. Default: port 0, which is off.
  address: 127.0.0.1
  port: 9568
  # File with a token that readers must send (Authorization: Bearer TOKEN; a browser asks for it as a password).
  # token_file: /etc/beamgate/admin_token

# Distributed traces: see docs/operations.md.
opentelemetry:
  # A collector that takes OTLP over HTTP. Default: none.
  # endpoint: http://127.0.0.1:4318
  service_name: beamgate
  # More about this gateway for all its traces. Default: none.
  # resource_attributes: deployment.environment=production,region=eu
  # Start a trace for one in so many requests that belong to none. 0: never.
  one_in: 0
  # Traced requests per second at most, whatever clients ask for.
  max_per_s: 100

log:
  # debug, info, warning or error. --log-level overrides it.
  level: info
  # logfmt or json.
  format: logfmt
  # Log requests that take at least this long, a few of each function. 0: none.
  slow_ms: 0
  # Log every request and every client that comes or goes.
  access: false

# What happens on SIGTERM: see docs/operations.md, Stop.
drain:
  # Time between the first 503 of /ready and closing the first client. Behind a load balancer: as long as it needs to notice, plus a
  # second.
  delay_ms: 0
  # Clients to close at a time, and the pause between two batches.
  batch: 200
  interval_ms: 100
  # Time for requests to be answered and clients to be closed. The rest is dropped.
  timeout_ms: 25000

# --- the command line -----------------------------------------------------------------------------------------------
control:
  # Unix socket for `beamgate ctl`, for this user and root only. Default: ctl.sock in systemd's RuntimeDirectory (/run/beamgate);
  # without systemd: none.
  # socket: /run/beamgate/ctl.sock

  # A group whose members may look, but change nothing. The gateway's user must be in it too. Default: none.
  # group: adm

  # Commands at a time.
  max_clients: 8
