defmodule Guide.Application do
  @moduledoc "Fills an empty database. Users 1 to 64 have five posts each, and users 65 to 128 have fifty."
  use Application

  @tables [
    """
    CREATE TABLE users AS SELECT n::bigint AS id, 'user' || n || '@example.com' AS email, repeat('x', 60) AS hashed_password,
      now()::timestamp(0) AS confirmed_at, now()::timestamp(0) AS inserted_at, now()::timestamp(0) AS updated_at
      FROM generate_series(1, 128) n
    """,
    """
    CREATE TABLE users_tokens AS SELECT id, id AS user_id, sha256(id::text::bytea) AS token, 'session'::text AS context,
      inserted_at AS authenticated_at, inserted_at FROM users
    """,
    """
    CREATE TABLE posts AS SELECT users.id * 100 + n AS id, users.id AS user_id, 'The title of post ' || n AS title,
      inserted_at AS publish_at, inserted_at, updated_at
      FROM users, generate_series(1, CASE WHEN users.id > 64 THEN 50 ELSE 5 END) n
    """,
    "ALTER TABLE users ADD PRIMARY KEY (id)",
    "CREATE UNIQUE INDEX ON users_tokens (context, token)",
    "CREATE INDEX ON posts (user_id)",
    "ANALYZE"
  ]

  @impl true
  def start(_type, _args) do
    children = [Guide.Repo, {Phoenix.PubSub, name: Guide.PubSub}, Guide.Endpoint]
    started = Supervisor.start_link(children, strategy: :one_for_one)

    if Guide.Repo.query!("SELECT to_regclass('posts') IS NULL").rows == [[true]],
      do: Enum.each(@tables, &Guide.Repo.query!/1)

    IO.puts("the guide is ready")
    started
  end
end
