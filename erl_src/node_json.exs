# The part of node_json.c that runs on the application's node, which compiles it when it is first asked. The gateway
# sends this text and appends a hash of it to the module's name, so that gateways of two releases can share a node.
defmodule Beamgate.NodeJson do
  @moduledoc false

  # Looking for a module that does not exist searches the code path, so that is done only once.
  @installed Enum.filter([Nestru.Encoder, Phoenix, Jason, JSON, Plug.Exception], &Code.ensure_loaded?/1)
  @compile {:no_warn_undefined, [Nestru.Encoder, JSON, Plug.Exception, Ecto.Changeset, __MODULE__.Describe]}
  @scalars [Date, Time, NaiveDateTime, DateTime, Decimal]

  @doc "Encodes a payload as Phoenix does, or a list of structs, `{:key, key}` and `{:error, struct}`."
  @spec encode(:payload | :result | :docs, term) :: binary | {:error, binary}
  def encode(kind, value) do
    IO.iodata_to_binary(encode(kind, value, libraries()))
  catch
    {__MODULE__, reason} -> {:error, reason}
  end

  @doc "Returns what a client decodes of a struct in a result. It raises or throws if the struct cannot be encoded."
  @spec written(struct) :: term
  def written(struct) do
    libraries = libraries()
    hd(libraries).decode!(IO.iodata_to_binary(item(struct, libraries)))
  end

  # That module comes from node_docs.exs, which is sent only with this kind of call.
  defp encode(:docs, {module, named?}, _libraries), do: __MODULE__.Describe.describe(module, named?)
  defp encode(:payload, payload, libraries), do: explained(payload, fn -> json(payload, libraries) end)

  defp encode(:result, items, libraries) do
    encode_item = fn item -> explained(item, fn -> item(item, libraries) end) end
    [?[, Enum.map_intersperse(items, ?,, encode_item), ?]]
  end

  defp item({:key, key}, libraries), do: json(to_string(key), libraries)

  defp item({:error, %{__struct__: Ecto.Changeset} = changeset}, _libraries),
    do: changeset |> Ecto.Changeset.traverse_errors(&message/1) |> plain()

  defp item({:error, exception}, _libraries) do
    plain(if available?(Plug.Exception), do: Plug.Exception.status(exception), else: Map.get(exception, :plug_status))
  end

  defp item(struct, libraries) do
    if available?(Nestru.Encoder), do: through_nestru(struct, libraries), else: json(struct, libraries)
  end

  defp message({text, options}) do
    values = Map.new(options, fn {key, value} -> {to_string(key), value} end)
    Regex.replace(Regex.compile!("%{(\\w+)}"), text, fn whole, key -> shown(Map.get(values, key, whole)) end)
  end

  defp shown(list) when is_list(list), do: Enum.map_join(list, ", ", &shown/1)
  defp shown(value), do: if(String.Chars.impl_for(value), do: to_string(value), else: inspect(value))

  @doc "Encodes maps, lists and scalars without a JSON library. Keys are sorted, so that all nodes give the same text."
  @spec plain(term) :: iodata
  def plain(%{} = map) do
    pairs = Enum.sort(for {key, value} <- map, do: {to_string(key), value})
    [?{, Enum.map_intersperse(pairs, ?,, fn {key, value} -> [plain(key), ?:, plain(value)] end), ?}]
  end

  def plain(list) when is_list(list), do: [?[, Enum.map_intersperse(list, ?,, &plain/1), ?]]
  def plain(nil), do: "null"
  def plain(value) when is_boolean(value) or is_integer(value), do: to_string(value)
  def plain(text), do: [?", for(<<byte <- text>>, do: escape(byte)), ?"]

  defp escape(?\n), do: "\\n"
  defp escape(byte) when byte in [?", ?\\], do: [?\\, byte]
  defp escape(byte) when byte < 32, do: ["\\u00", Base.encode16(<<byte>>)]
  defp escape(byte), do: byte

  # A struct's own JSON encoder may compute with the dates in its fields, and then needs them as they are.
  defp through_nestru(struct, libraries) do
    json(gather(struct, :plain), libraries)
  catch
    _, _ -> json(gather(struct, :keep_scalars), libraries)
  end

  # Replaces each struct that implements Nestru.Encoder with what that gives, at every depth (E-2311).
  defp gather(%module{} = struct, :in_struct) when module in @scalars, do: struct

  defp gather(%module{} = struct, mode) do
    cond do
      Nestru.Encoder.impl_for(struct) not in [nil, Nestru.Encoder.Any] -> gather(fields(struct), mode)
      module == MapSet and mode == :in_struct -> MapSet.new(struct, &gather(&1, mode))
      module == MapSet -> Enum.map(struct, &gather(&1, mode))
      mode == :keep_scalars -> gather_values(struct, :in_struct)
      true -> gather_values(struct, mode)
    end
  end

  defp gather(%{} = map, mode), do: gather_values(map, mode)
  defp gather([head | tail], mode), do: [gather(head, mode) | gather(tail, mode)]
  defp gather(tuple, mode) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> gather(mode) |> List.to_tuple()
  defp gather(other, _mode), do: other

  defp gather_values(map, mode), do: :maps.map(fn _key, value -> gather(value, mode) end, map)

  defp fields(%module{} = struct) do
    case Nestru.Encoder.gather_fields_from_struct(struct, nil) do
      {:ok, value} when is_nil(value) or is_binary(value) or (is_map(value) and not is_struct(value)) -> value
      {:error, reason} -> refuse("Nestru.Encoder of #{inspect(module)} returned an error: #{type_of(reason)}")
      _ -> refuse("Nestru.Encoder of #{inspect(module)} returned neither a map nor a binary")
    end
  end

  # The configured library, else the default of Phoenix, else those that the node has (E-2312).
  defp libraries do
    cond do
      library = Application.get_env(:phoenix, :json_library) -> [library]
      available?(Phoenix) and available?(Jason) -> [Jason]
      true -> Enum.filter([Jason, JSON], &available?/1)
    end
  end

  defp available?(module), do: :erlang.module_loaded(module) or (module in @installed and Code.ensure_loaded?(module))

  defp json(_value, []), do: refuse("the node has no JSON library")
  defp json(value, [library]), do: library.encode!(value)

  # With two libraries and no choice between them, neither may show what the other hides.
  defp json(value, [first, second]) do
    case {attempt(first, value), attempt(second, value)} do
      {{:ok, one}, {:ok, other}} -> agreed(one, other)
      {{:ok, text}, :error} -> text
      {:error, {:ok, text}} -> text
      {:error, :error} -> first.encode!(value)
    end
  end

  defp attempt(library, value) do
    {:ok, library.encode!(value)}
  catch
    _, _ -> :error
  end

  defp agreed(one, other) do
    if one == other or JSON.decode!(one) == JSON.decode!(other),
      do: one,
      else: refuse("Jason and JSON encode it differently; choose one with config :phoenix, :json_library")
  end

  defp refuse(reason), do: throw({__MODULE__, reason})

  # The reason goes to the gateway's log, so it names modules and types but no values.
  defp explained(value, encode) do
    encode.()
  catch
    kind, reason -> refuse("cannot encode #{type_of(value)}: #{explain(kind, reason, __STACKTRACE__)}")
  end

  defp explain(:throw, {__MODULE__, reason}, _stack), do: reason

  defp explain(:error, %Protocol.UndefinedError{protocol: protocol, value: value}, _stack),
    do: "#{inspect(protocol)} is not implemented for #{type_of(value)}"

  defp explain(:error, reason, stack), do: type_of(Exception.normalize(:error, reason, stack)) <> place(stack)
  defp explain(kind, reason, stack), do: "#{kind} of #{type_of(reason)}#{place(stack)}"

  defp place([{module, function, args, location} | _]) do
    arity = if is_list(args), do: length(args), else: args
    " in " <> Exception.format_stacktrace_entry({module, function, arity, Keyword.take(location, [:file, :line])})
  end

  defp place(_stack), do: ""

  defp type_of(%module{}), do: inspect(module)
  defp type_of({:key, %module{}}), do: "the map key #{inspect(module)}"
  defp type_of({:key, key}) when is_list(key), do: "a list as a map key"
  defp type_of(value) when is_atom(value), do: inspect(value)
  defp type_of(value) when is_map(value), do: "a map"
  defp type_of(value) when is_tuple(value), do: "a tuple"
  defp type_of(value) when is_bitstring(value), do: "a binary"
  defp type_of(value) when is_pid(value), do: "a pid"
  defp type_of(value) when is_function(value), do: "a function"
  defp type_of(_value), do: "a value"
end
