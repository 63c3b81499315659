defmodule Beamgate.SelfTest.Gateway do
  @moduledoc false
  # The `beamgate run` of the self-test, with a VM for Beamgate.SelfTest.Site as its command.

  alias Beamgate.SelfTest.Site

  @enforce_keys [:program, :folder, :port, :shell]
  defstruct @enforce_keys

  @type t :: %__MODULE__{program: Path.t(), folder: Path.t(), port: :inet.port_number(), shell: port()}

  # Descriptor 3 is the port's input. It brings the names of signals, and closes however this VM ends.
  @supervisor ~S"""
  "$0" run --config "$PWD/beamgate.yml" -- "$@" </dev/null >log 2>&1 3<&- 4>&- &
  run=$!
  { while read -r signal <&3; do kill -s "$signal" "$run"; done; kill -s KILL "$run"; } 4>&- 2>/dev/null &
  watcher=$!
  wait "$run" 2>/dev/null
  echo $? >code.new && mv code.new code
  kill "$watcher" 2>/dev/null
  """

  # These would lead the gateway or the VM to the developer's own nodes and services.
  @foreign_variables ~r/^(BEAMGATE_|OTEL_|LISTEN_|RELEASE_|DNS_CLUSTER|NOTIFY_SOCKET|STATE_DIRECTORY|PORT$|ERL_.?FLAGS|ELIXIR_ERL_)/

  @doc "Returns before the gateway serves."
  @spec start(Path.t()) :: t()
  def start(program) do
    # The path of a Unix socket has about a hundred bytes.
    parent = with dir when byte_size(dir) > 60 <- System.tmp_dir!(), do: "/tmp"
    folder = Path.join(parent, "beamgate-self-" <> Base.encode16(:crypto.strong_rand_bytes(6), case: :lower))
    File.mkdir!(folder)
    File.chmod!(folder, 0o700)
    port = free_port()
    configure(%{folder: folder, port: port}, "first")
    code = ["-pa", Path.dirname(:code.which(Site)), "--no-halt", "-e", "#{inspect(Site)}.start()"]
    unset = for {name, _} <- System.get_env(), name =~ @foreign_variables, do: {~c"#{name}", false}
    options = [:nouse_stdio, :exit_status, cd: folder, env: unset, args: ["-c", @supervisor, program, "elixir" | code]]
    %__MODULE__{program: program, folder: folder, port: port, shell: Port.open({:spawn_executable, "/bin/sh"}, options)}
  end

  @doc "Writes the configuration, in which the site's function belongs to the given service."
  @spec configure(%{:folder => Path.t(), :port => :inet.port_number(), optional(atom()) => term()}, String.t()) :: :ok
  def configure(%{folder: folder, port: port}, service) do
    File.write!(Path.join(folder, "beamgate.yml"), """
    listen: {address: 127.0.0.1, port: #{port}}
    limits: {max_unread_ms: 1000}
    control: {socket: '#{String.replace(folder, "'", "''")}/ctl'}
    http_api: {path: /api} # It makes the gateway map its tables.
    sockets:
      - {path: /socket, auth: [{type: none}], channels: [{topic: api, event: api, require_verified_user_id: false}]}
    services:
      - {service: #{service}, nodes: ["${BEAMGATE_NODE}"], module: #{Site}, function: offer, args: [#{service}]}
    """)
  end

  @doc "Sends a signal, such as `HUP`, to `beamgate run`. Any process may call it."
  @spec signal(t(), String.t()) :: :ok
  def signal(gateway, name) do
    if Port.info(gateway.shell) == nil, do: raise("beamgate run has ended")
    Port.command(gateway.shell, name <> "\n")
    :ok
  end

  @doc "Returns nil while `beamgate run` runs."
  @spec exit_code(t()) :: non_neg_integer() | nil
  def exit_code(gateway) do
    case File.read(Path.join(gateway.folder, "code")) do
      {:ok, text} -> text |> String.trim() |> String.to_integer()
      {:error, _} -> nil
    end
  end

  @doc "Returns what the gateway and the site have printed."
  @spec log(t()) :: String.t()
  def log(gateway) do
    case File.read(Path.join(gateway.folder, "log")) do
      {:ok, text} -> text
      {:error, _} -> ""
    end
  end

  @doc "Ends what still runs, and removes the folder."
  @spec close(t()) :: :ok
  def close(%{shell: shell} = gateway) do
    # A write to a shell that is just ending closes the port with :epipe, which must not end this process.
    Process.unlink(shell)
    monitor = Port.monitor(shell)
    send(shell, {self(), {:command, "KILL\n"}})

    receive do
      {:DOWN, ^monitor, :port, _, _} -> File.rm_rf!(gateway.folder)
    end

    :ok
  end

  @spec free_port() :: :inet.port_number()
  defp free_port do
    {:ok, listener} = :gen_tcp.listen(0, ip: {127, 0, 0, 1})
    {:ok, port} = :inet.port(listener)
    :ok = :gen_tcp.close(listener)
    port
  end
end
