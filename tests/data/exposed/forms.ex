# The service of exposed_arguments.test.js.
defmodule Forms do
  @moduledoc false
  use Beamgate.Service, name: "forms", timeout: 60_000

  @type attrs :: %{
          required(:title) => String.t(),
          optional(:due) => Date.t() | nil,
          optional(:lines) => [%{price: Decimal.t(), count: 1..9}],
          optional(:pay) => %{by: :card, number: String.t()} | %{by: :bank, iban: String.t()}
        }

  @spec create(attrs()) :: :ok
  @expose allow: :any_authenticated
  def create(attrs), do: attrs && :ok

  @spec judged(attrs()) :: :ok
  @expose allow: {:callback, {Kernel, :is_map, []}}
  def judged(attrs), do: attrs && :ok

  @spec cast(attrs()) :: :ok
  @expose allow: :any_authenticated, response_type: :none
  def cast(attrs), do: attrs && :ok

  @spec plan(Time.t(), NaiveDateTime.t(), DateTime.t()) :: list()
  @expose allow: :any_authenticated
  def plan(time, local, moment), do: [time, local, moment]

  @spec search(String.t() | nil, [String.t()], limit: 10 | 50) :: {:error, tuple()}
  @expose allow: :any_authenticated, max_bytes: [text: 20]
  def search(text, tags, options), do: {:error, {:invalid_argument, "no", %{"own.key" => [text, tags, options]}}}

  @spec flat(String.t(), 1..9, Date.t(), Decimal.t()) :: integer()
  @expose allow: :any_authenticated, max_bytes: [title: 20]
  def flat(title, count, due, price), do: title && due && count * price.exp

  # DRAWN
end
