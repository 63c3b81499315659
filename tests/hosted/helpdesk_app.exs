# The application of helpdesk.exs.

defmodule Helpdesk.Endpoint do
  use Phoenix.Endpoint, otp_app: :helpdesk

  plug(Beamgate.Files)
  plug(:page)

  defp page(conn, _), do: Plug.Conn.send_resp(conn, 404, "Not Found")
end

# Only its configuration makes this look like an endpoint. It lacks the plug.
defmodule Helpdesk.AdminEndpoint do
end

defmodule Helpdesk.ErrorHTML do
  def render(template, _), do: template
end

defmodule Helpdesk.Application do
  use Application

  @impl true
  def start(_type, _arguments) do
    :ets.new(Helpdesk, [:named_table, :public])
    Supervisor.start_link([Helpdesk.Endpoint], strategy: :one_for_one)
  end
end
