# What `mix beamgate.gen.api` needs of an application with `mix phx.gen.auth --no-live`, on the stand-in for Phoenix.
Code.require_file(System.fetch_env!("STAND_IN"))

defmodule Shop.MixProject do
  use Mix.Project

  def project do
    [
      app: :shop,
    beamgate: [config: "config/beamgate.yml", log_in: {Shop.Accounts.Caller, :log_in}],
    releases: [
      shop: [include_erts: false, steps: [:assemble, &Beamgate.Release.copy/1], strip_beams: [keep: ["Docs", "Dbgi"]]]
    ],
      version: "0.1.0",
      deps: [{:beamgate, path: "vendor/beamgate"}]
    ]
  end

  def application, do: [mod: {Shop, []}, extra_applications: [:logger]]
end
