# A node with the service Helpdesk and an endpoint for its files: on Phoenix if its packages are in the code path, and
# else on the stand-in. Its temporary files are in the folder NODE-files.
folder = Path.expand("#{node()}-files")
File.mkdir_p!(folder)
System.put_env("PLUG_TMPDIR", folder)
Logger.configure(level: :warning)

common = [url: [host: "desk.example", port: 80], secret_key_base: String.duplicate("desk", 16), server: true]
own = [http: [ip: {127, 0, 0, 1}, port: 0], render_errors: [formats: [html: Helpdesk.ErrorHTML]]]
Application.put_env(:helpdesk, Helpdesk.Endpoint, [adapter: Bandit.PhoenixAdapter] ++ own ++ common)
Application.put_env(:helpdesk, Helpdesk.AdminEndpoint, secret_key_base: String.duplicate("admin", 13))

if Code.ensure_loaded?(Phoenix.Token) do
  Application.put_env(:phoenix, :json_library, Jason)
  for name <- [:phoenix, :bandit], do: {:ok, _} = Application.ensure_all_started(name)
else
  Code.require_file("standin/load.exs", __DIR__)
  StandIn.load(for name <- ~w(telemetry uploads), do: Path.join(__DIR__, "standin/#{name}.exs"))
end

# Beamgate.Files finds its endpoint by the module's file.
code = Path.expand("#{node()}-code")
File.mkdir_p!(code)
Code.prepend_path(code)

for {module, beam} <- Code.compile_file(Path.join(__DIR__, "helpdesk_app.exs")),
    do: File.write!("#{code}/#{module}.beam", beam)

:ok = :application.load({:application, :helpdesk, mod: {Helpdesk.Application, []}})
:ok = Application.start(:helpdesk)
