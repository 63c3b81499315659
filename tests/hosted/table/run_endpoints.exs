# The endpoints of run_umbrella.exs. Like Phoenix's, they listen on their own port and remember their URL at the start.
defmodule Phoenix.Config do
  def put(endpoint, key, value), do: :persistent_term.put({endpoint, key}, value)
end

defmodule Umbrella.Listening do
  defmacro __using__(options) do
    quote do
      use Phoenix.Endpoint, unquote(options)
      plug(:page)
      defp page(conn, _), do: send_resp(conn, 200, Umbrella.page(__MODULE__, conn.request_path))
      defoverridable config: 1

      # Phoenix's table of options comes after the endpoint's name. The step "slow" makes that moment last.
      def config(key),
        do: if(Process.whereis(__MODULE__) && System.get_env("NO_TABLE"), do: raise(ArgumentError), else: super(key))

      def url, do: :persistent_term.get({__MODULE__, :warm_url})
      def config_change(_changed, _removed), do: Umbrella.Listening.warm_up(__MODULE__)
    end
  end

  def start_link(endpoint) do
    http = endpoint.config(:http)
    for key <- [:url, :http], do: Phoenix.Config.put(endpoint, key, endpoint.config(key))
    warm_up(endpoint)
    island = [transport_module: ThousandIsland.Transports.TCP, transport_options: [ip: http[:ip]]]
    start = {Bandit, :start_link, [[plug: {endpoint, []}, thousand_island_options: island] ++ http]}
    server = for true <- [endpoint.config(:server)], do: %{id: {endpoint, :http}, start: start}
    result = Supervisor.start_link(server, strategy: :one_for_one, name: endpoint)
    IO.puts("Access #{inspect(endpoint)} at #{endpoint.url()}")
    result
  end

  def warm_up(endpoint) do
    [url, http] = for key <- [:url, :http], do: :persistent_term.get({endpoint, key})
    :persistent_term.put({endpoint, :warm_url}, "http://#{url[:host]}:#{url[:port] || http[:port]}")
  end
end

defmodule Admin.Endpoint, do: use(Umbrella.Listening, otp_app: :admin)
defmodule Shop.Endpoint, do: use(Umbrella.Listening, otp_app: :shop)

# The usual recipe for Kubernetes: the application goes on serving after SIGTERM, here until the test says so.
defmodule Umbrella.Handler do
  def init(_), do: {:ok, nil}

  def handle_event(:sigterm, state) do
    IO.puts("the handler has SIGTERM")
    {:ok, state}
  end
end

defmodule Umbrella do
  @ips %{"any" => {0, 0, 0, 0}, "loopback" => {127, 0, 0, 1}, "loopback3" => {127, 0, 0, 3}}

  def configure(words) do
    [name, ip, port, server] = String.split(words, ":")
    port = String.to_integer(if port == "PORT", do: System.fetch_env!("PORT"), else: port)
    endpoint = Module.concat(name, Endpoint)
    has_cowboy = System.get_env("COWBOY") == name

    config = [
      adapter: if(has_cowboy, do: Phoenix.Endpoint.Cowboy2Adapter, else: Bandit.PhoenixAdapter),
      server: server == "true",
      http: [ip: Map.fetch!(@ips, ip), port: port],
      https: %{"1" => [port: 8443], "PORT" => [port: System.get_env("PORT")]}[System.get_env("HTTPS")],
      code_reloader: System.get_env("DEVELOPMENT") != nil,
      debug_errors: System.get_env("DEBUG_ERRORS") != nil,
      url:
        [host: "shop.test"] ++
          for({name, port} <- [URL_HAS_PORT: port, HTTPS: 8443], System.get_env("#{name}") == "1", do: {:port, port})
    ]

    Application.put_env(endpoint.config(:otp_app), endpoint, config, persistent: true)
  end

  def start(variable) do
    {:ok, supervisor} = Supervisor.start_link([], strategy: :one_for_one)
    for word <- String.split(System.get_env(variable, "")), do: step(word, supervisor)
    IO.puts("#{variable} has started on #{node()}")
    {:ok, supervisor}
  end

  def page(endpoint, "/url"), do: endpoint.url()
  def page(_, "/node"), do: "#{node()}"

  def page(_, "/settings") do
    :logger.error("the log is on")
    handlers = for handler <- :logger.get_handler_config(), do: Map.take(handler, [:id, :level, :filters])
    kernel = Enum.sort(Application.get_all_env(:kernel))
    inspect({:logger.get_primary_config(), handlers, kernel, System.get_env("XDG_CONFIG_HOME")}, limit: :infinity)
  end

  def page(_, "/stop"), do: "#{:init.stop()}"
  def page(endpoint, _), do: inspect(endpoint)

  defp step("pause", _), do: Process.sleep(700)
  defp step("await:" <> file, s), do: File.exists?(file) or (Process.sleep(50) && step("await:" <> file, s))
  defp step("say:" <> word, _), do: IO.puts(word)
  defp step("stop:" <> name, supervisor), do: :ok = Supervisor.terminate_child(supervisor, name)
  defp step("listen", _), do: {:ok, _} = :gen_tcp.listen(String.to_integer(System.get_env("PORT")), reuseaddr: true)
  defp step("configure:" <> words, _), do: configure(words)
  defp step("name:" <> name, _), do: {:ok, _} = Node.start(String.to_atom(name), :longnames)
  defp step("misname", _), do: {:error, _} = Node.start(:"no name@127.0.0.1", :longnames)
  defp step("unname", _), do: if(Node.alive?(), do: :ok = Node.stop())
  defp step("client", _), do: Application.put_env(:shop, Client, [url: "http://api.test"], persistent: true)

  defp step("slow:" <> name, supervisor) do
    System.put_env("NO_TABLE", "1")
    Process.register(self(), Module.concat(name, Endpoint))
    Process.sleep(2500)
    Process.unregister(Module.concat(name, Endpoint))
    System.delete_env("NO_TABLE")
    step(name, supervisor)
  end

  defp step("handler", _),
    do: :ok = :gen_event.swap_handler(:erl_signal_server, {:erl_signal_handler, []}, {Umbrella.Handler, []})

  defp step("late:" <> words, supervisor),
    do: spawn(fn -> Enum.each(["pause", "pause" | String.split(words, ",")], &step(&1, supervisor)) end)

  defp step(name, supervisor) do
    start = {Umbrella.Listening, :start_link, [Module.concat(name, Endpoint)]}
    {:ok, _} = Supervisor.start_child(supervisor, %{id: name, start: start, type: :supervisor})
  end
end
