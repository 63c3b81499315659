defmodule Shop.Accounts.OrganizationCaller do
  @moduledoc "Adds the organization that a client names to the caller's scope."

  alias Shop.Accounts.Caller
  alias Shop.Accounts.Scope

  @doc "Returns the scope, nil for a guest, or an error for a stranger. It runs for each call."
  def scope(caller, %{org: org}) do
    with %Scope{} = scope <- Caller.scope(caller), do: put_organization(scope, org)
  end

  defdelegate roles(scope), to: Caller

  # Fill this in: the client may name any organization, so check that scope.user is a member.
  # Until then, everybody is refused. For example, with a query that finds only the user's own:
  #
  #     %{scope | organization: Shop.Accounts.get_organization_by_slug!(scope, org)}
  defp put_organization(_scope, _org) do
    {:error, :not_found}
  end
end
