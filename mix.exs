# The Mix project by which an application builds and runs the gateway as a dependency.
defmodule Beamgate.MixProject do
  use Mix.Project

  @makefile File.read!(Path.join(__DIR__, "Makefile"))
  @version hd(Regex.run(~r/^VERSION := (\S+)/m, @makefile, capture: :all_but_first))

  def project do
    [
      app: :beamgate,
      version: @version,
      elixir: "~> 1.14",
      description:
        "beamgate is a native gateway for Elixir clusters. It calls the functions of your PhoenixGenApi services " <>
          "for unmodified Phoenix clients, gives Phoenix contexts a typed API, and replaces nginx in front of Phoenix.",
      # The rest of erl_src/ is the demo and what the program carries inside it.
      elixirc_paths: ["erl_src/lib"],
      compilers: compilers(Mix.env()),
      # Mix prunes the code path while it compiles a dependency, and `mix ecto.migrate` then finds no :ssl.
      prune_code_paths: false,
      deps: deps(Mix.env()),
      aliases: [test: &test/1],
      docs: &docs/0,
      package: package()
    ]
  end

  # Mix reads this from 1.15 on, which ExDoc needs too.
  def cli, do: [preferred_envs: [docs: :docs]]

  # Beamgate.Test signs tokens, and each exposed call is logged.
  def application, do: [extra_applications: [:crypto, :logger]]

  defp compilers(:docs), do: [:elixir, :app]
  defp compilers(_), do: [:elixir, :beamgate, :app]

  # `only:` is not enough, since Mix asks for Hex as soon as it sees such a dependency.
  # DEPS_DIR=/some/dir takes ExDoc from a folder of that name instead.
  defp deps(:docs) do
    case System.get_env("DEPS_DIR") do
      nil -> [{:ex_doc, "~> 0.40", only: :docs, runtime: false}]
      dir -> [{:ex_doc, path: Path.join(dir, "ex_doc"), only: :docs, runtime: false}]
    end
  end

  defp deps(_), do: []

  defp docs do
    Code.require_file("rel/docs.exs", __DIR__)
    apply(Beamgate.Docs, :options, [])
  end

  # The tests share the program that make builds for the other tests.
  defp test(args) do
    status = Mix.shell().cmd("make -s ex-unit", env: [{"MIX_TEST_ARGS", Enum.join(args, "\n")}])
    if status != 0, do: exit({:shutdown, status})
  end

  # `make package` puts these files into build/package, and only there is the folder programs.
  defp package do
    [
      files:
        ~w(CHANGELOG.md CONTRIBUTING.md LICENSE Makefile README.md SECURITY.md usage-rules.md) ++
          ~w(c_src docs erl_src include mix.exs programs rel),
      build_tools: ["mix"],
      licenses: ["Apache-2.0"],
      links: %{}
    ]
  end
end
