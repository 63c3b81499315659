defmodule Beamgate.SelfTest.Checks do
  @moduledoc false
  # The parts of the self-test. Each returns :ok, or raises with what it has seen. The caller bounds its time.

  alias Beamgate.SelfTest.{Gateway, Site}
  alias Beamgate.Test.WebSocket

  @type check :: (Gateway.t() -> :ok)
  @type part :: {name :: String.t(), check()}

  @look_ms 50
  @result ~s("result":"etag")

  @doc "Returns the parts in the order in which they must run."
  @spec all() :: [part(), ...]
  def all do
    [
      {"run", &run/1},
      {"call", &call/1},
      {"page", &page(&1, 100, 0)},
      {"slow reader", &slow_reader/1},
      {"ctl", &ctl/1},
      {"reload", &reload/1},
      {"stop", &stop/1}
    ]
  end

  @spec run(Gateway.t()) :: :ok
  defp run(gateway), do: await_line(gateway, "the port is open")

  @spec call(Gateway.t()) :: :ok
  defp call(gateway), do: expect_in(answer(gateway, "first"), @result, "the call")

  # The project may have no JSON library.
  @spec answer(Gateway.t(), String.t()) :: String.t()
  defp answer(gateway, service) do
    socket = ok!(WebSocket.connect(gateway.port, "/socket/websocket?vsn=2.0.0", []))
    request = ~s({"request_id":"1","service":"#{service}","request_type":"reverse","args":{"text":"gate"}})
    WebSocket.send_text(socket, ~s(["1","1","api","phx_join",{}]))
    expect_in(ok!(WebSocket.receive_text(socket)), ~s("status":"ok"), "the join")
    WebSocket.send_text(socket, ~s(["1","2","api","api",#{request}]))
    text = ok!(WebSocket.receive_text(socket))
    :ok = :gen_tcp.close(socket)
    text
  end

  # The page is larger than the kernels' buffers. The pauses last for three periods of limits.max_unread_ms, in each of
  # which the gateway must see that the client reads.
  @spec slow_reader(Gateway.t()) :: :ok
  defp slow_reader(gateway), do: page(gateway, 2_000_000, div(3000, @look_ms))

  @spec page(Gateway.t(), pos_integer(), non_neg_integer()) :: :ok
  defp page(gateway, lines, pauses) do
    options = [:binary, active: false, packet: :http_bin, recbuf: 65_536]
    socket = ok!(:gen_tcp.connect({127, 0, 0, 1}, gateway.port, options))
    :ok = :gen_tcp.send(socket, "GET /#{lines} HTTP/1.1\r\nhost: localhost\r\n\r\n")
    {:http_response, _, status, _} = ok!(:gen_tcp.recv(socket, 0))
    expect(status, 200, "the page")
    Enum.find(Stream.repeatedly(fn -> ok!(:gen_tcp.recv(socket, 0)) end), &(&1 == :http_eoh))
    :ok = :inet.setopts(socket, packet: :raw)
    read_body(socket, Site.page(lines), pauses)
  end

  @spec read_body(:gen_tcp.socket(), binary(), integer()) :: :ok
  defp read_body(_, "", _), do: :ok

  defp read_body(socket, expected, pauses) do
    if pauses > 0, do: Process.sleep(@look_ms)
    size = min(byte_size(expected), 32_768)
    {piece, rest} = :erlang.split_binary(expected, size)
    if ok!(:gen_tcp.recv(socket, size)) != piece, do: raise("the page has other bytes than the site has sent")
    read_body(socket, rest, pauses - 1)
  end

  @spec ctl(Gateway.t()) :: :ok
  defp ctl(gateway) do
    arguments = ["ctl", "--socket", Path.join(gateway.folder, "ctl"), "services"]
    {text, code} = System.cmd(gateway.program, arguments, stderr_to_stdout: true)
    expect_in(text, "first", "ctl services")
    expect(code, 0, "ctl services")
  end

  @spec reload(Gateway.t()) :: :ok
  defp reload(gateway) do
    Gateway.configure(gateway, "second")
    Gateway.signal(gateway, "HUP")
    await_line(gateway, "configuration reloaded")
    # A new service is unavailable until it has been pulled.
    text = await(fn -> Enum.find([answer(gateway, "second")], &(not (&1 =~ ~s("can_retry":true)))) end)
    expect_in(text, @result, "the call of a new service")
  end

  @spec stop(Gateway.t()) :: :ok
  defp stop(gateway) do
    Gateway.signal(gateway, "TERM")
    expect(await(fn -> Gateway.exit_code(gateway) end), 0, "beamgate run")
    unless File.regular?(Path.join(gateway.folder, "stopped")), do: raise("the application was not told to stop")
    expect(:gen_tcp.connect({127, 0, 0, 1}, gateway.port, []), {:error, :econnrefused}, "a connect after the stop")
  end

  @spec await_line(Gateway.t(), String.t()) :: :ok
  defp await_line(gateway, text) do
    await(fn ->
      if code = Gateway.exit_code(gateway), do: raise("beamgate run has exited with #{code}")
      if Gateway.log(gateway) =~ text, do: :ok
    end)
  end

  @spec await((() -> value | nil)) :: value when value: term()
  defp await(look), do: Enum.find_value(Stream.interval(@look_ms), fn _ -> look.() end)

  @spec expect(term(), term(), String.t()) :: :ok
  defp expect(same, same, _), do: :ok
  defp expect(seen, wanted, what), do: raise("#{what} gives #{inspect(seen)}, not #{inspect(wanted)}")

  @spec expect_in(String.t(), String.t(), String.t()) :: :ok
  defp expect_in(text, part, what), do: if(text =~ part, do: :ok, else: raise("#{what} gives #{String.trim(text)}"))

  @spec ok!({:ok, value} | {:error, term()}) :: value when value: term()
  defp ok!({:ok, value}), do: value
  defp ok!({:error, reason}), do: raise("the gateway has refused or closed the connection (#{inspect(reason)})")
end
