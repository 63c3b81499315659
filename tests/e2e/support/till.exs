# A service that records each call, so that a test can hold a client's word against what has run.
defmodule Till do
  def start do
    {:ok, _} = Agent.start(fn -> :ets.new(Till, [:named_table, :public, :duplicate_bag]) end)
    :ok
  end

  def get_config(_args \\ []) do
    args = [{"id", :string}, {"how", :string}]

    configs =
      for {name, function, args, more} <- [
            {"sync", :write, args, []},
            {"async", :write, args, [response_type: :async]},
            {"none", :write, args, [response_type: :none]},
            {"hasty", :write, args, [timeout: 100]},
            {"limited", :write, args, []},
            {"retried", :write, args, [retry: {:same_node, 1}]},
            {"hooked", :write, args, [after_execute: {Till, :invite_retry}]},
            {"watched", :write, args, [after_execute: {Till, :pass}]},
            {"close", :close, [], []},
            {"order", :order, args, []},
            {"watch", :watch, args, [response_type: :stream, request_info: true]},
            {"guarded", :watch, args, [response_type: :stream, request_info: true, before_execute: {Till, :admit}]}
          ] do
        usual = [service: "till", mfa: {Till, function, []}, timeout: 120_000]
        TestService.Supporter.fun(name, function, args, usual ++ more)
      end

    {:ok, configs}
  end

  @type refusal :: :out_of_stock | :"é \"x\"" | {:too_few, String.t()} | :not_found | :timeout | nil
  @opaque verdict :: :fraud_suspected | :already_exists
  @spec write(String.t(), String.t()) ::
          {:ok, String.t()} | {:error, refusal | verdict | File.posix() | atom} | {:error, atom, :step_failed, map}
  def write(id, how) do
    :ets.insert(Till, {:ran, id})
    act(id, how)
  end

  @type explained ::
          {:too_many, %{max: pos_integer}}
          | {:declined, String.t()}
          | {:late, String.t(), [since: Date.t()]}
          | {:failed, term}
          | {:partly, %{id: integer, cause: term}}
          | {:unreadable, File.posix()}
          | {:raised, %ArgumentError{}}
          | {:card, :expired | :stolen}
          | {:why, %{reason: atom}}
          | {:until, DateTime.t()}
          | {:invalid, Ecto.Changeset.t()}
          | {:rows, [Ecto.Changeset.t()]}
          | {:moved, URI.t()}
          | {:invalid_argument, String.t(), %{atom => integer | [String.t() | %{optional(atom) => [String.t()]}]}}
          | {:sizes, [1..9]}
          | {:limits, [max: integer]}
          | {:counts, %{optional(atom) => atom | number}}
          | {:unpaid, [%{by: :card, last: String.t()} | %{by: :bank, last: integer} | nil]}
  @spec order(String.t(), String.t()) :: {:error, explained | term}
  def order(id, how), do: act(id, how)

  @spec close() :: :ok | {:error, :still_open}
  def close, do: {:error, :still_open}

  # The producer acts as write/2 does, and sends the result. It then stays until its stream has ended.
  @spec watch(String.t(), String.t(), map) :: {:ok, String.t()} | {:error, :out_of_stock}
  def watch(id, how, %{stream_pid: pid}) do
    spawn(fn ->
      monitor = Process.monitor(pid)
      send(pid, {:result, "watching"})
      send(pid, with({:ok, value} <- act(id, how), do: {:result, value}))
      receive do: ({:DOWN, ^monitor, _, _, _} -> :ets.insert(Till, {:stopped, id}))
    end)

    {:ok, "started"}
  end

  def admit(request, config), do: {:ok, request, config}
  def invite_retry(_request, _config, response), do: %{response | success: false, error: "again", can_retry: true}
  def pass(_request, _config, response), do: response
  def release(id), do: :ets.insert(Till, {{:released, id}, true})
  def save(key, file), do: File.write!(file, Enum.map_join(:ets.lookup(Till, key), "\n", &elem(&1, 1)))

  defp act(id, "ok"), do: {:ok, id}
  defp act(_, "refuse"), do: {:error, :out_of_stock}
  defp act(_, "raise"), do: raise("broken")
  defp act(_, "return " <> code), do: elem(Code.eval_string(code), 0)
  defp act(id, "sleep " <> ms), do: {Process.sleep(String.to_integer(ms)), id}

  defp act(id, "hold") do
    Enum.find(Stream.interval(20), fn _ -> :ets.member(Till, {:released, id}) end)
    {:ok, id}
  end
end
