# The structs, hooks and helpers that the rows of table.js use. The library runs encoders and hooks on its gateway, so
# that node has these modules too.

defmodule Shop.Product do
  @moduledoc false
  @derive {Nestru.Encoder, only: [:name]}
  @derive Jason.Encoder
  defstruct name: "pen", cost: 3
end

defmodule Shop.Order do
  @moduledoc false
  @derive {Nestru.Encoder, except: [:note]}
  defstruct items: [], note: "internal"
end

defmodule Shop.Custom do
  @moduledoc false
  defstruct [:gives]

  defimpl Nestru.Encoder do
    def gather_fields_from_struct(%{gives: :raise}, _context), do: raise("no fields")
    def gather_fields_from_struct(custom, _context), do: custom.gives
  end
end

defmodule Shop.User do
  @moduledoc false
  @derive {Jason.Encoder, only: [:name]}
  @derive JSON.Encoder
  defstruct name: "ann", hash: "secret"
end

defmodule Shop.Plain do
  @moduledoc false
  defstruct [:id]
end

defimpl Nestru.Encoder, for: Time do
  def gather_fields_from_struct(time, _context), do: {:ok, "#{time.hour} o'clock"}
end

defmodule Shop.Hooks do
  @moduledoc false

  def set_arg(request, config, value), do: {:ok, %{request | args: %{"v" => value}}, config}
  def put_arg(request, config, key, value), do: {:ok, %{request | args: Map.put(request.args, key, value)}, config}
  def merge(request, config, fields), do: {:ok, Map.merge(request, fields), config}
  def set_user(request, config), do: {:ok, %{request | user_id: "other"}, config}
  def shorten(request, config), do: {:ok, request, %{config | timeout: 100}}
  def give(_request, _config, value), do: value
  def crash(_request, _config), do: raise("hook failed")
  def leave(_request, _config), do: exit(:gone)
  def replace(_request, _config, response), do: %{response | result: "replaced"}
  def give_instead(_request, _config, _response, value), do: value
  def merge_response(_request, _config, response, fields), do: Map.merge(response, fields)
  def show(_request, _config, response), do: %{response | result: inspect(response.result)}

  def note(request, _config, response, node),
    do: :erpc.call(node, Shop.Service, :add, [:noted, {Map.get(request, :tenant), request.args}]) && response

  def note_answer(_request, _config, answer, node),
    do: :erpc.call(node, Shop.Service, :add, [:answer, answer]) && answer

  def public(%{} = result), do: Map.delete(result, :ssn)
  def crash(_request, _config, _response), do: raise("hook failed")

  def is_user(request, user), do: request.user_id == user
  def has_tenant(request), do: Map.get(request, :tenant) == {:t, 1}
  def verdict(_request, value), do: value
  def crash(_request), do: raise("callback failed")
end

defmodule Shop.Service do
  @moduledoc false
  alias PhoenixGenApi.Structs.{FunConfig, StreamHelper}

  def start do
    Application.put_env(:phoenix, :json_library, Jason)
    {:ok, _} = Agent.start(fn -> %{} end, name: __MODULE__)
    :ok
  end

  def config(request_type, function, fields) do
    defaults = [
      service: "table",
      request_type: request_type,
      nodes: [node()],
      choose_node_mode: :random,
      timeout: 30_000,
      mfa: {Table, function, []},
      response_type: :sync
    ]

    Map.merge(%FunConfig{}, Map.new(defaults ++ fields))
  end

  # Rows keep their state here. Each gateway starts with none.
  def reset, do: Agent.update(__MODULE__, fn _ -> %{} end)
  def get(key), do: Agent.get(__MODULE__, &Map.get(&1, key, []))
  def add(key, value), do: Agent.update(__MODULE__, &Map.update(&1, key, [value], fn all -> all ++ [value] end))
  def count(key), do: with(:ok <- add(key, :call), do: length(get(key)))

  # Waits until the condition holds, and says whether it did so in time.
  def soon(condition, tries \\ 1000) do
    cond do
      condition.() -> true
      tries == 0 -> false
      true -> Process.sleep(10) == :ok and soon(condition, tries - 1)
    end
  end

  def stream(info), do: struct!(StreamHelper, Map.take(info, [:stream_pid, :request_id]))
end
