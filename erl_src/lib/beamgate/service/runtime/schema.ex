defmodule Beamgate.Service.Runtime.Schema do
  @moduledoc false
  # Describes a rule of Cast as a JSON Schema (F-222).

  alias Beamgate.Service.Runtime.{Cast, Refusal}

  @typedoc "Some assistants refuse a `:tool` with an `enum` of numbers."
  @type reader :: :program | :tool

  # JSON Schema has no format for a time without an offset. A negative offset needs the seconds (F-5204).
  @offset "[0-9]{2}:[0-9]{2}"
  @time "([01][0-9]|2[0-3]):[0-5][0-9](:[0-5][0-9](\\.[0-9]+)?(Z|[+-]#{@offset})?|Z|[+]#{@offset})?"
  @date "[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[12][0-9]|3[01])"

  @doc "Returns the schema of a rule."
  @spec of(Cast.rule(), reader()) :: map()
  def of(rule, reader) do
    rules = rule |> Cast.without_blank() |> Cast.alternatives()
    {nulls, others} = Enum.split_with(rules, &(&1 == {:atom, nil, nil}))
    literals = others |> Enum.reject(&covered?(&1, rules)) |> Enum.group_by(&literal_type(&1, reader))
    {open, literals} = Map.pop(literals, nil, [])
    enums = for {type, same} <- Enum.sort(literals), do: enum(type, Enum.map(same, &elem(&1, 2)))

    case enums ++ Enum.map(open ++ nulls, &single(&1, reader)) do
      [schema] -> schema
      schemas -> if :any in rules, do: %{}, else: %{anyOf: schemas}
    end
  end

  @doc "Returns the keywords that explain an upload, whose rule is only the file's description (F-1631)."
  @spec of_upload(pos_integer()) :: map()
  def of_upload(max_bytes) do
    text =
      "A file of at most #{max_bytes} bytes. Up to 65536 bytes, send it in Base64 as `data`. Otherwise call without " <>
        "`data` and `receipt` first: the error failed_precondition has details.upload_url. PUT the bytes there, and " <>
        "call again with the body of that response as `receipt`."

    %{description: text}
  end

  @spec covered?(Cast.rule(), [Cast.rule()]) :: boolean()
  defp covered?({:integer, _, _}, rules), do: :float in rules
  defp covered?({:atom, _, word}, rules), do: is_binary(word) and {:string, 0} in rules
  defp covered?(_, _), do: false

  @spec literal_type(Cast.rule(), reader()) :: String.t() | nil
  defp literal_type({:atom, _, json}, _), do: if(is_boolean(json), do: "boolean", else: "string")
  defp literal_type({:integer, only, only}, :program) when only != nil, do: "integer"
  defp literal_type(_, _), do: nil

  @spec enum(String.t(), [term()]) :: map()
  defp enum("boolean", [only]), do: %{type: "boolean", const: only}
  defp enum("boolean", _both), do: %{type: "boolean"}
  defp enum(type, values), do: %{type: type, enum: values}

  @spec single(Cast.rule(), reader()) :: map()
  defp single(:any, _), do: %{}
  defp single({:atom, nil, _}, _), do: %{type: "null"}
  defp single(:float, _), do: %{type: "number"}
  defp single({:integer, min, max}, _), do: keywords(type: "integer", minimum: min, maximum: max)
  defp single({:string, min}, _), do: keywords(type: "string", minLength: min > 0 && min)
  defp single(:uuid, _), do: %{type: "string", format: "uuid"}
  defp single({:calendar, Date}, _), do: %{type: "string", format: "date"}
  defp single({:calendar, DateTime}, _), do: %{type: "string", format: "date-time"}
  defp single({:calendar, Time} = rule, _), do: matching(@time, rule)
  defp single({:calendar, NaiveDateTime} = rule, _), do: matching("#{@date}[T ]#{@time}", rule)
  defp single(:decimal, _), do: matching(Cast.decimal_pattern(), :decimal)

  defp single({:list, min, item}, reader),
    do: keywords(type: "array", minItems: min > 0 && min, items: of(item, reader))

  defp single({:keyword, min, fields}, reader),
    do: Map.merge(single({:map, fields, []}, reader), keywords(minProperties: min > 0 && min))

  defp single({:map, fields, others}, reader) do
    required = for {name, {_, :required, _}} <- fields, do: name
    properties = Map.new(fields, fn {name, {_, _, rule}} -> {name, of(rule, reader)} end)
    restricts_keys = others != [] and not List.keymember?(others, {:string, 0}, 0)

    [type: "object", properties: properties, required: required != [] && required]
    |> Keyword.put(:propertyNames, restricts_keys && of(Cast.key_rule(fields, others), reader))
    |> keywords()
    |> Map.put(:additionalProperties, other_values(others, reader))
  end

  @spec other_values([{Cast.rule(), Cast.rule()}], reader()) :: map() | boolean()
  defp other_values([], _), do: false

  defp other_values(others, reader) do
    rules = for {_, value} <- others, rule <- Cast.alternatives(value), uniq: true, do: rule
    :any in rules or of({:union, rules}, reader)
  end

  @spec matching(String.t(), Cast.rule()) :: map()
  defp matching(pattern, rule), do: %{type: "string", pattern: "^#{pattern}$", description: Refusal.words(rule)}

  @spec keywords(keyword()) :: map()
  defp keywords(pairs), do: for({keyword, value} <- pairs, value, into: %{}, do: {keyword, value})
end
