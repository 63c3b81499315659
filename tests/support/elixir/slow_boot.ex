# A node that stays in its boot script, as a release does while its applications start, and a service for it.
defmodule SlowBoot do
  # Writes PATH.boot, for `--boot PATH`. That script ends by calling the function of this module, for which
  # `--erl` must have the `-pa`.
  def write_script(path, function, args) do
    {:script, name, steps} = :erlang.binary_to_term(File.read!("#{:code.root_dir()}/bin/start_clean.boot"))
    steps = List.insert_at(steps, -2, {:apply, {__MODULE__, function, args}})
    File.write!(path <> ".boot", :erlang.term_to_binary({:script, name, steps}))
  end

  # Returns when the file exists, and removes it.
  def await(gate) do
    with {:error, _} <- :file.delete(gate) do
      Process.sleep(20)
      await(gate)
    end
  end

  # The callback of an application that starts when the file exists.
  def start(_type, gate) do
    IO.puts("waits for #{gate}")
    await(gate)
    Agent.start_link(fn -> nil end, name: SlowBoot.Repo)
  end

  # For a VM that is started long before its turn. Gateways take its start to be now (E-173).
  def join_and_linger(gate, name, ms) do
    await(gate)
    :persistent_term.put(:beamgate_started_us, :os.system_time(:microsecond))
    join(name)
    await(gate <> "-end")
    Process.sleep(ms)
  end

  # epmd may still know the name's last owner.
  defp join(name) do
    with {:error, _} <- :net_kernel.start([name, :longnames]) do
      Process.sleep(100)
      join(name)
    end
  end
end

defmodule SlowBoot.Notes do
  # The notes are in a file, which outlasts the node. As with a Repo, nothing works until the node has booted.
  def write(user, value, ms) do
    if elem(:init.get_status(), 1) != :started, do: exit(:noproc)
    if System.get_env("NOTES_NEED_REPO"), do: Agent.get(SlowBoot.Repo, & &1)
    Process.sleep(ms)
    File.write!("notes", "#{user} #{value}\n", [:append, :raw])
    {:ok, value}
  end

  def configs do
    common = [
      service: "notes",
      nodes: {Node, :list, []},
      mfa: {__MODULE__, :write, []},
      arg_types: %{"user" => :string, "value" => :num, "ms" => :num},
      arg_orders: ["user", "value", "ms"],
      choose_node_mode: :random,
      timeout: 30_000
    ]

    types = [none: :none, async: :async, sync: :sync, read: :sync]
    {:ok, for({name, type} <- types, do: config([request_type: "#{name}", response_type: type] ++ common))}
  end

  defp config(fields), do: struct!(PhoenixGenApi.Structs.FunConfig, fields)
end
