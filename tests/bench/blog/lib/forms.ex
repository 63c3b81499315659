defmodule Blog.Order do
  @moduledoc "A form with lines, which `make bench ONLY=messages` has refused."
  use Ecto.Schema

  import Ecto.Changeset

  embedded_schema do
    field(:title, :string)
    field(:email, :string)
    field(:discount, :integer)

    embeds_many :lines, Line do
      field(:sku, :string)
      field(:count, :integer)
    end
  end

  @spec check(map) :: {:ok, struct} | {:error, Ecto.Changeset.t()}
  def check(attrs) do
    %__MODULE__{}
    |> cast(attrs, [:title, :email, :discount])
    |> validate_required([:email])
    |> validate_length(:title, min: 3)
    |> validate_number(:discount, less_than: 100)
    |> cast_embed(:lines, with: &check_line/2)
    |> apply_action(:insert)
  end

  @spec check_line(struct, map) :: Ecto.Changeset.t()
  defp check_line(line, attrs),
    do: line |> cast(attrs, [:sku, :count]) |> validate_required([:sku]) |> validate_number(:count, greater_than: 0)

  @doc "Writes the messages as the ChangesetJSON of `mix phx.gen.json` does."
  @spec messages(Ecto.Changeset.t()) :: map
  def messages(changeset) do
    traverse_errors(changeset, fn {message, options} ->
      Enum.reduce(options, message, fn {key, value}, text ->
        String.replace(text, "%{#{key}}", fn _ -> to_string(value) end)
      end)
    end)
  end
end
