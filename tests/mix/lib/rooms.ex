# Live functions, whose subscribing function tells the test what it has got.
defmodule Rooms.Scope do
  @moduledoc false
  defstruct [:user, :team]

  def for_caller(%{user_id: user}, %{team: team}), do: %__MODULE__{user: user, team: team}
end

defmodule Rooms do
  @moduledoc false
  alias Rooms.Scope

  use Beamgate.Service,
    name: "rooms",
    scope: {Scope, :for_caller},
    scope_args: [team: String.t()],
    timeout: 60_000,
    retry: 2,
    before_execute: {Rooms, :before},
    after_execute: {Rooms, :after}

  def subscribe(who, day, order), do: report([who, day, order])
  def subscribe(who), do: report([who])
  def subscribe, do: {:error, :resource_exhausted}

  defp report(arguments), do: send(List.last(Process.get(:"$callers")), {:subscribed, self(), arguments})

  @spec messages(%Scope{}, Date.t(), :asc | :desc) :: [%{text: String.t()}] | {:error, :banned}
  @expose allow: {:role, ["member"]},
          fields: [:text],
          version: "2.0.0",
          after_execute: nil,
          live: {Rooms, :subscribe, [:day, :order]}
  def messages(scope, day, order \\ :asc), do: answer(scope.user, [%{text: "#{day} #{order}"}])

  @spec history(%Scope{}, Date.t(), :asc | :desc) :: {:ok, [String.t()]} | {:error, {:permission_denied, String.t()}}
  @expose allow: :any_authenticated, live: {Rooms, :subscribe, [:day, :order]}
  def history(_scope, day, order),
    do: if(:persistent_term.get({Rooms, day}, :open) == :open, do: {:ok, [order]}, else: answer("thrown", []))

  @spec unread(Beamgate.Service.caller(), String.t()) :: non_neg_integer()
  @expose allow: :any_authenticated, live: {Rooms, :subscribe}
  def unread(_caller, room), do: raise("the twin of #{room} has called its function")

  @spec crowded() :: true
  @expose allow: :anyone, live: {Rooms, :subscribe}
  def crowded, do: true

  defp answer("banned", _), do: {:error, :banned}
  defp answer("nothing", _), do: {:ok, nil}
  defp answer("bare", _), do: :error
  defp answer("thrown", _), do: throw({:error, :permission_denied, "no member"})
  defp answer(_, messages), do: messages
end
