# A Phoenix application for tests that must run without Phoenix: standin/app.exs on the stand-in of standin/load.exs.
# It needs Elixir 1.14 or later and no packages. It has no web server, so only a gateway reaches its sockets.
#   elixir --name app@127.0.0.1 -r tests/hosted/standin.exs --no-halt
# Nodes that are started with PEERS=name@host share their topics. Tests may change the configuration of App.Endpoint
# at run time, and these persistent terms: :more_sockets, :banned (users whom connect/3 refuses), :serializer.
Code.require_file("standin/load.exs", __DIR__)
StandIn.load([Path.join(__DIR__, "standin/app.exs")])

Application.put_env(:app, App.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  http: [],
  url: [host: "localhost"],
  check_origin: false,
  pubsub_server: App.PubSub
)

StandIn.PubSub.start(App.PubSub)
:ok = :application.load({:application, :app, mod: {App, []}})
:ok = Application.start(:app)
for peer <- String.split(System.get_env("PEERS", ""), ",", trim: true), do: Node.connect(String.to_atom(peer))
