# The service of fields_values.test.js. Without Ecto, its records answer the same questions as those schemas do.
if Code.ensure_loaded?(Ecto.Schema) do
  defmodule Bank.Place do
    @moduledoc false
    use Ecto.Schema

    @derive {Jason.Encoder, only: [:city, :latitude, :extra]}
    embedded_schema do
      field(:city, :string, default: "Oslo")
      field(:latitude, :decimal)
      field(:extra, :map)
      field(:groups, :map, virtual: true)
    end
  end

  defmodule Bank.Account do
    @moduledoc false
    use Ecto.Schema

    @derive {Jason.Encoder, except: [:__meta__, :secret, :groups]}
    schema "accounts" do
      field(:name, :string, default: "")
      field(:balance, :decimal, default: 0)
      field(:rate, :decimal, default: 0.5)
      field(:fees, {:array, :decimal}, default: [0])
      field(:ratio, :float, default: 1.0)
      field(:opened, :utc_datetime_usec)
      field(:due, :date)
      field(:limits, {:map, :integer})
      field(:settings, :map, default: %{})
      field(:history, {:array, :map})
      field(:secret, :string)
      field(:groups, :map, virtual: true)
      embeds_one(:home, Bank.Place)
      embeds_many(:visits, Bank.Place)
    end
  end
else
  defmodule Bank.Place do
    @moduledoc false
    defstruct [:id, :latitude, :extra, :groups, city: "Oslo"]

    def __schema__(:primary_key), do: [:id]
    def __schema__(:source), do: nil
    def __schema__(:type, field), do: %{id: :binary_id, city: :string, latitude: :decimal, extra: :map}[field]
    def __schema__(:virtual_type, :groups), do: :map
    def __schema__(_, _), do: nil
  end

  defmodule Bank.Account do
    @moduledoc false
    defstruct [:id, :opened, :due, :limits, :history, :secret, :groups, :home] ++
                [name: "", balance: 0, rate: 0.5, fees: [0], ratio: 1.0, settings: %{}, visits: []]

    @embeds %{home: %{related: Bank.Place, cardinality: :one}, visits: %{related: Bank.Place, cardinality: :many}}
    @types [id: :id, name: :string, balance: :decimal, rate: :decimal, fees: {:array, :decimal}, ratio: :float] ++
             [opened: :utc_datetime_usec, due: :date, limits: {:map, :integer}, settings: :map] ++
             [history: {:array, :map}, secret: :string] ++
             for({name, embed} <- @embeds, do: {name, {:parameterized, {Ecto.Embedded, embed}}})

    def __schema__(:primary_key), do: [:id]
    def __schema__(:source), do: "accounts"
    def __schema__(:type, field), do: @types[field]
    def __schema__(:embed, field), do: @embeds[field]
    def __schema__(:virtual_type, :groups), do: :map
    def __schema__(_, _), do: nil
  end
end

defmodule Bank.Drawn do
  @moduledoc false
  # Only :rand.uniform/1 is used, so that a seed gives the same records with each version of Elixir.

  @texts ["", "dark", "é \"\\\n</script>", "😀", "1E+2", "null"]
  @keys ["theme", "theme", "tags", "name", "", "__struct__", "$json", "é"]

  def accounts(seed, count) do
    :rand.seed(:exsss, seed)
    for id <- 1..count, do: account(id)
  end

  defp account(id) do
    with_some(%Bank.Account{id: id, secret: "secret"},
      name: pick(@texts),
      balance: decimal(),
      rate: decimal(),
      fees: several(&decimal/0),
      ratio: pick([0.1, -2.5e-9, 1.0e21, 3.0]),
      opened: DateTime.from_unix!(:rand.uniform(4_000_000_000_000_000), :microsecond),
      due: Date.add(~D[0001-01-01], :rand.uniform(3_000_000)),
      limits: Map.new(several(fn -> {pick(@keys), pick([nil, :rand.uniform(1000)])} end)),
      settings: object(3),
      history: several(fn -> object(2) end),
      home: place(),
      visits: several(&place/0)
    )
  end

  defp place, do: with_some(%Bank.Place{}, city: pick(@texts), latitude: decimal(), extra: object(2))

  # The other fields keep their defaults.
  defp with_some(record, fields), do: struct!(record, Enum.filter(fields, fn _ -> :rand.uniform(4) > 1 end))

  defp decimal do
    coefficient = pick([0, 25, :rand.uniform(10 ** :rand.uniform(34))])
    exponent = pick([-8, -2, :rand.uniform(21) - 14, :rand.uniform(121) - 61])
    %{__struct__: Decimal, sign: pick([1, 1, -1]), coef: coefficient, exp: exponent}
  end

  defp object(depth), do: Map.new(several(fn -> {pick(@keys), json(depth - 1)} end))

  # A record that has just been inserted may still have a decimal or a date in its column.
  defp json(0), do: pick([nil, true, 0, -7, 2.5, [104, 105], pick(@texts), decimal(), ~D[2026-03-01]])
  defp json(depth), do: pick([json(0), object(depth), several(fn -> json(depth - 1) end)])

  defp several(draw), do: for(_ <- 2..:rand.uniform(4)//1, do: draw.())
  defp pick(choices), do: Enum.at(choices, :rand.uniform(length(choices)) - 1)
end

defmodule Bank do
  @moduledoc false
  use Beamgate.Service, name: "bank", timeout: 60_000, include: [{Bank, :by_hand, []}]

  alias Bank.{Account, Drawn, Place}

  @open [allow: :anyone]
  @place [:city, :latitude, :extra]
  @all [:id, :name, :balance, :rate, :fees, :ratio, :opened, :due, :limits, :settings, :history] ++
         [home: @place, visits: @place]

  @spec by_fields(integer(), pos_integer(), pos_integer()) :: [%Account{}]
  @expose [fields: @all] ++ @open
  def by_fields(seed, count, copies \\ 1), do: Enum.concat(List.duplicate(Drawn.accounts(seed, count), copies))

  @spec streamed(integer(), pos_integer()) :: Enumerable.t(%Account{})
  @expose [fields: @all] ++ @open
  def streamed(seed, count), do: Drawn.accounts(seed, count)

  @spec inside(integer(), pos_integer()) :: [%Account{}]
  @expose [fields: [settings: [:theme, tags: [:name]], history: [:theme], home: [extra: [:theme]]]] ++ @open
  def inside(seed, count), do: Drawn.accounts(seed, count)

  @spec by_encoder(integer(), pos_integer()) :: [%Account{}]
  @expose @open
  def by_encoder(seed, count), do: Drawn.accounts(seed, count)

  @spec by_jason(integer(), pos_integer()) :: String.t()
  @expose @open
  def by_jason(seed, count), do: apply(Jason, :encode!, [Drawn.accounts(seed, count)])

  @spec grouped(boolean()) :: %Account{}
  @expose [fields: [groups: [:id], home: [groups: [:id]]]] ++ @open
  def grouped(embedded) do
    groups = %{"id" => [%{id: 1, secret: "secret"}]}
    if embedded, do: %Account{home: %Place{groups: groups}}, else: %Account{groups: groups}
  end

  @spec find(1..9_223_372_036_854_775_807) :: %{home: %Place{} | %{__struct__: Ecto.Association.NotLoaded}}
  @expose [fields: [home: [:city]]] ++ @open
  def find(id), do: %{home: %Place{city: "#{id}"}}

  @spec plain([Decimal.t()]) :: map()
  @expose @open
  def plain(amounts), do: %{amounts: amounts}

  def by_hand do
    {:ok, configs} = __MODULE__.__exposed__(:configs)
    plain = Enum.find(configs, &(&1.request_type == "plain"))
    {:ok, [%{Map.delete(plain, :beamgate_expose) | request_type: "by_hand"}]}
  end
end
