# The libraries that e2e/functions/libraries.test.js puts on its nodes.
defmodule Libraries.MixProject do
  use Mix.Project

  def project, do: [app: :libraries, version: "1.0.0", deps: deps()]

  # DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex.
  defp deps do
    toon_ex = if System.get_env("NEWEST") == "1", do: ">= 1.1.0", else: "~> 1.1.0"
    packages = [toon_ex: toon_ex, cluster_helper: "~> 1.0"]

    case System.get_env("DEPS_DIR") do
      nil -> packages
      dir -> for {name, _} <- packages, do: {name, path: Path.join(dir, to_string(name)), override: true}
    end
  end
end
