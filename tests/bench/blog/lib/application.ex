defmodule Blog.Application do
  @moduledoc "Makes the data, and prints a token for each client."
  use Application

  alias Blog.{Author, Post, Repo}

  @impl true
  def start(_type, _args) do
    for count <- [1, 50, 500, 5000], do: :persistent_term.put({:posts, count}, Enum.map(1..count, &post/1))
    :persistent_term.put({:maps, 50}, Enum.map(Blog.posts(50), &plain/1))
    :persistent_term.put(:users, Enum.map(1..50, &user/1))
    repos = if System.get_env("BLOG_DATABASE"), do: [Repo], else: []
    started = Supervisor.start_link([Blog.Endpoint | repos], strategy: :one_for_one)
    if repos != [], do: store(Blog.posts(50))
    IO.puts(["tokens" | for(n <- 1..64, do: [" ", Phoenix.Token.sign(Blog.Endpoint, "user socket", "user#{n}")])])
    started
  end

  defp user(n), do: %{id: "#{n}", name: "User Number #{n}", email: "user#{n}@example.com"}

  defp post(n) do
    time = DateTime.add(~U[2026-03-01 10:00:00Z], n * 3671)
    common = [id: n, inserted_at: time, updated_at: DateTime.add(time, 90)]
    private = [email: "author#{n}@example.com", hashed_password: String.duplicate("x", 60)]
    author = struct!(Author, [name: "Author Number #{n}"] ++ private ++ common)
    texts = [title: "The title of post #{n}", body: "A sentence or two, which say what post #{n} is about."]
    struct!(Post, [price: Decimal.new("#{n}.90"), status: :published, author_id: n, author: author] ++ texts ++ common)
  end

  defp plain(post) do
    %{Map.drop(post, [:__struct__, :__meta__, :author_id]) | author: Map.take(post.author, [:id, :name])}
  end

  defp store(posts) do
    common = "id bigint PRIMARY KEY, inserted_at timestamp(0), updated_at timestamp(0)"
    Repo.query!("CREATE TABLE authors (#{common}, name text, email text, hashed_password text)")
    Repo.query!("CREATE TABLE posts (#{common}, title text, body text, price numeric, status text, author_id bigint)")
    Enum.each(posts, &Repo.insert!/1)
  end
end
