# What the functions that tests/e2e/support/soak/soak_hidden_draw.js draws have in common: their notes, and their hooks.
defmodule Vault do
  @moduledoc false
  defstruct [:shown, :secret]

  def start do
    :logger.set_primary_config(:level, :none)
    Application.put_env(:phoenix, :json_library, __MODULE__)
  end

  @doc """
  Notes a run, and returns the marker that the function's means must hide. A caller whom its release does not admit gets
  the marker in place of the visible value. The notes are in a file, so that they outlast a node that is killed.
  """
  def enter(number, admitted, user, era, holds) do
    :persistent_term.put(:vault_has_served, true)
    user = user || "guest"
    # A call that was under way during a hot upgrade has been judged by the old release.
    is_judged = era >= :persistent_term.get(:vault_era, 0)
    verdict = if is_judged and user not in admitted, do: "forbidden", else: "admitted"
    is_held = holds and :persistent_term.get(:vault_holds, false)
    File.write!("vault", "#{number} #{user} #{if is_held, do: "held", else: verdict}\n", [:append, :raw])
    if is_held, do: Process.sleep(:infinity)
    secret = if is_judged, do: "SECRET-#{number}-", else: ""
    {if(verdict == "forbidden", do: secret, else: "shown-#{number}-"), secret}
  end

  @doc "Replaces the modules of one folder by those of another, as a release handler does."
  def upgrade(old, new, modules, era) do
    :persistent_term.put(:vault_era, era)
    Code.prepend_path(new)
    Code.delete_path(old)
    :ok = :code.atomic_load(modules)
    Enum.each(modules, &:code.purge/1)
  end

  def feed(%{stream_pid: pid}, make) do
    spawn(fn ->
      send(pid, {:result, 1})
      for _ <- 1..2, do: send(pid, with(value when not is_tuple(value) <- make.(), do: {:result, value}))
      send(pid, :complete)
    end)

    {:ok, 0}
  end

  def subscribe(_caller, _owner), do: :timer.send_interval(100, :changed) && :ok
  def die_by_link(reason), do: spawn_link(fn -> exit(reason) end) && Process.sleep(:infinity)

  ## The JSON library

  def encode!(%__MODULE__{shown: :broken, secret: secret}), do: raise(secret)
  def encode!(%__MODULE__{shown: shown}), do: encode!(%{shown: shown})
  def encode!(%{__struct__: Vault.Record} = record), do: encode!(Map.from_struct(record))
  def encode!(%{} = map), do: "{#{Enum.map_join(map, ",", fn {key, value} -> ~s("#{key}":#{encode!(value)}) end)}}"
  def encode!(list) when is_list(list), do: "[#{Enum.map_join(list, ",", &encode!/1)}]"
  def encode!(other), do: inspect(other)
  def encode_to_iodata!(value), do: encode!(value)

  ## Hooks. `how` names the way in which one fails, or refuses.

  def allowed?(request, how), do: request.user_id == "ada" or fail(how, request)
  def before(%{user_id: "ada"} = request, config, _), do: {:ok, request, config}
  def before(_request, config, how), do: fail(how, config)
  def public(%{shown: :broken} = value), do: Map.fetch!(value, :missing)
  def public(value), do: Map.take(value, [:shown])

  def mask(request, _config, response, how) do
    cond do
      request.user_id != "ada" and how != :sound -> fail(how, response)
      response.success -> %{response | result: public(response.result)}
      true -> %{response | error: "hidden"}
    end
  end

  defp fail(:raise, value), do: Map.fetch!(%{value: value, key: "SECRET-hook-"}, :missing)
  defp fail(:exit, value), do: exit({"SECRET-hook-", value})
  defp fail(:hang, _), do: Process.sleep(:infinity)
  defp fail(:wrap, value), do: {:ok, value}
  defp fail(:error, _), do: {:error, :refused}
  defp fail(answer, _), do: answer
end

# Like an Ecto schema whose encoder shows all its fields.
defmodule Vault.Record do
  @moduledoc false
  defstruct [:secret]

  def __schema__(_), do: []
  def __schema__(_, _), do: nil
end

defmodule Vault.Scope do
  @moduledoc false
  defstruct [:user]

  def for_caller(%{user_id: user}) when user in [nil, "banned"], do: nil
  def for_caller(%{user_id: "unreadable"}), do: raise("SECRET-scope-")
  def for_caller(%{user_id: user}), do: %__MODULE__{user: user}

  def scope_roles(%{user: "ada"}), do: [:member]
  def scope_roles(_), do: Enum.random([fn -> [:viewer] end, fn -> throw(true) end, fn -> raise "SECRET-scope-" end]).()
end
