# A context with a scope, as Phoenix generates it.
defmodule Diary.Scope do
  @moduledoc false
  defstruct [:user, :built_by]
  @type t :: %__MODULE__{}

  def for_caller(%{user_id: "gone"}), do: nil
  def for_caller(%{user_id: "wrapped"}), do: {:ok, %__MODULE__{}}
  def for_caller(%{user_id: "thrown"}), do: throw(%{password: "secret"})
  def for_caller(%{user_id: user}), do: %__MODULE__{user: user, built_by: self()}
end

defmodule Diary do
  @moduledoc false
  alias Diary.Scope
  use Beamgate.Service, name: "diary", scope: {Scope, :for_caller}, timeout: 60_000

  @spec read(%Scope{}, Date.t()) :: [term()]
  @expose allow: :any_authenticated
  def read(%Scope{} = scope, day), do: [scope.user, scope.built_by == self(), day]

  @spec follow(scope :: Scope.t()) :: Enumerable.t(term())
  @expose allow: :any_authenticated
  def follow(%Scope{user: user, built_by: pid}), do: [user, pid == self()]

  @spec ping() :: :pong
  @expose allow: :any_authenticated
  def ping, do: :pong

  @spec greet(Scope.t() | nil) :: String.t()
  @expose allow: :anyone
  def greet(nil), do: "guest"
  def greet(scope), do: scope.user
end
