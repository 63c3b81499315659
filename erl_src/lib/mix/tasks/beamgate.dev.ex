defmodule Mix.Tasks.Beamgate.Dev do
  @shortdoc "Starts the application and its gateway, for development"
  @moduledoc """
  Starts the application and a gateway that offers its functions on a channel, by HTTP and by MCP.

      mix beamgate.dev
      iex -S mix beamgate.dev

  In a Phoenix application it replaces `mix phx.server`, and serves the pages on the same port. The project is compiled
  again before a call, if a source has changed.

  A client is whoever it claims to be, by the parameters `user_id` and `roles`, as in `?user_id=ada&roles=admin,staff`.
  So the gateway listens only on 127.0.0.1, and the task refuses `MIX_ENV=prod`.

  With `beamgate: [config: "config/beamgate.yml"]` in mix.exs, clients get the sockets, HTTP and MCP of that file, as in
  production. Only `/beamgate_dev` on the admin port then trusts those parameters. With `log_in: {Module, :function}`
  there, its users get a real session. `mix beamgate.gen.api` sets up both.

  ## Options

    * `--port N` - for clients. The default is the endpoint's port, or else `PORT` or 4000.
    * `--admin-port N` - for the console; 9568 by default.
    * `--service NAME=MODULE` - a hand-written supporter, with `get_config/0` or as `MODULE.FUNCTION`. May be repeated.
      Modules that use `Beamgate.Service` are found without it.
    * `--endpoint MODULE` - the Phoenix endpoint to serve, if there are several.
    * `--config FILE` - your `beamgate.yml`. Its `defaults`, `sockets`, `http_api`, `mcp`, `requests`, `functions` and
      `rate_limiter` replace the task's, so clients authenticate as in production.
  """
  use Mix.Task

  alias Beamgate.Dev.{Config, ConsoleSocket, Endpoint, Reloader}
  alias Beamgate.{Project, Settings}
  alias Beamgate.Test.{ConfigFile, Distribution, Json}

  @switches [port: :integer, admin_port: :integer, service: :keep, endpoint: :string, config: :string]

  @impl true
  @spec run([String.t()]) :: :ok
  def run(args) do
    {options, rest} = OptionParser.parse!(args, strict: @switches)
    if rest != [], do: Mix.raise("mix beamgate.dev takes no argument #{hd(rest)}; see mix help beamgate.dev")

    if Mix.env() == :prod do
      Mix.raise("mix beamgate.dev trusts every client, so it refuses MIX_ENV=prod. See docs/functions.md")
    end

    Mix.Task.run("app.config")
    if function_exported?(Mix, :ensure_application!, 1), do: apply(Mix, :ensure_application!, [:crypto])
    facts = facts(options)
    path = options[:config] || Settings.file!()
    config = Config.build(facts, if(path, do: ConfigFile.whole!(program(), path), else: %{}))
    Project.warn_of_modules(path, Project.service_modules())
    provide_variables!(config, path, facts.endpoint)
    ConsoleSocket.prepare()
    file = write!("#{facts.port}.yml", Json.encode!(config))
    Endpoint.prepare(facts.endpoint, facts.port)
    Mix.Task.run("app.start")
    Reloader.start!(facts.services, facts.endpoint)
    Mix.shell().info(Config.summary(config))
    serve(file)
  end

  # The gateway's own error would name a line of the generated file.
  @spec provide_variables!(map(), Path.t() | nil, module() | nil) :: :ok
  defp provide_variables!(config, path, endpoint) do
    known = %{"SECRET_KEY_BASE" => Endpoint.secret_key_base(endpoint), "BEAMGATE_NODE" => "#{node()}"}

    Enum.each(Config.unset_variables(Json.encode!(config)), fn name ->
      System.put_env(name, known[name] || Mix.raise("#{path} needs the environment variable #{name}"))
    end)
  end

  @spec program() :: Path.t()
  defp program, do: Mix.Tasks.Compile.Beamgate.program()

  # The VM gets its name and the gateway's cookie, before the application can keep `node()`.
  @spec facts(keyword()) :: Config.facts()
  defp facts(options) do
    services = Project.services!(Keyword.get_values(options, :service))
    endpoint = Endpoint.find!(options[:endpoint])
    port = options[:port] || Endpoint.port(endpoint) || String.to_integer(System.get_env("PORT", "4000"))
    node_port = Distribution.ensure!("dev")
    [_, host] = String.split("#{node()}", "@")

    name = :"beamgate_dev_#{port}@#{host}"
    cookie = Base.encode16(:crypto.strong_rand_bytes(32))
    Node.set_cookie(name, String.to_atom(cookie))

    %{
      name: name,
      cookie_file: write!("#{port}.cookie", cookie),
      node_port: node_port,
      port: port,
      admin_port: options[:admin_port] || 9568,
      services: services,
      endpoint: endpoint
    }
  end

  @spec write!(String.t(), binary()) :: Path.t()
  defp write!(suffix, text) do
    file = Path.join(Mix.Project.build_path(), "beamgate_dev_#{suffix}")
    File.touch!(file)
    File.chmod!(file, 0o600)
    File.write!(file, text)
    file
  end

  @spec serve(Path.t()) :: :ok
  defp serve(file) do
    # It would win over the file.
    System.delete_env("BEAMGATE_COOKIE")
    System.put_env("BEAMGATE_DEVELOPMENT", "1")

    if Code.ensure_loaded?(IEx) and apply(IEx, :started?, []) do
      spawn(Mix.Tasks.Beamgate, :run, [[file]])
      :ok
    else
      Mix.Tasks.Beamgate.run([file])
    end
  end
end
