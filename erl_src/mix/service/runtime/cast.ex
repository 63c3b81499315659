defmodule Beamgate.Service.Runtime.Cast do
  @moduledoc false
  # Turns decoded JSON into the values that a rule allows (F-202). It descends along the rule, which is finite, and the
  # only atoms that it returns are the rule's.

  @typedoc "An atom has its JSON beside it. The number of a string or list is its least size."
  @type rule ::
          :any
          | :float
          | :uuid
          | :decimal
          | {:atom, atom(), String.t() | boolean() | nil}
          | {:integer, integer() | nil, integer() | nil}
          | {:string, 0..1}
          | {:calendar, module()}
          | {:list, 0..1, rule()}
          | {:keyword, 0..1, fields()}
          | {:map, fields(), other_keys :: [{rule(), rule()}]}
          | {:union, [rule()]}
  @type fields :: %{String.t() => {atom(), :required | :optional, rule()}}
  @type refusal :: {:error, {:invalid_argument, String.t(), %{String.t() => [String.t()]}}}

  @typep fault :: {:expected, rule()} | :missing | {:unknown_key, term()}
  @typep result(value) :: {:ok, value} | {:error, path :: iodata(), fault()}

  @absent {:default}
  # Up to this, a float stands for one integer.
  @max_exact 9_007_199_254_740_992
  # Decimal computes with all digits, so "1e999999999" would take a node's memory.
  @decimal "\\A([+-]?)(\\d{1,100})(?:\\.(\\d{1,100}))?(?:[eE]([+-]?\\d{1,3}))?\\z"

  @doc "Stands for an argument that was left out. No JSON becomes a tuple."
  @spec absent() :: {:default}
  def absent, do: @absent

  @doc "Converts the arguments of a call. A refusal has the form of the gateway's own (E-208)."
  @spec arguments([{String.t(), rule()}], [term()]) :: {:ok, [term()]} | refusal()
  def arguments(rules, values) do
    with :error <- all(rules, values, []) do
      faults =
        for {{name, rule}, value} when value != @absent <- Enum.zip(rules, values),
            {:error, path, fault} <- [cast(rule, value)],
            do: {name, [message(inspect(IO.iodata_to_binary([name, path])), fault)]}

      [{_, [first]} | _] = faults
      {:error, {:invalid_argument, first, Map.new(faults)}}
    end
  end

  @spec all([{String.t(), rule()}], [term()], [term()]) :: {:ok, [term()]} | :error
  defp all([], [], done), do: {:ok, :lists.reverse(done)}
  defp all([_ | rules], [@absent | values], done), do: all(rules, values, [@absent | done])

  defp all([{_, rule} | rules], [value | values], done) do
    case cast(rule, value) do
      {:ok, value} -> all(rules, values, [value | done])
      _ -> :error
    end
  end

  @spec alternatives(rule()) :: [rule()]
  def alternatives({:union, rules}), do: rules
  def alternatives(rule), do: [rule]

  @doc "Converts one value. Atoms and structs come from a default or from the gateway, never from a client."
  @spec cast(rule(), term()) :: result(term())
  def cast(:any, value), do: {:ok, value}
  def cast({:string, min}, value) when is_binary(value) and byte_size(value) >= min, do: {:ok, value}
  def cast({:atom, atom, json}, value) when value === json or value === atom, do: {:ok, atom}

  def cast({:integer, min, max}, value)
      when is_integer(value) and (min == nil or value >= min) and (max == nil or value <= max),
      do: {:ok, value}

  def cast({:integer, _, _} = rule, value) when is_float(value) and abs(value) <= @max_exact and trunc(value) == value,
    do: cast(rule, trunc(value))

  def cast(:float, value) when is_float(value), do: {:ok, value}
  def cast(:float, value) when is_integer(value) and abs(value) < 1.0e308, do: {:ok, value / 1}
  def cast(:uuid, value), do: if(uuid?(value), do: {:ok, value}, else: expected(:uuid))
  def cast(:decimal, value) when is_binary(value), do: decimal(value)
  def cast({:calendar, module}, %{__struct__: module} = value), do: {:ok, value}
  def cast({:calendar, module}, value) when is_binary(value), do: calendar(module, value)
  def cast({:list, min, rule}, value) when length(value) >= min, do: items(rule, value, 0, [])
  def cast({:keyword, min, fields}, value) when map_size(value) >= min, do: pairs(Map.to_list(value), fields, [], [])
  def cast({:map, fields, others}, value) when is_map(value), do: map(value, fields, others)

  def cast({:union, rules} = union, value) do
    if is_float(value) and :float in rules, do: {:ok, value}, else: first_fit(rules, value, union, [])
  end

  def cast(rule, _), do: expected(rule)

  @spec expected(rule()) :: result(none())
  defp expected(rule), do: {:error, [], {:expected, rule}}

  # If only one alternative has got into the value, its fault says more than the list of all.
  @spec first_fit([rule()], term(), rule(), [result(none())]) :: result(term())
  defp first_fit([], _, _, [inner_fault]), do: inner_fault
  defp first_fit([], _, union, _), do: expected(union)

  defp first_fit([rule | rules], value, union, inner_faults) do
    case cast(rule, value) do
      {:ok, _} = fit -> fit
      {:error, [], {:expected, _}} -> first_fit(rules, value, union, inner_faults)
      fault -> first_fit(rules, value, union, [fault | inner_faults])
    end
  end

  ## Strings with a format

  @spec uuid?(term()) :: boolean()
  defp uuid?(<<_::8*8, ?-, _::4*8, ?-, _::4*8, ?-, _::4*8, ?-, _::12*8>> = text), do: hex_digits(text, 0) == 32
  defp uuid?(_), do: false

  @spec hex_digits(binary(), non_neg_integer()) :: non_neg_integer()
  defp hex_digits(<<c, rest::binary>>, count) when c in ?0..?9 or c in ?a..?f or c in ?A..?F,
    do: hex_digits(rest, count + 1)

  defp hex_digits(<<_, rest::binary>>, count), do: hex_digits(rest, count)
  defp hex_digits(<<>>, count), do: count

  @spec decimal(String.t()) :: result(map())
  defp decimal(text) do
    case :re.run(text, @decimal, [{:capture, [1, 2, 3, 4], :binary}]) do
      {:match, [sign, whole, fraction, exponent]} ->
        exp = if(exponent == "", do: 0, else: String.to_integer(exponent)) - byte_size(fraction)
        coef = String.to_integer(whole <> fraction)
        {:ok, %{__struct__: Decimal, sign: if(sign == "-", do: -1, else: 1), coef: coef, exp: exp}}

      :nomatch ->
        expected(:decimal)
    end
  end

  @spec calendar(module(), String.t()) :: result(struct())
  defp calendar(module, text) do
    case module.from_iso8601(text) do
      {:ok, value} -> {:ok, value}
      {:ok, value, _offset} when value.year <= 9999 -> {:ok, value}
      _ -> expected({:calendar, module})
    end
  rescue
    # An offset has led beyond the year 9999, where older versions of Elixir raise.
    FunctionClauseError -> expected({:calendar, module})
  end

  ## Lists and maps

  @spec items(rule(), list(), non_neg_integer(), list()) :: result(list())
  defp items(_, [], _, done), do: {:ok, :lists.reverse(done)}

  defp items(rule, [value | values], index, done) do
    case cast(rule, value) do
      {:ok, value} -> items(rule, values, index + 1, [value | done])
      {:error, path, fault} -> {:error, ["[#{index}]", path], fault}
    end
  end

  @spec map(map(), fields(), [{rule(), rule()}]) :: result(map())
  defp map(value, fields, others) do
    with [] <- for({name, {_, :required, _}} <- Map.to_list(fields), not is_map_key(value, name), do: name),
         {:ok, pairs} <- pairs(Map.to_list(value), fields, others, []) do
      {:ok, Map.new(pairs)}
    else
      [name | _] -> {:error, [".", name], :missing}
      fault -> fault
    end
  end

  @spec pairs([{term(), term()}], fields(), [{rule(), rule()}], list()) :: result([{term(), term()}])
  defp pairs([], _, _, done), do: {:ok, :lists.reverse(done)}

  defp pairs([{name, value} | rest], fields, others, done) do
    with {:ok, key, step, rule} <- field(name, fields, others) do
      case cast(rule, value) do
        {:ok, value} -> pairs(rest, fields, others, [{key, value} | done])
        {:error, path, fault} -> {:error, [".", step, path], fault}
      end
    end
  end

  # In a path, a key that the client has chosen is a star, as in the gateway's messages.
  @spec field(term(), fields(), [{rule(), rule()}]) :: {:ok, term(), String.t(), rule()} | result(none())
  defp field(name, fields, others) do
    with :error <- Map.fetch(fields, name),
         {_, rule} <- Enum.find(others, fn {of_key, _} -> match?({:ok, _}, cast(of_key, name)) end) do
      {:ok, name, "*", rule}
    else
      {:ok, {key, _, rule}} -> {:ok, key, name, rule}
      nil -> {:error, [], {:unknown_key, name}}
    end
  end

  ## Messages

  @spec message(String.t(), fault()) :: String.t()
  defp message(path, {:expected, rule}), do: "invalid argument value for #{path}, expected #{words(rule)}"
  defp message(path, :missing), do: "missing or nil argument #{path}"

  defp message(path, {:unknown_key, key}),
    do: "map argument #{path} contains rejected keys: [#{inspect(key, printable_limit: 100)}]"

  @spec words(rule()) :: String.t()
  defp words({:union, rules}), do: rules |> Enum.map(&words/1) |> Enum.uniq() |> Enum.join(" or ")
  defp words({:atom, nil, _}), do: "null"
  defp words({:atom, _, json}), do: inspect(json)
  defp words({:integer, only, only}) when only != nil, do: "#{only}"
  defp words({:integer, min, max}), do: "integer#{min && " from #{min}"}#{max && " up to #{max}"}"
  defp words(:float), do: "number"
  defp words(:uuid), do: "UUID of 36 characters"
  defp words(:decimal), do: ~s(decimal number as a string, such as "9.90")
  defp words({:calendar, Date}), do: ~s(date such as "2026-03-01")
  defp words({:calendar, Time}), do: ~s(time such as "10:00:00")
  defp words({:calendar, NaiveDateTime}), do: ~s(date and time such as "2026-03-01T10:00:00")
  defp words({:calendar, DateTime}), do: ~s(date and time such as "2026-03-01T10:00:00Z")
  defp words({:string, min}), do: sized("string", min)
  defp words({:list, min, _}), do: sized("array", min)
  defp words({:keyword, min, _}), do: sized("object", min)
  defp words({:map, _, _}), do: "object"

  @spec sized(String.t(), 0..1) :: String.t()
  defp sized(kind, 0), do: kind
  defp sized(kind, 1), do: "non-empty #{kind}"
end
