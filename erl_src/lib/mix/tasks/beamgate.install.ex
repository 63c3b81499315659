defmodule Mix.Tasks.Beamgate.Install do
  @shortdoc "Prepares a Phoenix application for calls from its signed-in users"
  @moduledoc """
  Prepares a Phoenix application, so that browsers call its functions with their session.

      mix beamgate.install

  `mix beamgate.gen.api Blog.Post` does this too, and then exposes that schema. The task writes:

    * `rel/beamgate.yml` - for development, tests, types and the release. It turns on neither HTTP nor MCP.
    * `lib/my_app_web/channels/api_socket.ex` - a socket that takes the caller from the session.
    * `lib/my_app/accounts/caller.ex` - turns that caller into your scope. Without `mix phx.gen.auth`, you fill in one
      function, and until then everybody is a guest.
    * `assets/js/api.ts` - the client that your pages import.

  It adds lines to `mix.exs`, the endpoint, the test helper and the code of `mix phx.gen.auth`. After that,
  `mix phx.server`, `mix test` and a release's `bin/server` start the gateway.

  It removes no line, and a second run changes nothing. Where it is unsure, and in an umbrella, it prints the lines.

  ## Options

    * `--scope NAME` - one of the application's `:scopes`, in place of the default one. A second login gets its own
      socket. A scope with a team gets a check of membership, which you fill in.
    * `--endpoint MODULE` - the Phoenix endpoint, if there are several.
  """
  use Mix.Task

  alias Beamgate.Gen.{Installer, Login}

  @switches [scope: :string, endpoint: :string]

  @impl true
  @spec run([String.t()]) :: :ok
  def run(args) do
    {options, names} = OptionParser.parse!(args, strict: @switches)
    if names != [], do: Mix.raise("mix beamgate.install takes no names. mix beamgate.gen.api #{hd(names)} exposes one")
    app = Installer.app!(options[:endpoint])
    Installer.install(app, Login.read(app, Login.scope!(app, options[:scope])), [])
    Mix.shell().info("\nNext, expose a schema by mix beamgate.gen.api Blog.Post, or functions as in docs/expose.md.")
  end

  # `mix igniter.install` looks for the functions below. Igniter is no dependency, so its names are resolved late.

  @doc false
  @spec installer?() :: true
  def installer?, do: true

  @doc false
  @spec supports_umbrella?() :: false
  def supports_umbrella?, do: false

  @doc false
  @spec info([String.t()], String.t() | nil) :: struct()
  def info(_argv, _parent), do: struct!(Igniter.Mix.Task.Info, schema: @switches)

  @doc false
  @spec parse_argv([String.t()]) :: struct()
  def parse_argv(argv) do
    {options, _, _} = OptionParser.parse(argv, strict: @switches)
    struct!(Igniter.Mix.Task.Args, argv: argv, options: options)
  end

  @doc false
  @spec igniter(struct()) :: struct()
  def igniter(%module{} = igniter) do
    flags = OptionParser.to_argv(Keyword.take(igniter.args.options, Keyword.keys(@switches)))
    module.add_task(igniter, "beamgate.install", flags)
  end
end
