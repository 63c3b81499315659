defmodule Beamgate.Gen.YamlEdits do
  @moduledoc false
  # Edits the text of the gateway's file, so that its comments and layout stay (F-7350). Patterns only propose an edit.
  # The gateway's own parser then reads the result, which must differ by exactly the intended change.

  alias Beamgate.Gen.ElixirEdits
  alias Beamgate.Test.ConfigFile

  @typedoc "A channel's place in the file: the index of its socket, and its own index there."
  @type place :: {non_neg_integer(), non_neg_integer()}
  @typep proposal :: {Regex.t(), insertion :: ([String.t()] -> String.t())}

  @doc "Returns what the gateway reads in this text, or `:unsure` if it cannot read it or cannot run here."
  @spec parse(String.t()) :: {:ok, map()} | :unsure
  def parse(text) do
    folder = Path.join(System.tmp_dir!(), "beamgate-edit-#{System.pid()}-#{System.os_time()}")
    path = Path.join(folder, "beamgate.yml")
    File.mkdir!(folder)

    try do
      # The text may contain secrets.
      File.chmod!(folder, 0o700)
      File.write!(path, text)
      with {:error, _} <- ConfigFile.whole(path), do: :unsure
    after
      File.rm_rf!(folder)
    end
  end

  @doc "Returns the names of the services, or none if the text cannot be read."
  @spec services(String.t()) :: [String.t()]
  def services(text) do
    case parse(text) do
      {:ok, content} -> ConfigFile.service_names(content)
      :unsure -> []
    end
  end

  @doc "Appends an entry, which starts with its dash, to a list at the top level. A missing list is created."
  @spec append(String.t(), String.t(), String.t()) :: ElixirEdits.result()
  def append(text, key, entry) do
    list = ~r/^#{key}:.*\n(?:(?:[ \t\r]*(?:#.*)?\n)*(?: +[^#\s]|-(?=\s)).*\n)*/m
    new_list = "#{key}:\n#{ElixirEdits.indent(entry, "  ")}\n"

    with {:ok, content} <- parse(text), {:ok, %{^key => added}} <- parse(new_list) do
      wanted = Map.put(content, key, List.wrap(content[key]) ++ added)

      proposal =
        if is_map_key(content, key),
          do: {list, fn [found] -> ElixirEdits.indent(entry, margin(found)) <> "\n" end},
          else: {~r/\z/, fn _ -> new_list end}

      text |> String.replace(~r/(?<!\n)\z/, "\n") |> choose([proposal], wanted)
    end
  end

  @spec margin(String.t()) :: String.t()
  defp margin(list), do: hd(Regex.run(~r/^ *(?=- )/m, list) || ["  "])

  @doc "Adds patterns to the functions of a channel. A channel without a list gets one."
  @spec allow(String.t(), place(), [String.t(), ...]) :: ElixirEdits.result()
  def allow(text, {socket, channel}, patterns) do
    with {:ok, content} <- parse(text) do
      keys = ["sockets", Access.at(socket), "channels", Access.at(channel)]
      has_list = is_map_key(get_in(content, keys), "functions")
      wanted = update_in(content, keys ++ ["functions"], &(List.wrap(&1) ++ patterns))
      items = Enum.map(patterns, &inspect/1)
      choose(text, if(has_list, do: longer_lists(items), else: new_lists(items)), wanted)
    end
  end

  # These insert after a pattern, in a list with brackets or in one with dashes.
  @spec longer_lists([String.t()]) :: [proposal()]
  defp longer_lists(items) do
    [
      {~r/\/[^\s,\]]+(?=(?:[\s,]|#.*)*+\])/, fn _ -> Enum.map_join(items, &", #{&1}") end},
      {~r/^( *- )\S*\/[^\r\n]*/m, fn [_, dash] -> Enum.map_join(items, &"\n#{dash}#{&1}") end}
    ]
  end

  # These insert after a topic, in a channel with braces or in one with a line for each key.
  @spec new_lists([String.t()]) :: [proposal()]
  defp new_lists(items) do
    list = "functions: [#{Enum.join(items, ", ")}]"

    [
      {~r/\btopic: +(?:"[^"]*"|'[^']*'|[^\s,}]+)/, fn _ -> ", #{list}" end},
      {~r/^([ -]*)topic:[^\r\n]*/m, fn [_, margin] -> "\n#{String.replace(margin, "-", " ")}#{list}" end}
    ]
  end

  # Tries each proposal's insertion after each match of its pattern, until the text has the wanted content.
  @spec choose(String.t(), [proposal()], map()) :: ElixirEdits.result()
  defp choose(text, proposals, wanted) do
    candidates =
      for {pattern, insertion} <- proposals, [{start, size} | _] = parts <- Regex.scan(pattern, text, return: :index) do
        {before, rest} = :erlang.split_binary(text, start + size)
        before <> insertion.(Enum.map(parts, &:binary.part(text, &1))) <> rest
      end

    if new = Enum.find(candidates, &(parse(&1) == {:ok, wanted})), do: {:ok, new}, else: :unsure
  end
end
