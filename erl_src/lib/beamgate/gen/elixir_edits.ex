defmodule Beamgate.Gen.ElixirEdits do
  @moduledoc false
  # Adds code to the text of an Elixir file (F-5601). The parser finds the place, and no line is removed. A function
  # returns `:unsure` unless it finds exactly one place.

  alias Beamgate.Gen.Source

  @type result :: {:ok, String.t()} | :unsure
  @typedoc "A key of a keyword list. `:only` stands for the key of a list with one entry."
  @type key :: atom()

  @doc "Tells whether `project/0` of a mix.exs has these nested keys. A call of a local function is followed."
  @spec project_key?(String.t(), [key(), ...]) :: boolean()
  def project_key?(text, keys), do: find_key(text, keys) == :found

  @doc "Adds a value to `project/0`, with those of the nested keys that are missing. The last one must be."
  @spec put_in_project(String.t(), [key(), ...], String.t()) :: result()
  def put_in_project(text, keys, value) do
    with {:missing, list, missing} <- find_key(text, keys),
         false <- :only in missing,
         new = add_entry(text, list, entry(missing, value)),
         true <- project_key?(new, keys) do
      {:ok, new}
    else
      _ -> :unsure
    end
  end

  @spec entry([key(), ...], String.t()) :: String.t()
  defp entry([key], value), do: "#{Macro.inspect_atom(:key, key)} #{value}"
  defp entry([key | inner], value), do: entry([key], "[#{entry(inner, value)}]")

  @spec find_key(String.t(), [key(), ...]) :: :found | {:missing, Macro.t(), [key(), ...]} | :unsure
  defp find_key(text, keys) do
    case Source.parse(text) do
      {:ok, tree} -> descend(tree, {:project, [], []}, keys)
      {:error, _} -> :unsure
    end
  end

  @spec descend(Macro.t(), Macro.t(), [key()]) :: :found | {:missing, Macro.t(), [key(), ...]} | :unsure
  defp descend(_, _, []), do: :found

  defp descend(tree, value, [key | inner] = keys) do
    with {:__block__, _, [pairs]} = list when is_list(pairs) <- returned(tree, value),
         true <- Enum.all?(pairs, &match?({{:__block__, _, [_]}, _}, &1)) do
      case for({{_, _, [name]}, value} <- pairs, key in [name, :only], do: value) do
        [] -> {:missing, list, keys}
        [value] -> descend(tree, value, inner)
        _ -> :unsure
      end
    else
      _ -> :unsure
    end
  end

  @spec returned(Macro.t(), Macro.t()) :: Macro.t()
  defp returned(tree, {name, _, []}) when is_atom(name) do
    with [{_, body}] <- Source.clauses(tree, name), do: List.last(Source.statements(body))
  end

  defp returned(_, value), do: value

  # Before the last entry, no other line needs a comma. That entry keeps the comments above it.
  @spec add_entry(String.t(), Macro.t(), String.t()) :: String.t()
  defp add_entry(text, {_, meta, [[]]}, entry), do: splice(text, meta[:line], meta[:column] + 1, 0, entry)

  defp add_entry(text, {_, _, [pairs]}, entry) do
    {{_, meta, _}, _} = List.last(pairs)
    margin = margin(text, meta[:line])

    if String.length(margin) + 1 == meta[:column] do
      above(text, meta[:line], indent(entry <> ",", margin))
    else
      splice(text, meta[:line], meta[:column], 0, entry <> ", ")
    end
  end

  @doc "Adds code to an endpoint, below `@session_options` and the sockets that follow it."
  @spec add_socket(String.t(), module(), String.t()) :: result()
  def add_socket(text, endpoint, code) do
    with {:ok, tree} <- Source.parse(text),
         [body] <- module_bodies(tree, endpoint),
         [options | rest] <- Enum.drop_while(Source.statements(body), &(not session_options?(&1))),
         false <- Enum.any?(rest, &session_options?/1) do
      below(text, List.last([options | Enum.filter(rest, &match?({:socket, _, _}, &1))]), "\n" <> code)
    else
      _ -> :unsure
    end
  end

  @doc "Adds code to an endpoint, above the plug of this name and its comments."
  @spec add_plug(String.t(), module(), String.t(), String.t()) :: result()
  def add_plug(text, endpoint, next, code) do
    with {:ok, tree} <- Source.parse(text),
         [body] <- module_bodies(tree, endpoint),
         [meta] <- for({:plug, meta, [plug | _]} <- Source.statements(body), Macro.to_string(plug) == next, do: meta) do
      {:ok, above(text, meta[:line], indent(code, margin(text, meta[:line])) <> "\n")}
    else
      _ -> :unsure
    end
  end

  @spec module_bodies(Macro.t(), module()) :: [Macro.t()]
  defp module_bodies(tree, module) do
    for {:defmodule, _, [name, [{_, body}]]} <- Source.statements(tree),
        Macro.to_string(name) == inspect(module),
        do: body
  end

  @spec session_options?(Macro.t()) :: boolean()
  defp session_options?(statement), do: match?({:@, _, [{:session_options, _, [_]}]}, statement)

  @doc "Adds code to a function, below the statement that calls `called` with this variable."
  @spec add_after_call(String.t(), atom(), {called :: atom(), variable :: atom()}, String.t()) :: result()
  def add_after_call(text, function, {called, variable}, code) do
    is_call = &match?({{:., _, [_, ^called]}, _, [{^variable, _, nil}]}, &1)

    with {:ok, tree} <- Source.parse(text),
         [{_, body}] <- Source.clauses(tree, function),
         [statement] <- Enum.filter(Source.statements(body), &Enum.any?(Macro.prewalker(&1), is_call)) do
      below(text, statement, code)
    else
      _ -> :unsure
    end
  end

  @doc "Adds a step to a function's pipeline, above the step `next`, and the step's definition below the function."
  @spec add_step(String.t(), atom(), atom(), String.t(), String.t()) :: result()
  def add_step(text, function, next, step, definition) do
    with {:ok, tree} <- Source.parse(text),
         [{meta, body}] <- Source.clauses(tree, function),
         [line] <- for({:|>, pipe, [_, {^next, _, _}]} <- Macro.prewalker(body), do: pipe[:line]),
         true <- line(text, line) =~ ~r/\A\s*\|> #{next}\b/,
         last when last != nil <- meta[:end][:line] do
      text = insert(text, last, indent("\n" <> definition, margin(text, last)))
      {:ok, insert(text, line - 1, indent(step, margin(text, line)))}
    else
      _ -> :unsure
    end
  end

  @doc "Names the ignored value in the clause `{:ok, {_, _ignored}} ->` of a `case` on this call, and adds code below."
  @spec use_ignored(String.t(), atom(), String.t(), String.t()) :: result()
  def use_ignored(text, called, name, code) do
    with {:ok, tree} <- Source.parse(text),
         [{ignored, meta, nil}] <- second_results(tree, called),
         "_" <> _ = old <- Atom.to_string(ignored),
         true <- line(text, meta[:line]) =~ ~r/\A[ -~]* ->\z/ do
      text = splice(text, meta[:line], meta[:column], String.length(old), name)
      {:ok, insert(text, meta[:line], indent(code, margin(text, meta[:line]) <> "  "))}
    else
      _ -> :unsure
    end
  end

  @spec second_results(Macro.t(), atom()) :: [Macro.t()]
  defp second_results(tree, called) do
    for {:case, _, [{{:., _, [_, ^called]}, _, _}, [{_, clauses}]]} <- Macro.prewalker(tree),
        {:->, _, [[{:__block__, _, [{{_, _, [:ok]}, {:__block__, _, [{_, second}]}}]}], _]} <- clauses,
        do: second
  end

  # The line keeps the comments above it.
  @spec above(String.t(), pos_integer(), String.t()) :: String.t()
  defp above(text, number, code) do
    comments = text |> lines() |> Enum.take(number - 1) |> Enum.reverse() |> Enum.take_while(&(&1 =~ ~r/\A\s*#/))
    insert(text, number - 1 - length(comments), code)
  end

  @spec below(String.t(), Macro.t(), String.t()) :: result()
  defp below(text, {_, meta, _}, code) do
    case meta[:end_of_expression][:line] do
      nil -> :unsure
      last -> {:ok, insert(text, last, indent(code, margin(text, meta[:line])))}
    end
  end

  @doc "Puts the margin before each line that is not empty, and drops the last line break."
  @spec indent(String.t(), String.t()) :: String.t()
  def indent(code, margin), do: String.replace(String.trim_trailing(code), ~r/^(?=.)/m, margin)

  @spec lines(String.t()) :: [String.t()]
  defp lines(text), do: String.split(text, "\n")

  @spec line(String.t(), pos_integer()) :: String.t()
  defp line(text, number), do: Enum.at(lines(text), number - 1)

  @spec margin(String.t(), pos_integer()) :: String.t()
  defp margin(text, number), do: hd(Regex.run(~r/\A[ \t]*/, line(text, number)))

  @spec insert(String.t(), non_neg_integer(), String.t()) :: String.t()
  defp insert(text, lines_above, code), do: text |> lines() |> List.insert_at(lines_above, code) |> Enum.join("\n")

  @spec splice(String.t(), pos_integer(), pos_integer(), non_neg_integer(), String.t()) :: String.t()
  defp splice(text, number, column, replaced, code) do
    {left, right} = String.split_at(line(text, number), column - 1)
    {_, right} = String.split_at(right, replaced)
    text |> lines() |> List.replace_at(number - 1, left <> code <> right) |> Enum.join("\n")
  end
end
