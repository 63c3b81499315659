defmodule Beamgate.Dev.Endpoint do
  @moduledoc false
  # Lets the gateway of `mix beamgate.dev` take the place of a Phoenix endpoint's port.

  @doc "Returns the endpoint of that name, or the project's only one, or `nil` if it has none."
  @spec find!(String.t() | nil) :: module() | nil
  def find!(name) do
    endpoints = Map.keys(all())

    case Enum.filter(endpoints, &(name in [nil, inspect(&1)])) do
      [endpoint] -> endpoint
      [] when name == nil -> nil
      _ -> Mix.raise("Name one of the project's endpoints by --endpoint: #{inspect(endpoints)}")
    end
  end

  @doc "Returns the port that the endpoint's configuration has."
  @spec port(module() | nil) :: :inet.port_number() | nil
  def port(nil), do: nil

  def port(endpoint) do
    case (Application.get_env(all()[endpoint], endpoint)[:http] || [])[:port] do
      port when is_integer(port) and port > 0 -> port
      port when is_binary(port) -> String.to_integer(port)
      _ -> nil
    end
  end

  @doc "Returns the secret that the endpoint's configuration has."
  @spec secret_key_base(module() | nil) :: String.t() | nil
  def secret_key_base(nil), do: nil
  def secret_key_base(endpoint), do: Application.get_env(all()[endpoint], endpoint)[:secret_key_base]

  @doc "Turns the servers on as `mix phx.server` does. The endpoint gets a free port, and its links the gateway's."
  @spec prepare(module() | nil, :inet.port_number()) :: :ok
  def prepare(nil, _), do: :ok

  def prepare(endpoint, port) do
    app = all()[endpoint]
    config = Application.get_env(app, endpoint)
    http = Keyword.merge(config[:http] || [], ip: {127, 0, 0, 1}, port: 0)
    url = Keyword.put_new(config[:url] || [], :port, port)
    Application.put_env(app, endpoint, Keyword.merge(config, http: http, url: url, server: true), persistent: true)
    Application.put_env(:phoenix, :serve_endpoints, true, persistent: true)
  end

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
