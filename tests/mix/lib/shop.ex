# The service that the tests of Beamgate.Test call. It is compiled, since the gateway reads a @spec from its file.
defmodule Shop do
  @moduledoc false
  alias PhoenixGenApi.Structs.{FunConfig, StreamHelper}

  defstruct [:name]

  def echo(value), do: {:ok, value}
  def whoami(info), do: {:ok, Map.update!(info, :assigns, &inspect/1)}
  @spec taken() :: {:error, {:already_exists, String.t(), %{id: integer}}}
  def taken, do: {:error, {:already_exists, "This name is taken", %{id: 7}}}
  def keywords, do: {:ok, [name: "pen"]}
  def crash, do: raise("the shelf is empty")
  def hang, do: Process.sleep(:infinity)
  def tell(name), do: send(String.to_existing_atom(name), :told)

  # Each of these tells the last of its callers, as Mox and Ecto's sandbox would find it.
  def report(what), do: send(List.last(Process.get(:"$callers")), what)
  def reported(value), do: {:ok, report(value)}
  def before(request, config), do: report(:before) && {:ok, request, config}
  def allowed?(_), do: report(:callback) && true
  def encoded(result), do: report(:encoder) && result
  def later(_, _, response), do: report(:after) && response
  def callers, do: {:ok, inspect(Process.get(:"$callers"))}
  def hold, do: report({:holding, self()}) && receive(do: (:go -> {:ok, nil}))

  def reported_stream(info) do
    Task.start(fn -> report(:task) && count("complete", info) end)
    {:ok, "started"}
  end

  @spec page(pos_integer()) :: {:ok, pos_integer()}
  def page(number), do: {:ok, number}

  def count(ending, info) do
    stream = %StreamHelper{stream_pid: info.stream_pid, request_id: info.request_id}
    StreamHelper.send_result(stream, 1)

    case ending do
      "complete" -> StreamHelper.send_complete(stream)
      "last" -> StreamHelper.send_last_result(stream, 2)
      "error" -> StreamHelper.send_error(stream, :broken)
      watcher -> send(String.to_existing_atom(watcher), {:stream, info.stream_pid})
    end

    {:ok, "started"}
  end

  def fun(type, function, args \\ [], more \\ []) do
    usual = %FunConfig{
      service: "shop",
      request_type: type,
      mfa: {Shop, function, []},
      arg_types: if(args != [], do: Map.new(args)),
      arg_orders: if(args != [], do: Enum.map(args, &elem(&1, 0))),
      nodes: {Node, :list, []},
      choose_node_mode: :random,
      response_type: :sync,
      timeout: 60_000
    }

    struct!(usual, more)
  end

  def offer(configs), do: {:ok, configs}

  def get_config do
    value = [{"value", :any}]
    admin = [check_permission: {:role, ["admin"]}]
    stream = [response_type: :stream, request_info: true]
    hooks = [before_execute: {Shop, :before}, permission_callback: {Shop, :allowed?, []}, after_execute: {Shop, :later}]

    offer([
      Map.put(fun("hooked", :reported, value, hooks), :result_encoder, {Shop, :encoded, []}),
      fun("hooked_later", :reported, value, [response_type: :async] ++ hooks),
      fun("reported", :reported, value),
      fun("reported_none", :reported, value, response_type: :none),
      fun("reported_stream", :reported_stream, [], stream),
      fun("callers", :callers),
      fun("page_none", :page, [{"number", :num}], response_type: :none),
      fun("crash_none", :crash, [], response_type: :none),
      fun("echo", :echo, value),
      fun("elsewhere", :echo, value, nodes: [:"shop@production.invalid"]),
      fun("versioned", :echo, value, version: "1.0.0"),
      fun("versioned", :taken, [], version: "2.0.0"),
      fun("guarded", :echo, value, admin),
      fun("own", :echo, [{"id", :string}], check_permission: {:arg, "id"}),
      fun("whoami", :whoami, [], request_info: true),
      fun("later", :echo, value, response_type: :async),
      fun("later_taken", :taken, [], response_type: :async),
      fun("tell", :tell, [{"name", :string}], [response_type: :none] ++ admin),
      fun("count", :count, [{"ending", :string}], stream),
      fun("guarded_count", :count, [{"ending", :string}], stream ++ admin),
      fun("page", :page, [{"number", :num}]),
      fun("hang", :hang, [], timeout: 100)
      | for(name <- ~w(taken keywords crash)a, do: fun("#{name}", name))
    ])
  end
end
