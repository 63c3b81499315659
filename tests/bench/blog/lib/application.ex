defmodule Blog.Application do
  @moduledoc "Stores some data, and prints a token for each client."
  use Application

  alias Blog.Repo

  @impl true
  def start(_type, _args) do
    :persistent_term.put(:users, Enum.map(1..50, &user/1))
    repos = if System.get_env("BLOG_DATABASE"), do: [Repo], else: []

    started =
      Supervisor.start_link([{Phoenix.PubSub, name: Blog.PubSub}, Blog.Endpoint | repos], strategy: :one_for_one)

    if repos != [], do: store(Blog.posts(50))
    IO.puts(["tokens" | for(n <- 1..64, do: [" ", Phoenix.Token.sign(Blog.Endpoint, "user socket", "user#{n}")])])
    started
  end

  defp user(n), do: %{id: "#{n}", name: "User Number #{n}", email: "user#{n}@example.com"}

  defp store(posts) do
    common = "id bigint PRIMARY KEY, inserted_at timestamp(0), updated_at timestamp(0)"
    Repo.query!("CREATE TABLE authors (#{common}, name text, email text, hashed_password text)")
    Repo.query!("CREATE TABLE posts (#{common}, title text, body text, price numeric, status text, author_id bigint)")
    Enum.each(posts, &Repo.insert!/1)
  end
end
