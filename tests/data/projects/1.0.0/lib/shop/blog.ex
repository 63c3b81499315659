# A project as `mix beamgate.gen.api Blog` of 1.0.0 has left it, with functions as its guide has them. Do not edit it.
defmodule Shop.Blog.Post do
  defstruct [:id, :title, :publish_at, :secret, :author]
  @type t :: %__MODULE__{id: integer, title: String.t(), publish_at: DateTime.t() | nil, secret: term, author: map}
end

defmodule Shop.Blog do
  alias Shop.Accounts.Scope
  alias Shop.Blog.Post

  use Beamgate.Service,
    name: "blog",
    scope: {Shop.Accounts.Scope, {Shop.Accounts.Caller, :scope}}

  @spec author(%Scope{}) :: String.t()
  @expose allow: :any_authenticated
  def author(%Scope{} = scope), do: scope.user.email

  @spec list_posts(%Scope{}) :: [Post.t()]
  @expose allow: :any_authenticated, fields: [:id, :title, :publish_at, author: [:email]]
  def list_posts(scope) do
    for id <- 1..2,
        do: %Post{id: id, title: "post #{id}", publish_at: ~U[2026-03-01 10:00:00Z], secret: "s", author: scope.user}
  end

  @type attrs :: %{title: String.t() | nil, publish_at: DateTime.t() | nil}
  @spec create_post(%Scope{}, attrs) :: {:ok, Post.t()} | {:error, :too_many}
  @expose allow: :any_authenticated, fields: [:id, :publish_at]
  def create_post(_scope, %{title: "more"}), do: {:error, :too_many}
  def create_post(_scope, attrs), do: {:ok, struct!(%Post{id: 3}, attrs)}

  @spec follow_posts(%Scope{}) :: Enumerable.t(Post.t())
  @expose allow: :any_authenticated, fields: [:id]
  def follow_posts(scope), do: list_posts(scope)

  @spec opens(Time.t() | String.t()) :: String.t()
  @expose allow: :any_authenticated
  def opens(at), do: inspect(at)
end

# A module without a scope that needs a user, which this release has compiled in silence.
defmodule Shop.Unscoped do
  use Beamgate.Service, name: "unscoped"

  @spec id(Beamgate.Service.caller()) :: String.t()
  @expose allow: :any_authenticated
  def id(caller), do: caller.user_id
end
