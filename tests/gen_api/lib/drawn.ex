# The functions, hooks and encoders of drawn_calls.js. What each does is data in its MFA's fixed arguments, so one
# module serves all cases. Each notes its runs, and each value that could be hidden has a marker of its own.

defmodule Drawn.Account do
  @moduledoc false
  @derive {Nestru.Encoder, only: [:name]}
  defstruct name: "MARK_result", hash: "MARK_struct"
end

defmodule Drawn do
  @moduledoc false
  alias PhoenixGenApi.Structs.{FunConfig, Response}

  # Makes the modules by which a FunConfig names the hooks that this kind of node has.
  def start(place) do
    :logger.set_primary_config(:level, :none)
    {:ok, _} = Agent.start(fn -> :ets.new(Drawn, [:named_table, :public, :duplicate_bag]) end)

    body =
      quote do
        defdelegate before(request, config, id, does), to: Drawn
        defdelegate callback(request, id, does), to: Drawn
        defdelegate encoder(result, id, does), to: Drawn
        defdelegate later(request, config, response, id, does), to: Drawn
      end

    for module <- [place, Drawn.Both], do: Module.create(module, body, __ENV__)
    :ok
  end

  def offer(all_fields) do
    plain = [service: "drawn", choose_node_mode: :random, timeout: 60_000, hook_timeout: 60_000, response_type: :sync]
    :persistent_term.put(Drawn, Enum.map(all_fields, &Map.merge(%FunConfig{}, Map.new(plain ++ &1))))
  end

  def configs, do: {:ok, :persistent_term.get(Drawn)}

  def connect(params, _info), do: {:ok, %{user_id: params["user"], roles: String.split(params["roles"] || "")}}

  # Returns the runs since the last call, a line for each.
  def take_runs do
    runs = :ets.tab2list(Drawn)
    Enum.each(runs, &:ets.delete_object(Drawn, &1))
    Base.encode64(Enum.map_join(runs, fn {_key, id, what} -> "#{id} #{what}\n" end))
  end

  defp note(id, what), do: :ets.insert(Drawn, {make_ref(), id, what})

  def call(id, plan), do: run(id, plan, [])
  def call(id, plan, first), do: run(id, plan, [first])
  def call(id, plan, first, second), do: run(id, plan, [first, second])

  defp run(id, plan, args) do
    shown = Enum.map(args, &if(is_map(&1), do: &1 |> Map.delete(:stream_pid) |> library_keys(), else: &1))
    note(id, "function #{plan[:version]}#{inspect(shown, charlists: :as_lists)}")
    Process.sleep(plan[:delay] || 0)
    for message <- plan[:sends] || [], do: send(List.last(args).stream_pid, message)
    act(plan[:does])
  end

  # beamgate's request_info has further keys.
  defp library_keys(%{request_id: _} = info), do: [info.request_id, info.user_id, info.device_id]
  defp library_keys(%_{} = struct), do: struct
  defp library_keys(map), do: Enum.sort(map)

  def before(request, config, id, does) do
    note(id, "before")

    case does do
      :pass -> {:ok, request, config}
      {:request, fields} -> {:ok, Map.merge(request, fields), config}
      {:config, fields} -> {:ok, request, Map.merge(config, fields)}
      _ -> act(does)
    end
  end

  def callback(request, id, does) do
    note(id, "callback")
    if does == :has_user, do: request.user_id != nil, else: act(does)
  end

  def encoder(result, id, does) do
    note(id, "encoder")

    case does do
      :mask -> Map.delete(result, :ssn)
      :ok_mask -> {:ok, mask(result)}
      :describe -> "encoded"
      _ -> act(does)
    end
  end

  def later(_request, _config, response, id, does) do
    note(id, "after")

    case {does, response} do
      {:pass, _} -> response
      {:mask, _} -> mask(response)
      {:ok_mask, _} -> {:ok, mask(response)}
      {:mask_value, %Response{}} -> mask(response.result)
      {:refuse, %Response{}} -> %Response{request_id: response.request_id, error: "refused"}
      {:succeed, %Response{}} -> %{response | success: true, error: nil, result: "replaced"}
      {does, _} when is_atom(does) -> response
      _ -> act(does)
    end
  end

  defp mask(%Response{error: nil} = response), do: %{response | result: mask(response.result)}
  defp mask(%Response{} = response), do: %{response | error: "masked"}
  defp mask(%{} = map), do: Map.delete(map, :ssn)
  defp mask(list) when is_list(list), do: Enum.map(list, &mask/1)
  defp mask(other), do: other

  defp act({:return, value}), do: value
  defp act({:raise, text}), do: raise(text)
  defp act({:fetch, map}), do: Map.fetch!(map, :email)
  defp act({:error, reason}), do: :erlang.error(reason)
  defp act({:exit, reason}), do: exit(reason)
  defp act({:throw, value}), do: throw(value)
  defp act({:signal, reason}), do: Process.exit(self(), reason)
  defp act({:sleep, ms}), do: Process.sleep(ms)
end
