defmodule Beamgate.Service.Runtime.ScalarText do
  @moduledoc false
  # Writes ordinary dates, times and decimals as the gateway would (E-229, E-230). As structs they are ten times as long
  # on the link, and cost more than all the rest of a record. Unusual values are left to the gateway.

  @type modules :: %{module() => true}

  @modules [Date, Time, NaiveDateTime, DateTime, Decimal]
  # The two characters of each number below 100, as 16 bits.
  @digit_pairs List.to_tuple(for tens <- ?0..?9, ones <- ?0..?9, do: tens * 256 + ones)
  # With more places, a decimal may be written with an exponent.
  @max_places 6
  @max_coefficient 10 ** 38

  defguardp is_date(year, month, day) when year in 0..9999 and month in 1..12 and day in 1..31

  defguardp is_time(hour, minute, second, micro, precision)
            when hour in 0..23 and minute in 0..59 and second in 0..59 and micro in 0..999_999 and precision in 0..6

  @doc "Returns the modules whose structs may be converted, as `refresh/0` has found them."
  @spec modules() :: modules()
  def modules, do: :persistent_term.get(__MODULE__, %{})

  @doc "Finds the modules to which the application gives no form of its own (E-2311). That may search the code path."
  @spec refresh() :: :ok
  def refresh do
    own = if Code.ensure_loaded?(Nestru.Encoder), do: Enum.filter(@modules, &implements?(&1, Nestru.Encoder)), else: []
    :persistent_term.put(__MODULE__, Map.new(@modules -- own, &{&1, true}))
  end

  @spec implements?(module(), module()) :: boolean()
  defp implements?(module, protocol), do: protocol.impl_for(%{__struct__: module}) not in [nil, Nestru.Encoder.Any]

  @doc "Returns the text of a struct, or the struct if it is unusual."
  @spec convert(struct()) :: String.t() | struct()
  def convert(scalar), do: text(scalar) || scalar

  @spec text(struct()) :: String.t() | nil
  defp text(%DateTime{time_zone: "Etc/UTC", utc_offset: 0, std_offset: 0} = moment), do: date_and_time(moment, "Z")
  defp text(%NaiveDateTime{} = moment), do: date_and_time(moment, "")
  defp text(%Date{} = date), do: date(date)
  defp text(%Time{} = time), do: time(time)

  defp text(%{__struct__: Decimal, sign: sign, coef: coefficient, exp: exponent})
       when sign in [1, -1] and coefficient in 0..@max_coefficient and -exponent in 0..@max_places do
    unsigned = with_point(Integer.to_string(coefficient), -exponent)
    if sign == 1, do: unsigned, else: "-" <> unsigned
  end

  defp text(_), do: nil

  # Most records have two of these, so their text is built at once.
  @spec date_and_time(struct(), String.t()) :: String.t() | nil
  defp date_and_time(moment, zone) do
    case moment do
      %{
        calendar: Calendar.ISO,
        year: y,
        month: mo,
        day: d,
        hour: h,
        minute: mi,
        second: s,
        microsecond: {us, precision}
      }
      when is_date(y, mo, d) and is_time(h, mi, s, us, precision) ->
        <<two(div(y, 100))::16, two(rem(y, 100))::16, ?-, two(mo)::16, ?-, two(d)::16, ?T, two(h)::16, ?:, two(mi)::16,
          ?:, two(s)::16, fraction(us, precision)::binary, zone::binary>>

      _ ->
        nil
    end
  end

  @spec date(struct()) :: String.t() | nil
  defp date(%{calendar: Calendar.ISO, year: year, month: month, day: day})
       when is_date(year, month, day),
       do: <<two(div(year, 100))::16, two(rem(year, 100))::16, ?-, two(month)::16, ?-, two(day)::16>>

  defp date(_), do: nil

  @spec time(struct()) :: String.t() | nil
  defp time(%{calendar: Calendar.ISO, hour: hour, minute: minute, second: second, microsecond: {micro, precision}})
       when is_time(hour, minute, second, micro, precision),
       do: <<two(hour)::16, ?:, two(minute)::16, ?:, two(second)::16, fraction(micro, precision)::binary>>

  defp time(_), do: nil

  @spec fraction(0..999_999, 0..6) :: String.t()
  defp fraction(_, 0), do: ""
  defp fraction(micro, precision), do: "." <> binary_part(Integer.to_string(1_000_000 + micro), 1, precision)

  @compile {:inline, two: 1}
  @spec two(0..99) :: pos_integer()
  defp two(number), do: elem(@digit_pairs, number)

  # Without a size, the first segment would be appended to, which allocates a large binary outside the heap.
  @spec with_point(String.t(), non_neg_integer()) :: String.t()
  defp with_point(digits, 0), do: digits

  defp with_point(digits, places) do
    case byte_size(digits) - places do
      whole when whole > 0 -> <<digits::binary-size(whole), ?., binary_part(digits, whole, places)::binary>>
      whole -> "0." <> String.duplicate("0", -whole) <> digits
    end
  end
end
