defmodule Blog.Messages do
  @moduledoc "Functions with large arguments and results, for `make bench ONLY=messages`."
  use Beamgate.Service, name: "messages", timeout: 25_000

  @type line :: %{sku: String.t(), count: pos_integer, price: Decimal.t(), tax: Decimal.t()}
  @type payment ::
          %{kind: :card, amount: Decimal.t(), last_digits: String.t()}
          | %{kind: :cash, amount: Decimal.t(), change: Decimal.t()}
          | %{kind: :transfer, amount: Decimal.t(), due: Date.t()}
          | %{kind: :voucher, amount: Decimal.t(), code: String.t()}

  @spec take_text(String.t()) :: non_neg_integer
  @expose allow: :any_authenticated, max_bytes: [text: 4_000_000]
  def take_text(text), do: byte_size(text)

  @spec take_lines([line]) :: non_neg_integer
  @expose allow: :any_authenticated
  def take_lines(lines), do: length(lines)

  @spec take_permitted([line]) :: non_neg_integer
  @expose allow: {:callback, {__MODULE__, :permits?, []}}
  def take_permitted(lines), do: length(lines)

  @spec permits?(map) :: boolean
  def permits?(request), do: request.user_id != nil

  @spec take_payments([payment]) :: non_neg_integer
  @expose allow: :any_authenticated
  def take_payments(payments), do: length(payments)

  @spec text(pos_integer) :: String.t()
  @expose allow: :any_authenticated
  def text(count), do: :binary.copy("A line of text. ", div(count, 16))

  @spec floats(pos_integer) :: [float]
  @expose allow: :any_authenticated
  def floats(count), do: for(n <- 1..count, do: :math.sqrt(n + 0.5))

  @spec times(pos_integer) :: [map]
  @expose allow: :any_authenticated
  def times(count) do
    for n <- 1..count, at = %{~U[2026-03-01 10:00:00Z] | minute: rem(n, 60)} do
      %{id: n, title: "Title #{n}", inserted_at: at, updated_at: %{at | hour: 11}}
    end
  end

  @spec take_order(map) :: :ok | {:error, Ecto.Changeset.t()}
  @expose allow: :any_authenticated
  def take_order(order), do: with({:ok, _} <- Blog.Order.check(order), do: :ok)

  @spec write(String.t()) :: String.t()
  @expose allow: :any_authenticated
  def write(text), do: text

  @spec read(String.t()) :: String.t()
  @expose allow: :any_authenticated, read_only: true
  def read(text), do: text

  @spec take_file(Plug.Upload.t()) :: non_neg_integer
  @expose allow: :any_authenticated, max_bytes: [file: 100_000_000]
  def take_file(file), do: File.stat!(file.path).size

  @spec give_file(pos_integer) :: String.t()
  @expose allow: :any_authenticated
  def give_file(bytes), do: Beamgate.Files.download_url({__MODULE__, :stored_file, [bytes]}, "file.bin")

  @doc "The benchmark has written a file of this size."
  @spec stored_file(pos_integer) :: {:file, Path.t()}
  def stored_file(bytes), do: {:file, Path.join(System.fetch_env!("RELEASE_TMP"), "#{bytes}.bin")}
end

defmodule Blog.MessageController do
  @moduledoc "The control, which casts typed maps with Ecto's changesets."
  use Phoenix.Controller, formats: [:json]

  alias Blog.Messages
  alias Ecto.Changeset

  @line %{sku: :string, count: :integer, price: :decimal, tax: :decimal}
  @payments %{
    "card" => %{amount: :decimal, last_digits: :string},
    "cash" => %{amount: :decimal, change: :decimal},
    "transfer" => %{amount: :decimal, due: :date},
    "voucher" => %{amount: :decimal, code: :string}
  }

  @spec show(Plug.Conn.t(), map) :: Plug.Conn.t()
  def show(conn, params) do
    ["Bearer " <> token] = get_req_header(conn, "authorization")
    {:ok, _user} = Phoenix.Token.verify(conn, "user socket", token)

    case answer(params) do
      {:error, changeset} -> conn |> put_status(422) |> json(%{errors: Blog.Order.messages(changeset)})
      result -> json(conn, result)
    end
  end

  @spec answer(map) :: term
  defp answer(%{"text" => text}), do: Messages.take_text(text)
  defp answer(%{"order" => order}), do: Messages.take_order(order)
  defp answer(%{"lines" => lines}), do: Messages.take_lines(for line <- lines, do: cast!(line, @line))

  defp answer(%{"payments" => all}),
    do: Messages.take_payments(for each <- all, do: cast!(each, @payments[each["kind"]]))

  defp answer(%{"name" => name, "count" => count}) when name in ~w(text floats times),
    do: apply(Messages, String.to_existing_atom(name), [count])

  @spec cast!(map, map) :: map
  defp cast!(params, types),
    do: {%{}, types} |> Changeset.cast(params, Map.keys(types)) |> Changeset.apply_action!(:insert)
end
