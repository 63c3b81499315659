# The application that `make bench ONLY=records` runs. With BLOG_NESTRU it has Nestru, and a hand-written service.
defmodule Blog.MixProject do
  use Mix.Project

  @nestru System.get_env("BLOG_NESTRU") != nil

  def project do
    by_hand = if(@nestru, do: ["nestru", Path.expand("../../gen_api/lib/blog_user.ex", __DIR__)], else: [])
    releases = [blog: [include_erts: false, strip_beams: [keep: ["Docs", "Dbgi"]]]]
    deps = [{:beamgate, path: "package"} | deps()]
    [app: :blog, version: "1.0.0", elixirc_paths: ["lib" | by_hand], deps: deps, releases: releases]
  end

  def application, do: [extra_applications: [:logger], mod: {Blog.Application, []}]

  # DEPS_DIR=/some/dir takes every package from a folder of that name instead of from hex.
  defp deps do
    packages =
      [ecto_sql: "~> 3.14", postgrex: "~> 0.22", phoenix: "~> 1.8.0", bandit: "~> 1.5", jason: "~> 1.4"] ++
        if(@nestru, do: [phoenix_gen_api: "~> 2.25.1", nestru: "~> 1.0"], else: [])

    case System.get_env("DEPS_DIR") do
      nil -> packages
      dir -> for {name, _} <- packages, do: {name, path: Path.join(dir, to_string(name)), override: true}
    end
  end
end
