defmodule Beamgate.Test.Channel do
  @moduledoc false
  # One request on a channel of its own, as docs/clients.md describes it. Nothing here has a timeout: the gateway ends
  # each call by its FunConfig's, and ExUnit each test.

  alias Beamgate.Test.{Callers, Gateway, Json, Log, WebSocket}

  @enforce_keys [:socket, :request, :request_id, :log, :log_position]
  defstruct @enforce_keys

  @type t :: %__MODULE__{
          socket: :gen_tcp.socket(),
          request: binary(),
          request_id: String.t(),
          log: Path.t(),
          log_position: non_neg_integer()
        }
  @typedoc "What finds a request in the log."
  @type call :: %{:request_id => String.t(), :log => Path.t(), :log_position => non_neg_integer(), any() => any()}
  @typep answer :: {:ok, term()} | {:error, Beamgate.Test.error()}

  @token_lifetime_s 3600
  @poll_ms 1

  @doc "The claim with the user's roles. Its name leaves the usual ones to the test."
  @spec roles_claim() :: String.t()
  def roles_claim, do: "beamgate_test_roles"

  @doc "Connects, and begins to join. The request is sent when the join has succeeded. `options` are those of `Beamgate.Test.call/4`."
  @spec request!(String.t() | atom(), String.t() | atom(), map(), keyword()) :: t()
  def request!(service, request_type, args, options) do
    gateway = Gateway.info!()
    id = Callers.register()
    # The log names a refused join by its topic.
    topic = "api:#{id}"
    named = [service: service, request_type: request_type, request_id: id, args: args]
    payload = Map.new(named ++ Keyword.take(options, [:version, :device_id]))
    request = Json.encode!(["1", "call", topic, "api", payload])
    assigns = Enum.into(options[:assigns] || %{}, session_caller(options, gateway) || %{})
    assigns = sign(:erlang.term_to_binary(assigns), gateway.secret)
    position = Log.position(gateway.log)

    case WebSocket.connect(gateway.port, "/socket/websocket?vsn=2.0.0", credentials(options, gateway.secret)) do
      {:ok, socket} ->
        WebSocket.send_text(socket, Json.encode!(["1", "join", topic, "phx_join", %{assigns: assigns}]))
        %__MODULE__{socket: socket, request: request, request_id: id, log: gateway.log, log_position: position}

      {:error, reason} ->
        lost!("refused the connection (#{inspect(reason)})", gateway.log, position)
    end
  end

  @spec close(t()) :: :ok
  def close(channel), do: :gen_tcp.close(channel.socket)

  @doc "Waits for a function's answer, or for the beginning of its stream. A `:none` function gives `:ok`."
  @spec first_answer(t()) :: answer() | :ok | :stream
  def first_answer(channel) do
    case next_message(channel) do
      :reply -> await_begin(channel)
      %{"success" => true, "async" => true, "has_more" => true} -> :stream
      %{"success" => true, "async" => true} -> answer(channel, next_response(channel))
      response -> answer(channel, response)
    end
  end

  @doc """
  Waits until an accepted `:none` function is called or queued. Its arguments are checked after the client has had its
  reply, so only the log tells of a call that never begins.
  """
  @spec await_begin(call()) :: :ok | {:error, Beamgate.Test.error()}
  def await_begin(call) do
    # The log is read first, so that a function that begins and fails always gives :ok.
    class = Log.failure(call.log, call.log_position, call.request_id)["class"]

    cond do
      Callers.begun?(call.request_id) ->
        :ok

      Log.queued?(call.log, call.log_position, call.request_id) ->
        :ok

      class != nil ->
        code = if class == "invalid_request", do: "invalid_argument", else: "unavailable"
        {:error, error(call, %{"code" => code, "error" => "the call was accepted, and has not run"})}

      true ->
        Process.sleep(@poll_ms)
        await_begin(call)
    end
  end

  @doc "Waits for a stream's next response. Returns whether more follow, and its chunk, which the last may lack."
  @spec next_chunk(t()) :: {:more | :done, [answer()]}
  def next_chunk(%{request_id: id} = channel) do
    case next_response(channel) do
      %{"success" => true, "has_more" => false, "result" => nil} -> {:done, []}
      %{"result" => %{"request_id" => ^id, "has_more" => _} = returned} -> {:more, [answer(channel, returned)]}
      response -> {if(response["has_more"], do: :more, else: :done), [answer(channel, response)]}
    end
  end

  @doc "The channel's join function. It gives the channel the assigns that `request!/4` has signed."
  @spec join(String.t(), map(), map()) :: {:ok, map()} | {:error, map()}
  def join(_topic, %{"assigns" => signed}, _client), do: verify(signed)

  @doc "The connect function, for the query of `http_credentials/2`."
  @spec connect(map(), map()) :: {:ok, map()} | {:error, map()}
  def connect(params, _info), do: verify(params[caller_param()])

  @spec verify(String.t()) :: {:ok, map()} | {:error, map()}
  defp verify(signed) do
    term = signed |> String.split(".") |> hd() |> Base.url_decode64!(padding: false)
    if signed == sign(term, Gateway.info!().secret), do: {:ok, :erlang.binary_to_term(term)}, else: {:error, %{}}
  end

  ## Who calls

  @doc "The parameter with a caller who has a session, which a JWT cannot carry."
  @spec caller_param() :: String.t()
  def caller_param, do: "beamgate_test_caller"

  @doc "Returns the query and the headers that authenticate a request by HTTP."
  @spec http_credentials(keyword(), Gateway.info()) :: {String.t(), [{String.t(), String.t()}]}
  def http_credentials(options, gateway) do
    case {session_caller(options, gateway), options[:claims]} do
      {nil, _} -> {"", credentials(options, gateway.secret)}
      {caller, nil} -> {"?#{caller_param()}=#{sign(:erlang.term_to_binary(caller), gateway.secret)}", []}
      _ -> raise ArgumentError, "an HTTP call cannot have both :claims and a session. Add session: nil"
    end
  end

  # `log_in` runs in the test's process, and so in its sandbox.
  @spec session_caller(keyword(), Gateway.info()) :: map() | nil
  defp session_caller(options, gateway) do
    roles = Keyword.take(options, [:roles])

    case {options[:user], Keyword.get(options, :session, gateway.log_in)} do
      {user, session} when user == nil or session == nil -> nil
      {user, {module, function}} -> Enum.into(roles, apply(module, function, ["#{user}"]))
      {user, token} -> Enum.into(roles, %{user_id: user, session: token})
    end
  end

  @doc "Returns the headers that authenticate the caller of `Beamgate.Test.call/4`."
  @spec credentials(keyword(), String.t()) :: [{String.t(), String.t()}]
  def credentials(options, secret) do
    case {options[:user], Keyword.take(options, [:roles, :claims, :session])} do
      {nil, of_user} ->
        for {key, value} <- of_user,
            value not in [nil, [], %{}],
            do: raise(ArgumentError, "#{inspect(key)} needs a :user")

        []

      {user, _} ->
        own = %{"sub" => user, roles_claim() => options[:roles] || []}
        given = Map.new(options[:claims] || %{}, fn {key, value} -> {"#{key}", value} end)
        claims = given |> Map.put_new("exp", System.os_time(:second) + @token_lifetime_s) |> Map.merge(own)
        head = encode64(~s({"alg":"HS256"})) <> "." <> encode64(Json.encode!(claims))
        [{"authorization", "Bearer #{head}.#{signature(head, secret)}"}]
    end
  end

  # Any local user can reach the port, and must not make this VM decode a term.
  @spec sign(binary(), String.t()) :: String.t()
  defp sign(bytes, secret), do: encode64(bytes) <> "." <> signature(bytes, secret)

  @spec signature(binary(), String.t()) :: String.t()
  defp signature(bytes, secret), do: encode64(:crypto.mac(:hmac, :sha256, secret, bytes))

  @spec encode64(binary()) :: String.t()
  defp encode64(bytes), do: Base.url_encode64(bytes, padding: false)

  ## What comes back

  @spec next_response(t()) :: map()
  defp next_response(channel), do: with(:reply <- next_message(channel), do: next_response(channel))

  # A refused join reads as a response with its reason.
  @spec next_message(t()) :: map() | :reply
  defp next_message(%{request_id: id} = channel) do
    case with({:ok, text} <- WebSocket.receive_text(channel.socket), do: Json.decode!(text)) do
      [_, _, _, _, %{"request_id" => ^id} = response] ->
        response

      [_, "join", _, "phx_reply", %{"status" => "ok"}] ->
        WebSocket.send_text(channel.socket, channel.request)
        next_message(channel)

      [_, "join", _, "phx_reply", %{"status" => "error", "response" => why}] ->
        %{"error" => why["reason"]}

      [_, "call", _, "phx_reply", %{"status" => "error", "response" => why}] ->
        %{"error" => why}

      [_, "call", _, "phx_reply", _] ->
        :reply

      [_, _, _, ending, _] when ending in ["phx_error", "phx_close"] ->
        lost!("ended the channel", channel.log, channel.log_position)

      {:error, reason} ->
        lost!("closed the connection (#{inspect(reason)})", channel.log, channel.log_position)

      _ ->
        next_message(channel)
    end
  end

  @spec answer(t(), map()) :: answer()
  defp answer(_, %{"success" => true, "result" => result}), do: {:ok, result}
  defp answer(channel, response), do: {:error, error(channel, response)}

  @doc "Returns the error of a response, with its cause from the log."
  @spec error(call(), map()) :: Beamgate.Test.error()
  def error(call, response) do
    %{
      code: response["code"],
      message: response["error"],
      details: response["details"],
      issues: response["issues"] || [],
      can_retry: response["can_retry"] == true,
      reason: Log.cause(Log.failure(call.log, call.log_position, call.request_id))
    }
  end

  @spec lost!(String.t(), Path.t(), non_neg_integer()) :: no_return()
  defp lost!(what, log, position) do
    lines = for line <- Log.lines(log, position, [~s("edge"), ~s("limit"), ~s("error")]), do: inspect(line)
    raise Enum.join(["the gateway has #{what}. Its log says:" | Enum.take(lines, -5)], "\n")
  end
end
