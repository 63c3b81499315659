# The part of function_docs.c that runs on a service's node, which compiles it when it is first asked. The gateway
# sends this text and appends a hash of it to the module's name, so that gateways of two releases can share a node.
defmodule Beamgate.NodeDocs do
  @moduledoc false

  @max_doc_characters 4000
  @max_schema_bytes 32_000
  # Types are followed so deep, and so many named types are expanded for one function.
  @max_depth 12
  @max_expansions 200

  @any %{}
  @string %{type: "string"}
  @integers [:integer, :non_neg_integer, :pos_integer, :neg_integer, :byte, :char, :arity, :range]
  @texts [:binary, :nonempty_binary, :module, :node]

  @doc "Returns a JSON object with `doc` and `result` under `name/arity`, for each function of a module that has either."
  @spec encode(:docs, module) :: binary
  def encode(:docs, module) do
    results = for {key, clauses} <- specs(module), result = result(clauses, module), do: {key, %{result: result}}

    (docs(module) ++ results)
    |> Enum.reduce(%{}, fn {{name, arity}, part}, all ->
      Map.update(all, "#{name}/#{arity}", part, &Map.merge(&1, part))
    end)
    |> json()
    |> IO.iodata_to_binary()
  end

  defp docs(module) do
    case Code.fetch_docs(module) do
      {:docs_v1, _, _, _, _, _, entries} ->
        for {{:function, name, arity}, _, _, %{"en" => text}, meta} <- entries,
            is_binary(text) and String.valid?(text),
            omitted <- 0..Map.get(meta, :defaults, 0),
            do: {{name, arity - omitted}, %{doc: text |> String.trim() |> String.slice(0, @max_doc_characters)}}

      _ ->
        []
    end
  end

  defp specs(module), do: found(Code.Typespec.fetch_specs(module))

  defp types(module) do
    with nil <- Process.get({__MODULE__, module}) do
      types = found(Code.Typespec.fetch_types(module))
      Process.put({__MODULE__, module}, types)
      types
    end
  end

  defp found({:ok, list}), do: list
  defp found(:error), do: []

  defp result(clauses, module) do
    Process.put(__MODULE__, @max_expansions)
    scope = %{module: module, variables: %{}, depth: 0, open: []}
    schema = clauses |> Enum.flat_map(&returned(&1, scope)) |> Enum.flat_map(&success/1) |> union()
    if schema != @any and IO.iodata_length(json(schema)) <= @max_schema_bytes, do: schema
  end

  defp returned({:type, _, :fun, [_arguments, type]}, scope), do: choices(type, scope)

  defp returned({:type, _, :bounded_fun, [function, constraints]}, scope) do
    bound = for {:type, _, :constraint, [_, [{:var, _, name}, type]]} <- constraints, do: {name, {type, scope}}
    returned(function, %{scope | variables: Map.new(bound)})
  end

  # The result is X of {:ok, X}, or a value that is no tuple. Every other tuple is a failure.
  defp success({{:type, _, :tuple, [tag, type]}, scope}) do
    if Enum.any?(choices(tag, scope), &may_be_ok?/1), do: [schema(type, scope)], else: []
  end

  defp success({{:type, _, :tuple, elements}, _scope}) when is_list(elements), do: []
  defp success({{:type, _, name, []}, _scope}) when name in [:no_return, :none], do: []
  defp success({type, scope}), do: [leaf(type, scope)]

  defp may_be_ok?({{:atom, _, name}, _scope}), do: name == :ok
  defp may_be_ok?(_other), do: true

  # Resolves unions, names and variables. Returns each alternative with the scope in which it is to be read.
  defp choices(_type, %{depth: depth} = scope) when depth > @max_depth, do: [{:unknown, scope}]
  defp choices({:type, _, :union, types}, scope), do: Enum.flat_map(types, &choices(&1, scope))
  defp choices({:ann_type, _, [_name, type]}, scope), do: choices(type, scope)
  defp choices({:user_type, _, name, arguments}, scope), do: expand(scope.module, name, arguments, scope)

  defp choices({:remote_type, _, [{:atom, _, module}, {:atom, _, name}, arguments]}, scope),
    do: expand(module, name, arguments, scope)

  defp choices({:var, _, name}, %{variables: variables}) when is_map_key(variables, name) do
    {type, outer} = variables[name]
    choices(type, outer)
  end

  defp choices(type, scope), do: [{type, scope}]

  # The gateway gives these structs a form of its own (E-229, E-230, E-233), and a release may lack their types.
  defp expand(DateTime, :t, [], scope), do: [{{:schema, %{type: "string", format: "date-time"}}, scope}]
  defp expand(Date, :t, [], scope), do: [{{:schema, %{type: "string", format: "date"}}, scope}]
  defp expand(MapSet, :t, arguments, scope), do: [{{:type, 0, :list, arguments}, scope}]

  defp expand(module, :t, [], scope) when module in [String, Time, NaiveDateTime, Decimal, Ecto.UUID],
    do: [{{:schema, @string}, scope}]

  defp expand(module, name, arguments, scope) do
    key = {module, name, length(arguments)}
    left = Process.put(__MODULE__, Process.get(__MODULE__) - 1)

    with true <- left > 0 and key not in scope.open,
         [{type, parameters}] <-
           for({_, {^name, type, names}} <- types(module), length(names) == length(arguments), do: {type, names}) do
      variables = for {{:var, _, variable}, value} <- Enum.zip(parameters, arguments), do: {variable, {value, scope}}
      choices(type, %{scope | module: module, variables: Map.new(variables), open: [key | scope.open]})
    else
      _ -> [{:unknown, scope}]
    end
  end

  defp schema(type, scope) do
    union(for {choice, inner} <- choices(type, scope), do: leaf(choice, %{inner | depth: scope.depth + 1}))
  end

  defp union(schemas) do
    case Enum.uniq(schemas) do
      [] -> @any
      [schema] -> schema
      several -> if @any in several, do: @any, else: %{anyOf: several}
    end
  end

  defp leaf({:schema, schema}, _scope), do: schema
  defp leaf({:atom, _, nil}, _scope), do: %{type: "null"}
  defp leaf({:atom, _, value}, _scope) when is_boolean(value), do: %{type: "boolean", const: value}
  defp leaf({:atom, _, name}, _scope), do: %{type: "string", const: Atom.to_string(name)}
  defp leaf({:integer, _, _value}, _scope), do: %{type: "integer"}
  defp leaf({:type, _, name, _}, _scope) when name in @integers, do: %{type: "integer"}
  defp leaf({:type, _, name, _}, _scope) when name in @texts, do: @string
  defp leaf({:type, _, name, _}, _scope) when name in [:float, :number], do: %{type: "number"}
  defp leaf({:type, _, :boolean, _}, _scope), do: %{type: "boolean"}
  defp leaf({:type, _, :atom, _}, _scope), do: %{type: ["string", "boolean", "null"]}
  defp leaf({:type, _, name, []}, _scope) when name in [nil, :list, :nonempty_list], do: %{type: "array", items: @any}

  defp leaf({:type, _, name, [item]}, scope) when name in [:list, :nonempty_list],
    do: %{type: "array", items: schema(item, scope)}

  defp leaf({:type, _, :map, :any}, _scope), do: %{type: "object", additionalProperties: true}

  # Which fields of a struct reach a client is up to its encoder, so none is named.
  defp leaf({:type, _, :map, fields}, scope) do
    named = for {:type, _, kind, [{:atom, _, key}, type]} <- fields, do: {key, kind, type}
    others = for {:type, _, _, [key, type]} <- fields, elem(key, 0) != :atom, do: type
    if List.keymember?(named, :__struct__, 0), do: @any, else: object(named, others, scope)
  end

  defp leaf(_type, _scope), do: @any

  defp object([], [_ | _] = others, scope),
    do: %{type: "object", additionalProperties: union(Enum.map(others, &schema(&1, scope)))}

  defp object(named, others, scope) do
    properties = Map.new(named, fn {key, _, type} -> {key, schema(type, scope)} end)
    required = for {key, :map_field_exact, _} <- named, uniq: true, do: Atom.to_string(key)
    object = %{type: "object", properties: properties, required: required}
    if others == [], do: object, else: Map.put(object, :additionalProperties, true)
  end

  # The node need not have a JSON library. Keys are sorted, so that all nodes give the same text.
  defp json(%{} = map) do
    pairs = Enum.sort(for {key, value} <- map, do: {to_string(key), value})
    [?{, Enum.map_intersperse(pairs, ?,, fn {key, value} -> [json(key), ?:, json(value)] end), ?}]
  end

  defp json(list) when is_list(list), do: [?[, Enum.map_intersperse(list, ?,, &json/1), ?]]
  defp json(value) when is_boolean(value), do: Atom.to_string(value)
  defp json(text), do: [?", for(<<byte <- text>>, do: escape(byte)), ?"]

  defp escape(?\n), do: "\\n"
  defp escape(byte) when byte in [?", ?\\], do: [?\\, byte]
  defp escape(byte) when byte < 32, do: ["\\u00", Base.encode16(<<byte>>)]
  defp escape(byte), do: byte
end
