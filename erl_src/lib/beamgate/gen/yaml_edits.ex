defmodule Beamgate.Gen.YamlEdits do
  @moduledoc false
  # Adds entries to the text of the gateway's file (F-5601). It knows the forms that the installer writes, and returns
  # `:unsure` for others.

  alias Beamgate.Gen.ElixirEdits

  @channel ~r/^ +channels: \[\{topic: "api:\*"(?:, functions: \[(?<list>[^\]\n]*)\])?\}\](?= *(#.*)?$)/m

  @doc "Appends an entry, which starts with its dash, to a list at the top level. A missing list is created."
  @spec append(String.t(), String.t(), String.t()) :: ElixirEdits.result()
  def append(text, key, entry) do
    text = if String.ends_with?(text, "\n"), do: text, else: text <> "\n"

    case Regex.scan(~r/^#{key}: *(?:#.*)?\n(?:(?:(?: *#.*| *)\n)*(?: +[^#\s]|-(?=\s)).*\n)*/m, text) do
      [[list]] ->
        with {:ok, margin} <- margin(list),
             do: {:ok, replace(text, list, list <> ElixirEdits.indent(entry, margin) <> "\n")}

      [] ->
        is_block_map = text =~ ~r/^\w+:/m and not (text =~ ~r/^(["']?#{key}["']? *:|\.\.\.)/m)
        if is_block_map, do: {:ok, "#{text}#{key}:\n#{ElixirEdits.indent(entry, "  ")}\n"}, else: :unsure

      _ ->
        :unsure
    end
  end

  # The first line below the key shows the list's form. After a flow list or a lone dash, other dashes would mislead.
  @spec margin(String.t()) :: {:ok, String.t()} | :unsure
  defp margin(list) do
    case Regex.run(~r/\n( *)([^#\s].?)/, list, capture: :all_but_first) do
      nil -> {:ok, "  "}
      [margin, "- "] -> {:ok, margin}
      _ -> :unsure
    end
  end

  @doc "Tells whether the file has this key with this value, outside of comments."
  @spec has?(String.t(), String.t(), String.t()) :: boolean()
  def has?(text, key, value), do: text =~ ~r/^[^#\n]*\b#{key}: *["']?#{Regex.escape(value)}["']? *([,}#]|$)/m

  @doc "Returns the names of the services."
  @spec services(String.t()) :: [String.t()]
  def services(text) do
    list = List.first(Regex.run(~r/^services:.*\n(?:(?:[ #-].*)?(?:\n|\z))*/m, text) || [""])
    for [_, name] <- Regex.scan(~r/^[^#\n]*\bservice: *["']?([\w.-]+)/m, list), uniq: true, do: name
  end

  @doc "Returns the text of the entry of `sockets` with this path, or nil."
  @spec socket(String.t(), String.t()) :: String.t() | nil
  def socket(text, path) do
    with [entry, _] <- Regex.run(~r/^( *)- path: ["']?#{Regex.escape(path)}["']?(?: .*)?\n(?:\1 .*(?:\n|\z))*/m, text),
         do: entry
  end

  @doc "Adds patterns to the functions of a socket's only channel. A channel without a list gets one."
  @spec allow(String.t(), String.t(), [String.t()]) :: ElixirEdits.result()
  def allow(text, path, patterns) do
    with entry when entry != nil <- socket(text, path),
         [channel | _] <- Regex.run(@channel, entry) do
      %{"list" => old} = Regex.named_captures(@channel, entry)
      list = Enum.join(Enum.reject([String.trim(old) | Enum.map(patterns, &inspect/1)], &(&1 == "")), ", ")
      [start, _] = String.split(channel, ~s("api:*"), parts: 2)
      {:ok, replace(text, entry, replace(entry, channel, ~s(#{start}"api:*", functions: [#{list}]}])))}
    else
      nil -> :unsure
    end
  end

  # A part is found at the start of a line only, since a comment may repeat it.
  @spec replace(String.t(), String.t(), String.t()) :: String.t()
  defp replace(text, old, new) do
    "\n" <> replaced = String.replace("\n" <> text, "\n" <> old, "\n" <> new, global: false)
    replaced
  end
end
