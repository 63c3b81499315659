defmodule Beamgate.Test.Http do
  @moduledoc false
  # One request to the HTTP API or to MCP, on a connection of its own.

  alias Beamgate.Test.{Callers, Channel, Gateway, Json, Log}

  @doc "Takes the arguments of `Beamgate.Test.call/4`."
  @spec call(String.t() | atom(), String.t() | atom(), map(), keyword()) ::
          {:ok, term()} | {:error, Beamgate.Test.error()} | :ok
  def call(service, request_type, args, options) do
    for {key, _} <- Keyword.take(options, [:assigns, :device_id]),
        do: raise(ArgumentError, "#{inspect(key)} works only on a channel. Remove it, or remove via: :http")

    gateway = Gateway.info!()
    call = %{request_id: Callers.register(), log: gateway.log, log_position: Log.position(gateway.log)}
    names = for name <- [service, request_type], do: URI.encode("#{name}", &URI.char_unreserved?/1)
    headers = [{"x-request-id", call.request_id} | for({:version, version} <- options, do: {"api-version", version})]

    case post!(gateway, Enum.join([path!(gateway, "http_api") | names], "/"), headers, args, options) do
      {200, result} -> {:ok, result}
      {202, _} -> Channel.await_begin(call)
      {status, error} -> failure(call, status, error)
    end
  end

  @doc "Returns the tools that MCP lists for this caller."
  @spec tools!(keyword(), map()) :: [map()]
  def tools!(options, params \\ %{}) do
    gateway = Gateway.info!()
    request = %{jsonrpc: "2.0", id: 1, method: "tools/list", params: params}
    headers = [{"accept", "application/json, text/event-stream"}]

    case post!(gateway, path!(gateway, "mcp"), headers, request, options) do
      {200, %{"result" => %{"tools" => tools, "nextCursor" => cursor}}} -> tools ++ tools!(options, %{cursor: cursor})
      {200, %{"result" => %{"tools" => tools}}} -> tools
      {status, error} -> raise "the gateway has not listed its tools (#{status}): #{inspect(error)}"
    end
  end

  @doc "Returns the text of the OpenAPI document, which the configuration must make public."
  @spec openapi!() :: binary()
  def openapi! do
    gateway = Gateway.info!()

    case request!(gateway, "GET #{path!(gateway, "http_api")}/openapi.json", [], "") do
      {200, text} -> text
      {status, text} -> raise "the gateway has not described its functions (#{status}): #{text}"
    end
  end

  @spec path!(Gateway.info(), String.t()) :: String.t()
  defp path!(gateway, section) do
    gateway.paths[section] || raise ArgumentError, "neither :file nor :config of Beamgate.Test.start!/1 has #{section}"
  end

  @spec failure(Channel.call(), pos_integer(), map() | nil) :: {:error, Beamgate.Test.error()}
  defp failure(call, status, body) do
    error = Channel.error(call, Map.put(body || %{}, "error", body["message"]))
    {:error, Map.put(error, :status, status)}
  end

  @spec post!(Gateway.info(), String.t(), [{String.t(), String.t()}], map(), keyword()) :: {pos_integer(), term()}
  defp post!(gateway, path, headers, value, options) do
    body = Json.encode!(value)
    usual = [{"content-type", "application/json"}, {"content-length", byte_size(body)}]
    {query, credentials} = Channel.http_credentials(options, gateway)
    {status, json} = request!(gateway, "POST #{path}#{query}", usual ++ headers ++ credentials, body)
    {status, json && Json.decode!(json)}
  end

  @spec request!(Gateway.info(), String.t(), [{String.t(), term()}], binary()) :: {pos_integer(), binary() | nil}
  defp request!(gateway, method_and_path, headers, body) do
    lines = for {name, text} <- [{"host", "127.0.0.1"} | headers], do: "#{name}: #{text}\r\n"
    socket = ok!(:gen_tcp.connect({127, 0, 0, 1}, gateway.port, [:binary, active: false, packet: :http_bin]))

    try do
      # A body that is too large is refused before it has been sent.
      _ = :gen_tcp.send(socket, ["#{method_and_path} HTTP/1.1\r\n", lines, "\r\n", body])
      {:http_response, _, status, _} = ok!(:gen_tcp.recv(socket, 0))
      {status, read_body!(socket, read_headers!(socket, %{}))}
    after
      :gen_tcp.close(socket)
    end
  end

  @spec read_headers!(:gen_tcp.socket(), map()) :: map()
  defp read_headers!(socket, headers) do
    case ok!(:gen_tcp.recv(socket, 0)) do
      {:http_header, _, name, _, value} -> read_headers!(socket, Map.put(headers, name, value))
      :http_eoh -> headers
    end
  end

  # Returns nil for a body that is no JSON.
  @spec read_body!(:gen_tcp.socket(), map()) :: binary() | nil
  defp read_body!(socket, %{"Content-Type": "application/json" <> _, "Content-Length": length}) when length != "0" do
    :ok = :inet.setopts(socket, packet: :raw)
    ok!(:gen_tcp.recv(socket, String.to_integer(length)))
  end

  defp read_body!(socket, %{"Content-Type": "application/json" <> _, "Transfer-Encoding": "chunked"}),
    do: IO.iodata_to_binary(read_chunks!(socket))

  defp read_body!(_, %{"Content-Length": _}), do: nil
  defp read_body!(_, _), do: raise(ArgumentError, "this function is a stream. Read it with Beamgate.Test.stream/4")

  @spec read_chunks!(:gen_tcp.socket()) :: iolist()
  defp read_chunks!(socket) do
    :ok = :inet.setopts(socket, packet: :line)
    {size, _} = Integer.parse(ok!(:gen_tcp.recv(socket, 0)), 16)
    :ok = :inet.setopts(socket, packet: :raw)
    chunk = binary_part(ok!(:gen_tcp.recv(socket, size + byte_size("\r\n"))), 0, size)
    if size == 0, do: [], else: [chunk | read_chunks!(socket)]
  end

  @spec ok!({:ok, value} | {:error, term()}) :: value when value: term()
  defp ok!({:ok, value}), do: value
  defp ok!({:error, reason}), do: raise("the gateway has refused or closed the connection (#{inspect(reason)})")
end
