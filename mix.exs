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
      deps: []
    ]
  end
end
