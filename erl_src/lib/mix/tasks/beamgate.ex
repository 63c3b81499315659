defmodule Mix.Tasks.Beamgate do
  @shortdoc "Runs the beamgate gateway"
  @moduledoc """
  Runs the gateway with the given arguments, and exits with its exit code.

      mix beamgate run -- mix phx.server
      mix beamgate run -- iex -S mix phx.server
      mix beamgate --application myapp@127.0.0.1 --endpoint MyappWeb.Endpoint --pages
      mix beamgate ctl health
      mix beamgate --help

  The gateway shuts down gracefully when Mix ends. If Mix gets SIGTERM, it waits for that shutdown. In a terminal,
  `mix beamgate run` replaces the Mix process with the gateway.

  To develop functions, see `mix beamgate.dev` and `mix beamgate.types`.
  """
  use Mix.Task

  # The VM starts a port's program in a session of its own, where Ctrl-C does not reach it. Descriptor 3 is the port's
  # input, which gets a line at SIGTERM, and closes however the VM ends.
  @supervisor ~S"""
  "$0" "$@" 3<&- 4>&- &
  gateway=$!
  { read -r _ <&3; kill "$gateway"; } 4>&- &
  watcher=$!
  wait "$gateway"
  status=$?
  kill "$watcher" 2>/dev/null
  exit "$status"
  """

  @exec_source Path.join(__DIR__, "beamgate_exec.c")
  @external_resource @exec_source
  @exec_code File.read!(@exec_source)

  @impl true
  @spec run([String.t()]) :: :ok
  def run(args), do: run_program(Mix.Tasks.Compile.Beamgate.program(), args)

  @doc false
  @spec run_program(String.t(), [String.t()]) :: :ok
  def run_program(program, args) do
    if match?(["run" | _], args) and terminal?(), do: become(program, args)
    command = ["-c", @supervisor, program | args]
    port = Port.open({:spawn_executable, "/bin/sh"}, [:nouse_stdio, :exit_status, args: command])
    owner = self()
    _ = System.trap_signal(:sigterm, fn -> stop(port, owner) end)

    receive do
      {^port, {:exit_status, 0}} -> :ok
      {^port, {:exit_status, status}} -> exit({:shutdown, status})
    end
  end

  # Holds up the VM's own stop until the gateway has ended. Unlike Port.command/2, a message is harmless to a closed port.
  @spec stop(port(), pid()) :: :ok
  defp stop(port, owner) do
    monitor = Port.monitor(port)
    send(port, {owner, {:command, "\n"}})

    receive do
      {:DOWN, ^monitor, :port, _, _} -> :ok
    end
  end

  # beamgate_exec.c replaces this function.
  @doc false
  @spec exec([binary()], [binary()]) :: :error
  def exec(_arguments, _environment), do: :erlang.nif_error(:not_loaded)

  # A port's program inherits the VM's standard input.
  @spec terminal?() :: boolean()
  defp terminal? do
    port = Port.open({:spawn_executable, "/bin/sh"}, [:nouse_stdio, :exit_status, args: ["-c", "test -t 0"]])

    receive do
      {^port, {:exit_status, status}} -> status == 0
    end
  end

  # Returns only if the VM cannot be replaced, and the command can do without the terminal.
  @spec become(String.t(), [String.t()]) :: :ok
  defp become(program, args) do
    base = Path.join(Path.dirname(program), "beamgate_exec")

    if load(base) or compile_and_load("#{base}-#{System.pid()}") do
      environment = for {name, value} <- System.get_env(), do: "#{name}=#{value}\0"
      __MODULE__.exec(Enum.map([program | args], &(&1 <> "\0")), environment)
    end

    if Enum.any?(args, &(&1 =~ ~r{(^|[\s/])iex(\s|$)})) do
      command = Enum.map_join([program | args], " ", &shell_word/1)
      Mix.raise("Mix cannot hand the terminal to IEx on this machine. Type this instead:\n\n    #{command}\n")
    end

    :ok
  end

  @spec shell_word(String.t()) :: String.t()
  defp shell_word(word) do
    if word =~ ~r{\A[\w/.:@=,+-]+\z}, do: word, else: "'" <> String.replace(word, "'", "'\\''") <> "'"
  end

  # The Hex package brings the NIF built.
  @spec load(Path.t()) :: boolean()
  defp load(base), do: :erlang.load_nif(String.to_charlist(base), 0) == :ok

  @spec compile_and_load(Path.t()) :: boolean()
  defp compile_and_load(base) do
    compiler = System.find_executable("cc")
    headers = Path.join(:code.root_dir(), "usr/include")
    options = Beamgate.Platform.nif_options() ++ ["-I", headers, "-o", base <> ".so", base <> ".c"]

    compiler != nil and File.write(base <> ".c", @exec_code) == :ok and
      match?({_, 0}, System.cmd(compiler, options, stderr_to_stdout: true)) and load(base)
  after
    Enum.each([".c", ".so"], &File.rm(base <> &1))
  end
end
