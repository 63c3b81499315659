defmodule Guide.Repo do
  @moduledoc false
  use Ecto.Repo, otp_app: :guide, adapter: Ecto.Adapters.Postgres
end

defmodule Guide.User do
  @moduledoc false
  use Ecto.Schema

  schema "users" do
    field(:email, :string)
    field(:password, :string, virtual: true, redact: true)
    field(:hashed_password, :string, redact: true)
    field(:confirmed_at, :utc_datetime)
    field(:authenticated_at, :utc_datetime, virtual: true)
    timestamps(type: :utc_datetime)
  end
end

defmodule Guide.UserToken do
  @moduledoc false
  use Ecto.Schema

  schema "users_tokens" do
    field(:token, :binary)
    field(:context, :string)
    field(:authenticated_at, :utc_datetime)
    belongs_to(:user, Guide.User)
    timestamps(type: :utc_datetime, updated_at: false)
  end
end

defmodule Guide.Scope do
  @moduledoc "Looks a session up with the query of `mix phx.gen.auth`."
  import Ecto.Query

  defstruct user: nil
  @type t :: %__MODULE__{}

  @spec for_token(binary() | nil) :: t() | nil
  def for_token(nil), do: nil

  def for_token(token) do
    query =
      from(token in Guide.UserToken,
        join: user in assoc(token, :user),
        where: token.token == ^token and token.context == "session" and token.inserted_at > ago(14, "day"),
        select: {%{user | authenticated_at: token.authenticated_at}, token.inserted_at}
      )

    with {user, _inserted_at} <- Guide.Repo.one(query), do: %__MODULE__{user: user}
  end

  @spec for_caller(map()) :: t() | nil
  def for_caller(%{session: get_token}), do: for_token(get_token.())
  def for_caller(_guest), do: nil
end
