defmodule Beamgate.Test.WebSocket do
  @moduledoc false
  # As much of a WebSocket client as the test gateway needs. The socket is passive, so a test's mailbox stays its own.

  @text 1
  @continuation 0
  @close 8
  @ping 9
  @pong 10

  @doc "Connects to a port on loopback. An error is the status of the refusal, or the reason of `:gen_tcp`."
  @spec connect(:inet.port_number(), String.t(), [{String.t(), String.t()}]) ::
          {:ok, :gen_tcp.socket()} | {:error, term()}
  def connect(port, path, headers) do
    upgrade = [
      {"host", "127.0.0.1"},
      {"connection", "upgrade"},
      {"upgrade", "websocket"},
      {"sec-websocket-version", "13"},
      {"sec-websocket-key", Base.encode64(:crypto.strong_rand_bytes(16))}
    ]

    head = ["GET #{path} HTTP/1.1\r\n", for({name, value} <- upgrade ++ headers, do: "#{name}: #{value}\r\n"), "\r\n"]

    with {:ok, socket} <-
           :gen_tcp.connect({127, 0, 0, 1}, port, [:binary, active: false, packet: :http_bin, nodelay: true]) do
      with :ok <- :gen_tcp.send(socket, head), :ok <- read_head(socket), :ok <- :inet.setopts(socket, packet: :raw) do
        {:ok, socket}
      else
        error ->
          :gen_tcp.close(socket)
          error
      end
    end
  end

  @spec read_head(:gen_tcp.socket()) :: :ok | {:error, term()}
  defp read_head(socket) do
    case :gen_tcp.recv(socket, 0) do
      {:ok, {:http_response, _, status, _}} when status != 101 -> {:error, status}
      {:ok, :http_eoh} -> :ok
      {:ok, _} -> read_head(socket)
      error -> error
    end
  end

  @doc "Sends a text. If the gateway has closed the socket, `receive_text/1` says so."
  @spec send_text(:gen_tcp.socket(), binary()) :: :ok
  def send_text(socket, text), do: send_frame(socket, @text, text)

  @spec send_frame(:gen_tcp.socket(), 0..15, binary()) :: :ok
  defp send_frame(socket, opcode, text) do
    size =
      case byte_size(text) do
        n when n < 126 -> <<1::1, n::7>>
        n when n < 65_536 -> <<1::1, 126::7, n::16>>
        n -> <<1::1, 127::7, n::64>>
      end

    # A mask of zeros leaves the text as it is.
    _ = :gen_tcp.send(socket, [<<1::1, 0::3, opcode::4>>, size, <<0::32>>, text])
    :ok
  end

  @doc "Waits for the next text. An error is the code of a close frame, or the reason of `:gen_tcp`."
  @spec receive_text(:gen_tcp.socket(), binary()) :: {:ok, binary()} | {:error, term()}
  def receive_text(socket, begun \\ "") do
    with {:ok, <<final::1, _::3, opcode::4, 0::1, short::7>>} <- read(socket, 2),
         {:ok, size} <- read_size(socket, short),
         {:ok, payload} <- read(socket, size) do
      # The gateway refuses a call that has waited too long only if its client listens (E-9513).
      if opcode == @ping, do: send_frame(socket, @pong, payload)

      case {opcode, final, payload} do
        {@close, _, <<code::16, _::binary>>} -> {:error, code}
        {data, 1, _} when data in [@text, @continuation] -> {:ok, begun <> payload}
        {data, 0, _} when data in [@text, @continuation] -> receive_text(socket, begun <> payload)
        _ -> receive_text(socket, begun)
      end
    end
  end

  @spec read_size(:gen_tcp.socket(), 0..127) :: {:ok, non_neg_integer()} | {:error, term()}
  defp read_size(_, short) when short < 126, do: {:ok, short}

  defp read_size(socket, short) do
    with {:ok, bytes} <- read(socket, if(short == 126, do: 2, else: 8)), do: {:ok, :binary.decode_unsigned(bytes)}
  end

  # :gen_tcp takes 0 for "whatever has come", and refuses more than 64 MiB at once.
  @spec read(:gen_tcp.socket(), non_neg_integer(), binary()) :: {:ok, binary()} | {:error, term()}
  defp read(socket, bytes, done \\ "")
  defp read(_, 0, done), do: {:ok, done}

  defp read(socket, bytes, done) do
    with {:ok, part} <- :gen_tcp.recv(socket, min(bytes, 16_777_216)),
         do: read(socket, bytes - byte_size(part), done <> part)
  end
end
