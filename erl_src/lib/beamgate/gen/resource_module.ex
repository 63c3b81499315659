defmodule Beamgate.Gen.ResourceModule do
  @moduledoc false
  # The source of the module that exposes a schema (F-5605).

  alias Beamgate.Gen.{Context, Login, Resource}

  # An alias with one of these names would hide a module that the generated code needs.
  @reserved ~w(Beamgate Date DateTime Decimal Ecto NaiveDateTime String Time)

  @typep names :: %{module() => String.t()}

  @doc "Returns the source, which is not formatted."
  @spec source(Resource.t()) :: String.t()
  def source(%{fields: fields} = resource) do
    names = names([resource.login.scope, resource.context.module, resource.schema])
    aliases = for {module, name} <- Enum.sort(names), name != inspect(module), do: "alias #{inspect(module)}\n"
    actions = Resource.actions(resource)

    """
    defmodule #{inspect(resource.target.module)} do
      @moduledoc "What clients may do with #{resource.context.many}."
      use Beamgate.Service,
        name: #{inspect(resource.name)},
        #{Login.scope_options(resource.login)}

      #{aliases}

      # Clients get only these fields, and may send only those of attrs.
      @fields #{inspect(fields.read, limit: :infinity)}
      #{attrs(fields.written)}
      @type id :: #{fields.key_type}

      #{unless resource.scoped, do: "# The context does not keep users apart. Check the scope in each function, then choose its allow:."}

      #{Enum.map_join(actions, "\n", &function(&1, resource, names))}
      #{subscription(resource, names)}
    end
    """
  end

  @spec names([module()]) :: names()
  defp names(modules) do
    shorts = for module <- modules, do: List.last(Module.split(module))
    hidden = @reserved ++ Enum.map(modules, &hd(Module.split(&1))) ++ (shorts -- Enum.uniq(shorts))

    Map.new(Enum.zip(modules, shorts), fn {module, short} ->
      {module, if(short in hidden, do: inspect(module), else: short)}
    end)
  end

  @spec attrs(keyword(String.t())) :: String.t()
  defp attrs([]), do: ""

  defp attrs(written) do
    "@type attrs :: %{\n#{Enum.map_join(written, ",\n", fn {name, type} -> "optional(#{inspect(name)}) => #{type} | nil" end)}\n}"
  end

  @spec function(Context.action(), Resource.t(), names()) :: String.t()
  defp function(action, resource, names) do
    record = "%#{names[resource.schema]}{}"
    changed = "{:ok, #{record}} | {:error, Ecto.Changeset.t()}"

    {parameters, result, arguments} =
      case action do
        :list -> {[], "[#{record}]", []}
        :get -> {["id"], record, ["id"]}
        :create -> {["attrs"], changed, ["attrs"]}
        :update -> {["id", "attrs"], changed, ["get(scope, id)", "attrs"]}
        :delete -> {["id"], changed, ["get(scope, id)"]}
      end

    body = call(action, resource, names, arguments)

    """
    @spec #{action}(#{Enum.join(["%#{names[resource.login.scope]}{}" | parameters], ", ")}) :: #{result}
    @expose #{options(action, resource, names)}
    def #{action}(#{Enum.join([if(body =~ "(scope", do: "scope", else: "_scope") | parameters], ", ")}), do: #{body}
    """
  end

  @spec call(Context.action(), Resource.t(), names(), [String.t()]) :: String.t()
  defp call(action, %{context: context}, names, arguments) do
    %{name: name, takes_scope: takes_scope} = context.calls[action]
    "#{names[context.module]}.#{name}(#{Enum.join(if(takes_scope, do: ["scope" | arguments], else: arguments), ", ")})"
  end

  @spec options(Context.action(), Resource.t(), names()) :: String.t()
  defp options(action, resource, names) do
    allow = if resource.scoped, do: ":any_authenticated", else: ":nobody"
    fields = if action == :delete, do: inspect([resource.fields.key]), else: "@fields"

    live =
      case action in [:list, :get] && resource.context.calls[:subscribe] do
        %{takes_scope: true, name: name} -> ", live: {#{names[resource.context.module]}, #{inspect(name)}}"
        %{takes_scope: false} -> ", live: {__MODULE__, :subscribe}"
        _ -> ""
      end

    "allow: #{allow}, fields: #{fields}#{live}"
  end

  @spec subscription(Resource.t(), names()) :: String.t()
  defp subscription(resource, names) do
    if match?(%{takes_scope: false}, resource.context.calls[:subscribe]) do
      """
      # The live list and get tell of every user's changes, so check the scope here too.
      @doc false
      def subscribe(_scope), do: #{call(:subscribe, resource, names, [])}
      """
    else
      ""
    end
  end
end
