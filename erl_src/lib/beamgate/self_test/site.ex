defmodule Beamgate.SelfTest.Site do
  @moduledoc false
  # The application of the self-test: one function, and as much of a Phoenix endpoint as the gateway asks for. The
  # project that runs the self-test may have no Phoenix.

  @line "0123456789abcde\n"

  @doc "Returns the page at the path `/LINES`."
  @spec page(non_neg_integer()) :: binary()
  def page(lines), do: :binary.copy(@line, lines)

  @doc "Starts the endpoint on `PORT`. It outlives the caller."
  @spec start() :: :ok
  def start do
    # The gateway passes over a node without this module. This VM has none of the project's code.
    Module.create(Phoenix.Endpoint, nil, file: __ENV__.file)
    {:ok, _} = System.trap_signal(:sigterm, fn -> File.write!("stopped", "") end)
    options = [:binary, active: false, packet: :http_bin, reuseaddr: true] ++ Keyword.take(config(:http), [:ip])
    {:ok, listener} = :gen_tcp.listen(config(:http)[:port], options)
    :ok = :gen_tcp.controlling_process(listener, spawn(fn -> accept(listener) end))
    {:ok, supervisor} = Supervisor.start_link([], strategy: :one_for_one, name: __MODULE__)
    Process.unlink(supervisor)
    :ok
  end

  ## The function

  @spec offer(String.t()) :: {:ok, [map()]}
  def offer(service) do
    function = %{
      __struct__: PhoenixGenApi.Structs.FunConfig,
      service: service,
      request_type: "reverse",
      mfa: {__MODULE__, :reverse, []},
      arg_types: %{"text" => :string},
      arg_orders: ["text"],
      nodes: [node()],
      choose_node_mode: :random,
      response_type: :sync,
      timeout: 30_000
    }

    {:ok, [function]}
  end

  @spec reverse(String.t()) :: {:ok, String.t()}
  def reverse(text), do: {:ok, String.reverse(text)}

  ## The endpoint

  @spec __sockets__() :: []
  def __sockets__, do: []

  @spec host() :: String.t()
  def host, do: "localhost"

  @spec config(atom()) :: term()
  def config(:otp_app), do: :beamgate
  def config(:server), do: true
  def config(:http), do: [ip: {127, 0, 0, 1}, port: String.to_integer(System.fetch_env!("PORT"))]
  def config(_), do: nil

  @spec accept(:gen_tcp.socket()) :: no_return()
  defp accept(listener) do
    {:ok, socket} = :gen_tcp.accept(listener)
    spawn(fn -> serve(socket, 0) end)
    accept(listener)
  end

  @spec serve(:gen_tcp.socket(), non_neg_integer()) :: :ok
  defp serve(socket, lines) do
    case :gen_tcp.recv(socket, 0) do
      {:ok, {:http_request, _, {:abs_path, "/" <> number}, _}} ->
        serve(socket, with({lines, _} <- Integer.parse(number), do: lines, else: (:error -> 0)))

      {:ok, :http_eoh} ->
        body = page(lines)
        _ = :gen_tcp.send(socket, ["HTTP/1.1 200 OK\r\ncontent-length: #{byte_size(body)}\r\n\r\n", body])
        serve(socket, 0)

      {:ok, _} ->
        serve(socket, lines)

      {:error, _} ->
        :gen_tcp.close(socket)
    end
  end
end
