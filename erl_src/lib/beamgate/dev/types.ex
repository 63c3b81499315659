defmodule Beamgate.Dev.Types do
  @moduledoc false
  # Keeps the client's file up to date in development, by asking the running gateway after each compilation (F-5730).

  use GenServer

  alias Beamgate.Dev.{Gateway, Output}

  @pause_ms 500
  # The gateway may still be starting, or waiting for a busy node's descriptions.
  @attempts 120

  @typep own_socket :: {pattern :: String.t(), uid :: non_neg_integer()}
  @typep state :: %{file: Path.t(), program: Path.t(), sockets: [own_socket()], attempts: non_neg_integer()}

  @doc "Starts the server, which does nothing before `update/0`."
  @spec start(Gateway.t()) :: :ok
  def start(gateway) do
    # Mix changes the working directory while it compiles an umbrella.
    state = %{file: Path.expand(gateway.types), program: gateway.program, sockets: sockets(gateway), attempts: 0}
    {:ok, _} = GenServer.start(__MODULE__, state, name: __MODULE__)
    :ok
  end

  @doc "Says that the code has changed, and that each service has its functions. The server need not run."
  @spec update() :: :ok
  def update, do: GenServer.cast(__MODULE__, :update)

  @doc "Stops the server if it runs, since the gateway has gone."
  @spec stop() :: :ok
  def stop, do: if(Process.whereis(__MODULE__), do: GenServer.stop(__MODULE__), else: :ok)

  # Returns patterns for the gateway's control socket. That keeps its default place, where `beamgate ctl` finds it.
  @spec sockets(Gateway.t()) :: [own_socket()]
  defp sockets(gateway) do
    [name, _host] = String.split("#{gateway.facts.name}", "@")
    uid = File.stat!(gateway.file).uid
    runtime = for folder <- List.wrap(System.get_env("XDG_RUNTIME_DIR")), do: Path.join(folder, "beamgate")
    temporary = for folder <- [System.get_env("TMPDIR"), "/tmp"], folder, do: Path.join(folder, "beamgate-#{uid}")
    for folder <- runtime ++ temporary, do: {Path.join(folder, "#{name}.*.sock"), uid}
  end

  @impl true
  @spec init(state()) :: {:ok, state()}
  def init(state), do: {:ok, state}

  # The timeout comes only when no further update waits, so several compilations share one question.
  @impl true
  @spec handle_cast(:update, state()) :: {:noreply, state(), timeout()}
  def handle_cast(:update, state), do: {:noreply, %{state | attempts: @attempts}, 0}

  @impl true
  @spec handle_info(:timeout, state()) :: {:noreply, state()} | {:noreply, state(), timeout()}
  def handle_info(:timeout, state) do
    case ask(state) do
      {:ok, text} -> {:noreply, write(state, text)}
      {:error, _} when state.attempts > 1 -> {:noreply, %{state | attempts: state.attempts - 1}, @pause_ms}
      {:error, why} -> {:noreply, warn(state, why)}
    end
  end

  @spec ask(state()) :: {:ok, binary()} | {:error, binary()}
  defp ask(state) do
    # Anybody can make a socket of that name in /tmp.
    own =
      for {pattern, uid} <- state.sockets,
          path <- Path.wildcard(pattern),
          match?({:ok, %{uid: ^uid}}, File.lstat(path)),
          do: path

    Enum.reduce(own, {:error, "the gateway has no control socket"}, fn control, result ->
      with {:error, _} <- result, do: pull_and_ask(state.program, control)
    end)
  end

  # The pull also fails if the gateway refuses one FunConfig, which its log tells. The others still have their types.
  @spec pull_and_ask(Path.t(), Path.t()) :: {:ok, binary()} | {:error, binary()}
  defp pull_and_ask(program, control) do
    _ = System.cmd(program, ["ctl", "-s", control, "pull"], stderr_to_stdout: true)
    Output.client(program, control, stderr_to_stdout: true)
  end

  @spec write(state(), binary()) :: state()
  defp write(state, text) do
    unless Output.current?(state.file, text), do: Output.write!(state.file, text)
    state
  rescue
    error in [File.Error, File.RenameError] -> warn(state, Exception.message(error))
  end

  @spec warn(state(), String.t()) :: state()
  defp warn(state, why) do
    Mix.shell().error("warning: #{Path.relative_to_cwd(state.file)} is not up to date: #{String.trim(why)}")
    state
  end
end
