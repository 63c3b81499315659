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
  @moduledoc "The guide's context, two exports, and a call that waits."
  use Beamgate.Service, name: "blog", scope: {Guide.Scope, {Guide.Scope, :for_caller}}

  alias Guide.{Post, Repo, Scope}

  @spec list_posts(%Scope{}) :: [%Post{}]
  @expose allow: :any_authenticated,
          timeout: 25_000,
          fields: [:id, :title, :publish_at],
          live: {__MODULE__, :subscribe_posts}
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

  @spec export_posts(%Scope{}, pos_integer()) :: Enumerable.t(%Post{})
  @expose allow: :any_authenticated, fields: [:id, :title, :publish_at]
  def export_posts(scope, rows) do
    post = hd(list_posts(scope))
    Stream.map(1..rows, &%{post | id: &1, title: "The title of post #{&1}"})
  end

  @spec wait(%Scope{}) :: [%Post{}]
  @expose allow: :any_authenticated, timeout: 300_000, fields: [:id]
  def wait(_scope) do
    Phoenix.PubSub.subscribe(Guide.PubSub, "waiting")
    Process.sleep(:infinity)
  end

  @spec subscribe_posts(Scope.t()) :: :ok
  def subscribe_posts(scope), do: Phoenix.PubSub.subscribe(Guide.PubSub, "user:#{scope.user.id}:posts")

  @doc "Returns what `list_posts` gives a client, for the controls."
  @spec shown_posts(Scope.t()) :: [map()]
  def shown_posts(scope), do: Enum.map(list_posts(scope), &shown/1)

  @spec shown(%Post{}) :: map()
  def shown(post), do: Map.take(post, [:id, :title, :publish_at])
end
