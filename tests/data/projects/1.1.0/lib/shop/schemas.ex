# What the generator asks of Ecto's schemas.
defmodule Shop.Schema do
  defmacro __using__(options) do
    quote bind_quoted: [source: options[:source], types: options[:fields], options: options] do
      [redacted, virtual, unloaded] = for key <- [:redact, :virtual, :unloaded], do: options[key] || []
      @types [id: :id] ++ types
      defstruct Keyword.keys(@types) ++ virtual

      def __schema__(:source), do: unquote(source)
      def __schema__(:primary_key), do: [:id]
      def __schema__(:fields), do: Keyword.keys(@types)
      def __schema__(:query_fields), do: Keyword.keys(@types) -- unquote(unloaded)
      def __schema__(:virtual_fields), do: unquote(virtual)
      def __schema__(:redact_fields), do: unquote(redacted)

      # The other schemas are those of an Ecto before 3.12, which has no `writable`.
      if never = options[:never_writable] do
        def __schema__(:insertable_fields), do: {Keyword.keys(@types) -- unquote(never), unquote(never)}
      end

      def __schema__(list) when list in [:autogenerate_fields, :associations], do: []
      def __schema__(:type, field), do: @types[field]
    end
  end
end

defmodule Ecto.NoResultsError do
  defexception message: "no results", plug_status: 404
end

defmodule Shop.Notes.Note do
  use Shop.Schema,
    source: "notes",
    redact: [:pin],
    fields: [
      title: :string,
      state: {:parameterized, {Ecto.Enum, %{mappings: [draft: "draft", done: "done"]}}},
      pin: :string,
      photo: :binary,
      folder_id: :id,
      user_id: :id,
      inserted_at: :utc_datetime
    ]
end

# Its context takes the scope, but the records have no owner.
defmodule Shop.Notes.Label do
  use Shop.Schema, source: "labels", fields: [name: :string]
end

defmodule Shop.Notes.Board do
  use Shop.Schema, source: "boards", fields: [org_id: :id]
end
