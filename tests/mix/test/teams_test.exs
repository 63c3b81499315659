defmodule TeamsTest do
  use ExUnit.Case, async: true
  use Beamgate.Test

  defp compile(options, function) do
    Code.compile_string("""
    defmodule TeamsTest.M#{System.unique_integer([:positive])} do
      @compile {:debug_info, true}
      use Beamgate.Service, name: "m", #{options}
      #{function}
    end
    """)
  end

  test "F-5400: each function gains the scope's arguments, which reach the scope's function converted" do
    assert call("teams", "list", %{team: "red"}, user: "ada") == {:ok, ["ada", "red", 1, "nil"]}
    args = %{team: "blue", page: 2, since: "2026-03-01"}
    assert call("teams", "list", args, user: "bob") == {:ok, ["bob", "blue", 2, "~D[2026-03-01]"]}
    assert Enum.to_list(stream("teams", "follow", %{team: "red"}, user: "ada")) == [ok: "red"]
  end

  test "F-5400: they are checked like other arguments, and a permission callback gets them" do
    for {args, name} <- [{%{}, "team"}, {%{team: "far too long"}, "team"}, {%{team: "red", since: "never"}, "since"}] do
      assert {:error, %{code: "invalid_argument", details: %{^name => _}}} = call("teams", "list", args, user: "ada")
    end

    assert call("teams", "judged", %{team: "red", since: "2026-03-01"}, user: "ada") == {:ok, "ok"}
    assert {:error, %{code: "permission_denied"}} = call("teams", "judged", %{team: "blue"}, user: "bob")
  end

  test "F-5401: no argument of a scope names the user or the session" do
    args = %{team: "red", user_id: "root", session: "stolen"}
    assert call("teams", "who", args, user: "ada") == {:ok, ["ada", nil, "ada", "root"]}
    assert {:error, %{code: "not_found"}} = call("teams", "who", args, user: "bob")
  end

  test "F-5402: a stranger is refused, and only a caller without a scope is sent to the login" do
    for {user, code} <- [bob: "not_found", banned: "permission_denied", gone: "unauthenticated", odd: "unauthenticated"] do
      assert {:error, %{code: ^code}} = call("teams", "list", %{team: "red"}, user: "#{user}")
      assert [error: %{code: ^code}] = Enum.to_list(stream("teams", "follow", %{team: "red"}, user: "#{user}"))
    end

    assert {:error, %{code: "unauthenticated"}} = call("teams", "plain", %{}, user: "ada")
  end

  test "F-5403: a FunConfig cannot call a wrapper whose scope has other arguments" do
    names = for %{mfa: {_, name, _}} <- elem(Teams.get_config(), 1), do: name
    assert [:"exposed_list+scope(team,since)", :"exposed_plain+scope"] -- names == []
  end

  test "F-5404: :nobody refuses a user of any role" do
    assert {:error, %{code: "permission_denied"}} =
             call("teams", "delete_all", %{team: "red"}, user: "ada", roles: ["admin", "nobody"])
  end

  @tag timeout: 300_000
  test "F-5400: mistakes are compile errors" do
    scope = "scope: {Teams.Scope, :for_caller}"
    function = &"@spec f(String.t()) :: :ok\n@expose allow: :anyone\ndef f(#{&1}), do: #{&1}"

    for {options, function, text} <- [
          {"scope_args: [org: String.t()]", "", "needs a scope:"},
          {"#{scope}, scope_args: [:org]", "", "takes names and types"},
          {"#{scope}, scope_args: [org: integer(), org: integer()]", "", "has org twice"},
          {"#{scope}, scope_args: [org: String.t()]", function.("org"),
           "f/1 has an argument org that is also in scope_args"},
          {"#{scope}, scope_args: [org: atom()]", function.("a"),
           "the argument org of f/1: clients cannot send arbitrary atoms"}
        ] do
      assert Exception.message(assert_raise(CompileError, fn -> compile(options, function) end)) =~ text
    end
  end
end
