defmodule Beamgate.Gen.Resource do
  @moduledoc false
  # A schema that `mix beamgate.gen.api` exposes, with the names of its new module and service (F-5605).

  alias Beamgate.Gen.{App, Context, Fields, Installer, Login, Source, YamlEdits}

  @actions [:list, :get, :create, :update, :delete]

  @enforce_keys [:schema, :context, :fields, :scope, :scoped, :login, :target, :name]
  defstruct @enforce_keys

  @typedoc "`scope` is an entry of the application's `:scopes`. Unless it is `scoped`, nobody may call."
  @type t :: %__MODULE__{
          schema: module(),
          context: Context.t(),
          fields: Fields.t(),
          scope: keyword() | nil,
          scoped: boolean(),
          login: Login.t(),
          target: App.target(),
          name: String.t()
        }

  @doc "Reads a compiled schema and its context. `scope_name` is what `--scope` has named."
  @spec read!(App.t(), module(), String.t() | nil) :: t()
  def read!(app, schema, scope_name) do
    scopes = Keyword.values(app.scopes)
    context = Context.find!(schema, Enum.map(scopes, & &1[:module]))
    scope = scope!(app, context, schema, scope_name)
    login = Login.read(app, scope)
    {target, name} = names(app, login, schema, context)

    %__MODULE__{
      schema: schema,
      context: context,
      fields: Fields.read!(schema, Enum.map(scopes, & &1[:schema_key]) -- schema.__schema__(:primary_key)),
      scope: scope,
      scoped: scope != nil and Context.scoped?(context, schema, scope),
      login: login,
      target: target,
      name: name
    }
  end

  @spec scope!(App.t(), Context.t(), module(), String.t() | nil) :: keyword() | nil
  defp scope!(app, context, schema, nil) do
    case Enum.filter(app.scopes, fn {_, scope} -> Context.scoped?(context, schema, scope) end) do
      [] -> Login.scope!(app, nil)
      [{_, scope}] -> scope
      several -> Mix.raise("Name the scope of #{inspect(schema)} by --scope: #{Enum.join(Keyword.keys(several), ", ")}")
    end
  end

  defp scope!(app, _, _, name), do: Login.scope!(app, name)

  @spec names(App.t(), Login.t(), module(), Context.t()) :: {App.target(), String.t()}
  defp names(app, login, schema, context) do
    [one, owner] = for module <- [schema, context.module], do: List.last(Module.split(module))
    services = Installer.existing(app)

    is_ours = fn source ->
      inspect(source.module) =~ ~r/#{one}API\d*\z/ and Source.names?(source, schema) and
        Source.names?(source, (login.team || login).caller.module)
    end

    with %{module: module} = source <- Enum.find(app.sources, is_ours),
         %{name: name} <- Enum.find(services, &(&1.module == module)) do
      {Map.take(source, [:module, :path]), name}
    else
      nil ->
        listed = if File.exists?(app.file), do: YamlEdits.services(File.read!(app.file)), else: []
        taken = listed ++ Enum.map(services, & &1.name)
        name = Enum.find(App.numbered([context.many, "#{Macro.underscore(owner)}_#{context.many}"]), &(&1 not in taken))
        {App.free_target(app, app.web, Path.join(App.web_folder(app), "api"), ["#{one}API", "#{owner}#{one}API"]), name}
    end
  end

  @doc "Returns the actions that the module has."
  @spec actions(t()) :: [Context.action()]
  def actions(%{context: %{calls: calls}, fields: fields}) do
    needs_record = if is_map_key(calls, :get), do: [], else: [:update, :delete]
    needs_attrs = if fields.written == [], do: [:create, :update], else: []
    Enum.filter(@actions, &(is_map_key(calls, &1) and &1 not in (needs_record ++ needs_attrs)))
  end

  @doc "Tells whether `list` and `get` are live."
  @spec live?(t()) :: boolean()
  def live?(resource), do: is_map_key(resource.context.calls, :subscribe)

  @doc "Says what clients may do, and what is left out."
  @spec summary(t()) :: String.t()
  def summary(%{context: context, fields: fields} = resource) do
    missing = @actions -- actions(resource)
    unsure = Enum.join(unsure_calls(resource), ", ")

    lines = [
      "#{resource.target.path} offers #{Enum.map_join(actions(resource), ", ", &"#{resource.name}/#{&1}")}.",
      "Clients read: #{Enum.join(fields.read, ", ")}.",
      fields.written != [] && "Clients write: #{Enum.join(Keyword.keys(fields.written), ", ")}.",
      fields.notes,
      fields.owners != [] && "Not offered, since a scope's key: #{Enum.join(fields.owners, ", ")}.",
      missing != [] && "Left out, for lack of a context function or a writable field: #{Enum.join(missing, ", ")}.",
      !live?(resource) && "Nothing is live, since #{inspect(context.module)} has no subscribe_#{context.many}.",
      unsure != "" && "Check the first argument of these, which get a %#{inspect(resource.login.scope)}{}: #{unsure}.",
      !resource.scoped && "Nobody may call yet, since the context has no scope for #{context.many}. Choose each allow:."
    ]

    "\n" <> (lines |> List.flatten() |> Enum.filter(& &1) |> Enum.join("\n  "))
  end

  # These functions get the scope, but their heads do not ask for its struct (F-5653).
  @spec unsure_calls(t()) :: [atom()]
  defp unsure_calls(%{context: context, login: login} = resource) do
    for action <- actions(resource) ++ [:subscribe],
        %{takes_scope: true} = call <- [context.calls[action]],
        call.struct != login.scope,
        do: call.name
  end
end
