# Sessions.Socket on the real Phoenix, with a signed cookie and CSRF tokens.

# The tests' own nodes have a stand-in for Phoenix.PubSub.
Code.prepend_path(Application.app_dir(:phoenix_pubsub, "ebin"))
Application.put_env(:phoenix, :json_library, Jason)
Code.require_file("session_socket.exs", __DIR__)

Application.put_env(:app, App.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  http: [ip: {127, 0, 0, 1}, port: 0],
  secret_key_base: String.duplicate("sessions", 8),
  pubsub_server: App.PubSub,
  check_origin: ["//shop.test"]
)

defmodule App.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :app

  @session [store: :cookie, key: "_app", signing_salt: "salt"]

  # No poll ends by itself during a test, so a logout cannot be noticed that way.
  socket("/session", Sessions.Socket,
    websocket: [connect_info: [session: @session]],
    longpoll: [connect_info: [session: @session], window_ms: 600_000]
  )

  def start, do: Supervisor.restart_child(App, __MODULE__)
  def stop, do: Supervisor.terminate_child(App, __MODULE__)

  @doc "Returns the cookie and the CSRF token of a page for this session."
  def log_in(token) do
    Plug.CSRFProtection.delete_csrf_token()

    conn =
      %{Plug.Test.conn(:get, "/") | secret_key_base: config(:secret_key_base)}
      |> Plug.Session.call(Plug.Session.init(@session))
      |> fetch_session()
      |> Plug.CSRFProtection.call(Plug.CSRFProtection.init([]))
      |> put_session(:user_token, Base.url_decode64!(token))

    csrf = Plug.CSRFProtection.get_csrf_token()
    "_app=#{send_resp(conn, 200, "").resp_cookies["_app"].value} #{csrf}"
  end
end

defmodule App do
  @moduledoc false

  def start(_type, _arguments),
    do: Supervisor.start_link([{Phoenix.PubSub, name: App.PubSub}, App.Endpoint], strategy: :one_for_one, name: App)
end

:ok = :application.load({:application, :app, mod: {App, []}, applications: [:phoenix, :bandit]})
{:ok, _} = Application.ensure_all_started(:app)
