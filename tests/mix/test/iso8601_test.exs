# Draws timestamps from SEED, damages half of them, and compares the result with that of Elixir's own parser (F-202).
defmodule Iso8601Test do
  use ExUnit.Case, async: true

  alias Beamgate.Service.Runtime.Iso8601

  @seed String.to_integer(System.get_env("SEED", "1"))
  @texts 20_000

  defp pick(choices), do: Enum.random(choices)

  # Often returns a bound, or the number above it.
  defp two_digits(min, max), do: String.pad_leading("#{pick([0, min, max, max + 1 | any(min..max, 6)])}", 2, "0")
  defp any(choices, count), do: for(_ <- 1..count//1, do: pick(choices))

  defp timestamp do
    year = pick(["0000", "1899", "1900", "2000", "2024", "2027", "2100", "9899", "#{pick(1000..9998)}"])
    day = pick([two_digits(1, 31), two_digits(28, 30)])
    time = "#{two_digits(0, 23)}:#{two_digits(0, 59)}:#{two_digits(0, 59)}"
    fraction = pick(["", ".#{any(?0..?9, pick(0..8))}"])
    offset = pick(["", "Z" | for(sign <- ["+", "-"], do: "#{sign}#{two_digits(0, 23)}:#{two_digits(0, 59)}")])
    "#{year}-#{two_digits(1, 12)}-#{day}T#{time}#{fraction}#{offset}"
  end

  defp damage(text) do
    bytes = :binary.bin_to_list(text)
    at = pick(0..length(bytes))
    byte = pick([pick(0..255) | ~c"09/:.,+- TtZz"])
    changes = [List.replace_at(bytes, at, byte), List.insert_at(bytes, at, byte), List.delete_at(bytes, at)]
    :binary.list_to_bin(pick([Enum.take(bytes, at) | changes]))
  end

  defp expected(module, text) do
    case module.from_iso8601(String.replace(text, ~r/\A.{13}:..(?=[Z+-]|\z)/, "\\g{0}:00")) do
      {:error, _} -> :error
      parsed -> {:ok, elem(parsed, 1)}
    end
  end

  for module <- [DateTime, NaiveDateTime] do
    test "F-202: a #{inspect(module)} is read as Elixir reads it" do
      :rand.seed(:exsss, @seed)

      results =
        for _ <- 1..div(@texts, 2), text <- [timestamp(), damage(timestamp())] do
          result = Iso8601.parse(unquote(module), text)
          assert result === expected(unquote(module), text), "SEED=#{@seed}: #{inspect(text)} gives #{inspect(result)}"
          result
        end

      assert Enum.count(results, &(&1 != :error)) > div(@texts, 10)
    end
  end

  test "F-202: a timestamp is neither a date nor a time" do
    for module <- [Date, Time], do: assert(Iso8601.parse(module, "2026-03-01T10:00:00Z") == :error)
  end
end
