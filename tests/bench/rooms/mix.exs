# The application whose channels `make bench ONLY=notices` watches in a deploy.
defmodule Rooms.MixProject do
  use Mix.Project

  def project, do: [app: :rooms, version: "1.0.0", deps: deps(), releases: [rooms: [include_erts: false]]]
  def application, do: [extra_applications: [:logger, :runtime_tools], mod: {Rooms.Application, []}]

  # DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex.
  defp deps do
    packages =
      [ecto_sql: "~> 3.14", postgrex: "~> 0.22", oban: "~> 2.23", phoenix_live_view: "~> 1.2"] ++
        [phoenix: "~> 1.8.0", bandit: "~> 1.5", jason: "~> 1.4"]

    case System.get_env("DEPS_DIR") do
      nil -> packages
      dir -> for {name, _} <- packages, do: {name, path: Path.join(dir, to_string(name)), override: true}
    end
  end
end
