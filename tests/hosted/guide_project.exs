# The mix.exs of a project with the tasks that docs/phoenix.md uses, for tests/e2e/release/manual.test.js.
defmodule Myapp.MixProject do
  use Mix.Project

  def project do
    [
      app: :myapp,
      version: "0.1.0",
      prune_code_paths: false,
      aliases: ["phx.server": "run --no-halt", "assets.deploy": "compile"],
      releases: [myapp: [include_erts: false, strip_beams: false]]
    ]
  end

  def application, do: [extra_applications: [:logger, :crypto], mod: {Myapp, []}]
end
