defmodule Beamgate.Dev.Config do
  @moduledoc false
  # The configuration of the gateway of `mix beamgate.dev`, to be written as JSON, which is YAML too.

  alias Beamgate.Dev.Reloader

  @type facts :: %{
          name: node(),
          cookie_file: Path.t(),
          node_port: :inet.port_number() | :epmd,
          port: :inet.port_number(),
          admin_port: :inet.port_number(),
          services: [Beamgate.Project.service()],
          endpoint: module() | nil
        }

  # The other sections of the team's file would lead to production's nodes and ports.
  @taken ~w(defaults functions http_api mcp rate_limiter requests sockets)
  @of_production ~w(code_nodes hook_node check_origin origin_module origin_function origin_args origin_nodes)
  @loopback "127.0.0.1"

  @doc "Returns the configuration. `file` is the team's, or empty."
  @spec build(facts(), map()) :: map()
  def build(facts, file) do
    nodes = [if(facts.node_port == :epmd, do: "#{node()}", else: "#{node()}:#{facts.node_port}")]
    taken = file |> Map.take(@taken) |> on_nodes(nodes)
    config = facts |> usual(nodes) |> Map.merge(taken) |> Map.merge(fixed(facts, nodes))
    %{config | "sockets" => Enum.map(config["sockets"], &Map.put(&1, "origins", ["//localhost", "//#{@loopback}"]))}
  end

  @doc "Says where clients find what."
  @spec summary(map()) :: String.t()
  def summary(config) do
    at = "#{@loopback}:#{config["listen"]["port"]}"
    [%{"path" => socket, "channels" => [%{"topic" => topic} | _]} | _] = config["sockets"]
    pages = if config["applications"], do: "\n  pages    http://localhost:#{config["listen"]["port"]}/"

    """
    beamgate offers #{Enum.map_join(config["services"], ", ", & &1["service"])}, for development:#{pages}
      channel  ws://#{at}#{socket}, topic #{topic}
      HTTP     http://#{at}#{config["http_api"]["path"]}/SERVICE/FUNCTION
      MCP      http://#{at}#{config["mcp"]["path"]}
      console  http://#{@loopback}:#{config["admin"]["port"]}/
    """
  end

  @doc "The connect function for a client that claims roles."
  @spec connect(map(), map()) :: {:ok, map()}
  def connect(params, _info) do
    {:ok, %{user_id: params["user_id"], roles: String.split("#{params["roles"]}", ",", trim: true)}}
  end

  @spec usual(facts(), [String.t()]) :: map()
  defp usual(facts, nodes) do
    with_roles = %{"type" => "remote", "param" => "roles", "module" => "#{__MODULE__}", "function" => "connect"}

    socket = %{
      "path" => "/socket",
      "auth" => [Map.put(with_roles, "nodes", nodes), %{"type" => "param", "param" => "user_id"}],
      "channels" => [%{"topic" => "api:*"}]
    }

    %{
      "defaults" => hd(Regex.run(~r/\d+\.\d+/, "#{Application.spec(:beamgate, :vsn)}")),
      "sockets" => [socket],
      # The gateway's path would hide the routes that most Phoenix applications have under /api.
      "http_api" => %{"path" => if(facts.endpoint, do: "/rpc", else: "/api")},
      "mcp" => %{"path" => "/mcp", "functions" => ["*/*"]},
      "requests" => %{"request_info" => ["roles"]}
    }
  end

  @spec fixed(facts(), [String.t()]) :: map()
  defp fixed(facts, nodes) do
    name = %{"name" => "#{facts.name}", "cookie_file" => facts.cookie_file}
    supporter = %{"nodes" => nodes, "module" => "#{Reloader}", "function" => "offer"}
    application = %{"nodes" => nodes, "endpoint" => inspect(facts.endpoint), "pages" => true}

    services =
      for {{service, _}, index} <- Enum.with_index(facts.services),
          do: Map.merge(supporter, %{"service" => service, "args" => [index]})

    Map.merge(if(facts.endpoint, do: %{"applications" => [application]}, else: %{}), %{
      "node" => Map.merge(name, %{"listen_address" => @loopback, "epmd" => facts.node_port == :epmd}),
      "listen" => %{"address" => @loopback, "port" => facts.port},
      "admin" => %{"address" => @loopback, "port" => facts.admin_port},
      "services" => services,
      "pull" => %{"interval_ms" => 1000, "timeout_ms" => Reloader.compile_timeout_ms()},
      "drain" => %{"timeout_ms" => 1000, "node_timeout_ms" => 0}
    })
  end

  # Connect and join functions run here, and so do hooks. The websites that may call are local ones.
  @spec on_nodes(term(), [String.t()]) :: term()
  defp on_nodes(%{} = section, nodes) do
    for {key, value} <- Map.drop(section, @of_production), into: %{} do
      {key, if(key in ~w(nodes join_nodes), do: nodes, else: on_nodes(value, nodes))}
    end
  end

  defp on_nodes(list, nodes) when is_list(list), do: Enum.map(list, &on_nodes(&1, nodes))
  defp on_nodes(value, _), do: value
end
