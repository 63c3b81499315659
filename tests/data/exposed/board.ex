# The service of live_results.test.js. Files stand for a database that all nodes share: each user has one, with a title.
defmodule Board.Scope do
  @moduledoc false
  defstruct [:user]
  @type t :: %__MODULE__{}

  def for_caller(%{user_id: user}) do
    if File.exists?("database/down"), do: raise("the database is away")
    %__MODULE__{user: user}
  end
end

defmodule Board do
  @moduledoc false
  alias Board.Scope
  use Beamgate.Service, name: "board", scope: {Scope, :for_caller}, timeout: 60_000

  def subscribe(%Scope{user: user}), do: :pg.join(user, self())
  def subscribe(%Scope{}, owner), do: :pg.join(owner, self())

  @spec mine(Scope.t()) :: %{title: String.t(), secret: true}
  @expose allow: :any_authenticated, fields: [:title], live: {Board, :subscribe}
  def mine(scope), do: %{title: File.read!("database/#{scope.user}"), secret: true}

  @type found(value) :: value | nil | {:error, :permission_denied | :no_reader}

  # The owner lets in a reader by a file. `refusal` chooses among the ways in which contexts refuse.
  @spec get(Scope.t(), String.t(), :error | :declared | :none) :: found(String.t())
  @expose allow: :any_authenticated, live: {Board, :subscribe, [:owner]}
  def get(scope, owner, refusal \\ :error) do
    cond do
      scope.user == owner or File.exists?("database/#{owner}+#{scope.user}") -> File.read!("database/#{owner}")
      refusal == :error -> {:error, :permission_denied}
      refusal == :declared -> {:error, :no_reader}
      refusal == :none -> nil
    end
  end

  # The owner whose title the user has pinned is in a file too. Only a new subscription finds another one.
  defp pinned_owner(scope), do: File.read!("database/#{scope.user}.pin")
  def subscribe_pinned(scope), do: subscribe(scope, pinned_owner(scope))

  @spec pinned(Scope.t()) :: String.t()
  @expose allow: :any_authenticated, live: {Board, :subscribe_pinned}
  def pinned(scope), do: File.read!("database/#{pinned_owner(scope)}")

  # A title such as "7:new" is a change of row 7.
  def subscribe_row(scope, row) do
    subscribe(scope)
    {:ignore, fn {:updated, title} -> not String.starts_with?(title, "#{row}:") end}
  end

  @spec row(Scope.t(), integer()) :: String.t()
  @expose allow: :any_authenticated, live: {Board, :subscribe_row, [:row]}
  def row(scope, row) when is_integer(row), do: mine(scope).title

  @spec unlisted(Scope.t()) :: true
  @expose allow: :any_authenticated, live: {Board, :subscribe}
  def unlisted(_scope), do: true

  @spec put(Scope.t(), String.t()) :: :ok
  @expose allow: :any_authenticated, read_only: false
  def put(scope, title) do
    File.write!("database/#{scope.user}.new", title)
    File.rename!("database/#{scope.user}.new", "database/#{scope.user}")
    Enum.each(:pg.get_members(scope.user), &send(&1, {:updated, title}))
  end

  # These have the default timeout. `front` is a list that everybody follows, on a distant database.
  @spec save(Scope.t(), String.t()) :: :ok
  @expose allow: :any_authenticated, timeout: 5000
  def save(scope, title), do: put(scope, title)

  def subscribe_front, do: :pg.join("front", self())

  @spec front() :: String.t()
  @expose allow: :any_authenticated, timeout: 5000, live: {Board, :subscribe_front}
  def front, do: with(:ok <- Process.sleep(20), do: File.read!("database/front"))

  @spec followers(String.t()) :: non_neg_integer()
  @expose allow: :any_authenticated, read_only: true
  def followers(owner), do: length(:pg.get_members(owner))

  # It only has the name of a twin.
  @spec history() :: Enumerable.t(true)
  @expose allow: :any_authenticated, request_type: "put:changes"
  def history, do: [true]
end
