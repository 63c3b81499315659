defmodule Beamgate.Project.ScopeWarning do
  @moduledoc false
  # Warns of modules whose functions outlast a session, since only a scope looks the session up again (F-5420).

  @doc "Takes the content of the project's file, and modules that use `Beamgate.Service`."
  @spec print(map(), [module()]) :: :ok
  def print(file, modules) do
    for module <- modules, takes_sessions?(file), lacks_scope?(module.__exposed__(:description)) do
      Mix.shell().error("""
      warning: #{inspect(module)} has no scope:, so an open socket can call its functions after the session has expired, \
      or the user is banned or deleted. Add scope: to `use Beamgate.Service`, or write scope: nil to accept this
      """)
    end

    :ok
  end

  @spec takes_sessions?(map()) :: boolean()
  defp takes_sessions?(file) do
    methods = for %{"auth" => auth} <- List.wrap(file["sockets"]), method <- List.wrap(auth), do: method
    Enum.any?(methods, &match?(%{"type" => "application"}, &1))
  end

  @spec lacks_scope?(map()) :: boolean()
  defp lacks_scope?(description),
    do: not description.states_scope and Enum.any?(description.functions, &needs_user?(&1.fields))

  @spec needs_user?(map()) :: boolean()
  defp needs_user?(fields), do: fields.beamgate_expose == :restricted and fields[:check_permission] != {:role, []}
end
