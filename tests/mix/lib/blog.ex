# Records without encoders, which are sent by `fields`.
defmodule Blog.Author do
  @moduledoc false
  defstruct name: "Ada", password: "secret"
  @type t :: %__MODULE__{name: String.t(), password: String.t()}
end

defmodule Blog.Post do
  @moduledoc false
  defstruct id: 1, draft: "secret", at: ~U[2026-03-01 10:00:00Z], author: %Blog.Author{}, replies: []
  @type t :: %__MODULE__{id: integer(), at: DateTime.t(), author: Blog.Author.t() | nil, replies: [t()]}
end

defmodule Blog do
  @moduledoc false
  use Beamgate.Service, name: "blog", timeout: 60_000

  alias Blog.Post

  # The test says what a function does.
  def prepare(function), do: :persistent_term.put(Blog, function)
  defp prepared, do: :persistent_term.get(Blog).()

  @spec posts() :: {:ok, [Post.t()]} | {:error, :closed}
  @expose allow: :anyone, retry: 2, fields: [:id, :at, author: [:name], replies: [:id]]
  def posts, do: prepared()

  @spec drafts() :: [Post.t() | %{optional(:id) => integer(), tags: [String.t()]}]
  @expose allow: :anyone, fields: [:id]
  def drafts, do: prepared()

  @spec untyped() :: term()
  @expose allow: :anyone, fields: [:id, author: [:name]]
  def untyped, do: prepared()

  @spec whole() :: term()
  @expose allow: :anyone
  def whole, do: prepared()

  @spec hooked() :: %Post{}
  @expose allow: :anyone, fields: [:at, author: :name], after_execute: {__MODULE__, :show}
  def hooked, do: prepared()

  def show(_, _, response), do: %{response | result: inspect(Enum.sort(response.result))}

  @spec feed() :: {:ok, Enumerable.t(Post.t())} | {:error, :closed}
  @expose allow: :anyone, fields: [:id, author: [:name]]
  def feed, do: prepared()

  @spec encoded() :: Enumerable.t(Post.t())
  @expose allow: :anyone, result_encoder: {__MODULE__, :public, [:id]}
  def encoded, do: prepared()

  def public(%Post{id: 2}, _), do: {:ok, "two"}
  def public(%Post{id: 3} = post, _), do: {:error, post}
  def public(%Post{} = post, key), do: Map.take(post, [key])
end
