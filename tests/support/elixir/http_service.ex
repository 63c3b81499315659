defmodule HttpService do
  @moduledoc """
  The service `web` of the tests of the HTTP API and MCP, with what these need beside the service `kinds`.
  """
  alias PhoenixGenApi.Structs.{FunConfig, StreamHelper}

  @doc "Waits, and says how often it has run for this id."
  def count(id, ms) do
    KindsService.note({:count, id}, ms)
    Process.sleep(ms)
    {:ok, runs(id)}
  end

  def runs(id), do: length(KindsService.notes({:count, id}))
  def text(bytes), do: {:ok, String.duplicate("x", bytes)}
  def table, do: {:ok, [%{id: 1}, %{id: 2}]}
  def info(info), do: {:ok, Map.take(info, [:user_id, :device_id, :request_id, :traceparent])}

  @doc "Sends n items at once. With n = 0 it sends nothing, and notes when its stream has ended."
  def flood(id, n, bytes, info) do
    stream = %StreamHelper{stream_pid: info.stream_pid, request_id: info.request_id}
    spawn(fn -> produce(stream, id, n, String.duplicate("x", bytes)) end)
    {:ok, "begun"}
  end

  defp produce(stream, id, 0, _text) do
    monitor = Process.monitor(stream.stream_pid)
    receive do: ({:DOWN, ^monitor, _, _, _} -> KindsService.note({:count, id}, :down))
  end

  defp produce(stream, id, n, text) do
    for i <- 1..n, do: StreamHelper.send_result(stream, [i, text])
    StreamHelper.send_complete(stream)
    KindsService.note({:count, id}, :sent)
  end

  def connect(_params, %{auth_token: "user:" <> id}), do: {:ok, %{user_id: id, roles: ["member"]}}
  def connect(_params, %{auth_token: "busy"}), do: {:error, :busy}
  def connect(_params, %{auth_token: "raise"}), do: raise("no")
  def connect(_params, _info), do: :error

  def get_config do
    counted = [id: :string, ms: :num]

    {:ok,
     [
       fun("count", :count, counted),
       fun("count_async", :count, counted, response_type: :async),
       fun("count_none", :count, counted, response_type: :none),
       fun("limited", :table, []),
       fun("limited_after", :table, [], after_execute: {KindsService, :after_note}),
       fun("table", :table, []),
       fun("a+b é/?", :table, []),
       fun("text", :text, bytes: :num),
       fun("info", :info, [], request_info: true),
       fun("flood", :flood, [id: :string, n: :num, bytes: :num], response_type: :stream, request_info: true)
     ]}
  end

  def fun(name, function, args, more \\ []) do
    usual = [
      service: "web",
      request_type: name,
      nodes: [node()],
      choose_node_mode: :random,
      timeout: 120_000,
      response_type: :sync,
      mfa: {__MODULE__, function, []},
      arg_types: Map.new(args, fn {name, type} -> {to_string(name), type} end),
      arg_orders: Enum.map(args, fn {name, _} -> to_string(name) end)
    ]

    struct!(FunConfig, usual ++ more)
  end
end
