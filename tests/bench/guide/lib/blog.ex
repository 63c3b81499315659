defmodule Guide.Post do
  @moduledoc false
  use Ecto.Schema

  schema "posts" do
    field(:title, :string)
    field(:publish_at, :utc_datetime)
    field(:user_id, :id)
    timestamps(type: :utc_datetime)
  end
end

defmodule Guide.Blog do
  @moduledoc "The guide's context, and an export."
  use Beamgate.Service, name: "blog", scope: {Guide.Scope, {Guide.Scope, :for_caller}}

  alias Guide.{Post, Repo, Scope}

  @spec list_posts(%Scope{}) :: [%Post{}]
  @expose allow: :any_authenticated, timeout: 25_000, fields: [:id, :title, :publish_at]
  def list_posts(scope), do: Repo.all_by(Post, user_id: scope.user.id)

  @spec follow_posts(%Scope{}) :: Enumerable.t(%Post{})
  @expose allow: :any_authenticated, fields: [:id]
  def follow_posts(scope) do
    subscribe_posts(scope)
    Stream.repeatedly(fn -> receive do: ({_event, %Post{} = post} -> post) end)
  end

  @spec export(%Scope{}, pos_integer()) :: Enumerable.t(map())
  @expose allow: :any_authenticated
  def export(_scope, rows) do
    Stream.map(1..rows, fn n ->
      time = DateTime.add(~U[2026-03-01 10:00:00Z], n)
      %{id: n, title: "The title of post #{n}", inserted_at: time, updated_at: time}
    end)
  end

  @spec subscribe_posts(Scope.t()) :: :ok
  def subscribe_posts(scope), do: Phoenix.PubSub.subscribe(Guide.PubSub, "user:#{scope.user.id}:posts")

  @doc "Returns what `list_posts` gives a client, for the controls."
  @spec shown_posts(Scope.t()) :: [map()]
  def shown_posts(scope), do: Enum.map(list_posts(scope), &Map.take(&1, [:id, :title, :publish_at]))
end
