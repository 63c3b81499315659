defmodule Site.Endpoint do
  use Phoenix.Endpoint, otp_app: :site

  plug(:page)

  def url, do: "http://localhost:#{config(:url)[:port]}"
  defp page(conn, _), do: send_resp(conn, 200, "a page")
end

defmodule Site do
  use Application

  def start(_, _) do
    Code.require_file(System.fetch_env!("STAND_IN"))
    StandIn.PubSub.start(Site.PubSub)
    Supervisor.start_link([%{id: :endpoint, start: {Site, :start_endpoint, []}}], strategy: :one_for_one)
  end

  # The stand-in's endpoint has no listener of its own.
  def start_endpoint do
    {:ok, endpoint} = Phoenix.Endpoint.start_link(Site.Endpoint, [])
    http = Site.Endpoint.config(:http)
    island = [transport_module: ThousandIsland.Transports.TCP, transport_options: [ip: http[:ip]]]
    options = [plug: {Site.Endpoint, []}, port: http[:port], thousand_island_options: island]
    {:ok, _} = Supervisor.start_child(endpoint, {Bandit, options})
    IO.puts("the endpoint listens on port #{http[:port]}")
    {:ok, endpoint}
  end
end
