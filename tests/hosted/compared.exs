# An application on the real Phoenix, whose own port is the control for a gateway in front of it. It listens on OWN_PORT.

# The tests' own nodes have a stand-in for Phoenix.PubSub.
Code.prepend_path(Application.app_dir(:phoenix_pubsub, "ebin"))
Application.put_env(:phoenix, :json_library, Jason)

Application.put_env(:compared, Compared.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: true,
  http: [ip: {127, 0, 0, 1}, port: String.to_integer(System.fetch_env!("OWN_PORT"))],
  secret_key_base: String.duplicate("compared", 8),
  pubsub_server: Compared.PubSub,
  check_origin: false
)

defmodule Compared.Auth do
  @moduledoc "The connect function of the gateway and of the socket. The token says how the database behaves."

  def check("valid"), do: {:ok, %{user_id: "ann"}}
  def check("raises"), do: raise("the database is down")
  def check("slow"), do: Task.await(Task.async(fn -> Process.sleep(7000) end))
  def check("away"), do: :erpc.call(:"away@127.0.0.1", __MODULE__, :check, ["valid"])
  def check(_token), do: :error

  def connect(params, _info), do: check(params["token"])
end

defmodule Compared.Channel do
  @moduledoc false
  use Phoenix.Channel

  def join(_topic, _payload, socket), do: {:ok, socket}

  def handle_in("where", _payload, socket), do: {:reply, {:ok, %{node: node()}}, socket}
  def handle_in("bin", payload, socket), do: {:reply, {:ok, payload}, socket}

  def handle_in("push", payload, socket) do
    push(socket, "pushed", payload)
    {:noreply, socket}
  end

  def handle_in("shout", payload, socket) do
    broadcast!(socket, "shout", payload)
    {:noreply, socket}
  end
end

defmodule Compared.Socket do
  @moduledoc false
  use Phoenix.Socket

  channel("room:*", Compared.Channel)

  def connect(params, socket, _info) do
    with {:ok, _user} <- Compared.Auth.check(params["token"] || "valid"), do: {:ok, socket}
  end

  def id(_socket), do: nil
end

defmodule Compared.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :compared

  socket("/socket", Compared.Socket, websocket: true, longpoll: true)
end

defmodule Compared do
  @moduledoc false

  def start(_type, _arguments),
    do: Supervisor.start_link([{Phoenix.PubSub, name: Compared.PubSub}, Compared.Endpoint], strategy: :one_for_one)
end

:ok = :application.load({:application, :compared, mod: {Compared, []}, applications: [:phoenix, :bandit]})
{:ok, _} = Application.ensure_all_started(:compared)
