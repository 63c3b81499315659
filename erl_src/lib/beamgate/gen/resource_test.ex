defmodule Beamgate.Gen.ResourceTest do
  @moduledoc false
  # The source of the test of a module that exposes a schema (F-5607). It uses the fixtures of Phoenix's generators.

  alias Beamgate.Gen.{App, Context, Fields, Login, Parent, Resource, Source, Write}

  @doc "Returns the place of the test, which mirrors that of the module."
  @spec path(Resource.t()) :: Path.t()
  def path(resource),
    do: String.replace(Path.rootname(resource.target.path), ~r/(\A|\/)lib\//, "\\1test/", global: false) <> "_test.exs"

  @doc "Returns the source, which is not formatted."
  @spec source(Resource.t()) :: String.t()
  def source(resource) do
    support = App.test_support()
    template = Enum.find_value(support, "ExUnit.Case", &(inspect(&1.module) =~ ~r/\.DataCase\z/ && inspect(&1.module)))
    fixtures = fixtures(resource, support)

    """
    defmodule #{inspect(resource.target.module)}Test do
      use #{template}
      use Beamgate.Test

      #{if fixtures, do: with_users(resource, fixtures), else: guest(resource)}
      #{closed(resource)}
      #{if fixtures, do: as(resource.login)}
    end
    """
  end

  @doc "Says so if users may call, but the test has none."
  @spec gap(Resource.t()) :: String.t() | nil
  def gap(resource) do
    if resource.scoped and fixtures(resource, App.test_support()) == nil,
      do: "The test has only a guest. Add a case in which another #{resource.login.user} is refused."
  end

  # `scope` is the fixture that makes a user's scope, and `record` the code that makes a record for Ada.
  @typep fixtures :: %{imports: [module()], scope: atom(), record: String.t()}

  # Returns nil unless the test can make users and records, and read the records.
  @spec fixtures(Resource.t(), [Source.t()]) :: fixtures() | nil
  defp fixtures(%{login: login} = resource, support) do
    with true <- login.accounts != nil and Enum.all?([:list, :get], &Resource.open?(resource, &1)),
         scope = :"#{hd(resource.scope[:access_path])}_scope_fixture",
         %Source{} = scopes <- Enum.find(support, &(&1.module == resource.scope[:test_data_fixture])),
         true <- Source.defines?(scopes, scope),
         {modules, record} <- record_fixture(resource, resource.scope, support, []) do
      %{imports: Enum.sort(Enum.uniq([scopes.module | modules])), scope: scope, record: record}
    else
      _ -> nil
    end
  end

  # Returns the modules to import and the code that makes a record, or nil without a fixture. Phoenix's fixture of a
  # child makes no parent, so the code makes those too. `children` keeps schemas that require each other from a loop.
  @spec record_fixture(Resource.t() | Parent.t(), keyword(), [Source.t()], [module()]) :: {[module()], String.t()} | nil
  defp record_fixture(%{context: context, schema: schema}, scope, support, children) do
    with %Source{} = source <- fixture_source(context, support) do
      takes_attrs = source.text =~ "def #{context.one}_fixture(scope, attrs"

      parents =
        for parent <- required_parents(context, schema, scope),
            takes_attrs and parent.schema not in [schema | children],
            {modules, code} <- [record_fixture(parent, scope, support, [schema | children])],
            do: {modules, "#{parent.key}: #{code}.#{parent.id}"}

      {modules, keys} = Enum.unzip(parents)
      attrs = if keys != [], do: ", %{#{Enum.join(keys, ", ")}}"
      {[source.module | Enum.concat(modules)], "#{context.one}_fixture(ada#{attrs})"}
    end
  end

  @spec required_parents(Context.t(), module(), keyword()) :: [Parent.t()]
  defp required_parents(%{calls: %{create: _}} = context, schema, scope),
    do: Write.read(:create, context, schema, Fields.read!(schema, [scope[:schema_key]]), scope).parents

  defp required_parents(_context, _schema, _scope), do: []

  # Returns the module whose fixture makes a record from a scope alone.
  @spec fixture_source(Context.t(), [Source.t()]) :: Source.t() | nil
  defp fixture_source(context, support) do
    Enum.find(support, fn source ->
      needs_only_scope = source.text =~ ~r/def #{context.one}_fixture\(scope(\)|, \w+ \\\\)/
      needs_only_scope and Source.defines?(source, :"#{context.one}_fixture") and Source.names?(source, context.module)
    end)
  end

  @spec guest(Resource.t()) :: String.t()
  defp guest(resource) do
    open = Enum.filter(Resource.actions(resource), &Resource.open?(resource, &1))
    refusals(resource, open, "a guest is refused", "unauthenticated", "[]")
  end

  @spec closed(Resource.t()) :: String.t()
  defp closed(resource) do
    closed = Enum.reject(Resource.actions(resource), &Resource.open?(resource, &1))
    title = "nobody may call#{if resource.scoped, do: " " <> Enum.join(closed, " or ")}, until the module chooses who"
    refusals(resource, closed, title, "permission_denied", "user: 1, session: nil")
  end

  @spec refusals(Resource.t(), [Context.action()], String.t(), String.t(), String.t()) :: String.t()
  defp refusals(_resource, [], _title, _code, _caller), do: ""

  defp refusals(%{login: %{team: team}} = resource, actions, title, code, caller) do
    parents = for parent <- Resource.parents(resource), do: {parent.key, example(parent.type)}
    values = %{team: team && example(team.type), id: example(resource.fields.key_type), parents: parents, attrs: "%{}"}

    """
    test "#{title}" do
      #{Enum.map_join(actions, "\n", &refused(code, call(resource, &1, values, caller)))}
    end
    """
  end

  @spec example(String.t()) :: String.t()
  defp example("Ecto.UUID.t()"), do: ~s("00000000-0000-4000-8000-000000000001")
  defp example("String.t()"), do: ~s("1")
  defp example(_), do: "1"

  @spec with_users(Resource.t(), fixtures()) :: String.t()
  defp with_users(%{login: login, context: %{one: one, many: many}} = resource, fixtures) do
    call = &call(resource, &1, values(resource, "ada"), &2)
    by_id = Enum.filter([:get, :update, :delete], &Resource.open?(resource, &1))

    """
    #{Enum.map_join(fixtures.imports, "\n", &"import #{inspect(&1)}")}

    setup do
      ada = #{fixtures.scope}()
      record = #{fixtures.record}
      %{ada: ada, record: record, id: record.#{resource.fields.key}}
    end

    #{skip(login)}
    test "the owner reads #{if by_id != [:get], do: "and changes "}#{many}", %{ada: ada, id: id} do
      assert {:ok, [%{"#{resource.fields.key}" => ^id} = #{one}_json]} = #{call.(:list, "as(ada)")}
      assert {:ok, ^#{one}_json} = #{call.(:get, "as(ada)")}
      #{Enum.map_join(by_id -- [:get], "\n", &"assert {:ok, _} = #{call.(&1, "as(ada)")}")}
      #{if :delete in by_id, do: "assert {:ok, []} = #{call.(:list, "as(ada)")}"}
    end

    #{if :delete in by_id and Resource.open?(resource, :create), do: creation(resource, fixtures)}

    test "another #{login.user} and a guest do not", %{#{if login.team, do: "ada: ada, "}id: id} do
      bob = #{fixtures.scope}()
      #{if login.team, do: refused("not_found", call.(:list, "as(bob)")), else: "assert {:ok, []} = #{call.(:list, "as(bob)")}"}
      #{Enum.map_join(by_id, "\n", &refused("not_found", call.(&1, "as(bob)")))}
      #{refused("unauthenticated", call.(:get, "[]"))}
    end
    """
  end

  # This test needs `delete` too.
  @spec creation(Resource.t(), fixtures()) :: String.t()
  defp creation(%{context: context, fields: %{key: key}} = resource, fixtures) do
    %{fields: fields, parents: parents} = resource.writes[:create]
    create = &call(resource, :create, %{values(resource, &1) | attrs: "attrs"}, "as(#{&1})")
    keys = [resource.scope[:schema_key] | Enum.map(parents, & &1.key)]
    stored = ~s|#{inspect(context.module)}.#{context.calls.get.name}(ada, created["#{key}"])|
    stranger = "\n# The parent is Ada's.\nbob = #{fixtures.scope}()\n#{refused("not_found", create.("bob"))}"

    """
    #{skip(resource.login)}
    test "the owner creates #{context.many}", %{ada: ada, record: record, id: id} do
      # The new record takes the fixture's values, which may have to be unique.
      assert {:ok, _} = #{call(resource, :delete, values(resource, "ada"), "as(ada)")}
      #{if fields != [], do: "attrs = Map.take(record, #{inspect(Keyword.keys(fields), limit: :infinity)})"}
      assert {:ok, created} = #{create.("ada")}
      stored = #{stored}
      #{Enum.map_join(keys, "\n", &"assert stored.#{&1} == record.#{&1}")}
      #{if parents != [], do: stranger}
    end
    """
  end

  @spec skip(Login.t()) :: String.t() | nil
  defp skip(%{team: team}),
    do: team && ~s(@tag skip: "remove this tag once #{inspect(team.caller.module)} checks the membership")

  # `user:` alone gets its session from the first login.
  @spec as(Login.t()) :: String.t()
  defp as(login) do
    """
    defp as(scope) do
      caller = #{inspect(login.caller.module)}.log_in(to_string(scope.#{login.user}.#{login.id}))
      [user: caller.user_id, session: caller.session, roles: Map.get(caller, :roles, [])]
    end
    """
  end

  # This is the code for each argument that a call may have.
  @typep values :: %{team: String.t() | nil, id: String.t(), parents: keyword(String.t()), attrs: String.t()}

  # Returns the arguments that name Ada's record and its parents, in this user's team.
  @spec values(Resource.t(), String.t()) :: values()
  defp values(%{scope: scope} = resource, user) do
    team = resource.login.team && Enum.join([user | scope[:route_access_path] || scope[:access_path]], ".")
    parents = for %{key: key} <- Resource.parents(resource), do: {key, "record.#{key}"}
    %{team: team, id: "id", parents: parents, attrs: "%{}"}
  end

  @spec call(Resource.t(), Context.action(), values(), String.t()) :: String.t()
  defp call(resource, action, values, caller) do
    arguments = [
      values.team && {resource.login.team.argument, values.team},
      action in [:get, :update, :delete] && {:id, values.id},
      action == :create && values.parents,
      match?(%{fields: [_ | _]}, resource.writes[action]) && {:attrs, values.attrs}
    ]

    entries = for {name, code} <- List.flatten(arguments), do: "#{name}: #{code}"
    ~s[call(#{inspect(resource.name)}, "#{action}", %{#{Enum.join(entries, ", ")}}, #{caller})]
  end

  @spec refused(String.t(), String.t()) :: String.t()
  defp refused(code, call), do: ~s(assert {:error, %{code: "#{code}"}} = #{call})
end
