# An application with the real Phoenix LiveDashboard, which `make phoenix T=dashboard` drives in a browser.
defmodule Watch.MixProject do
  use Mix.Project

  def project do
    # The gateway's page is taken as source, since the package as a dependency would build the program once more.
    paths = ["lib" | Path.wildcard(Path.expand("../../erl_src/lib/beamgate/dashboard{,.ex}", __DIR__))]
    [app: :watch, version: "1.0.0", elixir: "~> 1.15", elixirc_paths: paths, deps: deps()]
  end

  def application, do: [mod: {Watch, []}, extra_applications: [:logger, :runtime_tools]]

  # DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex. DASHBOARD_DIR names a checkout
  # of another LiveDashboard.
  defp deps do
    dashboard = if System.get_env("NEWEST") == "1", do: ">= 0.8.7", else: "0.8.7"
    packages = [phoenix: "~> 1.8.0", phoenix_live_dashboard: dashboard, bandit: "~> 1.5", jason: "~> 1.4"]

    for {name, version} <- packages do
      if dir = folder(name), do: {name, path: dir, override: true}, else: {name, version}
    end
  end

  defp folder(name) do
    checkout = if name == :phoenix_live_dashboard, do: System.get_env("DASHBOARD_DIR")
    checkout || (System.get_env("DEPS_DIR") && Path.join(System.get_env("DEPS_DIR"), "#{name}"))
  end
end
