# The service of fields.test.js. Without Ecto, its records answer the same questions as those schemas do.
if Code.ensure_loaded?(Ecto.Schema) do
  defmodule Desk.Ticket do
    @moduledoc false
    use Ecto.Schema

    schema "tickets" do
      field(:secret, :string)
      field(:price, :decimal)
      field(:due, :date)
      field(:votes, :integer, virtual: true)
      belongs_to(:parent, __MODULE__)
      has_many(:children, __MODULE__, foreign_key: :parent_id)
      has_many(:siblings, through: [:parent, :children])
    end
  end
else
  defmodule Desk.Ticket do
    @moduledoc false
    @not_loaded %{__struct__: Ecto.Association.NotLoaded}
    defstruct [:id, :secret, :price, :due, :votes, parent: @not_loaded, children: @not_loaded, siblings: @not_loaded]

    def __schema__(:primary_key), do: [:id]
    def __schema__(:source), do: "tickets"
    def __schema__(:association, :parent), do: %{related: __MODULE__, cardinality: :one}
    def __schema__(:association, :children), do: %{related: __MODULE__, cardinality: :many}
    def __schema__(:association, :siblings), do: %{through: [:parent, :children], cardinality: :many}
    def __schema__(:virtual_type, :votes), do: :integer
    def __schema__(:type, field), do: %{id: :id, secret: :string, price: :decimal, due: :date}[field]
    def __schema__(_, _), do: nil
  end
end

defmodule Desk do
  @moduledoc false
  use Beamgate.Service,
    name: "desk",
    timeout: 60_000,
    result_encoder: {Function, :identity},
    include: [{Desk, :by_hand, []}]

  alias Desk.Ticket

  @plain [allow: :any_authenticated, result_encoder: nil]
  @typep row :: %{required(:id) => integer(), optional(:tag) => String.t(), required(:secret) => String.t()}

  @spec list() :: {:ok, [%Ticket{}]} | {:error, :closed}
  @expose [fields: [:id, :price, :due, :votes, parent: [:id], siblings: [:id]]] ++ @plain
  def list do
    other = %Ticket{id: 2, secret: "secret"}
    price = %{__struct__: Decimal, sign: 1, coef: 990, exp: -2}
    {:ok, [%{other | id: 1, price: price, due: ~D[2026-03-01], parent: other, siblings: [other]}]}
  end

  @spec create() :: {:ok, %Ticket{}}
  @expose [retry: 2, fields: [parent: [children: [:id]]]] ++ @plain
  def create do
    Agent.update(:writes, &(&1 + 1))
    {:ok, %Ticket{parent: %Ticket{secret: "secret"}}}
  end

  @spec rows() :: Enumerable.t(row())
  @expose [fields: [:id, :tag]] ++ @plain
  def rows, do: [%{id: 1, secret: "secret"}]

  @spec unloaded() :: Enumerable.t(%Ticket{})
  @expose [fields: [:siblings]] ++ @plain
  def unloaded, do: [%Ticket{secret: "secret"}]

  @spec throws(boolean()) :: Enumerable.t(row())
  @expose [fields: [:id]] ++ @plain
  def throws(lazily), do: if(lazily, do: Stream.map(rows(), &throw/1), else: throw(rows()))

  @spec inherits() :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def inherits, do: ["unencoded"]

  def by_hand do
    {:ok, configs} = __MODULE__.__exposed__(:configs)
    config = Map.delete(List.last(configs), :beamgate_expose)
    {:ok, [%{config | request_type: "by_hand", mfa: {Desk, :stream_by_hand, []}}]}
  end

  def stream_by_hand(%{stream_pid: pid}) do
    for message <- [{:result, "unencoded"}, :complete], do: send(pid, message)
    {:ok, nil}
  end

  # A handler of Logger, as an error tracker has one.
  def log(event, _config), do: Agent.update(:events, &[event | &1])
end
