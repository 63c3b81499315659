# What `mix beamgate.gen.api` needs of an application with `mix phx.gen.auth --no-live`, on the stand-in for Phoenix.
Code.require_file(System.fetch_env!("STAND_IN"))

defmodule Shop.MixProject do
  use Mix.Project

  def project do
    [
      app: :shop,
      version: "0.1.0",
      elixirc_paths: ["lib", "test/support"],
      beamgate: [
        config: "rel/beamgate.yml",
        log_in: {Shop.Accounts.Caller, :log_in}
      ],
      aliases: ["phx.server": "beamgate.server"],
      releases: [shop: [steps: [:assemble, &Beamgate.Release.serve/1]]],
      deps: [{:beamgate, path: "vendor/beamgate"}]
    ]
  end

  def application, do: [mod: {Shop, []}, extra_applications: [:logger]]
end
