# These functions return and raise what their caller writes in Elixir, and show what they are told about their caller.

defmodule TypedService.Gone do
  @moduledoc false
  defexception message: "secret query", plug_status: 410
end

defmodule TypedService do
  @moduledoc false

  @type explained ::
          {:already_exists, String.t(), %{since: Date.t()}}
          | {:conflict, [id: integer, on: Date.t()]}
          | {:too_many_requests, map}
  @spec run(String.t()) :: {:error, explained | {atom, String.t()}} | term
  def run(code), do: code |> Code.eval_string() |> elem(0)

  def feed(code, %{stream_pid: pid}) do
    send(pid, {:result, 1})
    send(pid, run(code))
    {:ok, 0}
  end

  def pair(name, age), do: {:ok, [name, age]}

  def caller(info), do: {:ok, Map.drop(info, [:request_id, :device_id])}

  def shout(_request, _config, response), do: %{response | error: String.upcase(response.error)}

  def connect(params, _info), do: {:ok, %{user_id: "ann", roles: ["staff"], tenant: params["t"], plan: "free"}}
  def join(_topic, %{"pad" => bytes}, _socket), do: {:ok, %{pad: String.duplicate("x", bytes)}}
  def join(topic, _payload, _socket), do: {:ok, %{plan: "paid", room: topic}}

  def get_config do
    code = [{"code", :string}]

    {:ok,
     [
       config("run", :run, code),
       config("later", :run, code, response_type: :async),
       config("hooked", :run, code, after_execute: {__MODULE__, :shout}),
       config("feed", :feed, code, response_type: :stream, request_info: true),
       config("pair", :pair, [{"name", :string}, {"age", :num}]),
       config("caller", :caller, [], request_info: true)
     ]}
  end

  defp config(name, function, args, more \\ []) do
    more = [service: "typed", mfa: {__MODULE__, function, []}, timeout: 60_000] ++ more
    TestService.Supporter.fun(name, function, args, more)
  end
end
