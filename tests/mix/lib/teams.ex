# A context whose scope has a team, as Phoenix's guide builds it.
defmodule Teams.Scope do
  @moduledoc false
  defstruct [:user, :session, :team, :given]
  @type t :: %__MODULE__{}

  @members %{"red" => ["ada", "root"], "blue" => ["bob"]}

  def for_caller(%{user_id: "gone"}, _), do: nil
  def for_caller(%{user_id: "odd"}, _), do: {:error, :closed}
  def for_caller(%{user_id: "banned"}, _), do: {:error, :permission_denied}

  def for_caller(%{user_id: user} = caller, %{team: team} = given) do
    if user in Map.get(@members, team, []),
      do: %__MODULE__{user: user, session: caller[:session], team: team, given: given},
      else: {:error, :not_found}
  end

  def without_team(_), do: {:error, :not_found}
end

defmodule Teams do
  @moduledoc false
  alias Teams.Scope

  use Beamgate.Service,
    name: "teams",
    scope: {Scope, :for_caller},
    scope_args: [team: String.t(), since: day() | nil],
    include: [Teams.Admin, Teams.Plain, Teams.Roles],
    timeout: 60_000

  @type day :: Date.t()

  @spec list(Scope.t(), pos_integer()) :: [term()]
  @expose allow: :any_authenticated, max_bytes: [team: 10]
  def list(scope, page \\ 1), do: [scope.user, scope.team, page, inspect(scope.given.since)]

  @spec follow(Scope.t()) :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def follow(scope), do: [scope.team]

  @spec judged() :: :ok
  @expose allow: {:callback, {__MODULE__, :red?, []}}
  def judged, do: :ok

  def red?(request), do: request.args == %{"team" => "red", "since" => ~D[2026-03-01]}

  @spec delete_all() :: :ok
  @expose allow: :nobody
  def delete_all, do: :ok
end

# Its scope's arguments have the names of the caller's keys.
defmodule Teams.Admin do
  @moduledoc false
  use Beamgate.Service,
    name: "teams",
    scope: {Teams.Scope, :for_caller},
    scope_args: [team: String.t(), user_id: String.t(), session: String.t()],
    timeout: 60_000

  @spec who(Teams.Scope.t(), Beamgate.Service.caller()) :: [term()]
  @expose allow: :any_authenticated
  def who(scope, caller), do: [scope.user, scope.session, caller.user_id, scope.given.user_id]
end

defmodule Teams.Plain do
  @moduledoc false
  use Beamgate.Service, name: "teams", scope: {Teams.Scope, :without_team}, timeout: 60_000

  @spec plain() :: :ok
  @expose allow: :any_authenticated
  def plain, do: :ok
end

# Ada and Bob are each an admin of one team, and a viewer of the other. The scope does not hold the role.
defmodule Teams.Member do
  @moduledoc false
  defstruct [:user, :team]

  def for_caller(%{user_id: user}, %{team: team}), do: %__MODULE__{user: user, team: team}
  def roles(_scope), do: ["admin"]

  def scope_roles(%{user: user, team: team}) when {user, team} in [{"ada", "red"}, {"bob", "blue"}], do: [:admin]
  def scope_roles(%{user: user}) when user in ["ada", "bob"], do: ["viewer"]
  def scope_roles(%{user: user}), do: :persistent_term.get({__MODULE__, user}).()
end

defmodule Teams.Roles do
  @moduledoc false
  use Beamgate.Service,
    name: "teams",
    scope: {Teams.Member, :for_caller},
    scope_args: [team: String.t()],
    timeout: 60_000

  def subscribe, do: :ok

  @spec close() :: :closed
  @expose allow: {:scope_role, ["owner", :admin]}, live: {Teams.Roles, :subscribe}
  def close, do: :closed

  @spec close_later() :: :closed
  @expose allow: {:scope_role, ["admin"]}, response_type: :async
  def close_later, do: :closed

  @spec audit() :: Enumerable.t(:entry)
  @expose allow: {:scope_role, ["admin"]}
  def audit, do: Stream.concat([:entry], Stream.repeatedly(fn -> Process.sleep(:infinity) end))
end
