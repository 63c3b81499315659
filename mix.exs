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
      description: "The native WebSocket gateway of Elixir clusters",
      # The rest of erl_src/ is the demo and what the program carries inside it.
      elixirc_paths: ["erl_src/mix"],
      compilers: [:elixir, :beamgate, :app],
      deps: [],
      package: package()
    ]
  end

  # Beamgate.Test signs tokens.
  def application, do: [extra_applications: [:crypto]]

  # `make package` puts these files into build/package, and only there is the folder programs.
  defp package do
    [
      files:
        ~w(CHANGELOG.md CONTRIBUTING.md LICENSE Makefile README.md SECURITY.md) ++
          ~w(c_src docs erl_src include mix.exs programs rel),
      build_tools: ["mix"],
      licenses: ["Apache-2.0"],
      links: %{}
    ]
  end
end
