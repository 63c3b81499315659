defmodule Beamgate.Gen.Migrations do
  @moduledoc false
  # Reads what the project's migrations say about a table's columns, since an Ecto schema does not tell (F-7303).
  # It parses the files, and so does not see SQL or names that are computed.

  alias Beamgate.Gen.Source

  @typedoc "One `add` or `modify`, or one column of `timestamps`."
  @type change :: {column :: atom(), type :: Macro.t(), options :: keyword(Macro.t())}

  @doc "Returns the changes of this table's columns, oldest first, under the names that they have today."
  @spec read(String.t()) :: [change()]
  def read(table) do
    tables =
      for root <- ["priv", "apps/*/priv"],
          file <- Path.wildcard("#{root}/*/migrations/**/*.exs"),
          {:ok, tree} <- [Source.quoted(file)],
          {command, _, [{:table, _, [name | _]} | arguments]} <- Macro.prewalker(without_rollback(tree)),
          reduce: %{} do
        tables -> migrate(tables, table_name(name), command, arguments)
      end

    Map.get(tables, table, [])
  end

  @spec migrate(tables, String.t(), Macro.t(), [Macro.t()]) :: tables when tables: %{String.t() => [change()]}
  defp migrate(tables, table, _create_or_alter, [[do: block]]) do
    changes = Enum.flat_map(Macro.prewalker(block), &changes/1)
    Map.update(tables, table, changes, &(&1 ++ changes))
  end

  defp migrate(tables, table, :rename, [[to: {:table, _, [new | _]}]]) do
    {changes, others} = Map.pop(tables, table, [])
    Map.put(others, table_name(new), changes)
  end

  defp migrate(tables, table, :rename, [old, [to: new]]) do
    rename = fn {column, type, options} -> {if(column == old, do: new, else: column), type, options} end
    Map.update(tables, table, [], &Enum.map(&1, rename))
  end

  defp migrate(tables, _table, _command, _arguments), do: tables

  # A column that is added again keeps nothing of the one that was removed.
  @spec changes(Macro.t()) :: [change()]
  defp changes({:add, _, [column, type | options]}),
    do: [{column, type, [null: true, default: nil, generated: nil] ++ literal(options)}]

  defp changes({verb, _, [column, type | options]}) when verb in [:add_if_not_exists, :modify],
    do: [{column, type, literal(options)}]

  defp changes({:timestamps, _, arguments}) when is_list(arguments) do
    options = literal(arguments)

    for usual <- [:inserted_at, :updated_at],
        column = Keyword.get(options, usual, usual),
        do: {column, options[:type], [null: false] ++ options}
  end

  defp changes(_), do: []

  @doc "Returns each table and column that this column has been made to refer to."
  @spec references([change()], atom()) :: [{String.t(), atom()}]
  def references(changes, column) do
    for {^column, {:references, _, [table | options]}, _} <- changes,
        uniq: true,
        do: {table_name(table), Keyword.get(literal(options), :column, :id)}
  end

  @doc "Tells whether the database refuses a row without a value in this column."
  @spec required?([change()], atom()) :: boolean()
  def required?(changes, column) do
    latest = latest_options(changes, column)
    latest[:null] == false and latest[:default] == nil and latest[:generated] == nil
  end

  @doc "Tells whether each stored row has a value in this column."
  @spec not_null?([change()], atom()) :: boolean()
  def not_null?(changes, column), do: latest_options(changes, column)[:null] == false

  @spec latest_options([change()], atom()) :: %{atom() => Macro.t()}
  defp latest_options(changes, column),
    do: for({^column, _, options} <- changes, option <- options, into: %{}, do: option)

  @spec without_rollback(Macro.t()) :: Macro.t()
  defp without_rollback(tree),
    do: Macro.prewalk(tree, &if(match?({:def, _, [{:down, _, _}, _]}, &1), do: nil, else: &1))

  @spec literal([Macro.t()]) :: keyword(Macro.t())
  defp literal(arguments), do: for({key, _} = option when is_atom(key) <- List.flatten(arguments), do: option)

  @spec table_name(Macro.t()) :: String.t()
  defp table_name(name) when is_atom(name) or is_binary(name), do: "#{name}"
  defp table_name(computed), do: Macro.to_string(computed)
end
