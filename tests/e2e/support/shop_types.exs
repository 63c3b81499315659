# This service has structs with each kind of encoder, and specs that name errors. It needs tests/gen_api/standins.exs.
defmodule Shop.User do
  @moduledoc false
  @derive {Jason.Encoder, except: [:password_hash]}
  defstruct [:id, :role, :boss, :password_hash]
  @type role :: :admin | :guest
  @type t :: %__MODULE__{id: pos_integer, role: role, boss: t | nil, password_hash: binary}
end

defmodule Shop.Product do
  @moduledoc false
  @derive {Nestru.Encoder, only: [:name]}
  @derive Jason.Encoder
  defstruct [:name, :secret_cost]
  @type t :: %__MODULE__{name: String.t(), secret_cost: integer}
end

defmodule Shop.Order do
  @moduledoc false
  defstruct [:id, :day, :note, :secret_token]
  @type t :: %__MODULE__{id: integer, day: Date.t(), note: String.t() | nil, secret_token: String.t()}

  defimpl Jason.Encoder do
    def encode(order, protocol) do
      shown = %{orderId: order.id, weekday: Date.day_of_week(order.day)}
      StandIn.json(if(order.note, do: Map.put(shown, :note, order.note), else: shown), protocol)
    end
  end
end

defmodule Shop.Unwritten do
  @moduledoc false
  defstruct [:secret]
end

# What `use Ecto.Schema` defines.
defmodule Shop.Row do
  @moduledoc false
  @derive {Jason.Encoder, only: [:id, :title, :rows]}
  defstruct [:id, :title, :rows, :secret]
  def __schema__(:source), do: "rows"
  def __schema__(:primary_key), do: [:id]
  def __schema__(:type, key), do: %{id: :id, title: :string, secret: :string}[key]
  def __schema__(:association, :rows), do: %{related: __MODULE__, cardinality: :many}
  def __schema__(_what, _key), do: nil
end

defmodule Shop do
  @moduledoc false
  alias Shop.{Order, Product, Row, Unwritten, User}

  @type found(value) :: {:ok, value} | {:error, :not_found | {:already_exists, String.t(), %{id: integer}}}
  @type json :: String.t() | [json]
  @type feed_item :: Order.t()

  @spec user(number) :: found(User.t()) | {:error, %{__struct__: Ecto.Changeset}} | {:error, :banned}
  def user(1), do: {:ok, %User{id: 1, role: :admin, password_hash: "secret"}}
  def user(2), do: {:error, {:already_exists, "taken", %{id: 2}}}
  def user(3), do: {:error, %{email: ["is taken"]}}
  def user(_id), do: {:error, :not_found}

  @spec all() :: %{product: Product.t(), rows: [%Row{}], unwritten: %Unwritten{}, json: json}
  def all, do: %{}

  @spec sort(:asc | :desc, [:name | :price], %{optional(:limit) => pos_integer | :all}) :: String.t()
  def sort(order, _by, _page), do: order

  @spec feed(map) :: {:ok, :started}
  def feed(%{stream_pid: pid}) do
    send(pid, {:last_result, %Order{id: 7, day: ~D[2026-01-05]}})
    {:ok, :started}
  end

  def get_config do
    stream = [response_type: :stream, request_info: true]

    sort = [{"order", :string}, {"by", :list_string}, {"page", :map}]

    {:ok,
     for {name, args, more} <- [{:user, [{"id", :num}], []}, {:all, [], []}, {:feed, [], stream}, {:sort, sort, []}] do
       TestPusher.fun("shop", "#{name}", name, args, [mfa: {__MODULE__, name, []}, timeout: 60_000] ++ more)
     end}
  end
end
