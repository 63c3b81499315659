# The service on PostgreSQL that `make bench ONLY=overload` runs.
defmodule Shop.MixProject do
  use Mix.Project

  def project, do: [app: :shop, version: "1.0.0", deps: deps(), releases: [shop: [include_erts: false]]]
  def application, do: [extra_applications: [:logger], mod: {Shop, []}]

  # DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex.
  defp deps do
    packages =
      [ecto_sql: "~> 3.14", postgrex: "~> 0.22", phoenix_gen_api: "~> 2.25.1"] ++
        [phoenix: "~> 1.8.0", bandit: "~> 1.5", jason: "~> 1.4"]

    case System.get_env("DEPS_DIR") do
      nil -> packages
      dir -> for {name, _} <- packages, do: {name, path: Path.join(dir, to_string(name)), override: true}
    end
  end
end
