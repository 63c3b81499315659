defmodule Offering do
  @moduledoc """
  A node that offers whatever a test says, by push or pull. Each FunConfig has a label, which its function returns with
  the node's name and the arguments, so a test sees by whose FunConfig a node was called.
  """
  alias PhoenixGenApi.ConfigPusher
  alias PhoenixGenApi.Structs.FunConfig

  # functions is a keyword list of request types with the fields that differ from the usual ones, or :fails.
  def set(service, label, functions), do: :persistent_term.put({__MODULE__, service}, {label, functions})

  def get_config(service) do
    case :persistent_term.get({__MODULE__, service}, nil) do
      {label, functions} when is_list(functions) ->
        {:ok, for({name, fields} <- functions, do: config(service, label, name, fields))}

      _ ->
        raise "no database"
    end
  end

  def push(gateway, service, version, nodes, more \\ []),
    do: ConfigPusher.push(gateway, push_config(service, version, [nodes: nodes] ++ more))

  def force(gateway, service, version, nodes),
    do: TestPusher.push(gateway, push_config(service, version, nodes: nodes), force: true)

  def verify_then_push(gateway, service, version, nodes, more \\ []) do
    case ConfigPusher.verify(gateway, service, version) do
      {:ok, :matched} -> {:ok, :matched}
      _ -> push(gateway, service, version, nodes, more)
    end
  end

  def run(label, args), do: {:ok, %{node: hd(String.split("#{node()}", "@")), label: label, args: args}}

  def nodes(service) do
    case :persistent_term.get({__MODULE__, :nodes, service}) do
      :hang -> hang()
      {:after, ms, nodes} -> with(:ok <- Process.sleep(ms), do: nodes)
      {:held, nodes} -> hold_once(service, nodes)
      nodes -> nodes
    end
  end

  # This call answers when :held_nodes gets :go, and later ones at once.
  defp hold_once(service, nodes) do
    set_nodes(service, nodes)
    Process.register(self(), :held_nodes)
    receive do: (:go -> nodes)
  end

  def hang, do: Process.sleep(:infinity)
  def set_nodes(service, nodes), do: :persistent_term.put({__MODULE__, :nodes, service}, nodes)

  # A before hook that sends the request to the node which its argument names.
  def route(request, config), do: {:ok, request, %{config | nodes: [:"#{request.args["k"]}@127.0.0.1"]}}

  defp push_config(service, version, fields) do
    {:ok, functions} = get_config(service)
    struct!(ConfigPusher.from_service_config(service, [node()], functions, config_version: version), fields)
  end

  defp config(service, label, name, fields) do
    usual = [
      service: service,
      request_type: "#{name}",
      version: "1.0.0",
      mfa: {__MODULE__, :run, [label]},
      nodes: [node()],
      choose_node_mode: :round_robin,
      timeout: 30_000,
      response_type: :sync,
      request_info: false,
      arg_types: %{"k" => :string},
      arg_orders: :map
    ]

    struct!(FunConfig, Keyword.merge(usual, fields))
  end
end
