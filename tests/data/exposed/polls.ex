# The service of console_calls.test.js.
defmodule Polls do
  use Beamgate.Service, name: "polls"

  def start do
    :pg.start(Polls.Followers)
    {:ok, _} = Agent.start(fn -> 0 end, name: __MODULE__)
    :ok
  end

  def subscribe, do: :pg.join(Polls.Followers, :votes, self())
  def followers, do: length(:pg.get_members(Polls.Followers, :votes))

  def set(votes) do
    Agent.update(__MODULE__, fn _ -> votes end)
    Enum.each(:pg.get_members(Polls.Followers, :votes), &send(&1, :voted))
  end

  @spec count() :: {:ok, non_neg_integer} | {:error, :not_found}
  @expose allow: :any_authenticated, live: {__MODULE__, :subscribe}
  def count, do: if(votes = Agent.get(__MODULE__, & &1), do: {:ok, votes}, else: {:error, :not_found})

  @spec vote() :: :ok
  @expose allow: :any_authenticated
  def vote, do: set(Agent.get(__MODULE__, & &1) + 1)

  @spec whoami(Beamgate.Service.caller()) :: String.t()
  @expose allow: :any_authenticated
  def whoami(caller), do: caller.user_id

  @spec echo(number, [integer] | nil) :: map
  @expose allow: :any_authenticated
  def echo(number, ids), do: %{seen: inspect({number, ids}), number: number}

  @spec find(1..9_223_372_036_854_775_807) :: String.t()
  @expose allow: :any_authenticated
  def find(id), do: "ballot #{id}"

  @spec export() :: String.t()
  @expose allow: :any_authenticated
  def export, do: String.duplicate(~s("Ada","Lovelace","yes"\n), 10_000)

  @spec hold(String.t(), boolean, pos_integer | :all, Date.t()) :: String.t()
  @expose allow: :any_authenticated
  def hold(title, secret, seats, day), do: inspect({title, secret, seats, day})

  @spec recount() :: :ok
  @expose allow: {:role, ["admin"]}, response_type: :none
  def recount, do: :ok

  @spec remind(String.t()) :: :ok
  @expose allow: :any_authenticated, response_type: :none
  def remind(voter), do: IO.puts("reminded #{voter}")

  @spec amend(String.t() | nil, integer | nil, boolean | nil) :: String.t()
  @expose allow: :any_authenticated
  def amend(title, seats, secret), do: inspect({title, seats, secret})

  @spec await_the_end_of_the_election() :: :ok
  @expose allow: :any_authenticated, response_type: :async, timeout: 300_000
  def await_the_end_of_the_election do
    :pg.join(Polls.Followers, :election, self())
    receive do: (:over -> :ok)
  end

  def end_the_election, do: Enum.each(:pg.get_members(Polls.Followers, :election), &send(&1, :over))

  @spec flood(non_neg_integer) :: Enumerable.t(pos_integer)
  @expose allow: :any_authenticated, timeout: 300_000
  def flood(count), do: Stream.concat(ballots(count), Stream.repeatedly(fn -> Process.sleep(:infinity) end))

  @spec ballots(non_neg_integer) :: Enumerable.t(pos_integer)
  @expose allow: :any_authenticated
  def ballots(count), do: Stream.take(Stream.iterate(1, &(&1 + 1)), count)
end
