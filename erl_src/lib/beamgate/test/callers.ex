defmodule Beamgate.Test.Callers do
  @moduledoc false
  # Gives the processes of a request the test that has sent it, in `$callers`, where Mox and Ecto's sandbox look for it.
  #
  # The test gateway calls `run/5` in place of each function: see c_src/server/under_test.h. No pid leaves
  # the VM. A row stays until the gateway stops, since a function or hook may begin after its call has returned.

  @doc "Creates the table, which belongs to the calling process."
  @spec new() :: atom()
  def new, do: :ets.new(__MODULE__, [:named_table, :public])

  @doc "Returns the id for a request of the calling process. Other local users can reach the port, but cannot guess it."
  @spec register() :: String.t()
  def register do
    id = "test-" <> Base.encode16(:crypto.strong_rand_bytes(12), case: :lower)
    :ets.insert(__MODULE__, {id, [self() | Process.get(:"$callers", [])], :waiting})
    id
  end

  @doc "Whether the request's function has been called."
  @spec begun?(String.t()) :: boolean()
  def begun?(id), do: match?([{_, _, :begun}], :ets.lookup(__MODULE__, id))

  @doc "Runs a function, or as a question a hook, callback or encoder. `id` is JSON, or empty without a request."
  @spec run(module(), atom(), [term()], :call | :question, binary()) :: term()
  def run(module, function, args, kind, id) do
    adopt(request_id(id, args), kind)
    apply(module, function, args)
  end

  # An after hook may outlive its request, but has a copy as its first argument.
  @spec request_id(binary(), [term()]) :: term()
  defp request_id("", [%{request_id: id} | _]), do: id
  defp request_id(json, _), do: String.trim(json, "\"")

  @spec adopt(term(), :call | :question) :: term()
  defp adopt(id, kind) do
    with [{_, callers, _}] <- :ets.lookup(__MODULE__, id) do
      Process.put(:"$callers", callers)
      if kind == :call, do: :ets.insert(__MODULE__, {id, callers, :begun})
    end
  rescue
    # The gateway has been stopped meanwhile.
    ArgumentError -> :ok
  end
end
