# What the generator asks of Ecto's schemas.
defmodule Shop.Schema do
  defmacro __using__(options) do
    quote bind_quoted: [source: options[:source], types: options[:fields], options: options] do
      [redacted, virtual, unloaded] = for key <- [:redact, :virtual, :unloaded], do: options[key] || []
      @types [id: :id] ++ types
      @parents options[:belongs_to] || []
      not_loaded = for {name, _} <- @parents, do: {name, %{__struct__: Ecto.Association.NotLoaded, __field__: name}}
      defstruct not_loaded ++ for(name <- Keyword.keys(@types) ++ virtual, do: {name, options[:defaults][name]})

      def __schema__(:source), do: unquote(source)
      def __schema__(:primary_key), do: [:id]
      def __schema__(:fields), do: Keyword.keys(@types)
      def __schema__(:query_fields), do: Keyword.keys(@types) -- unquote(unloaded)
      def __schema__(:virtual_fields), do: unquote(virtual)
      def __schema__(:redact_fields), do: unquote(redacted)

      # The other schemas are those of an Ecto before 3.12, which has no `writable`.
      if options[:never_writable] || options[:never_updated] do
        never = options[:never_writable] || []
        fixed = never ++ (options[:never_updated] || [])
        def __schema__(:insertable_fields), do: {Keyword.keys(@types) -- unquote(never), unquote(never)}
        def __schema__(:updatable_fields), do: {Keyword.keys(@types) -- unquote(fixed), unquote(fixed)}
      end

      def __schema__(:autogenerate_fields), do: []
      def __schema__(:embeds), do: for({name, {:parameterized, {Ecto.Embedded, _}}} <- @types, do: name)
      def __schema__(:associations), do: Keyword.keys(@parents)
      def __schema__(:type, field), do: @types[field]
      def __schema__(:field_source, field), do: unquote(options[:columns] || [])[field] || field

      for {name, {parent, key}} <- @parents do
        association = %{relationship: :parent, field: name, owner_key: key, related: parent, related_key: :id}
        def __schema__(:association, unquote(name)), do: unquote(Macro.escape(association))
      end
    end
  end
end

defmodule Ecto.NoResultsError do
  defexception message: "no results", plug_status: 404

  def exception(options), do: %__MODULE__{message: "no #{inspect(Keyword.fetch!(options, :queryable))}"}
end

defmodule Shop.Notes.Note do
  use Shop.Schema,
    source: "notes",
    redact: [:pin],
    defaults: [state: :draft],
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

# As from Phoenix's generator, only the migration says what `note_id` refers to.
defmodule Shop.Notes.Remark do
  use Shop.Schema,
    source: "remarks",
    fields: [
      body: :string,
      kind: {:parameterized, {Ecto.Enum, %{mappings: [question: "question", answer: "answer"]}}},
      verified: :boolean,
      note_id: :id,
      user_id: :id
    ]
end

# Its context takes the scope, but the records have no owner.
defmodule Shop.Notes.Label do
  use Shop.Schema, source: "labels", fields: [name: :string]
end

# The records have an owner, but one function ignores it.
defmodule Shop.Notes.Draft do
  use Shop.Schema, source: "drafts", fields: [user_id: :id]
end

defmodule Shop.Notes.Board do
  use Shop.Schema, source: "boards", fields: [org_id: :id]
end

defmodule Shop.Notes.Task do
  use Shop.Schema, source: "tasks", fields: [name: :string]
end

# It has each kind of secret but a redacted field.
defmodule Shop.Notes.Hook do
  @derive {Inspect, except: [:code]}
  use Shop.Schema,
    source: "hooks",
    virtual: [:password],
    unloaded: [:signature],
    fields: [
      url: :string,
      used_tokens: :integer,
      code: :string,
      signature: :string,
      provider_token: :string,
      client_secret: :string,
      password_hash: :string,
      hashed_pin: :string
    ]
end

# Only their names tell the secrets from the first four fields.
defmodule Shop.Notes.Vault do
  @names ~w(keywords monkey basalt hashtag signing_key access_key apikey otp_seed salt pin_salt passphrase passcode
            credentials recovery_codes backup_codes encrypted_ssn hash
            password privatekey signing_keys totp pin_digest crypted_password token_attempt)a
  use Shop.Schema, source: "vaults", fields: Enum.map(@names, &{&1, :string})
end

defmodule Shop.Notes.Order do
  use Shop.Schema, source: "orders", never_writable: [:total], fields: [amount: :integer, total: :integer]
end
