# allow: {:scope_role, _}. The soak's hidden round has the other interfaces and kinds of function.
defmodule ScopeRolesTest do
  use ExUnit.Case, async: true
  use Beamgate.Test

  defp set_roles(user, body), do: :persistent_term.put({Teams.Member, user}, body)
  defp config(name), do: Enum.find(elem(Teams.Roles.get_config(), 1), &(&1.request_type == name))

  defp compile(options) do
    Code.compile_string("""
    defmodule ScopeRolesTest.M#{System.unique_integer([:positive])} do
      @compile {:debug_info, true}
      use Beamgate.Service, name: "m", scope: #{options[:scope] || "nil"}
      @spec f() :: :ok
      @expose allow: #{options[:allow] || ~s({:scope_role, ["admin"]})}
      def f, do: :ok
    end
    """)
  end

  test "F-5405: the role in the named team decides, whatever the token and roles/1 say" do
    for {user, own, other} <- [{"ada", "red", "blue"}, {"bob", "blue", "red"}],
        caller <- [[], [session: "token", roles: ["admin"]], [via: :http, roles: ["admin"]]],
        name <- ["close", "close_later"] do
      assert call("teams", name, %{team: own}, [user: user] ++ caller) == {:ok, "closed"}
      assert {:error, %{code: "permission_denied"}} = call("teams", name, %{team: other}, [user: user] ++ caller)
    end

    assert {:error, %{code: "unauthenticated"}} = call("teams", "close", %{team: "red"})
  end

  test "F-5405: a stream and a live result start only with the role" do
    for name <- ["audit", "close:changes"] do
      assert [ok: _] = Enum.take(stream("teams", name, %{team: "red"}, user: "ada"), 1)
      assert [error: %{code: "permission_denied"}] = Enum.take(stream("teams", name, %{team: "red"}, user: "bob"), 1)
    end
  end

  test "F-5405: a new role counts at once, and no failure of scope_roles/1 admits" do
    for {body, outcome} <- [
          {fn -> [] end, "permission_denied"},
          {fn -> ["owner"] end, "closed"},
          {fn -> nil end, "permission_denied"},
          {fn -> [nil, "Admin", "administrator"] end, "permission_denied"},
          {fn -> throw(:closed) end, "permission_denied"},
          {fn -> "admin" end, "internal"},
          {fn -> true end, "internal"},
          {fn -> {:error, :admin} end, "internal"},
          {fn -> raise "the database is away" end, "internal"}
        ] do
      set_roles("cleo", body)
      {_, answer} = call("teams", "close", %{team: "red"}, user: "cleo")
      assert with(%{code: code} <- answer, do: code) == outcome
    end
  end

  # The test plays the gateway.
  test "F-5405: a lost role ends a running stream, and a live result" do
    for name <- ["audit", "close:changes"] do
      set_roles("dan", fn -> ["admin"] end)
      test = self()
      client = spawn_link(fn -> forward(test, name) end)
      {module, wrapper, []} = config(name).mfa
      info = %{stream_pid: client, stream_credit: 1_000_000, user_id: "dan", scope_check_interval_ms: 10}
      assert {:ok, _} = apply(module, wrapper, ["red", info])
      assert_receive {^name, {:result, _}}
      set_roles("dan", fn -> ["viewer"] end)
      assert_receive {^name, {:error, %{code: :permission_denied}}}
    end
  end

  defp forward(test, name) do
    {_, message} = receive do: (message -> send(test, {name, message}))
    unless match?({:error, _}, message), do: forward(test, name)
  end

  test "F-5405: a gateway gets no unknown key, and finds no wrapper that lacks the check" do
    assert %{check_permission: :any_authenticated, mfa: {_, wrapper, _}} = config = config("close")
    refute is_map_key(config, :scope_roles)
    assert "#{wrapper}" =~ "+guards("
  end

  test "F-5405: the compiler names what is missing" do
    assert_raise CompileError, ~r/f\/0 has allow: {:scope_role, _}, but its module has no scope/, fn -> compile([]) end

    for allow <- ["{:scope_role, []}", ~s({:scope_role, "admin"}), "{:scope_role, [nil]}"],
        do: assert_raise(CompileError, ~r/must say who may call/, fn -> compile(allow: allow) end)

    {_, warnings} = ExUnit.CaptureIO.with_io(:stderr, fn -> compile(scope: "{Desks.Scope, :for_caller}") end)
    assert warnings =~ "Desks.Scope.scope_roles/1 is undefined"
  end
end
