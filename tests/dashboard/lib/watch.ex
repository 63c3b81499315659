defmodule Watch.Router do
  use Phoenix.Router
  import Phoenix.LiveDashboard.Router

  pipeline :browser do
    plug :fetch_session
    plug :protect_from_forgery
  end

  scope "/" do
    pipe_through(:browser)

    live_dashboard("/dashboard",
      metrics: Watch,
      env_keys: ["WATCHED_SECRET"],
      allow_destructive_actions: true,
      additional_pages: [beamgate: Beamgate.Dashboard]
    )

    # As `mix phx.new` writes it.
    live_dashboard("/plain", metrics: Watch, live_session_name: :plain)
  end
end

defmodule Watch.Endpoint do
  use Phoenix.Endpoint, otp_app: :watch

  @session [store: :cookie, key: "_watch", signing_salt: "only-for-tests"]

  socket "/live", Phoenix.LiveView.Socket, websocket: [connect_info: [session: @session]]
  plug Phoenix.LiveDashboard.RequestLogger, param_key: "request_logger", cookie_key: "request_logger"
  plug Plug.Session, @session
  plug :no_icon
  plug Watch.Router

  defp no_icon(%{path_info: ["favicon.ico"]} = conn, _), do: conn |> send_resp(204, "") |> halt()
  defp no_icon(conn, _), do: conn
end

# With a module of this name, which most applications have, the dashboard offers its page Ecto Stats on every node.
defmodule Ecto.Adapters.SQL do
end

defmodule Watch do
  use Application

  def start(_type, _args) do
    http = [ip: {127, 0, 0, 1}, port: String.to_integer(System.fetch_env!("PORT"))]
    Supervisor.start_link([{Phoenix.PubSub, name: Watch.PubSub}, {Watch.Endpoint, http: http}], strategy: :one_for_one)
  end

  def metrics, do: [Telemetry.Metrics.summary("phoenix.endpoint.stop.duration")]
end
