defmodule Mix.Tasks.Compile.Beamgate do
  @moduledoc """
  Builds the gateway with make, against the Erlang on the PATH.

  All Mix environments share the object files, so only the first build is slow. make honours `CC`, `CFLAGS` and
  `LDFLAGS`.
  """
  use Mix.Task.Compiler

  @doc "Returns the path of the program in the current Mix environment."
  @spec program() :: String.t()
  def program, do: Application.app_dir(:beamgate, "bin/beamgate")

  @impl true
  @spec run([String.t()]) :: {:ok, []}
  def run(_args) do
    build = "build/mix-otp#{System.otp_release()}"
    make(["-j#{System.schedulers_online()}", "BUILD=#{build}", "all"])
    install(Path.join(build, "beamgate"), Path.join(Mix.Project.app_path(), "bin/beamgate"))
    {:ok, []}
  end

  @spec make([String.t()]) :: :ok
  defp make(args) do
    System.find_executable("make") || Mix.raise("beamgate is built with make. Install the packages make and gcc.")
    Mix.shell().info("Compiling the gateway with make (a few minutes the first time)")

    case System.cmd("make", args, stderr_to_stdout: true) do
      {_, 0} -> :ok
      {output, _} -> Mix.raise("beamgate could not be built:\n\n" <> String.replace(output, ~r/^  CC .*\n/m, ""))
    end
  end

  # The old file is removed first, because a running program cannot be overwritten.
  @spec install(Path.t(), Path.t()) :: :ok
  defp install(from, to) do
    File.mkdir_p!(Path.dirname(to))
    File.rm_rf!(to)
    File.cp!(from, to)
  end
end
