# The service of node_stop.test.js. It stands for a database: its process appends to a file, and stops with the node.
defmodule Ledger do
  @moduledoc false

  def start(_, _), do: Agent.start_link(fn -> nil end, name: Ledger)
  def prep_stop(_), do: :persistent_term.get(:slow_stop, false) && gated("prep_stop")
  def stop(_), do: :ok
  def write(id), do: Agent.update(Ledger, fn _ -> File.write!("ledger", id <> "\n", [:append]) end) && node()
  def slow(id), do: Process.sleep(150) && write(id)

  def gated(id) do
    :ets.insert(:ledger_gates, {self()})
    receive do: (:go -> write(id))
  end

  def configure(id), do: gated(id) && Application.put_env(:ledger, :id, id) && node()
  def stream(id, %{stream_pid: pid}), do: is_pid(spawn(fn -> send(pid, {:last_result, gated(id)}) end))
  def inline(id, _info), do: gated(id)
  def before(request, config), do: :persistent_term.put(:hooked, true) && {:ok, request, config}
  def afterwards(request, _, response), do: slow("after " <> request.args["id"]) && response
  def goodbye(reason), do: write("goodbye #{reason}")

  def configs do
    both = [:"old@127.0.0.1", :"svc@127.0.0.1"]
    hooks = [before_execute: {Ledger, :before}, after_execute: {Ledger, :afterwards}]

    rows = [
      {"anywhere", :write, nodes: both, choose_node_mode: :round_robin},
      {"replaced", :write, nodes: [:"new@127.0.0.1", :"old@127.0.0.1"], choose_node_mode: :round_robin},
      {"slow", :slow, []},
      {"brief", :gated, timeout: 100},
      {"configure", :configure, []},
      {"sync", :gated, hooks},
      {"async", :gated, response_type: :async},
      {"none", :gated, response_type: :none},
      {"inline", :inline, response_type: :stream, request_info: true},
      {"stream", :stream, response_type: :stream, request_info: true}
    ]

    {:ok, for({name, function, more} <- rows, do: config(name, function, more))}
  end

  defp config(name, function, more) do
    usual = [mfa: {Ledger, function, []}, nodes: [:"old@127.0.0.1"], timeout: 120_000]
    TestService.Supporter.fun(name, :plain, [{"id", :string}], Keyword.merge(usual, more))
  end
end
