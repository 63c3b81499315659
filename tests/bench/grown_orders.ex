defmodule Orders do
  @moduledoc "A known error with many details, and a stream of paced tokens, for `make bench ONLY=grown`."
  use Beamgate.Service, name: "orders"

  @type row :: %{line: pos_integer, sku: String.t(), reason: String.t()}

  @spec check() :: :ok | {:error, {:failed_precondition, String.t(), %{rows: [row]}}}
  @expose allow: :any_authenticated
  def check do
    rows = for line <- 1..100, do: %{line: line, sku: "item-#{line}", reason: "is out of stock"}
    {:error, {:failed_precondition, "The order cannot be placed", %{rows: rows}}}
  end

  @spec advise() :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def advise, do: Stream.interval(20) |> Stream.take(100) |> Stream.map(&"token #{&1 + 1}")
end

defmodule Orders.Channel do
  @moduledoc "The control."
  use Phoenix.Channel, log_join: false, log_handle_in: false

  @impl true
  def join(_topic, _payload, socket), do: {:ok, socket}

  @impl true
  def handle_in(_event, %{"request_type" => "advise"}, socket) do
    for token <- Orders.advise(), do: push(socket, "token", %{text: token})
    {:noreply, socket}
  end

  def handle_in(_event, %{"request_type" => "check"}, socket) do
    {:error, {code, message, details}} = Orders.check()
    {:reply, {:error, %{code: code, message: message, details: details}}, socket}
  end
end

defmodule Orders.Socket do
  @moduledoc false
  use Phoenix.Socket, log: false

  channel("api:*", Orders.Channel)

  @impl true
  def connect(_params, socket, _info), do: {:ok, socket}

  @impl true
  def id(_socket), do: nil
end

defmodule Orders.Endpoint do
  @moduledoc false
  use Phoenix.Endpoint, otp_app: :grown

  socket("/socket", Orders.Socket)

  @doc "Serves the channel on this port."
  @spec listen(:inet.port_number()) :: true
  def listen(port) do
    {:ok, _} = Application.ensure_all_started([:phoenix, :bandit])
    options = [adapter: Bandit.PhoenixAdapter, server: true, http: [ip: {127, 0, 0, 1}, port: port]]
    children = [{Phoenix.PubSub, name: Orders.PubSub}, {__MODULE__, [pubsub_server: Orders.PubSub] ++ options}]
    {:ok, supervisor} = Supervisor.start_link(children, strategy: :one_for_one)
    Process.unlink(supervisor)
  end
end
