# The soak's service with a single node (tests/e2e/support/soak/soak_single.js). As with a Repo, its functions and hooks fail
# while the node boots.
defmodule SoakSingle do
  @moduledoc false
  @behaviour :application

  @functions ~w(echo echo_async echo_none asked before stream)
  @short_boot_us 10_000_000

  def get_config do
    configs = SoakService.Supporter.functions("single", [node()])
    {:ok, for(config <- configs, config.request_type in @functions, do: with_own_module(config))}
  end

  defp with_own_module(config) do
    for key <- [:mfa, :permission_callback, :before_execute], Map.get(config, key), reduce: config do
      config -> Map.update!(config, key, &put_elem(&1, 0, __MODULE__))
    end
    |> Map.merge(%{timeout: 120_000, hook_timeout: 120_000})
  end

  def echo(v), do: after_boot(:echo, [v])
  def stream(v, n, ms, bytes, info), do: after_boot(:stream, [v, n, ms, bytes, info])
  def allowed?(request), do: after_boot(:allowed?, [request])
  def before(request, config), do: after_boot(:before, [request, config])

  # A starved node may boot for longer than calls wait for it (E-9510).
  defp after_boot(function, args) do
    age_us = :os.system_time(:microsecond) - :persistent_term.get(:beamgate_started_us, 0)
    {phase, progress} = :init.get_status()

    if phase == :starting and progress != :started and age_us < @short_boot_us do
      File.write!("too_early", "#{function}\n", [:append, :raw])
      exit(:noproc)
    end

    apply(SoakService, function, args)
  end

  # Starts an application whose stop lasts until the file exists.
  def hold_stop(gate) do
    :ok = :application.load({:application, :soak_single, [mod: {__MODULE__, gate}]})
    :application.start(:soak_single)
  end

  @impl true
  def start(_type, gate), do: with({:ok, pid} <- Agent.start_link(fn -> nil end), do: {:ok, pid, gate})

  @impl true
  def stop(gate), do: SlowBoot.await(gate)
end
