defmodule DeployService do
  @moduledoc """
  A service for the tests of deploys. Every node has the same version, and its FunConfigs name the node itself. Its
  application takes long to stop, and its functions fail from the beginning of that, as when the Repo has gone.
  """
  use Application

  alias PhoenixGenApi.Structs.{FunConfig, PushConfig}

  @spec version() :: String.t()
  def version, do: "1"

  @spec get_config() :: {:ok, [struct()]}
  def get_config, do: {:ok, functions("pulled")}

  @spec push_config(String.t(), keyword()) :: struct()
  def push_config(service, more \\ []) do
    fields = [service: service, nodes: [node()], config_version: version(), fun_configs: functions(service)]
    struct!(PushConfig, Keyword.merge(fields, more))
  end

  @spec where() :: {:ok, node()} | {:error, :stopping}
  def where, do: if(match?({:stopping, _}, :init.get_status()), do: {:error, :stopping}, else: {:ok, node()})

  @spec here() :: [node()]
  def here, do: [node()]

  @spec connect(map(), map()) :: {:ok, map()} | {:error, :stopping}
  def connect(_params, _info), do: with({:ok, node} <- where(), do: {:ok, %{user_id: "#{node}"}})

  @spec join(String.t(), map(), map()) :: {:ok, map(), map()}
  def join(_topic, _payload, socket), do: {:ok, %{connect: socket.user_id, join: node()}, %{}}

  @doc "Begins a stop that lasts until the node is killed."
  @spec stop_slowly() :: :ok
  def stop_slowly do
    :ok = :application.load({:application, :deploy_service, [mod: {__MODULE__, []}]})
    :ok = Application.start(:deploy_service)
    System.stop()
  end

  @impl true
  def start(_type, _args), do: Supervisor.start_link([], strategy: :one_for_one)

  @impl true
  def prep_stop(_state), do: Process.sleep(:infinity)

  defp functions(service) do
    common = [service: service, version: "1.0.0", choose_node_mode: :random, timeout: 5_000, response_type: :sync]
    everywhere = Application.get_env(:deploy_service, :nodes, [node()])

    for {type, nodes} <- [{"own", [node()]}, {"asked", {__MODULE__, :here, []}}, {"all", everywhere}] do
      struct!(FunConfig, [request_type: type, nodes: nodes, mfa: {__MODULE__, :where, []}] ++ common)
    end
  end
end
