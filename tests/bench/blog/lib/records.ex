defmodule Blog.Repo do
  @moduledoc false
  use Ecto.Repo, otp_app: :blog, adapter: Ecto.Adapters.Postgres
end

defmodule Blog.Author do
  @moduledoc false
  use Ecto.Schema

  @derive {Jason.Encoder, only: [:id, :name]}
  schema "authors" do
    field(:name, :string)
    field(:email, :string)
    field(:hashed_password, :string, redact: true)
    timestamps(type: :utc_datetime)
  end
end

defmodule Blog.Post do
  @moduledoc false
  use Ecto.Schema

  @derive {Jason.Encoder, only: [:id, :title, :body, :price, :status, :inserted_at, :updated_at, :author]}
  schema "posts" do
    field(:title, :string)
    field(:body, :string)
    field(:price, :decimal)
    field(:status, Ecto.Enum, values: [:draft, :published])
    belongs_to(:author, Blog.Author)
    timestamps(type: :utc_datetime)
  end
end
