# A service whose arguments come from a form. It answers with what it has got.
defmodule Claims do
  use Beamgate.Service, name: "claims", timeout: 120_000

  @type attrs :: %{
          title: String.t(),
          amount: Decimal.t() | nil,
          spent_on: Date.t() | nil,
          category: :food | :travel | nil,
          lines: [%{at: Time.t() | nil, receipt: Ecto.UUID.t() | nil}]
        }

  @spec create(attrs) :: attrs
  @expose allow: :any_authenticated
  def create(attrs), do: attrs

  @type changes :: %{
          optional(:amount) => Decimal.t() | <<>> | nil,
          optional(:category) => :food | :travel | <<>> | nil,
          optional(:days) => 1..30 | <<>> | nil,
          optional(:spent_on) => Date.t() | nil
        }

  @spec update(changes, Ecto.UUID.t() | <<>> | nil) :: list
  @expose allow: :any_authenticated
  def update(attrs, id), do: [attrs, id]

  @spec search(Ecto.UUID.t() | nil, DateTime.t() | nil, NaiveDateTime.t() | nil, Date.t() | nil) :: list
  @expose allow: :any_authenticated
  def search(id, since, until, day), do: [id, since, until, day]

  @spec audit(Ecto.UUID.t() | nil, DateTime.t() | nil, NaiveDateTime.t() | nil, Date.t() | nil) :: list
  @expose allow: {:callback, {__MODULE__, :all_nil?, []}}
  def audit(id, since, until, day), do: [id, since, until, day]

  def all_nil?(request), do: Enum.all?(Map.values(request.args), &is_nil/1)

  @spec pay(Ecto.UUID.t(), DateTime.t(), %{amount: Decimal.t(), days: 1..30}) :: String.t()
  @expose allow: :any_authenticated
  def pay(id, at, terms), do: id && at && "#{terms.amount.coef}e#{terms.amount.exp}"

  @spec approve(:atom | :pair | :map) ::
          {:error, :unauthorized | {:unauthorized, String.t(), %{owner: String.t()}} | %{code: :unauthorized}}
  @expose allow: :any_authenticated
  def approve(how)
  def approve(:atom), do: {:error, :unauthorized}
  def approve(:pair), do: {:error, {:unauthorized, "Not your claim", %{owner: "bob"}}}
  def approve(:map), do: {:error, %{code: :unauthorized}}

  @spec log_in() :: {:error, :unauthorized}
  @expose allow: :anyone
  def log_in, do: {:error, :unauthorized}
end
