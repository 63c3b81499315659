# A service with the types at which generated clients have failed. It needs shop_types.exs.
defmodule Ledger do
  @moduledoc false

  @type card :: %{kind: :card, last4: String.t()}
  @type transfer :: %{kind: :transfer, cents: non_neg_integer}

  @spec profile(String.t() | nil) :: %{
          nick: String.t() | nil,
          role: :admin | :guest | nil,
          boss: Shop.User.t() | nil,
          tags: [String.t()] | nil
        }
  def profile(nil), do: %{nick: nil, role: nil, boss: nil, tags: nil}
  def profile(nick), do: %{nick: nick, role: :guest, boss: %Shop.User{id: 7, role: :admin}, tags: ["a"]}

  @spec rows() :: {:ok, [%Shop.Row{}]}
  def rows, do: {:ok, [%Shop.Row{id: 3_000_000_000, rows: [%Shop.Row{id: 2, title: "inner", rows: []}]}]}

  @spec payments() :: [card | transfer | nil]
  def payments, do: [%{kind: :card, last4: "4242"}, nil, %{kind: :transfer, cents: 5_000_000_000}]

  @spec usage(non_neg_integer, DateTime.t()) :: %{
          bytes: non_neg_integer,
          share: float,
          day: Date.t(),
          at: DateTime.t() | nil,
          state: atom,
          code: String.t() | integer
        }
  def usage(bytes, at),
    do: %{bytes: bytes + 1, share: 0.1234567891, day: DateTime.to_date(at), at: at, state: :open, code: "x1"}

  @spec order(1..99) :: {:ok, String.t()} | {:error, :out_of_stock | {:too_many, %{max: pos_integer}}}
  def order(1), do: {:error, :out_of_stock}
  def order(_count), do: {:error, {:too_many, %{max: 3}}}

  @spec save() :: {:ok, String.t()} | {:error, %{__struct__: Ecto.Changeset}}
  def save, do: {:error, %{email: ["is taken"], address: %{zip: ["is missing"]}}}

  def get_config do
    functions = [
      profile: [{"nick", [type: :string, allow_nil?: true]}],
      rows: [],
      payments: [],
      usage: [{"bytes", :num}, {"at", :datetime}],
      order: [{"count", :num}],
      save: []
    ]

    {:ok, for({name, args} <- functions, do: TestPusher.fun("ledger", "#{name}", name, args, mfa: {Ledger, name, []}))}
  end
end
