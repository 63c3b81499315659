defmodule Beamgate.Test.Gateway do
  @moduledoc false
  # Runs the gateway of the test VM, offers it the services' FunConfigs, and asks it what is wrong with them.

  use GenServer

  alias Beamgate.{Platform, Project, Settings}
  alias Beamgate.Test.{Callers, Config, ConfigFile, Distribution, Exclusion, Json, Log}
  alias Mix.Tasks.Compile.Beamgate, as: Compiler

  # Descriptor 3 is the port's input, which closes however the VM ends. The gateway keeps nothing that a graceful stop
  # would save. The folder stays until then, since the log says why a gateway has ended by itself.
  @supervisor ~S"""
  BEAMGATE_UNDER_TEST=1 "$0" "$1/beamgate.yml" </dev/null >>"$1/log" 2>&1 3<&- 4>&- &
  gateway=$!
  { read -r _ <&3; kill -KILL "$gateway" 2>/dev/null; } 4>&- &
  watcher=$!
  wait "$gateway" 2>/dev/null
  if kill "$watcher" 2>/dev/null; then
      trap '' PIPE
      echo ended >&4 2>/dev/null
      read -r _ <&3
  fi
  rm -rf "$1"
  """

  @poll_ms 5
  @start_timeout_ms 60_000
  # The path of a Unix socket has about a hundred bytes.
  @tmp_dir_bytes_max 60

  @type info :: %{
          port: :inet.port_number(),
          secret: String.t(),
          log: Path.t(),
          name: node(),
          paths: map(),
          log_in: {module(), atom()} | nil,
          program: Path.t(),
          control: Path.t()
        }

  @doc "Takes the options of `Beamgate.Test.start!/1`."
  @spec start!(keyword()) :: :ok
  def start!(options) do
    cond do
      obstacle = Platform.test_obstacle(options) -> Exclusion.exclude(obstacle)
      problem = program_problem(options[:program]) -> Exclusion.exclude_or_raise!(problem)
      true -> launch!(complete!(options))
    end
  end

  # A cached build may contain the program on a machine that lacks its libraries.
  @spec program_problem(Path.t() | nil) :: String.t() | nil
  defp program_problem(given) do
    case System.cmd(program(given), ["--version"], stderr_to_stdout: true) do
      {_, 0} -> nil
      {output, _} -> "beamgate does not start on this machine. Install the libraries in its docs/install.md.\n#{output}"
    end
  rescue
    error in Mix.Error -> error.message
  end

  @spec complete!(keyword()) :: keyword()
  defp complete!(options) do
    options = Keyword.put_new_lazy(options, :file, &Settings.file!/0)
    Keyword.put(options, :services, services!(options[:services]))
  end

  @spec services!(Enumerable.t() | nil) :: [{atom() | String.t(), Beamgate.Test.supporter()}]
  defp services!(none) when none in [nil, []] do
    file =
      Settings.file!() ||
        raise ArgumentError, "name the services, as in [services: [MyApp.Users, shop: MyApp.Supporter]]"

    Project.check_modules!(file, Project.service_modules())
    Project.services!([])
  end

  defp services!(services), do: Enum.map(services, &named!/1)

  @spec named!(term()) :: {atom() | String.t(), Beamgate.Test.supporter()}
  defp named!({_name, _supporter} = service), do: service

  defp named!(module) do
    unless is_atom(module) and Code.ensure_loaded?(module) and function_exported?(module, :__exposed__, 1),
      do: raise(ArgumentError, "#{inspect(module)} does not use Beamgate.Service. Name its service, as in [shop: Shop]")

    {module.__exposed__(:description).name, module}
  end

  @doc "Starts the gateway or raises. Each service has its name."
  @spec launch!(keyword()) :: :ok
  def launch!(options) do
    if function_exported?(Mix, :ensure_application!, 1), do: apply(Mix, :ensure_application!, [:crypto])
    stop()
    program = program(options[:program])
    node_port = Distribution.ensure!("test")
    offers = for {_, supporter} <- options[:services], do: ask(supporter)
    folder = Path.join(tmp_dir(), "beamgate-test-#{random()}")
    facts = facts(folder, node_port, options[:services])
    config = Config.build(facts, ConfigFile.read!(program, options[:file]), options)
    Node.set_cookie(facts.name, String.to_atom(facts.cookie))
    {:ok, _} = GenServer.start(__MODULE__, {program, folder, Json.encode!(config), offers}, name: __MODULE__)

    try do
      log = Path.join(folder, "log")
      port = await_link(log, offers != [], System.monotonic_time(:millisecond) + @start_timeout_ms)
      check_functions!(facts.control)
      warn_of_other_services(log)
      info = %{port: port, secret: facts.secret, log: log, name: facts.name, paths: Config.paths(config)}
      info = Map.merge(info, %{program: program, control: facts.control, log_in: Settings.log_in!()})
      GenServer.call(__MODULE__, {:serves, info})
    rescue
      error ->
        stop()
        reraise error, __STACKTRACE__
    end
  end

  @spec stop() :: :ok
  def stop do
    if Process.whereis(__MODULE__), do: GenServer.stop(__MODULE__), else: :ok
  end

  @doc "Returns what a client needs. It raises unless the gateway serves."
  @spec info!() :: info()
  def info! do
    (Process.whereis(__MODULE__) && GenServer.call(__MODULE__, :info, :infinity)) || raise why_none()
  end

  @spec why_none() :: String.t()
  defp why_none do
    case Platform.test_obstacle([]) do
      nil ->
        "no gateway runs. Call Beamgate.Test.start!/1 in test/test_helper.exs. " <>
          "If that has excluded the tag :beamgate, add `use Beamgate.Test` or `@tag :beamgate` to this test"

      obstacle ->
        "no gateway runs. #{obstacle}. To exclude this test, add `use Beamgate.Test` or `@tag :beamgate`"
    end
  end

  @doc "The supporter that the gateway pulls."
  @spec offer(non_neg_integer()) :: term()
  def offer(index), do: GenServer.call(__MODULE__, {:offer, index}, :infinity)

  ## The start

  # Mix has built the program with the dependency. If it could not, the compiler's task says why.
  @doc "Returns the path of the given program, or of the project's."
  @spec program(Path.t() | nil) :: Path.t()
  def program(nil) do
    built = Application.app_dir(:beamgate, "bin/beamgate")
    if File.exists?(built) and Compiler.named_program() == nil, do: built, else: Compiler.program()
  end

  def program(given) do
    System.find_executable(if String.contains?(given, "/"), do: Path.expand(given), else: given) ||
      raise ArgumentError, "there is no program #{given}"
  end

  @spec tmp_dir() :: Path.t()
  defp tmp_dir do
    dir = System.tmp_dir!()
    if byte_size(dir) <= @tmp_dir_bytes_max, do: dir, else: "/tmp"
  end

  @spec random(pos_integer()) :: String.t()
  defp random(bytes \\ 6), do: bytes |> :crypto.strong_rand_bytes() |> Base.encode16(case: :lower)

  @spec facts(Path.t(), :inet.port_number() | :epmd, Enumerable.t()) :: Config.facts()
  defp facts(folder, node_port, services) do
    [_, host] = String.split("#{node()}", "@")

    %{
      name: :"beamgate_test_#{random()}@#{host}",
      cookie: random(32),
      secret: random(32),
      control: Path.join(folder, "ctl"),
      node_port: node_port,
      services: for({name, _} <- services, do: "#{name}")
    }
  end

  # It runs in the caller, so that an exception has its stack trace. The gateway judges whatever it returns.
  @doc "Calls a supporter, and gives its functions to this node."
  @spec ask(Beamgate.Test.supporter()) :: term()
  def ask({module, function, args}) do
    case apply(module, function, args) do
      {:ok, configs} when is_list(configs) -> {:ok, Enum.map(configs, &on_this_node/1)}
      other -> other
    end
  end

  def ask(module) when is_atom(module), do: ask({module, :get_config, []})

  def ask(other),
    do: raise(ArgumentError, "expected a module or {module, function, args} as a service, got: #{inspect(other)}")

  @spec on_this_node(term()) :: term()
  defp on_this_node(%{nodes: [_ | _] = nodes} = config) do
    are_names = Enum.all?(nodes, &((is_atom(&1) or is_binary(&1)) and "#{&1}" =~ "@"))
    if are_names, do: %{config | nodes: [node()]}, else: config
  end

  defp on_this_node(config), do: config

  # Returns the port for clients. The control socket opens later. A gateway without services connects to no node.
  @spec await_link(Path.t(), boolean(), integer()) :: :inet.port_number()
  defp await_link(log, connects, deadline_ms) do
    has_ended = GenServer.call(__MODULE__, :has_ended)
    awaited = ["listening for clients", "started", "link up", "cannot connect"]
    lines = log |> Log.lines(0, awaited) |> Enum.reject(&misses_another_node?/1) |> Map.new(&{&1["msg"], &1})

    cond do
      has_ended or lines["cannot connect"] != nil or System.monotonic_time(:millisecond) > deadline_ms ->
        raise "the gateway did not start:\n\n#{File.read!(log)}"

      lines["started"] && (lines["link up"] || not connects) ->
        lines["listening for clients"]["port"]

      true ->
        Process.sleep(@poll_ms)
        await_link(log, connects, deadline_ms)
    end
  end

  # The gateway also finds this node's other gateways, such as that of `beamgate run`, and cannot connect to them.
  @spec misses_another_node?(map()) :: boolean()
  defp misses_another_node?(line), do: line["msg"] == "cannot connect" and line["node"] != "#{node()}"

  @spec check_functions!(Path.t()) :: :ok
  defp check_functions!(control) do
    _ = command(control, "pull")

    problems =
      for(%{"last_error" => error} = s when error not in [nil, ""] <- command(control, "services"), do: unpulled(s)) ++
        Enum.map(Enum.reverse(command(control, "failed")), &refused/1) ++
        Enum.map(command(control, "missing"), &missing/1)

    if problems != [], do: raise(Enum.join(["the gateway cannot serve all FunConfigs:\n" | problems], "\n  * ") <> "\n")
    :ok
  end

  # Production serves such a FunConfig too, under the name that its file has.
  @spec warn_of_other_services(Path.t()) :: :ok
  defp warn_of_other_services(log) do
    for line <- Log.lines(log, 0, ["a FunConfig names another service"]) do
      IO.warn("the service #{line["service"]} has a FunConfig that names the service #{line["named"]}", [])
    end

    :ok
  end

  @spec unpulled(map()) :: String.t()
  defp unpulled(row), do: "the supporter of #{row["service"]} must return {:ok, fun_configs} (#{row["last_error"]})"

  @spec refused(map()) :: String.t()
  defp refused(row), do: "#{function_name(row)} is refused: #{Enum.join(row["reasons"], "; ")}"

  @spec missing(map()) :: String.t()
  defp missing(row) do
    name = String.replace(row["function"], ":", ".", global: false)
    written = with("Elixir." <> module <- name, do: module, else: (_ -> ":" <> name))
    "#{function_name(row)} has the #{row["field"]} #{written}, which does not exist"
  end

  @spec function_name(map()) :: String.t()
  defp function_name(row), do: Enum.join([row["service"], row["request_type"] || "?" | List.wrap(row["version"])], " ")

  # Runs a command of `beamgate ctl`, and returns its rows.
  @spec command(Path.t(), String.t()) :: [map()]
  defp command(control, name) do
    {:ok, socket} = :gen_tcp.connect({:local, control}, 0, [:binary, active: false])
    :ok = :gen_tcp.send(socket, [Json.encode!(%{"command" => name}), "\n"])
    parts = Stream.repeatedly(fn -> :gen_tcp.recv(socket, 0) end) |> Enum.take_while(&match?({:ok, _}, &1))
    :ok = :gen_tcp.close(socket)
    lines = parts |> Enum.map_join(&elem(&1, 1)) |> String.split("\n", trim: true) |> Enum.map(&Json.decode!/1)
    has_ended = List.last(lines) == %{"end" => true}
    if name != "pull" and not has_ended, do: raise("beamgate ctl #{name} has failed: #{inspect(List.last(lines))}")
    for %{"row" => row} <- lines, do: row
  end

  ## The owner of the port

  @typep state :: %{port: port(), offers: [term()], info: info() | nil, has_ended: boolean()}

  @impl true
  @spec init({Path.t(), Path.t(), binary(), [term()]}) :: {:ok, state()}
  def init({program, folder, config, offers}) do
    Callers.new()
    File.mkdir!(folder)
    File.chmod!(folder, 0o700)
    File.write!(Path.join(folder, "log"), "")
    File.touch!(Path.join(folder, "beamgate.yml"))
    File.chmod!(Path.join(folder, "beamgate.yml"), 0o600)
    File.write!(Path.join(folder, "beamgate.yml"), config)
    # These variables would override the file, or tie the gateway to the developer's own services. Those that the team's
    # options name must stay.
    unset =
      for {name, _} <- System.get_env(),
          name =~ ~r/^(BEAMGATE_|OTEL_|LISTEN_|NOTIFY_SOCKET|STATE_DIRECTORY)/,
          not (name =~ ~r/^BEAMGATE_/ and String.contains?(config, ["${#{name}}", "${#{name}:"])),
          do: {~c"#{name}", false}

    arguments = ["-c", @supervisor, program, folder]
    port = Port.open({:spawn_executable, "/bin/sh"}, [:nouse_stdio, :exit_status, args: arguments, env: unset])
    {:ok, %{port: port, offers: offers, info: nil, has_ended: false}}
  end

  @impl true
  @spec handle_call(term(), GenServer.from(), state()) :: {:reply, term(), state()}
  def handle_call({:offer, index}, _, state), do: {:reply, Enum.at(state.offers, index), state}
  def handle_call({:serves, info}, _, state), do: {:reply, :ok, %{state | info: info}}
  def handle_call(:info, _, state), do: {:reply, state.info, state}
  def handle_call(:has_ended, _, state), do: {:reply, state.has_ended, state}

  @impl true
  @spec handle_info(term(), state()) :: {:noreply, state()}
  def handle_info({port, _}, %{port: port} = state), do: {:noreply, %{state | has_ended: true}}
  def handle_info(_, state), do: {:noreply, state}

  # Returns when the gateway and its folder have gone.
  @impl true
  @spec terminate(term(), state()) :: :ok
  def terminate(_, %{port: port}) do
    monitor = Port.monitor(port)
    send(port, {self(), {:command, "\n\n"}})

    receive do
      {:DOWN, ^monitor, :port, _, _} -> :ok
    end
  end
end
