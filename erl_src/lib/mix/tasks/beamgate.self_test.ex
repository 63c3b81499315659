defmodule Mix.Tasks.Beamgate.SelfTest do
  @shortdoc "Checks that the gateway works on this machine"
  @moduledoc """
  Checks that the gateway works on this machine. The task starts a small application of its own, on loopback.

      mix beamgate.self_test

  It tries `run`, a call, a page, a slow reader, `ctl`, a reload and a stop, and exits with 1 if one of them fails. The
  report lists version numbers. It contains no secrets and nothing from your project, so you can share it.
  """
  use Mix.Task

  alias Beamgate.SelfTest.{Checks, Gateway}
  alias Mix.Tasks.Compile.Beamgate, as: Compiler

  @part_timeout_ms 60_000
  @log_lines 20

  @impl true
  @spec run([String.t()]) :: :ok
  def run(args) do
    if args != [], do: Mix.raise("mix beamgate.self_test takes no arguments")
    if function_exported?(Mix, :ensure_application!, 1), do: apply(Mix, :ensure_application!, [:crypto])
    say("system", system())
    program = Compiler.program()
    say("program", program |> System.cmd(["--version"], stderr_to_stdout: true) |> elem(0) |> String.trim())
    gateway = Gateway.start(program)

    try do
      if try_parts(gateway), do: say("result", "passed"), else: fail(gateway)
    after
      Gateway.close(gateway)
    end
  end

  @spec system() :: String.t()
  defp system do
    kernel = with {_, _, _} = numbers <- :os.version(), do: numbers |> Tuple.to_list() |> Enum.join(".")

    "#{:erlang.system_info(:system_architecture)}, kernel #{kernel}, " <>
      "OTP #{System.otp_release()}, Elixir #{System.version()}"
  end

  # The other parts need the gateway that the first one awaits.
  @spec try_parts(Gateway.t()) :: boolean()
  defp try_parts(gateway) do
    [first | others] = Checks.all()
    try_part(first, gateway) and others |> Enum.map(&try_part(&1, gateway)) |> Enum.all?()
  end

  @spec try_part(Checks.part(), Gateway.t()) :: boolean()
  defp try_part({name, check}, gateway) do
    {pid, monitor} = spawn_monitor(fn -> exit({:checked, outcome(check, gateway)}) end)

    outcome =
      receive do
        {:DOWN, ^monitor, _, _, {:checked, outcome}} -> outcome
      after
        @part_timeout_ms ->
          Process.exit(pid, :kill)
          "FAILED: no result within #{div(@part_timeout_ms, 1000)} s"
      end

    say(name, outcome)
    outcome == "ok"
  end

  @spec outcome(Checks.check(), Gateway.t()) :: String.t()
  defp outcome(check, gateway) do
    :ok = check.(gateway)
    "ok"
  catch
    :error, reason -> "FAILED: " <> String.slice(Exception.message(Exception.normalize(:error, reason)), 0, 300)
  end

  @spec fail(Gateway.t()) :: no_return()
  defp fail(gateway) do
    for line <- gateway |> Gateway.log() |> String.split("\n", trim: true) |> Enum.take(-@log_lines),
        do: say("log", String.slice(line, 0, 300))

    say("result", "FAILED")
    exit({:shutdown, 1})
  end

  # A path may name the user.
  @spec say(String.t(), String.t()) :: :ok
  defp say(name, text) do
    home = System.user_home() || "/"
    IO.puts(String.pad_trailing(name, 13) <> if(home == "/", do: text, else: String.replace(text, home, "~")))
  end
end
