defmodule Beamgate.Release do
  @moduledoc """
  Puts the gateway into a release, as `bin/beamgate`:

      releases: [myapp: [steps: [:assemble, &Beamgate.Release.copy/1], strip_beams: [keep: ["Docs", "Dbgi"]]]]

  Without that `:strip_beams`, the release has no specs, and a module with `@expose` offers nothing.
  """

  alias Mix.Tasks.Compile.Beamgate, as: Compiler

  @doc """
  Copies the program into an assembled release. It belongs after `:assemble` and before `:tar`.

  If `:include_erts` names the runtime of another machine, the release gets the Hex package's program for that machine.
  """
  @spec copy(Mix.Release.t()) :: Mix.Release.t()
  def copy(%Mix.Release{} = release) do
    target = Path.join(release.path, "bin/beamgate")
    File.mkdir_p!(Path.dirname(target))
    File.rm_rf!(target)
    File.cp!(program(release), target)
    File.chmod!(target, 0o755)
    # Newer versions of Mix take the program's C headers for those of an Erlang application.
    if app = release.applications[:beamgate], do: File.rm_rf!("#{release.path}/lib/beamgate-#{app[:vsn]}/include")
    Mix.shell().info([:green, "* copying ", :reset, Path.relative_to_cwd(target)])
    release
  end

  @spec program(Mix.Release.t()) :: Path.t()
  defp program(release) do
    if Compiler.named_program(),
      do: Compiler.program(),
      else: Beamgate.Portable.for_foreign_runtime(Compiler.sources(), release.erts_source) || Compiler.program()
  end
end
