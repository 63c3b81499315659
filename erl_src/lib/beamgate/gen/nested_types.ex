defmodule Beamgate.Gen.NestedTypes do
  @moduledoc false
  # Writes exact types for the associations and embeds that an existing module sends (F-8104). Without them, clients
  # must expect null in each field of such a record.

  alias Beamgate.Gen.{App, AttrsFlow, ElixirEdits, Fields, Migrations, Resource, ResourceModule, Source}
  alias Beamgate.Service.Runtime.Selection

  @typep shape :: :many | :one | :optional
  @typep path :: keyword(shape())
  # A record inside a result. `path` has the fields that lead to it, and `present` those of its own that are never nil.
  @typep nested :: %{schema: module(), path: path(), present: keyword(String.t()), inner: [nested()]}
  # A function that returns the module's records: the TypeScript type of one of them, and its `fields`.
  @typep reader :: {String.t(), Selection.t()}
  # A type of a struct: its name, the last part of the struct's name, and the fields that it types.
  @typep struct_type :: {atom(), String.t(), [atom()]}

  @doc "Returns the lines that say what to add, or none. `client` is the text of the file that exports the types."
  @spec advice(Resource.t(), Source.t(), String.t()) :: [String.t()]
  def advice(%{schema: schema} = resource, source, client) do
    readers = readers(resource, source)
    selection = Enum.reduce(readers, [], fn {_, own}, all -> merge(all, own) end)
    inserted = for {_, write} <- resource.writes, name <- write.casts.nested, do: name
    types = struct_types(source)

    case Enum.reject(read(schema, selection, [], inserted), &typed?(&1, schema, types)) do
      [] ->
        []

      lacking ->
        all = flatten(lacking)

        [
          "#{source.path} sends nested records, in which clients must expect null. Add these types:" <>
            code(Enum.map(all, &type/1)),
          "Add to row, and to any other type of %#{short(schema)}{}: #{Enum.map_join(lacking, ", ", &entry/1)}"
        ] ++
          embed_notes(all) ++
          ["To import them in TypeScript, add beside your client:" <> code(exports(all, schema, readers, client))]
    end
  end

  @spec code([String.t()]) :: String.t()
  defp code(lines), do: "\n\n#{ElixirEdits.indent(Enum.join(lines, "\n"), "      ")}\n"

  @spec embed_notes([nested()]) :: [String.t()]
  defp embed_notes(records) do
    for %{present: [_ | _]} = nested <- records, embedded?(nested.schema) do
      "#{type_name(nested)} relies on the embed's changeset. Remove any field that a stored row may lack."
    end
  end

  ## What the module sends

  @spec readers(Resource.t(), Source.t()) :: [reader()]
  defp readers(resource, %{module: module} = source) do
    is_compiled = Code.ensure_loaded?(module) and function_exported?(module, :__exposed__, 1)
    functions = if is_compiled, do: module.__exposed__(:description).functions, else: []
    struct = short(resource.schema)
    rows = for {name, ^struct, _} <- struct_types(source), do: name
    statements = statements(source)

    for %{function: {name, arity}, selection: [_ | _] = selection, fields: fields} <- functions,
        {:@, _, [{:spec, _, [{:"::", _, [{^name, _, parameters}, result]}]}]} <- statements,
        length(List.wrap(parameters)) == arity,
        whole = ~s(Functions["#{resource.name}/#{fields.request_type}"]["result"]),
        record <- Enum.take(records(result, whole, {struct, rows}), 1),
        do: {record, selection}
  end

  # Takes a type of Elixir and the same in TypeScript. Returns the latter's way to each of the module's records in it.
  @spec records(Macro.t(), String.t(), {struct :: String.t(), rows :: [atom()]}) :: [String.t()]
  defp records({:|, _, both}, whole, own),
    do: Enum.flat_map(both, &records(&1, if(nil in both, do: "NonNullable<#{whole}>", else: whole), own))

  defp records({:ok, value}, whole, own), do: records(value, whole, own)
  defp records([item | _], whole, own), do: records(item, "#{whole}[number]", own)
  defp records({:%, _, [{:__aliases__, _, parts}, _]}, whole, own), do: if_schema(parts, whole, own)
  defp records({{:., _, [{:__aliases__, _, parts}, :t]}, _, []}, whole, own), do: if_schema(parts, whole, own)
  defp records({name, _, _}, whole, {_, rows}), do: if(name in rows, do: [whole], else: [])
  defp records(_, _, _), do: []

  @spec if_schema([Macro.t()], String.t(), {String.t(), [atom()]}) :: [String.t()]
  defp if_schema(parts, whole, {struct, _}), do: if("#{List.last(parts)}" == struct, do: [whole], else: [])

  # A field without a list is sent whole.
  @spec merge(Selection.t() | nil, Selection.t() | nil) :: Selection.t() | nil
  defp merge(one, other) when one == nil or other == nil, do: nil

  defp merge(one, other) do
    for name <- Enum.uniq(Keyword.keys(one ++ other)),
        do: {name, (one ++ other) |> Keyword.get_values(name) |> Enum.reduce(&merge(&2, &1))}
  end

  # `inserted` are the fields whose records a write returns as it has built them.
  @spec read(module(), Selection.t() | nil, path(), [atom()]) :: [nested()]
  defp read(parent, selection, path, inserted) do
    for {name, inner} <- selection || [], relation = relation(parent, name) do
      schema = related(parent, name)
      [{outermost, _} | _] = path = path ++ [{name, shape(parent, relation)}]
      sent = Enum.filter(schema.__schema__(:fields), &(inner == nil or Keyword.has_key?(inner, &1)))
      present = present(schema, sent, outermost in inserted)
      %{schema: schema, path: path, present: present, inner: read(schema, inner, path, inserted)}
    end
  end

  @spec relation(module(), atom()) :: map() | nil
  defp relation(schema, name) do
    cond do
      name in schema.__schema__(:associations) -> schema.__schema__(:association, name)
      name in schema.__schema__(:embeds) -> schema.__schema__(:embed, name)
      true -> nil
    end
  end

  @spec related(module(), atom()) :: module()
  defp related(schema, name) do
    case relation(schema, name) do
      %{through: steps} -> Enum.reduce(steps, schema, &related(&2, &1))
      %{related: related} -> related
    end
  end

  @spec shape(module(), map()) :: shape()
  defp shape(_, %{cardinality: :many}), do: :many
  defp shape(parent, %{relationship: :parent, owner_key: key}), do: presence(parent, key)
  defp shape(_, %{relationship: :child}), do: :optional
  defp shape(parent, %{field: embed}), do: presence(parent, embed)

  @spec presence(module(), atom()) :: :one | :optional
  defp presence(schema, field) do
    columns = Migrations.read(schema.__schema__(:source))
    if Migrations.not_null?(columns, schema.__schema__(:field_source, field)), do: :one, else: :optional
  end

  # An embed has no columns, so only its changeset tells what it has.
  @spec present(module(), [atom()], boolean()) :: keyword(String.t())
  defp present(schema, names, is_inserted) do
    if embedded?(schema) do
      required = required(schema)
      Fields.typed(schema, Enum.filter(names, &(&1 in required)))
    else
      {stored, when_new} = Fields.present(schema, names, Migrations.read(schema.__schema__(:source)))
      if is_inserted, do: when_new, else: stored
    end
  end

  @spec required(module()) :: [atom()]
  defp required(embed) do
    key = for {name, _column, _type} <- [embed.__schema__(:autogenerate_id)], do: name
    has_changeset = function_exported?(embed, :changeset, 2)
    key ++ if has_changeset, do: AttrsFlow.follow(embed, :changeset, [:record, :attrs], embed).required, else: []
  end

  @spec embedded?(module()) :: boolean()
  defp embedded?(schema), do: schema.__schema__(:source) == nil

  @spec flatten([nested()]) :: [nested()]
  defp flatten(records), do: Enum.flat_map(records, &[&1 | flatten(&1.inner)])

  ## What the module has already

  @spec statements(Source.t()) :: [Macro.t()]
  defp statements(source) do
    source.tree |> Macro.postwalk(&with({:__block__, _, [literal]} <- &1, do: literal)) |> Source.statements()
  end

  @spec struct_types(Source.t()) :: [struct_type()]
  defp struct_types(source) do
    for {:@, _, [{:type, _, [{:"::", _, [{name, _, _}, type]}]}]} <- statements(source),
        {:%, _, [{:__aliases__, _, parts}, {:%{}, _, pairs}]} <- [type],
        do: {name, "#{List.last(parts)}", Keyword.keys(pairs)}
  end

  @spec typed?(nested(), module(), [struct_type()]) :: boolean()
  defp typed?(nested, parent, types) do
    {name, _} = List.last(nested.path)

    Enum.any?(types, fn {_, struct, fields} -> struct == short(parent) and name in fields end) and
      Enum.all?(nested.inner, &typed?(&1, nested.schema, types))
  end

  ## Elixir

  @spec type(nested()) :: String.t()
  defp type(nested) do
    entries = Enum.map(nested.present, &ResourceModule.row_entry/1) ++ Enum.map(nested.inner, &entry/1)
    source = "@type #{type_name(nested)} :: %#{inspect(nested.schema)}{#{Enum.join(entries, ", ")}}"
    IO.iodata_to_binary(Code.format_string!(source, line_length: 96))
  end

  @spec entry(nested()) :: String.t()
  defp entry(nested) do
    {{field, shape}, name} = {List.last(nested.path), type_name(nested)}
    ResourceModule.row_entry({field, Map.fetch!(%{many: "[#{name}]", one: name, optional: "#{name} | nil"}, shape)})
  end

  @spec type_name(nested()) :: String.t()
  defp type_name(nested), do: Enum.join(Keyword.keys(nested.path) ++ [:row], "_")

  ## TypeScript

  # A schema's name may be taken, by its own module or by another field. The type is then named after its path.
  @spec exports([nested()], module(), [reader()], String.t()) :: [String.t()]
  defp exports(records, owner, readers, client) do
    Enum.reduce(records, [], fn nested, lines ->
      by_path = short(owner) <> Enum.map_join(nested.path, &Macro.camelize("#{elem(&1, 0)}"))
      names = App.numbered([short(nested.schema), by_path])
      name = Enum.find(names, &(not (Enum.join([client | lines], "\n") =~ ~r/\b#{Regex.escape(&1)}\b/)))
      {record, _} = Enum.find(readers, fn {_, selection} -> selects?(selection, nested.path) end)
      lines ++ ["export type #{name} = #{Enum.reduce(nested.path, record, &access/2)};"]
    end)
  end

  @spec selects?(Selection.t() | nil, path()) :: boolean()
  defp selects?(_, []), do: true
  defp selects?(nil, _), do: false

  defp selects?(selection, [{name, _} | path]),
    do: Keyword.has_key?(selection, name) and selects?(selection[name], path)

  @spec access({atom(), shape()}, String.t()) :: String.t()
  defp access({name, :many}, record), do: ~s(#{record}["#{name}"][number])
  defp access({name, :one}, record), do: ~s(#{record}["#{name}"])
  defp access({name, :optional}, record), do: ~s(NonNullable<#{record}["#{name}"]>)

  @spec short(module()) :: String.t()
  defp short(module), do: List.last(Module.split(module))
end
