defmodule Beamgate.Dev.Endpoint do
  @moduledoc false
  # Lets the gateway of development take the place of a Phoenix endpoint's port.

  @doc "Returns the endpoint of that name, or the project's only one, or `nil` if it has none."
  @spec find!(String.t() | nil) :: module() | nil
  def find!(name) do
    endpoints = Map.keys(all())

    case Enum.filter(endpoints, &(name in [nil, inspect(&1)])) do
      [endpoint] -> endpoint
      [] when name == nil -> nil
      _ -> Mix.raise("Choose an endpoint with --endpoint, expected one of #{inspect(endpoints)}")
    end
  end

  @doc "Returns the endpoint's application, and the configuration that it has there."
  @spec config(module()) :: {atom(), keyword()}
  def config(endpoint) do
    app = all()[endpoint]
    {app, Application.get_env(app, endpoint)}
  end

  @doc "Returns the port that the endpoint's configuration has, or else `PORT` or 4000."
  @spec public_port(module() | nil) :: :inet.port_number()
  def public_port(endpoint) do
    case endpoint && http(endpoint)[:port] do
      port when is_integer(port) and port > 0 -> port
      port when is_binary(port) -> String.to_integer(port)
      _ -> String.to_integer(System.get_env("PORT", "4000"))
    end
  end

  @doc "Returns the address on which the endpoint would listen. It raises if that is no IP address."
  @spec address!(module()) :: :inet.ip_address()
  def address!(endpoint) do
    # Without `http`, Phoenix opens no such port, so the gateway opens none to other machines.
    case if(http(endpoint) == [], do: :loopback, else: Keyword.get(http(endpoint), :ip, :any)) do
      :loopback -> {127, 0, 0, 1}
      :any -> {0, 0, 0, 0}
      ip when tuple_size(ip) in [4, 8] -> ip
      other -> Mix.raise("Expected an IP address as the endpoint's ip, got: #{inspect(other)}")
    end
  end

  @doc "Returns whether Bandit serves the endpoint."
  @spec bandit?(module()) :: boolean()
  def bandit?(endpoint), do: elem(config(endpoint), 1)[:adapter] == Bandit.PhoenixAdapter

  @doc "Returns the secret that the endpoint's configuration has."
  @spec secret_key_base(module() | nil) :: String.t() | nil
  def secret_key_base(nil), do: nil
  def secret_key_base(endpoint), do: elem(config(endpoint), 1)[:secret_key_base]

  @doc "Turns the servers on as `mix phx.server` does. The endpoint gets a free port, and its links the gateway's."
  @spec prepare(module() | nil, :inet.port_number()) :: :ok
  def prepare(nil, _), do: :ok

  def prepare(endpoint, port) do
    {app, config} = config(endpoint)
    http = Keyword.merge(config[:http] || [], ip: {127, 0, 0, 1}, port: 0)
    url = Keyword.put_new(config[:url] || [], :port, port)
    Application.put_env(app, endpoint, Keyword.merge(config, http: http, url: url, server: true), persistent: true)
    Application.put_env(:phoenix, :serve_endpoints, true, persistent: true)
  end

  @doc "Undoes `prepare/2` for a running endpoint, given its earlier `config/1`. Its supervisor starts it again."
  @spec restore(module(), {atom(), keyword()}) :: :ok
  def restore(endpoint, {app, config}) do
    Application.put_env(app, endpoint, Keyword.put(config, :server, true), persistent: true)
    Supervisor.stop(endpoint)
  end

  @spec http(module()) :: keyword()
  defp http(endpoint), do: elem(config(endpoint), 1)[:http] || []

  # Returns the application of each endpoint.
  @spec all() :: %{module() => atom()}
  defp all do
    for app <- Beamgate.Project.apps(),
        {key, config} when is_atom(key) and is_list(config) <- Application.get_all_env(app),
        Code.ensure_loaded?(key) and function_exported?(key, :__sockets__, 0),
        into: %{},
        do: {key, app}
  end
end
