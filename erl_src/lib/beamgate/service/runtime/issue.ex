defmodule Beamgate.Service.Runtime.Issue do
  @moduledoc false
  # Gives the fault of an argument a code and parameters (E-2080). The messages are Ecto's, which a Phoenix application
  # already has in its errors.pot. So are all codes but "unknown".

  alias Beamgate.Service.Runtime.Cast

  @type t :: %{path: String.t(), code: String.t(), message: String.t(), params: map()}

  @calendar_types %{Date => "date", Time => "time", NaiveDateTime => "naive_datetime", DateTime => "utc_datetime"}

  @spec new(String.t(), Cast.why() | {:too_large, pos_integer()}) :: t()
  def new(path, why) do
    {code, message, params} = describe(why)
    %{path: path, code: code, message: message, params: params}
  end

  @spec describe(Cast.why() | {:too_large, pos_integer()}) :: {String.t(), String.t(), map()}
  defp describe(why) when why == :missing or elem(why, 0) == :null, do: {"required", "can't be blank", %{}}

  defp describe({:too_large, max}),
    do: {"length", "should be at most %{count} byte(s)", %{count: max, kind: "max", type: "binary"}}

  defp describe({side, rule}) when side in [:low, :high] do
    [{:integer, min, max}] = Cast.without_nil(rule)
    {word, bound} = if side == :low, do: {"greater", min}, else: {"less", max}
    {"number", "must be #{word} than or equal to %{number}", %{number: bound, kind: "#{word}_than_or_equal_to"}}
  end

  defp describe({:wrong, rule}) do
    case rule |> Cast.without_nil() |> Enum.map(&type/1) |> Enum.uniq() |> Enum.sort() do
      [type] -> {"cast", "is invalid", %{type: type}}
      ["float", "integer"] -> {"cast", "is invalid", %{type: "float"}}
      _ -> {"cast", "is invalid", %{}}
    end
  end

  # Where users choose the keys, a wrong one is their mistake. Otherwise the client was made for another type.
  defp describe({:unknown_key, _, {:union, keys}}) do
    has_fixed_keys = keys |> Enum.flat_map(&Cast.alternatives/1) |> Enum.all?(&match?({:atom, _, _}, &1))
    {if(has_fixed_keys, do: "unknown", else: "cast"), "is invalid", %{}}
  end

  @spec type(Cast.rule()) :: String.t()
  defp type({:calendar, module}), do: Map.fetch!(@calendar_types, module)
  defp type({:atom, _, json}), do: if(is_boolean(json), do: "boolean", else: "enum")
  defp type({:list, _, _}), do: "array"
  defp type({:keyword, _, _}), do: "map"
  defp type(rule) when is_tuple(rule), do: Atom.to_string(elem(rule, 0))
  defp type(rule), do: Atom.to_string(rule)
end
