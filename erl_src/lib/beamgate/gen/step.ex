defmodule Beamgate.Gen.Step do
  @moduledoc false
  # One change of a file that the user owns. It is made, or printed for the user to make (F-5601).

  alias Beamgate.Gen.{ElixirEdits, Source}

  @enforce_keys [:path, :place, :code]
  defstruct [:done?, :edit | @enforce_keys]

  @typedoc """
  `place` continues the words "Add to PATH, ". `edit` gets the file's text, and `done?` the text without its comment
  lines. A step without `done?` is known to be missing. A step without `edit` is printed.
  """
  @type t :: %__MODULE__{
          path: Path.t(),
          place: String.t(),
          code: String.t(),
          done?: (String.t() -> boolean()) | nil,
          edit: (String.t() -> ElixirEdits.result()) | nil
        }

  @doc "Makes the steps that are not done, or with `:print` none. Returns those that are left to the user."
  @spec take([t()], :edit | :print) :: [t()]
  def take(steps, mode) do
    outcomes = for step <- steps, do: {take_one(step, mode), step}
    edited = for {:made, step} <- outcomes, uniq: true, do: step.path
    for path <- edited, do: Mix.shell().info([:green, "* injecting ", :reset, path])
    for {:left, step} <- outcomes, do: step
  end

  @spec take_one(t(), :edit | :print) :: :done | :made | :left
  defp take_one(step, mode) do
    case File.read(step.path) do
      {:ok, stored} ->
        cond do
          step.done? && step.done?.(without_comments(unix_text(stored))) -> :done
          mode == :edit and step.edit != nil -> edit(step, stored)
          true -> :left
        end

      {:error, _} ->
        :left
    end
  end

  @spec edit(t(), String.t()) :: :made | :left
  defp edit(step, stored) do
    old = unix_text(stored)

    with {:ok, new} <- step.edit.(old),
         {:ok, new} <- tidy(step.path, old, new),
         :ok <- replace(step.path, stored, if(old == stored, do: new, else: String.replace(new, "\n", "\r\n"))) do
      :made
    else
      _ -> :left
    end
  end

  # The file is not emptied first, so its old text still fits on a full disk. A rename would lose its owner and links.
  @spec replace(Path.t(), String.t(), String.t()) :: :ok | {:error, term()}
  defp replace(path, old, new) do
    with {:error, _} = error <- overwrite(path, new) do
      overwrite(path, old)
      error
    end
  end

  @spec overwrite(Path.t(), String.t()) :: :ok | {:error, term()}
  defp overwrite(path, text) do
    write = fn file -> with :ok <- :file.write(file, text), do: :file.truncate(file) end
    with {:ok, result} <- File.open(path, [:read, :write, :raw], write), do: result
  end

  @spec without_comments(String.t()) :: String.t()
  defp without_comments(text), do: String.replace(text, ~r/^[ \t]*#(?!\{).*/m, "")

  # A file with both kinds of line breaks keeps each.
  @spec unix_text(String.t()) :: String.t()
  defp unix_text(stored), do: if(stored =~ ~r/(?<!\r)\n/, do: stored, else: String.replace(stored, "\r\n", "\n"))

  # The formatter would change other lines of a file that was not formatted.
  @spec tidy(Path.t(), String.t(), String.t()) :: {:ok, String.t()} | {:error, term()}
  defp tidy(path, old, new) do
    if elixir?(path) do
      with {:ok, _} <- Source.parse(new), do: {:ok, if(format(path, old) == old, do: format(path, new), else: new)}
    else
      {:ok, new}
    end
  end

  @doc "Writes a new file, in the project's format. An existing one is kept."
  @spec create(Path.t(), String.t()) :: term()
  def create(path, text) do
    cond do
      File.exists?(path) -> Mix.shell().info([:yellow, "* keeping ", :reset, path, ", which already exists"])
      elixir?(path) -> Mix.Generator.create_file(path, format(path, text))
      true -> Mix.Generator.create_file(path, text)
    end
  rescue
    error in File.Error ->
      # The next run would keep the part that was written.
      File.rm(path)
      reraise error, __STACKTRACE__
  end

  @spec elixir?(Path.t()) :: boolean()
  defp elixir?(path), do: Path.extname(path) in [".ex", ".exs"]

  # The project's formatter fails if it names a dependency or a plugin that this environment lacks.
  @spec format(Path.t(), String.t()) :: String.t()
  defp format(path, text) do
    {formatter, _} = Mix.Tasks.Format.formatter_for_file(path)
    formatter.(text)
  rescue
    _ -> IO.iodata_to_binary([Code.format_string!(text, locals_without_parens: [plug: :*, socket: :*]), "\n"])
  end

  @doc "Prints each step as a paragraph, followed by indented code."
  @spec print([t()]) :: :ok
  def print(steps) do
    Enum.each(steps, &Mix.shell().info("\nAdd to #{&1.path}, #{&1.place}:\n\n#{ElixirEdits.indent(&1.code, "    ")}"))
  end
end
