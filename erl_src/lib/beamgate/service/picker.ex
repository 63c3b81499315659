defmodule Beamgate.Service.Picker do
  @moduledoc false
  # Compiles the option `fields` into private functions, each of which selects from a record by one match (F-7600). The
  # maps that such a picker builds share their keys. Functions with the same `fields` share their pickers.

  alias Beamgate.Service.Runtime.Selection

  # The time to compile a match grows steeply with its width, and with 1,500 names the compiler runs out of
  # registers. Above this number of names, a picker leaves every record to the general selection.
  @names_max 200

  @doc "Returns the pickers of these selections, and of those inside them. `runtime` is the service's `Selection`."
  @spec definitions([Selection.t()], module()) :: [Macro.t()]
  def definitions(selections, runtime),
    do: selections |> Enum.flat_map(&with_inner/1) |> Enum.uniq() |> Enum.map(&definition(&1, runtime))

  @doc "Returns the code that captures the picker of a selection."
  @spec capture(Selection.t()) :: Macro.t()
  def capture(selection), do: quote(do: &(unquote(Macro.var(name(selection), nil)) / 2))

  @spec with_inner(Selection.t() | nil) :: [Selection.t()]
  defp with_inner(nil), do: []
  defp with_inner(selection) when length(selection) > @names_max, do: [selection]
  defp with_inner(selection), do: [selection | Enum.flat_map(Keyword.values(selection), &with_inner/1)]

  @spec name(Selection.t()) :: atom()
  defp name(selection),
    do: :"__fields_#{selection |> :erlang.term_to_binary() |> :erlang.md5() |> Base.encode16(case: :lower)}__"

  # Line 0 keeps a picker out of the project's test coverage.
  @spec definition(Selection.t(), module()) :: Macro.t()
  defp definition(selection, _) when length(selection) > @names_max,
    do: quote(line: 0, generated: true, do: defp(unquote(name(selection))(_, _), do: :unusual))

  defp definition(selection, runtime) do
    fields = Enum.zip(selection, Macro.generate_arguments(length(selection), __MODULE__))
    pattern = for {{field, _}, value} <- fields, do: {field, value}
    picked = for {{field, inner}, value} <- fields, do: {field, pick(value, inner, runtime)}

    quote line: 0, generated: true do
      defp unquote(name(selection))(%{unquote_splicing(pattern)}, as_text), do: %{unquote_splicing(picked)}
      defp unquote(name(selection))(_, _), do: :unusual
    end
  end

  @spec pick(Macro.t(), Selection.t() | nil, module()) :: Macro.t()
  defp pick(value, nil, runtime), do: quote(do: unquote(runtime).whole(unquote(value), as_text))

  defp pick(value, inner, runtime),
    do: quote(do: unquote(runtime).pick(unquote(value), unquote(capture(inner)), as_text))
end
