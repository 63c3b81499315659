defmodule Beamgate.Gen.Source do
  @moduledoc false
  # A module of the user's project, as its file has it. The installer reads sources, since it must edit them, and so
  # needs no compiled project.

  @enforce_keys [:module, :path, :text, :tree]
  defstruct @enforce_keys

  @typedoc "`text` is the whole file, and `tree` the module's body."
  @type t :: %__MODULE__{module: module(), path: Path.t(), text: String.t(), tree: Macro.t()}

  @doc "Returns the outermost modules of the files in these folders. A file that does not parse has none."
  @spec all([Path.t()]) :: [t()]
  def all(folders) do
    for folder <- folders,
        path <- Path.wildcard(Path.join(folder, "**/*.ex")),
        {:ok, text} <- [File.read(path)],
        {:ok, tree} <- [parse(text)],
        {:defmodule, _, [{:__aliases__, _, name}, [{_, body}]]} <- statements(tree),
        Enum.all?(name, &is_atom/1),
        do: %__MODULE__{module: Module.concat(name), path: path, text: text, tree: body}
  end

  @doc "Parses a file. Each literal becomes `{:__block__, meta, [literal]}`, so that it has a line and a column too."
  @spec parse(String.t()) :: {:ok, Macro.t()} | {:error, term()}
  def parse(text), do: parse(text, columns: true, token_metadata: true, literal_encoder: &{:ok, {:__block__, &2, [&1]}})

  @doc "Reads a file as ordinary quoted code, whose literals are not wrapped."
  @spec quoted(Path.t()) :: {:ok, Macro.t()} | {:error, term()}
  def quoted(path), do: with({:ok, text} <- File.read(path), do: parse(text, []))

  @spec parse(String.t(), keyword()) :: {:ok, Macro.t()} | {:error, term()}
  defp parse(text, options) do
    quiet = if Version.match?(System.version(), ">= 1.16.0"), do: [emit_warnings: false], else: [warnings: false]
    if String.valid?(text), do: Code.string_to_quoted(text, quiet ++ options), else: {:error, :not_utf8}
  end

  @doc "Returns the expressions of a body."
  @spec statements(Macro.t()) :: [Macro.t()]
  def statements({:__block__, _, [_, _ | _] = all}), do: all
  def statements(one), do: [one]

  @doc "Returns the clauses of the functions with this name, each with its metadata and its body."
  @spec clauses(Macro.t(), atom()) :: [{keyword(), Macro.t()}]
  def clauses(tree, name) do
    for {kind, meta, [head, [{_, body} | _]]} when kind in [:def, :defp] <- Macro.prewalker(tree),
        function_name(head) == name,
        do: {meta, body}
  end

  @spec function_name(Macro.t()) :: term()
  defp function_name({:when, _, [head | _]}), do: function_name(head)
  defp function_name({name, _, _}), do: name
  defp function_name(_), do: nil

  @doc "Tells whether the module has a function with this name."
  @spec defines?(t(), atom()) :: boolean()
  def defines?(source, name), do: source.text =~ "#{name}" and clauses(source.tree, name) != []

  @doc "Tells whether the module has a `use` of a module whose name ends with these parts."
  @spec uses?(t(), [atom()]) :: boolean()
  def uses?(source, ending) do
    Enum.any?(statements(source.tree), fn
      {:use, _, [{:__aliases__, _, name} | _]} -> Enum.take(name, -length(ending)) == ending
      _ -> false
    end)
  end

  @doc "Tells whether the module's file has the whole name of the other module."
  @spec names?(t(), module()) :: boolean()
  def names?(source, module), do: source.text =~ ~r/\b#{Regex.escape(inspect(module))}\b/

  @doc "Returns the path and the module of each `socket` of an endpoint. An alias is not expanded."
  @spec sockets(t()) :: [{String.t(), module()}]
  def sockets(endpoint) do
    for {:socket, _, [{:__block__, _, [path]}, {:__aliases__, _, name} | _]} <- Macro.prewalker(endpoint.tree),
        do: {path, Module.concat(Enum.filter(name, &is_atom/1))}
  end
end
