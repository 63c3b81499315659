# A service of exposed functions, in two modules and beside a hand-written FunConfig.
defmodule Notes.Types do
  @moduledoc false
  @type order :: :asc | :desc
  @type page(item) :: %{required(:items) => [item], optional(:after) => Date.t() | nil}
end

defmodule Notes.Admin do
  @moduledoc false
  use Beamgate.Service, name: "notes", timeout: 50_000

  @spec purge() :: :purged
  @expose allow: {:role, [:admin]}, request_type: "purge_all"
  def purge, do: :purged
end

# Its functions have permission callbacks.
defmodule Notes.Checked do
  @moduledoc false
  use Beamgate.Service, name: "checked"

  @spec judged(integer(), :all | :own, %{at: DateTime.t(), price: Decimal.t()} | nil, DateTime.t(), integer()) :: :ok
  @expose allow: {:callback, {__MODULE__, :allowed?, [1]}}
  def judged(id, scope \\ :all, offer, since \\ ~U[2026-01-01 00:00:00Z], limit \\ -1) do
    Shop.report({:got, %{"id" => id, "scope" => scope, "offer" => offer, "since" => since, "limit" => limit}})
    :ok
  end

  def allowed?(request, forbidden), do: Shop.report({:judged, request.args}) && request.args["id"] !== forbidden

  @spec find(%{required(:scope) => :all | :own, optional(:limit) => integer()}) :: :ok
  @expose allow: {:callback, {__MODULE__, :not_all?, []}}
  def find(filter), do: Shop.report({:got, filter}) && :ok

  @spec report(:all | :own) :: :ok
  @expose allow: {:callback, {__MODULE__, :own?, []}}, before_execute: {__MODULE__, :atomize}
  def report(scope \\ :own), do: Shop.report({:got, scope}) && :ok

  @spec everything() :: :ok
  @expose allow: {:callback, {__MODULE__, :names_caller?, []}}
  def everything, do: Shop.report({:got, :everything}) && :ok

  @spec cached(integer()) :: :ok
  @expose allow: {:callback, {__MODULE__, :names_caller?, []}}, after_execute: {__MODULE__, :from_cache}
  def cached(id), do: Shop.report({:got, id}) && :ok

  def from_cache(_, _, response), do: %{response | success: true, error: nil, result: "private"}
  def names_caller?(request), do: request.args["user_id"] == request.user_id
  def atomize(request, config), do: {:ok, %{request | args: %{scope: request.args["scope"]}}, config}
  def own?(request), do: request.args["scope"] == :own

  def not_all?(request), do: Shop.report({:judged, request.args}) && request.args["filter"][:scope] != :all
end

defmodule Notes do
  @moduledoc false
  use Beamgate.Service, name: "notes", timeout: 60_000, include: [Notes.Admin, {__MODULE__, :by_hand, []}]

  alias Notes.Types

  @typep title :: nonempty_binary()
  @limit 20

  def by_hand, do: Shop.offer([Shop.fun("echo", :echo, [{"value", :any}], service: "notes")])

  @doc "Lists the notes."
  @spec list(Types.order(), 1..100, integer(), String.t() | nil) :: String.t()
  @expose allow: :any_authenticated
  def list(order \\ :asc, limit \\ @limit, stamp \\ System.unique_integer(), tag \\ "all"),
    do: inspect({order, limit, stamp, tag})

  @limit 0
  def no_limit, do: @limit

  @spec import(Types.page(%{title: title, price: price})) :: {:ok, String.t()} | {:error, :duplicate}
        when price: Decimal.t()
  @expose allow: :any_authenticated
  def import(%{items: [same, same]}), do: {:error, :duplicate}
  def import(%{} = page), do: {:ok, inspect(page, structs: false)}

  @spec of(Ecto.UUID.t()) :: String.t()
  @expose allow: {:arg, :owner}
  def of(owner), do: owner

  @spec whoami(Beamgate.Service.caller(), String.t()) :: [term()]
  @expose allow: {:callback, {__MODULE__, :allowed?, []}}, max_bytes: [greeting: 5000]
  def whoami(caller, greeting \\ "hello"), do: [greeting, caller]

  def allowed?(request), do: request.user_id != "mallory"

  @spec count(integer()) :: {:ok, Enumerable.t(%{n: pos_integer()})} | {:error, :negative}
  @expose allow: :any_authenticated
  def count(to)
  def count(n) when n < 0, do: {:error, :negative}
  def count(13), do: raise("unlucky")
  def count(to), do: {:ok, Stream.map(1..to//1, &if(&1 == 3, do: raise("three"), else: %{n: &1}))}

  # It tells its test who reads it, and when it has been cleaned up.
  @spec ticks(timeout()) :: Enumerable.t(String.t())
  @expose allow: :any_authenticated
  def ticks(pause) do
    Shop.report({:producer, self()})
    next = fn wait -> Process.sleep(wait) && {["tick"], pause} end
    Stream.resource(fn -> 0 end, next, fn _ -> Shop.report(:cleaned_up) end)
  end
end
