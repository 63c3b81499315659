# The application of the tests of `beamgate run`: pages.exs on the stand-in, configured like a generated application.
# The value of this file is its supervisor. BOOT_GATE names a file for which the start waits.
Code.eval_file("../standin/load.exs", __DIR__)
StandIn.load([Path.join(__DIR__, "pages.exs")])

Application.put_env(:table, Pages.SecureEndpoint, url: [host: "shop.test"])

Application.put_env(:table, Pages.Endpoint,
  adapter: Bandit.PhoenixAdapter,
  server: System.get_env("PHX_SERVER") == "true",
  http: [
    ip: if(System.get_env("RELEASE_NAME"), do: {0, 0, 0, 0, 0, 0, 0, 0}, else: {127, 0, 0, 1}),
    port: String.to_integer(System.get_env("FIXED_PORT") || System.fetch_env!("PORT"))
  ],
  code_reloader: System.get_env("RELEASE_NAME") == nil,
  force_ssl: System.get_env("FORCE_SSL") && [rewrite_on: [:x_forwarded_proto]],
  url: [host: "shop.test"],
  check_origin: false
)

IO.puts("booting as #{node()} with pid #{System.pid()} and PORT #{System.get_env("PORT")}")
gate = System.get_env("BOOT_GATE", "/")
Enum.find(Stream.interval(20), fn _ -> File.exists?(gate) end)
Pages.start()
Pages.start(:normal, [])
