# The part of function_docs.c that runs on a service's node, which compiles it when it is first asked. The gateway
# sends this text before that of node_json.exs, and puts a hash of both into the names of their modules.
defmodule Beamgate.NodeDocs.Describe do
  @moduledoc false

  @compile {:no_warn_undefined, Beamgate.NodeJson}
  # A client waits while this is compiled, and it runs rarely.
  @compile [:no_ssa_opt, :no_copt, :no_postopt]

  @max_doc_characters 4000
  @max_schema_bytes 32_000
  # With named schemas, a result is also written out for MCP, as long as that is short.
  @max_inline_bytes 8000
  # Types are followed so deep, and so many named types are expanded for one function or one named schema.
  @max_depth 12
  @max_expansions 200
  @max_named 500

  @any %{}
  @string %{type: "string"}
  @integers [:integer, :non_neg_integer, :pos_integer, :neg_integer, :byte, :char, :arity, :range]
  @texts [:binary, :nonempty_binary, :module, :node]
  @prefix "#/components/schemas/"
  @marker "beamgate_field"

  # The gateway gives these structs a form of its own (E-229, E-230, E-233), and a release may lack their types.
  # Each has its schema and a sample value.
  @forms %{
    DateTime => {%{type: "string", format: "date-time"}, ~U[2000-01-01 00:00:00Z]},
    Date => {%{type: "string", format: "date"}, ~D[2000-01-01]},
    Time => {@string, ~T[00:00:00]},
    NaiveDateTime => {@string, ~N[2000-01-01 00:00:00]},
    Decimal => {@string, %{__struct__: Decimal, sign: 1, coef: 1, exp: 0}},
    String => {@string, "a"},
    Ecto.UUID => {@string, "00000000-0000-0000-0000-000000000000"}
  }

  @ecto_forms [
    {String, [:string, :binary_id, Ecto.UUID]},
    {Decimal, [:decimal]},
    {Date, [:date]},
    {Time, [:time, :time_usec]},
    {NaiveDateTime, [:naive_datetime, :naive_datetime_usec]},
    {DateTime, [:utc_datetime, :utc_datetime_usec]}
  ]

  @doc """
  Returns a JSON object with a member `name/arity` for each function of a module that has a `doc`, a `result` or
  `errors`. With `named?`, structs and the `item` of a stream are described too, and `named` has the same types with
  references. Each schema that they lead to is a member under its name.
  """
  @spec describe(module, boolean) :: iodata
  def describe(module, named?) do
    typed = for {key, clauses} <- specs(module), do: {key, signature(key, clauses, module, named?)}

    (docs(module) ++ typed)
    |> Enum.reduce(definitions(), fn {{name, arity}, part}, all ->
      Map.update(all, "#{name}/#{arity}", part, &Map.merge(&1, part))
    end)
    |> Beamgate.NodeJson.plain()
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

  # A struct without a type `t` is described as if it had `@type t :: %__MODULE__{}`.
  defp type(module, name, arity) do
    case for({_, {^name, type, names}} <- types(module), length(names) == arity, do: {type, names}) do
      [] when name == :t and arity == 0 -> if exports?(module, :__struct__, 0), do: {struct_type(module), []}
      found -> List.first(found)
    end
  end

  defp exports?(module, name, arity), do: Code.ensure_loaded?(module) and function_exported?(module, name, arity)

  defp builtin(name, arguments \\ []), do: {:type, 0, name, arguments}
  defp remote(module), do: {:remote_type, 0, [{:atom, 0, module}, {:atom, 0, :t}, []]}

  defp struct_type(module),
    do: builtin(:map, [builtin(:map_field_exact, [{:atom, 0, :__struct__}, {:atom, 0, module}])])

  defp fields({:type, _, :map, fields}) when is_list(fields),
    do: for({:type, _, _, [{:atom, _, key}, type]} <- fields, do: {key, type})

  defp fields(_type), do: []

  defp struct_of(type), do: with({:atom, _, module} <- fields(type)[:__struct__], do: module, else: (_ -> nil))

  # ---- what a function returns ----

  # `open` has the types that are being expanded, and `chain` the named ones since the last object with properties.
  defp signature({name, _arity}, clauses, module, named?) do
    scope = %{module: module, variables: %{}, depth: 0, open: [], chain: [], structs: named?, named: false}
    inline = parts(name, clauses, scope, if(named?, do: @max_inline_bytes, else: @max_schema_bytes))

    if named?,
      do: Map.put(inline, :named, parts(name, clauses, %{scope | named: true}, @max_schema_bytes)),
      else: inline
  end

  defp parts(name, clauses, scope, max_bytes) do
    results = budgeted(fn -> clauses |> Enum.flat_map(&returned(&1, scope, true)) |> Enum.flat_map(&success/1) end)
    errors = budgeted(fn -> clauses |> Enum.flat_map(&returned(&1, scope, false)) |> Enum.flat_map(&failure/1) end)
    item = if scope.structs, do: budgeted(fn -> item(name, results, scope) end), else: @any

    for {key, part} <- [result: union(results), item: item, errors: Enum.uniq(errors)],
        part not in [@any, []] and IO.iodata_length(Beamgate.NodeJson.plain(part)) <= max_bytes,
        into: %{},
        do: {key, part}
  end

  defp budgeted(work) do
    left = Process.put(__MODULE__, @max_expansions)
    result = work.()
    Process.put(__MODULE__, left)
    result
  end

  defp returned({:type, _, :fun, [_arguments, type]}, scope, name?), do: choices(type, scope, name?)

  defp returned({:type, _, :bounded_fun, [function, constraints]}, scope, name?) do
    bound = for {:type, _, :constraint, [_, [{:var, _, name}, type]]} <- constraints, do: {name, {type, scope}}
    returned(function, %{scope | variables: Map.new(bound)}, name?)
  end

  # The result is X of {:ok, X}, or a value that is no tuple. Every other tuple is a failure.
  defp success({{:type, _, :tuple, [tag, type]}, scope}) do
    if Enum.any?(choices(tag, scope, false), &may_be_ok?/1), do: [schema(type, scope)], else: []
  end

  defp success({{:type, _, :tuple, elements}, _scope}) when is_list(elements), do: []
  defp success({{:type, _, name, []}, _scope}) when name in [:no_return, :none], do: []
  defp success({type, scope}), do: [leaf(type, scope)]

  defp may_be_ok?({{:atom, _, name}, _scope}), do: name == :ok
  defp may_be_ok?(_other), do: true

  # The first item of a stream is what its function returns. The type FUNCTION_item describes the others.
  defp item(function, results, scope) do
    case for({_, {name, _, []}} <- types(scope.module), Atom.to_string(name) == "#{function}_item", do: name) do
      [name] -> union(results ++ [schema({:user_type, 0, name, []}, scope)])
      _ -> @any
    end
  end

  # These are the forms of E-205. The gateway knows which reasons are codes.
  defp failure({{:type, _, :tuple, [{:atom, _, :error} | parts]}, scope}) do
    case parts do
      [reason] -> Enum.flat_map(choices(reason, scope, false), &reason/1)
      [_step, reason, _changes] -> Enum.flat_map(choices(reason, scope, false), &reason/1)
      parts -> reason({builtin(:tuple, parts), scope})
    end
  end

  defp failure(_other), do: []

  defp reason({{:atom, _, name}, _scope}), do: [%{reason: Atom.to_string(name)}]
  defp reason({{:type, _, :tuple, [code, _message, details]}, scope}), do: coded(code, schema(details, scope), scope)

  defp reason({{:type, _, :tuple, [code, second]}, scope}) do
    details = schema(second, scope)
    coded(code, if(details != @string, do: details), scope)
  end

  defp reason({type, scope}) do
    fields = fields(type)

    cond do
      struct_of(type) == Ecto.Changeset -> [%{reason: "unprocessable_entity"}]
      struct_of(type) == nil and fields[:code] -> coded(fields[:code], schema(fields[:details], scope), scope)
      true -> []
    end
  end

  defp coded(code, details, scope) do
    more = if details in [nil, @any], do: %{}, else: %{details: details}
    for {{:atom, _, name}, _} <- choices(code, scope, false), do: Map.put(more, :reason, Atom.to_string(name))
  end

  # ---- types ----

  # Resolves unions, names and variables. Returns each alternative with the scope in which it is to be read. With
  # `name?`, a type that has a named schema stays one alternative.
  defp choices(_type, %{depth: depth} = scope, _name?) when depth > @max_depth, do: [{:unknown, scope}]
  defp choices({:type, _, :union, types}, scope, name?), do: Enum.flat_map(types, &choices(&1, scope, name?))
  defp choices({:ann_type, _, [_name, type]}, scope, name?), do: choices(type, scope, name?)
  defp choices({:user_type, _, name, arguments}, scope, name?), do: expand(scope.module, name, arguments, scope, name?)

  defp choices({:remote_type, _, [{:atom, _, module}, {:atom, _, name}, arguments]}, scope, name?),
    do: expand(module, name, arguments, scope, name?)

  defp choices({:var, _, name}, %{variables: variables}, name?) when is_map_key(variables, name) do
    {type, outer} = variables[name]
    choices(type, outer, name?)
  end

  defp choices(type, scope, _name?), do: [{type, scope}]

  defp expand(module, :t, [], scope, _name?) when is_map_key(@forms, module), do: [{{:form, module}, scope}]
  defp expand(MapSet, :t, arguments, scope, _name?), do: [{builtin(:list, arguments), scope}]
  defp expand(Ecto.Changeset, :t, _arguments, scope, _name?), do: [{struct_type(Ecto.Changeset), scope}]
  # A result with an association that is not loaded cannot be encoded, so no client sees one.
  defp expand(Ecto.Association.NotLoaded, :t, [], _scope, _name?), do: []

  defp expand(module, name, [], %{named: true} = scope, true) do
    title = if name == :t, do: inspect(module), else: "#{inspect(module)}.#{name}"
    own = %{scope | variables: %{}, depth: 0, open: [], chain: [title | scope.chain]}

    cond do
      title in scope.chain -> [{:unknown, scope}]
      nameable?(title, module, name, own) -> [{{:schema, reference(title, module, name, own)}, scope}]
      true -> inline(module, name, [], scope, true)
    end
  end

  defp expand(module, name, arguments, scope, name?), do: inline(module, name, arguments, scope, name?)

  defp inline(module, name, arguments, scope, name?) do
    key = {module, name, length(arguments)}
    left = Process.put(__MODULE__, Process.get(__MODULE__) - 1)

    with true <- left > 0 and key not in scope.open,
         {type, parameters} <- type(module, name, length(arguments)) do
      variables = for {{:var, _, variable}, value} <- Enum.zip(parameters, arguments), do: {variable, {value, scope}}
      choices(type, %{scope | module: module, variables: Map.new(variables), open: [key | scope.open]}, name?)
    else
      _ -> [{:unknown, scope}]
    end
  end

  defp schema(type, scope), do: type |> choices(scope, true) |> leaves(scope)

  defp leaves(choices, scope),
    do: union(for {choice, inner} <- choices, do: leaf(choice, %{inner | depth: scope.depth + 1}))

  defp union(schemas) do
    case Enum.uniq(schemas) do
      [] -> @any
      [schema] -> schema
      several -> if @any in several, do: @any, else: %{anyOf: several}
    end
  end

  defp leaf({:schema, schema}, _scope), do: schema
  defp leaf({:form, module}, _scope), do: elem(@forms[module], 0)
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

  defp leaf({:type, _, :map, fields} = type, scope) do
    named = for {:type, _, kind, [{:atom, _, key}, type]} <- fields, do: {key, kind, type}
    others = for {:type, _, _, [key, type]} <- fields, elem(key, 0) != :atom, do: type

    cond do
      not List.keymember?(named, :__struct__, 0) -> object(named, others, scope)
      scope.structs and struct_of(type) != nil -> struct_schema(struct_of(type), fields(type), scope)
      true -> @any
    end
  end

  defp leaf(_type, _scope), do: @any

  defp object([], [_ | _] = others, scope),
    do: %{type: "object", additionalProperties: union(Enum.map(others, &schema(&1, scope)))}

  defp object(named, others, scope) do
    properties = Map.new(named, fn {key, _, type} -> {key, schema(type, %{scope | chain: []})} end)
    required = for {key, :map_field_exact, _} <- named, uniq: true, do: Atom.to_string(key)
    object = %{type: "object", properties: properties, required: required}
    if others == [], do: object, else: Map.put(object, :additionalProperties, true)
  end

  # ---- named schemas ----

  defp definitions, do: Process.get(:definitions, %{})
  defp define(title, schema), do: Process.put(:definitions, Map.put(definitions(), title, schema))

  # Maps, lists and unions get a name, unless it is the gateway's own or has characters that OpenAPI forbids.
  defp nameable?(title, module, name, scope) do
    types = for {type, _} <- budgeted(fn -> inline(module, name, [], scope, false) end), do: type

    title not in ["Error", "FieldErrors"] and Regex.match?(Regex.compile!("^[A-Za-z0-9._]+$"), title) and
      (is_map_key(definitions(), title) or map_size(definitions()) < @max_named) and
      not Enum.any?(types, &match?({:type, _, :tuple, _}, &1)) and
      (length(types) > 1 or match?([{:type, _, kind, [_ | _]}] when kind in [:map, :list, :nonempty_list], types))
  end

  # The name is entered first, so that a type can refer to itself.
  defp reference(title, module, name, scope) do
    unless is_map_key(definitions(), title) do
      define(title, true)
      define(title, budgeted(fn -> module |> inline(name, [], scope, true) |> leaves(scope) end))
    end

    if definitions()[title] == @any, do: @any, else: %{"$ref" => @prefix <> title}
  end

  # ---- structs ----

  # Only its encoder knows what becomes of a struct. So the encoder is given one whose fields are markers, and a field
  # has its type wherever its marker comes out. What the encoder computes has no type, and what it hides is not named.
  defp struct_schema(module, given, scope) do
    typed = for {key, type} <- given, key != :__struct__, not match?({:type, _, :term, []}, type), do: {key, type}

    cond do
      typed == [] and {module, :t, 0} not in scope.open -> schema(remote(module), scope)
      exports?(module, :__struct__, 0) -> probed(module, typed, scope)
      true -> @any
    end
  end

  defp probed(module, typed, scope) do
    blank = module.__struct__()
    types = for {key, _} <- Map.from_struct(blank), into: %{}, do: {key, typed[key] || ecto_field(module, key)}
    options = Map.new(types, fn {key, type} -> {key, budgeted(fn -> choices(type, scope, false) end)} end)
    marked = marked(blank, options)
    nulls = for {key, choices} <- options, Enum.any?(choices, &nullable?/1), into: %{}, do: {key, nil}

    case {written(marked), written(Map.merge(marked, nulls))} do
      {{:ok, full}, {:ok, sparse}} -> shape(full, sparse, types, scope)
      {{:ok, full}, :error} -> shape(full, full, types, scope)
      {:error, _} -> @any
    end
  end

  defp written(struct) do
    {:ok, Beamgate.NodeJson.written(struct)}
  catch
    _, _ -> :error
  end

  # A field with which the encoder computes gets a sample of its type in place of its marker.
  defp marked(blank, options) do
    markers = Map.new(options, fn {key, _} -> {key, %{@marker => Atom.to_string(key)}} end)

    if written(Map.merge(blank, markers)) == :error do
      samples = for {key, choices} <- options, {type, _} <- choices, value <- sample(type), do: {key, value}

      Enum.reduce(Enum.sort(markers), Map.merge(blank, Map.new(samples)), fn {key, marker}, struct ->
        if written(%{struct | key => marker}) == :error, do: struct, else: %{struct | key => marker}
      end)
    else
      Map.merge(blank, markers)
    end
  end

  defp sample({:form, module}), do: [elem(@forms[module], 1)]
  defp sample({kind, _, value}) when kind in [:atom, :integer] and value != nil, do: [value]
  defp sample({:type, _, name, _}) when name in @integers, do: [1]
  defp sample({:type, _, name, _}) when name in @texts, do: ["a"]
  defp sample({:type, _, name, _}) when name in [:float, :number], do: [1.0]
  defp sample({:type, _, name, _}) when name in [:boolean, :atom], do: [true]
  defp sample({:type, _, name, _}) when name in [:list, :nonempty_list], do: [[]]

  defp sample({:type, _, :map, _} = type) do
    module = struct_of(type)
    [if(module && exports?(module, :__struct__, 0), do: module.__struct__(), else: %{})]
  end

  defp sample(_type), do: []

  defp nullable?({type, _scope}), do: match?({:atom, _, nil}, type) or match?({:type, _, :term, _}, type)

  # A key is required if it is also there when every field that may be nil is nil.
  defp shape(%{@marker => name} = full, _sparse, types, scope) when map_size(full) == 1 do
    Enum.find_value(types, @any, fn {key, type} -> Atom.to_string(key) == name and schema(type, scope) end)
  end

  defp shape(%{} = full, %{} = sparse, types, scope) when map_size(full) > 0 do
    shown = Enum.sort(Map.delete(full, @marker))
    inner = %{scope | chain: []}
    properties = Map.new(shown, fn {key, value} -> {key, shape(value, sparse[key], types, inner)} end)

    object = %{
      type: "object",
      properties: properties,
      required: for({key, _} <- shown, is_map_key(sparse, key), do: key)
    }

    if is_map_key(full, @marker), do: Map.put(object, :additionalProperties, true), else: object
  end

  defp shape(_computed, _sparse, _types, _scope), do: @any

  # An Ecto schema knows the types that its `t` leaves open.
  defp ecto_field(module, key) do
    ask = fn what -> if exports?(module, :__schema__, 2), do: module.__schema__(what, key) end

    case ask.(:association) || ask.(:embed) || ask.(:type) do
      nil -> builtin(:term)
      %{related: related, cardinality: :many} -> builtin(:list, [remote(related)])
      %{related: related} -> or_nil(remote(related))
      type -> if key in module.__schema__(:primary_key), do: ecto_type(type), else: or_nil(ecto_type(type))
    end
  rescue
    # Another library has a function of that name.
    FunctionClauseError -> builtin(:term)
  end

  defp or_nil(type), do: builtin(:union, [type, {:atom, 0, nil}])

  defp ecto_type(:id), do: builtin(:integer)
  defp ecto_type(name) when name in [:integer, :float, :boolean], do: builtin(name)
  defp ecto_type(:map), do: builtin(:map, :any)
  defp ecto_type({:array, type}), do: builtin(:list, [ecto_type(type)])
  defp ecto_type({:parameterized, module, options}), do: ecto_type({:parameterized, {module, options}})

  defp ecto_type({:parameterized, {Ecto.Enum, %{mappings: mappings}}}),
    do: builtin(:union, for({name, _} <- mappings, do: {:atom, 0, name}))

  defp ecto_type(type),
    do: Enum.find_value(@ecto_forms, builtin(:term), fn {module, types} -> type in types and remote(module) end)
end
