# The application that `make bench ONLY=guide` runs: what docs/phoenix-api.md leads to, less the pages that no row uses.
# GUIDE_PACKAGE names the folder with another release's service.ex.
defmodule Guide.MixProject do
  use Mix.Project

  def project do
    # The macro is taken as source, since the package as a dependency would build the program once more.
    package = System.get_env("GUIDE_PACKAGE") || Path.expand("../../../erl_src/lib/beamgate", __DIR__)
    paths = ["lib", "#{package}/service.ex", "#{package}/service"]
    releases = [guide: [include_erts: false, strip_beams: [keep: ["Docs", "Dbgi"]]]]
    [app: :guide, version: "1.0.0", elixirc_paths: paths, deps: deps(), releases: releases]
  end

  def application, do: [extra_applications: [:logger], mod: {Guide.Application, []}]

  # DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex.
  defp deps do
    packages =
      [ecto_sql: "~> 3.14", postgrex: "~> 0.22", phoenix: "~> 1.8.0", phoenix_live_view: "~> 1.1"] ++
        [bandit: "~> 1.5", jason: "~> 1.4"]

    case System.get_env("DEPS_DIR") do
      nil -> packages
      dir -> for {name, _} <- packages, do: {name, path: Path.join(dir, to_string(name)), override: true}
    end
  end
end
