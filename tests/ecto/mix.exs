# The libraries that e2e/functions/fields_values.test.js puts on its node.
defmodule Records.MixProject do
  use Mix.Project

  def project, do: [app: :records, version: "1.0.0", deps: deps()]

  # DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex.
  defp deps do
    case System.get_env("DEPS_DIR") do
      nil -> [ecto: "~> 3.12", jason: "~> 1.4"]
      dir -> for name <- ~w(decimal ecto jason telemetry)a, do: {name, path: Path.join(dir, "#{name}"), override: true}
    end
  end
end
