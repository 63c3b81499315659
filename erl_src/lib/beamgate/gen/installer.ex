defmodule Beamgate.Gen.Installer do
  @moduledoc false
  # Prepares an application for the calls of one login: writes the missing files, and takes the missing steps (F-5600).

  alias Beamgate.Gen.{App, ConfigSteps, ElixirEdits, Login, MixSteps, SessionSteps, Source, Step, Templates}
  alias Beamgate.Project

  @doc "Reads the project for `install/3`. A new file goes into rel/, which Phoenix's Dockerfile copies."
  @spec app!(String.t() | nil) :: App.t()
  def app!(endpoint) do
    if String.starts_with?(Mix.Project.config()[:config_path], "../../") and File.exists?("../../mix.exs"),
      do: Mix.raise("This application is part of an umbrella. Run the task in the umbrella's root")

    App.read!(endpoint, "rel/beamgate.yml")
  end

  @doc "Edits the user's files, and prints the steps that it is unsure of. In an umbrella, it prints all."
  @spec install(App.t(), Login.t(), [Templates.service()]) :: :ok
  def install(app, login, services) do
    create_files(app, login, services)
    scripts = Path.join(app.root, "assets/js")
    types = if File.dir?(scripts), do: Path.join(scripts, "beamgate.ts")
    if types && client_fits?(types), do: create_client(login, scripts)
    steps = MixSteps.usual_commands(app, login, types) ++ common_steps(app, login, services) ++ packages()
    steps |> Step.take(if(Mix.Project.umbrella?(), do: :print, else: :edit)) |> Step.print()
    print_gaps(login)
  end

  @doc "Writes the new files of the server, and prints the missing steps with these. It changes no existing file."
  @spec instruct(App.t(), Login.t(), [Templates.service()], [Step.t()]) :: :ok
  def instruct(app, login, services, more) do
    create_files(app, login, services)

    (MixSteps.own_commands(app, login) ++ common_steps(app, login, services) ++ more)
    |> Step.take(:print)
    |> Step.print()

    print_gaps(login)
  end

  @spec create_files(App.t(), Login.t(), [Templates.service()]) :: term()
  defp create_files(app, login, services) do
    Step.create(app.file, Templates.config(login, if(File.exists?(app.file), do: [], else: existing(app) ++ services)))
    Step.create(login.socket.path, Templates.socket(app, login))
    Step.create(login.caller.path, Templates.caller(login))
    if login.team, do: Step.create(login.team.caller.path, Templates.team_caller(login))
  end

  @doc "Returns the services of the modules that use `Beamgate.Service`. If there are any, it compiles the project."
  @spec existing(App.t()) :: [Templates.service()]
  def existing(app) do
    has_services = Project.service_modules() != [] or Enum.any?(app.sources, &Source.uses?(&1, [:Beamgate, :Service]))
    if has_services, do: Mix.Task.run("app.config")
    for {name, {module, _, _}} <- Project.exposed_services!([]), do: %{name: name, module: module}
  end

  # A project that has its settings already may keep its types elsewhere, and has a client of its own.
  @spec client_fits?(Path.t()) :: boolean()
  defp client_fits?(types) do
    settings = Mix.Project.config()[:beamgate]
    settings == nil or settings[:types] == types
  end

  # To a bundler, a new api.ts would hide an api.js or a folder of that name.
  @spec create_client(Login.t(), Path.t()) :: term()
  defp create_client(login, folder) do
    name = String.replace(login.path, ~r/\A\/|_socket/, "")
    is_ours = &(File.regular?("#{&1}.ts") and File.read!("#{&1}.ts") =~ "createClient")
    is_free = &(Path.wildcard("#{&1}{,.*}") == [])
    stems = Stream.map(App.numbered([name, "#{name}_client"]), &Path.join(folder, &1))
    Step.create(Enum.find(stems, &(is_ours.(&1) or is_free.(&1))) <> ".ts", Templates.client(login))
  end

  @spec common_steps(App.t(), Login.t(), [Templates.service()]) :: [Step.t()]
  defp common_steps(app, login, services),
    do: [socket(app, login), test_helper(app)] ++ SessionSteps.all(app, login) ++ ConfigSteps.all(app, login, services)

  @spec socket(App.t(), Login.t()) :: Step.t()
  defp socket(app, login) do
    code = """
    socket "#{login.path}", #{inspect(login.socket.module)},
      websocket: [connect_info: [session: @session_options]],
      longpoll: [connect_info: [session: @session_options]]
    """

    %Step{
      path: app.endpoint.path,
      place: "below @session_options, which are the options of Plug.Session",
      code: code,
      done?: fn _ -> Login.mounted(app, login.socket.module) != nil end,
      edit: &ElixirEdits.add_socket(&1, app.endpoint.module, code)
    }
  end

  @spec test_helper(App.t()) :: Step.t()
  defp test_helper(app) do
    code = "Beamgate.Test.start!()\n"

    %Step{
      path: Path.join(app.root, "test/test_helper.exs"),
      place: "at the end",
      code: code,
      done?: &(&1 =~ ~r/^[^#\n]*Beamgate\.Test\.start!/m),
      edit: &{:ok, String.replace(&1, ~r/(?<!\n)\z/, "\n") <> code}
    }
  end

  # Which command installs packages, and for which system, is the Dockerfile's own business.
  @spec packages() :: [Step.t()]
  defp packages do
    code = """
    builder: pkg-config libwebsockets-dev libuv1-dev libjansson-dev libssl-dev libyaml-dev zlib1g-dev \
    libcurl4-openssl-dev libnghttp2-dev
    runner: libwebsockets19t64 libuv1t64 libjansson4 libssl3t64 libyaml-0-2 zlib1g libcurl4t64 libnghttp2-14 \
    ca-certificates
    """

    place = "in the packages of these stages. The names are Debian 13's; docs/install.md has others"
    step = %Step{path: "Dockerfile", place: place, code: code, done?: &(&1 =~ "libwebsockets")}
    if File.regular?(step.path), do: [step], else: []
  end

  @spec print_gaps(Login.t()) :: :ok
  defp print_gaps(login) do
    gaps = [
      {login.caller, "from the session to the #{login.user}. Until then, everybody is a guest"},
      {login.team && login.team.caller, "the check of membership. Until then, everybody is refused"}
    ]

    for {%{path: path}, gap} <- gaps, File.read!(path) =~ "# Fill this in" do
      Mix.shell().info("\nFill in one function of #{path}: #{gap}.")
    end

    :ok
  end
end
