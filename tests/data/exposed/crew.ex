# Functions with a scope, for callers with a session of SessionService. A table stands for the database.
defmodule Crew.Scope do
  defstruct [:user, :team]

  def for_caller(%{user_id: nil}), do: nil

  def for_caller(%{user_id: user, session: session} = caller) do
    Crew.Table.count(user)

    case {SessionService.connect(session.()), Crew.Table.state(user)} do
      {:error, _} -> nil
      {_, state} -> by_state(state, caller)
    end
  end

  def for_caller(caller, %{team: team}) do
    with %__MODULE__{} = scope <- for_caller(caller) do
      case Crew.Table.state(scope.user) do
        {:removed, ^team, reason} -> {:error, reason}
        _ -> %{scope | team: team}
      end
    end
  end

  defp by_state(:deleted, _), do: nil
  defp by_state(:banned, _), do: throw(:banned)
  defp by_state(:no_results, caller), do: raise(Crew.NoResultsError, caller.session.())
  defp by_state(:outage, caller), do: Map.fetch!(%{token: caller.session.()}, :connection)
  defp by_state(:exits, caller), do: exit({:timeout, caller.session.()})
  defp by_state(:killed, _), do: Process.exit(self(), :kill)

  defp by_state(:hangs, caller) do
    Crew.Table.join({:checks, caller.user_id})
    receive do: (:answer -> nil)
  end

  defp by_state({:moved, team}, caller), do: %__MODULE__{user: caller.user_id, team: team}
  defp by_state(_, caller), do: %__MODULE__{user: caller.user_id}
end

defmodule Crew.NoResultsError do
  defexception [:message, plug_status: 404]
end

defmodule Crew.Table do
  def start do
    Agent.start(fn -> :ets.new(__MODULE__, [:named_table, :public]) end)
    :pg.start(:crew)
  end

  def put(user, state), do: :ets.insert(__MODULE__, {{:state, user}, state})

  def state(user),
    do: Keyword.get(for({_, state} <- :ets.lookup(__MODULE__, {:state, user}), do: {:state, state}), :state)

  def count(user, step \\ 1), do: :ets.update_counter(__MODULE__, {:count, user}, step, {nil, 0})

  def join(group), do: :pg.join(:crew, group, self())
  def members(group), do: :pg.get_members(:crew, group)
  def tell(group, message), do: Enum.each(members(group), &send(&1, message))

  # The items are "first", and then what is told to the user.
  def follow(user) do
    join(user)
    Stream.concat(["first"], Stream.repeatedly(fn -> receive do: (item -> item) end))
  end
end

defmodule Crew.Teams do
  use Beamgate.Service, name: "crew", scope: {Crew.Scope, :for_caller}, scope_args: [team: String.t()]

  @doc "Names the team."
  @spec team(%Crew.Scope{}, 1..9) :: String.t()
  @expose allow: :any_authenticated, timeout: 60_000
  def team(scope, page \\ 1), do: String.duplicate(scope.team, page)

  @spec follow_team(%Crew.Scope{}) :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def follow_team(scope), do: Crew.Table.follow(scope.user)

  @spec closed() :: :ok
  @expose allow: :nobody
  def closed, do: :ok
end

defmodule Crew.Rooms do
  use Beamgate.Service, name: "crew"

  def member?(%{user_id: user, args: %{"room" => room}}, tag) do
    Crew.Table.count(user)
    Crew.Table.state(user) != {tag, room}
  end

  @spec follow_room(Beamgate.Service.caller(), :hall | :attic) :: Enumerable.t(String.t())
  @expose allow: {:callback, {Crew.Rooms, :member?, [:left]}}
  def follow_room(caller, room) when is_atom(room), do: Crew.Table.follow(caller.user_id)
end

defmodule Crew.Member do
  defstruct [:user]
  def for_caller(caller), do: %__MODULE__{user: caller.user_id}
  def roles(scope), do: if(Crew.Table.state(scope.user) == :demoted, do: [], else: [:member])
end

defmodule Crew.Refunds do
  use Beamgate.Service, name: "crew", scope: {Crew.Member, :for_caller}

  def may_refund?(request), do: request.args["size"] == :small or "member" in (request.user_roles || [])

  @spec refund() :: :refunded
  @expose allow: {:role, ["member"]}
  def refund, do: :refunded

  @spec judged_refund(:small | :large) :: :refunded
  @expose allow: {:callback, {Crew.Refunds, :may_refund?, []}}
  def judged_refund(size \\ :small) when is_atom(size), do: :refunded
end

defmodule Crew do
  use Beamgate.Service, name: "crew", scope: {Crew.Scope, :for_caller}, include: [Crew.Teams, Crew.Rooms, Crew.Refunds]

  @spec me(%Crew.Scope{}) :: String.t()
  @expose allow: :any_authenticated, timeout: 60_000
  def me(scope), do: scope.user

  @spec follow(%Crew.Scope{}) :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def follow(scope), do: Crew.Table.follow(scope.user)

  @spec news(%Crew.Scope{} | nil) :: Enumerable.t(String.t())
  @expose allow: :anyone
  def news(scope), do: Crew.Table.follow(if scope, do: scope.user, else: "guest")

  # The FunConfigs as the package 1.0.0 writes them.
  def earlier do
    {:ok, configs} = __exposed__(:configs)
    {:ok, for(config <- configs, do: Map.delete(%{config | service: "earlier"}, :beamgate_checks_scope))}
  end
end
