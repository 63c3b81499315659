defmodule Mix.Tasks.Beamgate.Gen.Api do
  @shortdoc "Lets the signed-in users of a Phoenix application call its contexts"
  @moduledoc """
  Prepares a Phoenix 1.8 application with `mix phx.gen.auth`, so that signed-in browsers can call its contexts.

      mix beamgate.gen.api Blog Billing

  Each context becomes a service, beside the modules that already use `Beamgate.Service`. The task writes:

    * `config/beamgate.yml` - for development, tests, types and the release. It turns on neither HTTP nor MCP.
    * `lib/my_app_web/channels/api_socket.ex` - a socket that takes the caller from the session.
    * `lib/my_app/accounts/caller.ex` - turns that caller into your scope.

  It overwrites nothing, and prints the lines to add to your own files. It does not work in an umbrella.

  ## Options

    * `--scope NAME` - one of the application's `:scopes`, in place of the default one.
    * `--endpoint MODULE` - the Phoenix endpoint, if there are several.
  """
  use Mix.Task

  alias Beamgate.Gen.Templates
  alias Beamgate.Project

  @socket_path "/api_socket"

  @impl true
  @spec run([String.t()]) :: :ok
  def run(args) do
    {options, contexts} = OptionParser.parse!(args, strict: [scope: :string, endpoint: :string])
    if Mix.Project.umbrella?(), do: Mix.raise("mix beamgate.gen.api does not work in an umbrella. #{by_hand()}")
    Mix.Task.run("app.config")
    app = Mix.Project.config()[:app]
    names = Map.merge(accounts!(app, options[:scope]), web!(options[:endpoint]))
    names = Map.merge(names, %{app: app, defaults: Project.newest_defaults(), services: services!(contexts)})

    create("config/beamgate.yml", Templates.config(names))
    create(Path.join(Path.dirname(source(names.endpoint)), "channels/api_socket.ex"), Templates.socket(names))
    create(Path.join(Path.rootname(source(names.accounts)), "caller.ex"), Templates.caller(names))
    Mix.shell().info(Templates.steps(names))
  end

  @spec by_hand() :: String.t()
  defp by_hand, do: "docs/authentication.md shows how to use the application's session without it"

  @spec accounts!(atom(), String.t() | nil) :: map()
  defp accounts!(app, name) do
    scopes = Application.get_env(app, :scopes, [])

    {_, scope} =
      Enum.find(scopes, fn {key, scope} -> if name, do: "#{key}" == name, else: scope[:default] end) ||
        Mix.raise(
          "config :#{app}, :scopes has no #{name || "default"} scope. Run mix phx.gen.auth of Phoenix 1.8 first"
        )

    [user | id_path] = scope[:access_path]
    accounts = module_with!(:"get_#{user}_by_session_token")
    auth = module_with!(:"log_out_#{user}")

    %{
      user: user,
      id: Enum.join(id_path, "."),
      table: scope[:schema_table],
      scope: scope[:module],
      accounts: accounts,
      caller: Module.concat(accounts, Caller),
      auth: auth,
      disconnects: auth in Project.modules_with(:disconnect_sessions, 1)
    }
  end

  @spec module_with!(atom()) :: module()
  defp module_with!(function) do
    case Project.modules_with(function, 1) do
      [module] -> module
      _ -> Mix.raise("Exactly one module must have #{function}/1, as after mix phx.gen.auth. #{by_hand()}")
    end
  end

  @spec web!(String.t() | nil) :: map()
  defp web!(name) do
    endpoint = Beamgate.Dev.Endpoint.find!(name) || Mix.raise("The project has no Phoenix endpoint")
    socket = endpoint |> Module.split() |> List.replace_at(-1, "APISocket") |> Module.concat()

    for {@socket_path, other, _} <- endpoint.__sockets__(), other != socket do
      Mix.raise("#{inspect(other)} already has the path #{@socket_path}. #{by_hand()}")
    end

    %{endpoint: endpoint, socket: socket, path: @socket_path}
  end

  @spec services!([String.t()]) :: [Templates.service(), ...]
  defp services!(contexts) do
    existing =
      for {name, {module, _, _}} <- Project.exposed_services!([]), do: %{name: name, module: module, new: false}

    new =
      for module <- Enum.uniq(Enum.map(contexts, &context!/1)) -- Project.service_modules() do
        %{name: module |> Module.split() |> List.last() |> Macro.underscore(), module: module, new: true}
      end

    with [] <- existing ++ new, do: Mix.raise("Name the contexts that clients will call: mix beamgate.gen.api Blog")
  end

  # As for Phoenix's generators, a name lacks the application's namespace. The whole name works too.
  @spec context!(String.t()) :: module()
  defp context!(name) do
    Enum.find(Project.modules(), &(inspect(&1) =~ ~r/\A(\w+\.)?#{Regex.escape(name)}\z/)) ||
      Mix.raise("The project has no context #{name}. mix phx.gen.context writes one")
  end

  @spec source(module()) :: Path.t()
  defp source(module), do: Path.relative_to_cwd("#{module.module_info(:compile)[:source]}")

  @spec create(Path.t(), String.t()) :: term()
  defp create(path, text) do
    cond do
      File.exists?(path) -> Mix.shell().info([:yellow, "* keeping ", :reset, path, ", which exists"])
      Path.extname(path) == ".ex" -> Mix.Generator.create_file(path, [Code.format_string!(text), "\n"])
      true -> Mix.Generator.create_file(path, text)
    end
  end
end
