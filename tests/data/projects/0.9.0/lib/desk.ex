# A project as it was written for 0.9.0, with the mistakes that this release compiled in silence. Do not edit it.
defmodule Desk.Ticket do
  defstruct [:id, :secret]
  @type t :: %__MODULE__{id: integer, secret: String.t()}
end

defmodule Desk.Staff do
  use Beamgate.Service, name: "desk", result_encoder: {__MODULE__, :public}

  @spec staff() :: [%{name: String.t()}]
  @expose allow: {:role, ["admin"]}
  def staff, do: [%{name: "Ada", salary: 1}]

  @spec names() :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def names, do: ["Ada", "Bob"]

  def public({:ok, rows}), do: {:ok, public(rows)}
  def public(rows), do: Enum.map(rows, &Map.delete(&1, :salary))
end

defmodule Desk do
  use Beamgate.Service, name: "desk", include: [Desk.Staff]

  @type attrs :: %{required(:title) => String.t(), optional(:due) => Date.t() | nil}

  @doc "Returns a ticket."
  @spec get(pos_integer) :: {:ok, %{id: pos_integer}} | {:error, :not_found}
  @expose allow: :any_authenticated
  def get(id), do: if(id == 1, do: {:ok, %{id: 1, at: ~U[2026-03-01 10:00:00Z]}}, else: {:error, :not_found})

  @spec create(Beamgate.Service.caller(), attrs, :low | :high) :: {:ok, map}
  @expose allow: :any_authenticated
  def create(caller, attrs, urgency \\ :low), do: {:ok, %{by: caller.user_id, attrs: attrs, urgency: urgency}}

  @spec search([limit: 1..100]) :: integer
  @expose allow: {:callback, {__MODULE__, :modest?, [50]}}, request_type: "find"
  def search(options), do: options[:limit]

  def modest?(request, most), do: request.args["options"][:limit] <= most

  @spec own(String.t()) :: String.t()
  @expose allow: {:arg, :owner}, response_type: :async
  def own(owner), do: owner

  @spec ping() :: :ok | :error
  @expose allow: :anyone
  def ping, do: :error

  @spec raw() :: {:ok, Desk.Ticket.t()} | {:ok, {integer, nil}} | {:error, String.t()}
  @expose allow: :any_authenticated
  def raw, do: {:ok, %Desk.Ticket{id: 1, secret: "s"}}

  @spec count(1..10) :: Enumerable.t(%{n: integer})
  @expose allow: :any_authenticated
  def count(to), do: Stream.map(1..to, &%{n: &1})
end
