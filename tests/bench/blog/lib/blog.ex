defmodule Blog do
  @moduledoc "The same posts in several forms. Each call builds them anew, and only `stored/1` asks the database."
  use Beamgate.Service, name: "blog", timeout: 25_000

  import Ecto.Query
  alias Blog.{Author, Post}

  @hash String.duplicate("x", 60)

  @spec post(pos_integer) :: %Post{}
  @expose allow: :any_authenticated
  def post(count), do: hd(posts(count))

  @spec posts(pos_integer) :: [%Post{}]
  @expose allow: :any_authenticated
  def posts(count), do: Enum.map(1..count, &build/1)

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
  def maps(count), do: Enum.map(posts(count), &plain/1)

  @spec echo(String.t()) :: String.t()
  @expose allow: :any_authenticated
  def echo(msg), do: msg

  @spec list_users() :: [map]
  @expose allow: :any_authenticated
  def list_users, do: :persistent_term.get(:users)

  # Calendar arithmetic and parsing are avoided, since they would add the same to both sides.
  defp build(n) do
    time = %{~U[2026-03-01 10:00:00Z] | minute: rem(n, 60), second: rem(n * 7, 60)}
    times = %{inserted_at: time, updated_at: %{time | hour: 11}}
    author = %Author{id: n, name: "Author Number #{n}", email: "author#{n}@example.com", hashed_password: @hash}

    post = %Post{
      id: n,
      title: "The title of post #{n}",
      body: "A sentence or two, which say what post #{n} is about.",
      price: Decimal.new(1, n * 100 + 90, -2),
      status: :published,
      author_id: n,
      author: Map.merge(author, times)
    }

    Map.merge(post, times)
  end

  defp plain(post) do
    %{Map.drop(post, [:__struct__, :__meta__, :author_id]) | author: Map.take(post.author, [:id, :name])}
  end
end
