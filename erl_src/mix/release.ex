defmodule Beamgate.Release do
  @moduledoc """
  Puts the gateway into a release, as `bin/beamgate`:

      releases: [myapp: [steps: [:assemble, &Beamgate.Release.copy/1]]]
  """

  @doc "Copies the program into an assembled release. It belongs after `:assemble` and before `:tar`."
  @spec copy(Mix.Release.t()) :: Mix.Release.t()
  def copy(%Mix.Release{} = release) do
    target = Path.join(release.path, "bin/beamgate")
    File.mkdir_p!(Path.dirname(target))
    File.rm_rf!(target)
    File.cp!(Mix.Tasks.Compile.Beamgate.program(), target)
    Mix.shell().info([:green, "* copying ", :reset, Path.relative_to_cwd(target)])
    release
  end
end
