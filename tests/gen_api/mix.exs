# The project that runs the real PhoenixGenApi, for comparisons with the gateway.
defmodule Compatibility.MixProject do
  use Mix.Project

  def project do
    releases = [compatibility: [include_erts: false]]
    # Each channel with `use PhoenixGenApi` defines the same encoder again.
    options = [ignore_module_conflict: true]

    [
      app: :compatibility,
      version: "1.0.0",
      elixir: "~> 1.18",
      deps: deps(),
      releases: releases,
      elixirc_options: options
    ]
  end

  def application do
    [extra_applications: [:logger], mod: {Deployed, []}]
  end

  # DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex.
  defp deps do
    # The recorded answers are those of 2.25.1. NEWEST=1 takes the newest release, as the weekly workflow does.
    gen_api = if System.get_env("NEWEST") == "1", do: ">= 2.25.1", else: "~> 2.25.1"
    packages = [phoenix_gen_api: gen_api, nestru: "~> 1.0", phoenix: "~> 1.8.0", bandit: "~> 1.5", jason: "~> 1.4"]

    case System.get_env("DEPS_DIR") do
      nil -> packages
      dir -> for {name, _} <- packages, do: {name, path: Path.join(dir, to_string(name)), override: true}
    end
  end
end
