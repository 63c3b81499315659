defmodule Beamgate.Gen.ResourceTest do
  @moduledoc false
  # The source of the test of a module that exposes a schema (F-5607). It uses the fixtures of Phoenix's generators.

  alias Beamgate.Gen.{App, Login, Resource, Source}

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

      #{if fixtures, do: with_users(resource, fixtures), else: refusals(resource)}
    end
    """
  end

  @doc "Says so if users may call, but the test has none."
  @spec gap(Resource.t()) :: String.t()
  def gap(resource) do
    if resource.scoped and fixtures(resource, App.test_support()) == nil,
      do: "\n  The test has only a guest. Add a case in which another #{resource.login.user} is refused.",
      else: ""
  end

  @typep fixtures :: %{imports: [module()], scope: atom(), record: atom()}

  # Returns nil unless the test can make users and records, and call each function.
  @spec fixtures(Resource.t(), [Source.t()]) :: fixtures() | nil
  defp fixtures(%{login: login} = resource, support) do
    with true <- resource.scoped and login.accounts != nil and length(Resource.actions(resource)) == 5,
         [scope, record] = [:"#{hd(resource.scope[:access_path])}_scope_fixture", :"#{resource.context.one}_fixture"],
         %Source{} = scopes <- Enum.find(support, &(&1.module == resource.scope[:test_data_fixture])),
         true <- Source.defines?(scopes, scope),
         %Source{} = records <- Enum.find(support, &makes_records?(&1, resource, record)) do
      %{imports: Enum.sort(Enum.uniq([scopes.module, records.module])), scope: scope, record: record}
    else
      _ -> nil
    end
  end

  @spec makes_records?(Source.t(), Resource.t(), atom()) :: boolean()
  defp makes_records?(source, resource, fixture) do
    takes_scope = source.text =~ "def #{fixture}(scope"
    Source.defines?(source, fixture) and takes_scope and Source.names?(source, resource.context.module)
  end

  @spec refusals(Resource.t()) :: String.t()
  defp refusals(resource) do
    id = example(resource.fields.key_type)
    team = resource.login.team && "#{resource.login.team.argument}: #{example(resource.login.team.type)}"

    {title, code, caller} =
      if resource.scoped,
        do: {"a guest is refused", "unauthenticated", "[]"},
        else: {"nobody may call, until the module chooses who", "permission_denied", "user: 1, session: nil"}

    """
    test "#{title}" do
      #{Enum.map_join(Resource.actions(resource), "\n", &refused(code, call(resource, &1, team, id, caller)))}
    end
    """
  end

  @spec example(String.t()) :: String.t()
  defp example("Ecto.UUID.t()"), do: ~s("00000000-0000-4000-8000-000000000001")
  defp example("String.t()"), do: ~s("1")
  defp example(_), do: "1"

  @spec with_users(Resource.t(), fixtures()) :: String.t()
  defp with_users(%{login: login, context: %{one: one, many: many}} = resource, fixtures) do
    team =
      login.team &&
        "#{login.team.argument}: ada.#{Enum.join(resource.scope[:route_access_path] || resource.scope[:access_path], ".")}"

    call = &call(resource, &1, team, "id", &2)

    skip =
      login.team && ~s(@tag skip: "remove this tag once #{inspect(login.team.caller.module)} checks the membership")

    """
    #{Enum.map_join(fixtures.imports, "\n", &"import #{inspect(&1)}")}

    setup do
      ada = #{fixtures.scope}()
      %{ada: ada, id: #{fixtures.record}(ada).#{resource.fields.key}}
    end

    #{skip}
    test "the owner reads and changes #{many}", %{ada: ada, id: id} do
      assert {:ok, [%{"#{resource.fields.key}" => ^id} = #{one}_json]} = #{call.(:list, "as(ada)")}
      assert {:ok, ^#{one}_json} = #{call.(:get, "as(ada)")}
      assert {:ok, _} = #{call.(:update, "as(ada)")}
      assert {:ok, _} = #{call.(:delete, "as(ada)")}
      assert {:ok, []} = #{call.(:list, "as(ada)")}
      #{create_again(resource, team)}
    end

    test "another #{login.user} and a guest do not", %{#{if team, do: "ada: ada, "}id: id} do
      bob = #{fixtures.scope}()
      #{if team, do: refused("not_found", call.(:list, "as(bob)")), else: "assert {:ok, []} = #{call.(:list, "as(bob)")}"}
      #{Enum.map_join([:get, :update, :delete], "\n", &refused("not_found", call.(&1, "as(bob)")))}
      #{refused("unauthenticated", call.(:get, "[]"))}
    end

    #{as(login)}
    """
  end

  # With a withheld field, the changeset may need more than a client has read.
  @spec create_again(Resource.t(), String.t() | nil) :: String.t()
  defp create_again(%{fields: %{notes: []} = fields} = resource, team) do
    """

    attrs = Map.take(#{resource.context.one}_json, #{inspect(Enum.map(fields.written, &"#{elem(&1, 0)}"), limit: :infinity)})
    assert {:ok, _} = call(#{inspect(resource.name)}, "create", %{#{team && team <> ", "}attrs: attrs}, as(ada))
    """
  end

  defp create_again(_, _), do: ""

  # `user:` alone gets its session from the first login.
  @spec as(Login.t()) :: String.t()
  defp as(login) do
    """
    defp as(scope) do
      caller = #{inspect(login.caller.module)}.log_in(to_string(scope.#{login.user}.#{login.id}))
      [user: caller.user_id, session: caller.session]
    end
    """
  end

  @spec call(Resource.t(), atom(), String.t() | nil, String.t(), String.t()) :: String.t()
  defp call(resource, action, team, id, caller) do
    arguments = [team, action in [:get, :update, :delete] && "id: #{id}", action in [:create, :update] && "attrs: %{}"]
    ~s[call(#{inspect(resource.name)}, "#{action}", %{#{Enum.join(Enum.filter(arguments, & &1), ", ")}}, #{caller})]
  end

  @spec refused(String.t(), String.t()) :: String.t()
  defp refused(code, call), do: ~s(assert {:error, %{code: "#{code}"}} = #{call})
end
