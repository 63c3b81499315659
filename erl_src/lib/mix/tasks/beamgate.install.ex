defmodule Mix.Tasks.Beamgate.Install do
  @shortdoc "Sets up beamgate in a Phoenix application"
  @moduledoc """
  Prepares a Phoenix application, so that signed-in users can call your functions from the browser.

      mix beamgate.install

  `mix beamgate.gen.api Blog.Post` does this too, and then exposes that schema. The task writes:

    * `rel/beamgate.yml` - configures the gateway in development, tests and the release. It serves each of your
      modules that uses `Beamgate.Service`. HTTP and MCP stay off.
    * `lib/my_app_web/channels/api_socket.ex` - a socket that takes the caller from the session.
    * `lib/my_app/accounts/caller.ex` - turns that caller into your scope. Without `mix phx.gen.auth`, you fill in one
      function, and until then everybody is a guest.
    * `assets/js/api.ts` - the client that your pages import.

  It adds lines to `mix.exs`, the endpoint, the test helper and the code of `mix phx.gen.auth`. After that,
  `mix phx.server`, `mix test` and a release's `bin/server` start the gateway.

  The task never removes a line, and you can safely run it again. If it cannot make an edit, it prints the lines for you
  to add. In an umbrella, it prints all edits. See also [how to remove beamgate](install.md#removing-beamgate).

  ## Options

    * `--scope NAME` - one of the application's `:scopes`, in place of the default one. A second login gets its own
      socket. A scope with a team gets a membership check, which you fill in.
    * `--endpoint MODULE` - the Phoenix endpoint, if there are several.
  """
  use Mix.Task

  alias Beamgate.Gen.{Installer, Login}

  @switches [scope: :string, endpoint: :string]

  @impl true
  @spec run([String.t()]) :: :ok
  def run(args) do
    {options, names} = OptionParser.parse!(args, strict: @switches)

    if names != [],
      do: Mix.raise("Expected only options, got: #{hd(names)}. To expose a schema, use mix beamgate.gen.api")

    app = Installer.app!(options[:endpoint])
    Installer.install(app, Login.read(app, Login.scope!(app, options[:scope])), [])
    Mix.shell().info("\nNext, expose a schema with `mix beamgate.gen.api Blog.Post`, or a function with @expose.")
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
