# Starts the endpoints of app.exs and pages.exs: on Phoenix if its packages are in the code path, and else on the stand-in.
# TABLE_PORTS has their ports. TABLE_DIR has refusal.txt and the certificates ca.crt, server.crt and server.key.
real = Code.ensure_loaded?(Phoenix.Token)
dir = System.fetch_env!("TABLE_DIR")
ports = "TABLE_PORTS" |> System.fetch_env!() |> String.split() |> Enum.map(&String.to_integer/1)
[plain, ssl, device, strict, pages, pages_redirect, pages_tls] = ports
cowboy = Code.ensure_loaded?(Plug.Cowboy)
local = [ip: {127, 0, 0, 1}]
server = [certfile: "#{dir}/server.crt", keyfile: "#{dir}/server.key"]
clients = [cacertfile: ~c"#{dir}/ca.crt", verify: :verify_peer, fail_if_no_peer_cert: true]
clients = if cowboy, do: clients, else: [thousand_island_options: [transport_options: clients]]
optional = &with({:fail_if_no_peer_cert, _} <- &1, do: {:fail_if_no_peer_cert, false})
limits = [max_fragmented_message_size: 100_000, max_inflate_ratio: 5, validate_text_frames: false]

common =
  [server: true, url: [host: "shop.test"], check_origin: true, pubsub_server: :table_pubsub] ++
    [secret_key_base: String.duplicate("table", 13), render_errors: [view: Table.ErrorView, accepts: ["html"]]] ++
    if(cowboy, do: [], else: [adapter: Bandit.PhoenixAdapter])

endpoints = [
  {Table.Endpoint, http: [port: plain] ++ local},
  {Table.SslEndpoint, http: [port: ssl] ++ local, force_ssl: [rewrite_on: [:x_forwarded_proto], host: "shop.test"]},
  {Table.DeviceEndpoint, https: [port: device] ++ local ++ server ++ clients},
  {Table.StrictEndpoint, http: [port: strict] ++ local ++ if(cowboy, do: [], else: [websocket_options: limits])},
  {Pages.Endpoint, http: [port: pages] ++ local},
  {Pages.SecureEndpoint,
   http: [port: pages_redirect] ++ local,
   https: [port: pages_tls] ++ local ++ server ++ Macro.prewalk(clients, optional),
   force_ssl: [host: "shop.test"]}
]

for {endpoint, config} <- endpoints, do: Application.put_env(:table, endpoint, config ++ common)
Logger.configure(level: :warning)

pubsub =
  if real do
    # The nodes of the tests have a Phoenix.PubSub of their own in the code path.
    Code.prepend_path(Application.app_dir(:phoenix_pubsub, "ebin"))
    Application.put_env(:phoenix, :json_library, Jason)

    for name <- [:phoenix, if(cowboy, do: :plug_cowboy, else: :bandit)],
        do: {:ok, _} = Application.ensure_all_started(name)

    for file <- ~w(app.exs strangers.exs pages.exs), do: Code.require_file(file, __DIR__)
    [{Phoenix.PubSub, name: :table_pubsub}]
  else
    Code.require_file("../standin/load.exs", __DIR__)
    StandIn.load(for file <- ~w(app.exs strangers.exs pages.exs), do: Path.join(__DIR__, file))
    StandIn.PubSub.start(:table_pubsub)
    []
  end

Pages.start()
{:ok, supervisor} = Supervisor.start_link(pubsub ++ Keyword.keys(endpoints), strategy: :one_for_one)
Process.unlink(supervisor)
