# An application with the lines that keep Phoenix's commands, on the stand-in for Phoenix.
Code.require_file(System.fetch_env!("STAND_IN"))

defmodule Site.MixProject do
  use Mix.Project

  def project do
    [
      app: :site,
      version: "0.1.0",
      deps: [{:beamgate, path: "vendor/beamgate"}],
      aliases: ["phx.server": "beamgate.server --endpoint Site.Endpoint"],
      beamgate: [config: "rel/beamgate.yml", types: "assets/beamgate.ts"],
      releases: [site: [steps: [:assemble, &Beamgate.Release.serve/1], include_erts: false]]
    ]
  end

  def application, do: [mod: {Site, []}, extra_applications: [:logger, :crypto]]
end

# As Phoenix's task.
defmodule Mix.Tasks.Phx.Server do
  use Mix.Task

  def run(args) do
    Application.put_env(:phoenix, :serve_endpoints, true, persistent: true)
    Mix.Tasks.Run.run(if(Code.ensure_loaded?(IEx) and IEx.started?(), do: [], else: ["--no-halt"]) ++ args)
  end
end
