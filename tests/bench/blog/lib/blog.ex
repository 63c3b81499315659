defmodule Blog do
  @moduledoc "The same posts in several forms. Only `stored/1` asks the database."
  use Beamgate.Service, name: "blog", timeout: 25_000

  import Ecto.Query
  alias Blog.Post

  @spec post(pos_integer) :: %Post{}
  @expose allow: :any_authenticated
  def post(count), do: hd(posts(count))

  @spec posts(pos_integer) :: [%Post{}]
  @expose allow: :any_authenticated
  def posts(count), do: :persistent_term.get({:posts, count})

  @spec selected(pos_integer) :: [%Post{}]
  @expose allow: :any_authenticated,
          fields: [:id, :title, :body, :price, :status, :inserted_at, :updated_at, author: [:id, :name]]
  def selected(count), do: posts(count)

  @spec stored(pos_integer) :: [%Post{}]
  @expose allow: :any_authenticated,
          fields: [:id, :title, :body, :price, :status, :inserted_at, :updated_at, author: [:id, :name]]
  def stored(count), do: Blog.Repo.all(from(Post, order_by: :id, limit: ^count, preload: :author))

  @spec maps(pos_integer) :: [map]
  @expose allow: :any_authenticated
  def maps(count), do: :persistent_term.get({:maps, count})

  @spec echo(String.t()) :: String.t()
  @expose allow: :any_authenticated
  def echo(msg), do: msg

  @spec list_users() :: [map]
  @expose allow: :any_authenticated
  def list_users, do: :persistent_term.get(:users)
end
