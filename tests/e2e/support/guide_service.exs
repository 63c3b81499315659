# What the service gains in step 6 of docs/moving.md, besides the modules of guide_gateway.exs that move unchanged.

defmodule Users.Endpoint do
  use Phoenix.Endpoint, otp_app: :compatibility
  plug(Guide.Login)
end

defmodule Users.Rooms do
  def gateway_join("chat:" <> _, _payload, _client), do: {:ok, %{}}

  def gateway_join("room:" <> _, _payload, client),
    do: {:ok, %{user_id: client.user_id, role: Guide.Staff.role(client.user_id)}}

  def gateway_leave(topic, _reason, assigns), do: Users.Endpoint.broadcast(topic, "left", %{user: assigns.user_id})
end

defmodule Users.Web do
  def start(port, secret) do
    http = [ip: {127, 0, 0, 1}, port: port]
    settings = [adapter: Bandit.PhoenixAdapter, http: http, server: true, pubsub_server: Guide.PubSub]
    Application.put_env(:compatibility, Users.Endpoint, [secret_key_base: secret] ++ settings)
    Application.put_env(:phoenix_gen_api, :client_mode, true)
    {:ok, _} = Application.ensure_all_started(:compatibility)
    children = [{Phoenix.PubSub, name: Guide.PubSub}, Guide.Presence, Users.Endpoint]
    {:ok, pid} = Supervisor.start_link(children, strategy: :one_for_one)
    Process.unlink(pid)
  end

  def chat_configs, do: {:ok, for(config <- Guide.Chat.configs(), do: %{config | nodes: [node()]})}
end
