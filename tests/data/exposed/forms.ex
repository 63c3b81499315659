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

  @spec hours([Time.t() | NaiveDateTime.t() | DateTime.t() | String.t()]) :: list()
  @expose allow: :any_authenticated
  def hours(texts), do: texts

  @spec remind(DateTime.t(), NaiveDateTime.t()) :: list()
  @expose allow: :any_authenticated, response_type: :none
  def remind(moment, local), do: [moment, local]

  @spec export(DateTime.t(), NaiveDateTime.t(), 1..9) :: list()
  @expose allow: :any_authenticated, response_type: :async
  def export(moment, local, count \\ 1), do: [moment, local, count]

  @spec zone_of(DateTime.t()) :: String.t()
  @expose allow: :any_authenticated, before_execute: {__MODULE__, :in_berlin}
  def zone_of(moment), do: moment.time_zone

  def in_berlin(request, config) do
    moment = %{~U[2026-03-01 10:00:00Z] | time_zone: "Europe/Berlin", zone_abbr: "CET", utc_offset: 3600}
    {:ok, %{request | args: %{"moment" => moment}}, config}
  end

  @spec search(String.t() | nil, [String.t()], limit: 10 | 50) :: {:error, tuple()}
  @expose allow: :any_authenticated, max_bytes: [text: 20]
  def search(text, tags, options), do: {:error, {:invalid_argument, "no", %{"own.key" => [text, tags, options]}}}

  @spec flat(String.t(), 1..9, Date.t(), Decimal.t()) :: integer()
  @expose allow: :any_authenticated, max_bytes: [title: 20]
  def flat(title, count, due, price), do: title && due && count * price.exp

  # DRAWN
end
