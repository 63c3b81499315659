defmodule Beamgate.Portable do
  @moduledoc false
  # The built programs of the Hex package. The sources from git have none.

  alias Beamgate.Platform

  @folders %{"x86_64" => "amd64", "aarch64" => "arm64"}
  @elf_machines %{62 => "x86_64", 183 => "aarch64"}

  @doc "Returns the program for this machine. An error is a sentence that says why there is none."
  @spec find(Path.t()) :: {:ok, Path.t()} | {:error, String.t()} | :none
  def find(sources) do
    system = List.to_string(:erlang.system_info(:system_architecture))
    program = path(sources, own_machine())

    cond do
      not File.dir?(Path.join(sources, "programs")) -> :none
      Mix.target() != :host -> {:error, "They are not for the Mix target #{Mix.target()}."}
      Platform.current() != :linux or system =~ "musl" -> {:error, "They are for Linux with glibc, not #{system}."}
      program == nil -> {:error, "They are for amd64 and arm64, not #{system}."}
      true -> {:ok, program}
    end
  end

  @doc "Returns the built beamgate_exec.c for a machine that `find/1` has a program for."
  @spec exec_nif(Path.t()) :: Path.t()
  def exec_nif(sources), do: Path.join([sources, "programs", "exec", "#{@folders[own_machine()]}.so"])

  @doc "Starts a program once. An error is a sentence with what the shell or the dynamic linker has said."
  @spec try_to_run(Path.t()) :: :ok | {:error, String.t()}
  def try_to_run(program) do
    case System.cmd("/bin/sh", ["-c", ~S("$0" --version), program], stderr_to_stdout: true) do
      {_, 0} -> :ok
      {said, _} -> {:error, "They need glibc 2.34, OpenSSL 3 and zlib, and do not start here: #{String.trim(said)}"}
    end
  end

  @doc """
  Returns the program for the Erlang runtime in a folder, if that runtime is for another machine than this one. Warns if
  there is no such program.
  """
  @spec for_foreign_runtime(Path.t(), Path.t() | charlist() | nil) :: Path.t() | nil
  def for_foreign_runtime(_sources, nil), do: nil

  def for_foreign_runtime(sources, erts) do
    with :host <- Mix.target(),
         {:ok, <<"\dELF", 2, 1, _::binary-size(12), code::little-16, rest::binary>>} <-
           File.open(Path.join(erts, "bin/beam.smp"), [:read], &IO.binread(&1, 4096)),
         machine = @elf_machines[code],
         true <- machine != own_machine() or Platform.current() != :linux do
      program = if String.contains?(rest, "/ld-linux"), do: path(sources, machine)
      program || Mix.shell().error("warning: bin/beamgate is for this machine, and will not run beside #{erts}")
      program
    else
      _ -> nil
    end
  end

  @spec own_machine() :: String.t()
  defp own_machine, do: :erlang.system_info(:system_architecture) |> List.to_string() |> String.split("-") |> hd()

  @spec path(Path.t(), String.t() | nil) :: Path.t() | nil
  defp path(sources, machine) do
    program = @folders[machine] && Path.join([sources, "programs", @folders[machine], "beamgate"])
    if program && File.regular?(program), do: program
  end
end
