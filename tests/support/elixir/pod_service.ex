defmodule PodService do
  @moduledoc """
  A service for the tests of which nodes get work. Each function answers with the node that has run it.
  """

  alias PhoenixGenApi.Structs.FunConfig

  @everywhere {Node, :list, []}

  def get_config do
    functions = [
      {"free", @everywhere, :round_robin},
      {"hashed", @everywhere, {:hash, "key"}},
      {"sticky", @everywhere, {:sticky, "key"}},
      {"own", [node()], :random}
    ]

    {:ok, for({type, nodes, mode} <- functions, do: config(type, nodes, mode))}
  end

  # In the soak, {Node, :list, []} may mean all its nodes. The last of the names is a runner.
  def get_listed_config(names) do
    nodes = for name <- String.split(names), do: String.to_atom(name)
    {:ok, [config("free", nodes, :round_robin), config("hashed", Enum.drop(nodes, -1), {:hash, "key"})]}
  end

  def where(_key), do: {:ok, node()}

  def connect(_params, _info), do: {:ok, %{user_id: "#{node()}"}}

  def join(_topic, _payload, socket), do: {:ok, %{connect: socket.user_id, join: node()}, %{}}

  defp config(type, nodes, mode) do
    %FunConfig{
      service: "pods",
      request_type: type,
      version: "1.0.0",
      nodes: nodes,
      choose_node_mode: mode,
      mfa: {__MODULE__, :where, []},
      arg_types: %{"key" => :string},
      arg_orders: ["key"],
      timeout: 60_000,
      response_type: :sync
    }
  end
end
