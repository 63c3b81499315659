defmodule Beamgate.Project.Sessions do
  @moduledoc false
  # Refuses modules whose functions would outlast a session or a role. The gateway learns both only when a socket
  # connects, and only a scope looks them up again (F-5420).

  @doc "Takes the content of the project's file, and modules that use `Beamgate.Service`. Raises a `Mix.Error`."
  @spec check!(map(), [module()]) :: :ok
  def check!(file, modules) do
    faults = for module <- modules, takes_sessions?(file), fault = fault(module), do: fault
    if faults == [], do: :ok, else: Mix.raise(Enum.join(faults, "\n"))
  end

  @spec takes_sessions?(map()) :: boolean()
  defp takes_sessions?(file) do
    methods = for %{"auth" => auth} <- List.wrap(file["sockets"]), method <- List.wrap(auth), do: method
    Enum.any?(methods, &match?(%{"type" => "application"}, &1))
  end

  @spec fault(module()) :: String.t() | nil
  defp fault(module) do
    %{scope_module: builder, functions: functions} = description = module.__exposed__(:description)
    place = "#{description.file}:#{description.line}: #{inspect(module)}"

    cond do
      not description.states_scope and Enum.any?(functions, &needs_user?(&1.fields)) ->
        "#{place} has no scope:, so an open socket could call its functions after the session has expired, or the " <>
          "user is banned or deleted. Add scope: to `use Beamgate.Service`, or write scope: nil to accept this"

      builder != nil and Enum.any?(functions, &needs_role?(&1.fields)) and not has_roles?(builder) ->
        "#{place} depends on roles, and an open socket would keep a role that its user has lost. Add roles/1 to " <>
          "#{inspect(builder)}, as in: def roles(scope), do: scope.user.roles"

      true ->
        nil
    end
  end

  @spec needs_user?(map()) :: boolean()
  defp needs_user?(fields), do: fields.beamgate_expose == :restricted and fields[:check_permission] != {:role, []}

  @spec needs_role?(map()) :: boolean()
  defp needs_role?(%{permission_callback: {module, _, _}}) do
    with {_, beam, _} <- :code.get_object_code(module),
         {:ok, {_, [atoms: atoms]}} <- :beam_lib.chunks(beam, [:atoms]) do
      List.keymember?(atoms, :user_roles, 1)
    else
      _ -> false
    end
  end

  defp needs_role?(fields), do: match?({:role, [_ | _]}, fields[:check_permission])

  @spec has_roles?(module()) :: boolean()
  defp has_roles?(builder), do: Code.ensure_loaded?(builder) and function_exported?(builder, :roles, 1)
end
