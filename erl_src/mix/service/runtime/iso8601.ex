defmodule Beamgate.Service.Runtime.Iso8601 do
  @moduledoc false
  # Reads the dates and times of arguments (F-202). Elixir decides what is valid. Only the timestamps that programs
  # usually send are read here, since Elixir's parser takes longer than all the rest of a simple wrapper.

  @typep offset :: integer() | :none | :unusual

  # No offset leads from these centuries to a year that Elixir refuses.
  @usual_centuries 19..98

  @doc "Returns a text's `Date`, `Time`, `NaiveDateTime` or `DateTime`. The seconds may be missing."
  @spec parse(module(), String.t()) :: {:ok, struct()} | :error
  def parse(module, text) do
    with :unusual <- usual(module, text), do: by_elixir(module, with_seconds(text))
  end

  @spec by_elixir(module(), String.t()) :: {:ok, struct()} | :error
  defp by_elixir(module, text) do
    case module.from_iso8601(text) do
      {:ok, value} -> {:ok, value}
      {:ok, value, _offset} when value.year <= 9999 -> {:ok, value}
      _ -> :error
    end
  rescue
    # An offset has led beyond the year 9999, where older versions of Elixir raise.
    FunctionClauseError -> :error
  end

  # A browser's inputs leave the seconds out.
  @spec with_seconds(String.t()) :: String.t()
  defp with_seconds(text) do
    case text do
      <<_::2*8, ?:, _::2*8, rest::binary>> -> seconds_before(rest, text)
      <<_::13*8, ?:, _::2*8, rest::binary>> when binary_part(text, 4, 1) == "-" -> seconds_before(rest, text)
      _ -> text
    end
  end

  @spec seconds_before(String.t(), String.t()) :: String.t()
  defp seconds_before(offset, text) when offset == "" or binary_part(offset, 0, 1) in ["Z", "+", "-"],
    do: binary_part(text, 0, byte_size(text) - byte_size(offset)) <> ":00" <> offset

  defp seconds_before(_, text), do: text

  ## The usual form, such as 2026-03-01T10:00:00.000Z

  @spec usual(module(), String.t()) :: {:ok, struct()} | :unusual
  defp usual(module, <<cc::16, yy::16, ?-, mo::16, ?-, dd::16, ?T, hh::16, ?:, mi::16, ?:, ss::16, rest::binary>>) do
    with century when century in @usual_centuries <- two_digits(cc),
         year when year in 0..99 <- two_digits(yy),
         month when month in 1..12 <- two_digits(mo),
         day when day in 1..31 <- two_digits(dd),
         hour when hour in 0..23 <- two_digits(hh),
         minute when minute in 0..59 <- two_digits(mi),
         second when second in 0..59 <- two_digits(ss),
         date = {century * 100 + year, month, day},
         true <- :calendar.valid_date(date),
         {microsecond, offset} when offset != :unusual <- fraction_and_offset(rest) do
      timestamp(module, {date, {hour, minute, second}}, microsecond, offset)
    else
      _ -> :unusual
    end
  end

  defp usual(_, _), do: :unusual

  # Takes two characters as 16 bits, which need no room on the heap.
  @compile {:inline, two_digits: 1}
  @spec two_digits(0..65_535) :: 0..99 | nil
  defp two_digits(pair) do
    {tens, ones} = {div(pair, 256) - ?0, rem(pair, 256) - ?0}
    if tens in 0..9 and ones in 0..9, do: tens * 10 + ones
  end

  @spec fraction_and_offset(binary()) :: {Calendar.microsecond(), offset()}
  defp fraction_and_offset(<<?., digit, rest::binary>>) when digit in ?0..?9, do: more_digits(rest, digit - ?0, 1)
  defp fraction_and_offset(rest), do: {{0, 0}, offset(rest)}

  @spec more_digits(binary(), non_neg_integer(), 1..6) :: {Calendar.microsecond(), offset()}
  defp more_digits(<<digit, rest::binary>>, number, places) when digit in ?0..?9 and places < 6,
    do: more_digits(rest, number * 10 + digit - ?0, places + 1)

  defp more_digits(rest, number, places), do: {{number * Integer.pow(10, 6 - places), places}, offset(rest)}

  @spec offset(binary()) :: offset()
  defp offset(""), do: :none
  defp offset("Z"), do: 0
  defp offset("-00:00"), do: :unusual
  defp offset(<<?+, hh::16, ?:, mm::16>>), do: seconds(1, two_digits(hh), two_digits(mm))
  defp offset(<<?-, hh::16, ?:, mm::16>>), do: seconds(-1, two_digits(hh), two_digits(mm))
  defp offset(_), do: :unusual

  @spec seconds(1 | -1, 0..99 | nil, 0..99 | nil) :: offset()
  defp seconds(sign, hours, minutes) when hours in 0..23 and minutes in 0..59, do: sign * (hours * 60 + minutes) * 60
  defp seconds(_, _, _), do: :unusual

  @spec timestamp(module(), :calendar.datetime(), Calendar.microsecond(), offset()) :: {:ok, struct()} | :unusual
  defp timestamp(NaiveDateTime, local, microsecond, _), do: {:ok, set(~N[2000-01-01 00:00:00], local, microsecond)}

  defp timestamp(DateTime, local, microsecond, offset) when is_integer(offset),
    do: {:ok, set(~U[2000-01-01 00:00:00Z], to_utc(local, offset), microsecond)}

  defp timestamp(_, _, _, _), do: :unusual

  @spec to_utc(:calendar.datetime(), integer()) :: :calendar.datetime()
  defp to_utc(local, 0), do: local

  defp to_utc(local, offset),
    do: :calendar.gregorian_seconds_to_datetime(:calendar.datetime_to_gregorian_seconds(local) - offset)

  @spec set(struct(), :calendar.datetime(), Calendar.microsecond()) :: struct()
  defp set(blank, {{year, month, day}, {hour, minute, second}}, micro),
    do: %{blank | year: year, month: month, day: day, hour: hour, minute: minute, second: second, microsecond: micro}
end
