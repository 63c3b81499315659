defmodule Mix.Tasks.Beamgate do
  @shortdoc "Runs the beamgate gateway"
  @moduledoc """
  Runs the gateway with the given arguments, and exits with its exit code.

      mix beamgate run -- mix phx.server
      mix beamgate --application myapp@127.0.0.1 --pages
      mix beamgate ctl health
      mix beamgate --help

  The gateway stops gracefully when Mix ends.
  """
  use Mix.Task

  # The VM starts a port's program in a session of its own, where Ctrl-C does not reach it. Descriptor 3 is the port's
  # input, which closes however the VM ends.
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

  @impl true
  @spec run([String.t()]) :: :ok
  def run(args) do
    command = ["-c", @supervisor, Mix.Tasks.Compile.Beamgate.program() | args]
    port = Port.open({:spawn_executable, "/bin/sh"}, [:nouse_stdio, :exit_status, args: command])

    receive do
      {^port, {:exit_status, 0}} -> :ok
      {^port, {:exit_status, status}} -> exit({:shutdown, status})
    end
  end
end
