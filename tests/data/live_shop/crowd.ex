# What live_phoenix.test.js adds to the generated application. All users follow the posts of the user 1.
defmodule ShopWeb.FrontAPI do
  @moduledoc false
  use Beamgate.Service, name: "front"

  @spec list() :: [%{title: String.t()}]
  @expose allow: :anyone
  def list, do: for(post <- Shop.Blog.list_posts(owner()), do: %{title: post.title})

  def owner, do: Shop.Accounts.Scope.for_user(%Shop.Accounts.User{id: 1})
end

defmodule ShopWeb.CrowdAPI do
  @moduledoc false
  alias Shop.{Accounts.Caller, Accounts.Scope, Blog, Blog.Post}
  alias ShopWeb.FrontAPI
  use Beamgate.Service, name: "crowd", scope: {Scope, {Caller, :scope}}

  def subscribe, do: Blog.subscribe_posts(FrontAPI.owner())
  def subscribe(_id), do: subscribe()
  def subscribe(_scope, id), do: subscribe(id)

  @spec list() :: [%Post{}]
  @expose allow: :any_authenticated, fields: [:id, :title], live: {__MODULE__, :subscribe}
  def list, do: Blog.list_posts(FrontAPI.owner())

  @spec get(%Scope{}, pos_integer) :: %Post{}
  @expose allow: :any_authenticated, fields: [:title], live: {__MODULE__, :subscribe, [:id]}
  def get(scope, id), do: Blog.get_post!(scope, id)

  @spec create(%Scope{}, String.t()) :: {:ok, %Post{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, fields: [:id]
  def create(scope, title), do: Blog.create_post(scope, %{title: title})

  @spec rename(%Scope{}, pos_integer, String.t()) :: {:ok, %Post{}} | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated, fields: [:id]
  def rename(scope, id, title), do: Blog.update_post(scope, get(scope, id), %{title: title})

  @spec delete(%Scope{}, pos_integer) :: {:ok, %Post{}}
  @expose allow: :any_authenticated, fields: [:id]
  def delete(scope, id), do: Blog.delete_post(scope, get(scope, id))
end

defmodule ShopWeb.CrowdController do
  @moduledoc false
  use ShopWeb, :controller
  alias Shop.{Accounts, Blog}
  alias ShopWeb.FrontAPI

  # Logs a new user in, who needs no password unless one is given.
  def run(conn, %{"action" => "join", "email" => email} = params) do
    {:ok, user} = Accounts.register_user(%{email: email})
    if params["password"], do: {:ok, _} = Accounts.update_user_password(user, params)
    conn |> put_session(:user_token, Accounts.generate_user_session_token(user)) |> text(get_csrf_token())
  end

  def run(conn, %{"action" => "rename", "title" => title}) do
    owner = FrontAPI.owner()
    {:ok, _} = Blog.update_post(owner, Blog.get_post!(owner, 1), %{title: title})
    text(conn, "")
  end

  def run(conn, %{"action" => "announce"} = params) do
    user_id = if params["email"], do: Accounts.get_user_by_email(params["email"]).id, else: 1
    message = if params["id"], do: {:updated, %Blog.Post{id: String.to_integer(params["id"])}}, else: :changed
    Phoenix.PubSub.broadcast(Shop.PubSub, "user:#{user_id}:posts", message)
    text(conn, "")
  end

  def run(conn, %{"action" => "followers", "email" => email}),
    do: text(conn, "#{length(Registry.lookup(Shop.PubSub, "user:#{Accounts.get_user_by_email(email).id}:posts"))}")

  # Two writers rename each of these posts at once.
  def run(conn, %{"action" => "race", "email" => email, "count" => count}) do
    scope = Accounts.Scope.for_user(Accounts.get_user_by_email(email))
    posts = Enum.take(Blog.list_posts(scope), String.to_integer(count))
    rename = fn title -> for post <- posts, do: {:ok, _} = Blog.update_post(scope, post, %{title: title}) end
    ["left", "right"] |> Task.async_stream(rename, timeout: :infinity, max_concurrency: 2) |> Stream.run()
    text(conn, "")
  end

  def run(conn, %{"action" => "end_slow_save"}) do
    waiting = Process.whereis(:slow_save)
    if waiting, do: send(waiting, :go_on)
    text(conn, "#{waiting != nil}")
  end

  def run(conn, %{"action" => "publish"}) do
    # The manual's broadcast
    text(conn, "")
  end
end
