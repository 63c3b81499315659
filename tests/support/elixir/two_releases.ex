defmodule TwoReleases do
  @moduledoc """
  Two releases of one service. SHOP_RELEASE says which one a node runs. Each is right by itself, and clients send the
  same requests to both. A FunConfig of the other release makes a function fail, exchange its arguments, or lose its
  check of the user.

  A service's name says how it is delivered and how it names its nodes, as in `pushed_list`.
  """
  alias PhoenixGenApi.ConfigPusher
  alias PhoenixGenApi.Structs.FunConfig

  def release, do: String.to_integer(System.fetch_env!("SHOP_RELEASE"))
  def version, do: "#{release()}.0.0"

  def get_config(service) do
    common = [service: service, choose_node_mode: :random, timeout: 30_000, response_type: :sync, request_info: true]
    plain = [nodes: nodes_of(service), arg_types: %{"id" => :string}, arg_orders: ["id"]] ++ common

    {:ok,
     for {name, more} <- [where: [], hasty: [timeout: 300]] ++ functions(release()) do
       struct!(FunConfig, Keyword.merge([request_type: "#{name}", mfa: {__MODULE__, name, []}] ++ plain, more))
     end}
  end

  def push(gateway, service) do
    {:ok, functions} = get_config(service)
    config = ConfigPusher.from_service_config(service, [node()], functions, config_version: version())
    pull = if String.starts_with?(service, "both"), do: [module: __MODULE__, function: :get_config, args: [service]]
    ConfigPusher.push(gateway, struct!(config, pull || []))
  end

  def nodes do
    {:ok, names} = :erl_epmd.names({127, 0, 0, 1})
    Enum.sort(for {name, _} <- names, "#{name}" =~ ~r/^shop\d+$/, do: :"#{name}@127.0.0.1")
  end

  defp nodes_of(service) do
    case service |> String.split("_") |> List.last() do
      "own" -> [node()]
      "list" -> for n <- 1..3, do: :"shop#{n}@127.0.0.1"
      "connected" -> {Node, :list, []}
      "asked" -> {__MODULE__, :nodes, []}
    end
  end

  @accounts %{"from" => :string, "to" => :string}

  defp functions(1) do
    transfer = [arg_types: @accounts, arg_orders: ["from", "to"]]
    [transfer: transfer, get: [], list: [], report: [], profile: [], note: [], old: []]
  end

  defp functions(2) do
    [
      transfer: [arg_types: @accounts, arg_orders: ["to", "from"]],
      get: [arg_orders: :map],
      list: [arg_types: %{"id" => :string, "page" => [type: :num, default_value: 1]}, arg_orders: ["id", "page"]],
      report: [check_permission: {:arg, "id"}],
      profile: [check_permission: {:arg, "id"}],
      note: [permission_callback: {__MODULE__, :may_note, []}],
      new: []
    ]
  end

  def transfer(a, b, info), do: answer(if(release() == 1, do: "#{a} to #{b}", else: "#{b} to #{a}"), info)
  def get(%{"id" => id}, info), do: only_in(2, id, info)
  def get(id, info), do: only_in(1, id, info)
  def list(id, info), do: only_in(1, id, info)
  def list(id, _page, info), do: only_in(2, id, info)
  def report(id, info), do: answer(id, info)
  def profile(id, info), do: answer(if(release() == 1 and id != info.user_id, do: "refused", else: id), info)
  def note(id, info), do: answer(id, info)
  def may_note(_request), do: release() == 2
  def old(id, info), do: only_in(1, id, info)
  def new(id, info), do: only_in(2, id, info)
  def where(id, info), do: answer(id, info)
  def hasty(id, info), do: answer(id, info)

  defp only_in(number, value, info) do
    if release() == number, do: answer(value, info), else: :erlang.error(:undef)
  end

  defp answer(value, _info) do
    {:ok, %{node: hd(String.split("#{node()}", "@")), release: release(), value: value}}
  end
end
