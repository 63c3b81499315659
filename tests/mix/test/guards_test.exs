# What a wrapper keeps from its caller, called as the gateway does.
defmodule GuardsTest do
  use ExUnit.Case

  alias Beamgate.Service.Runtime.{Cast, Selection, Span}

  @source ~S"""
  defmodule Guarded.Scope do
    defstruct [:user]
    def for_caller(caller), do: %__MODULE__{user: caller.user_id}
    def roles(%{user: "thrower"}), do: throw(:x)
    def roles(%{user: "auditor"}), do: [:admin_readonly, :own, :Admin]
    def roles(scope), do: if(scope.user == "root", do: [:editor, :admin], else: [:editor])
  end

  defmodule Guarded.User do
    defstruct id: 1, reset_code: "secret"
    def __schema__(_), do: []
    def __schema__(_, _), do: nil
  end

  defmodule Guarded do
    use Beamgate.Service, name: :guarded, scope: {Guarded.Scope, :for_caller}

    @spec refund() :: :refunded
    @expose allow: {:role, ["admin", "owner"]}
    def refund, do: :refunded

    @spec purge() :: :purged
    @expose allow: {:callback, {Guarded, :admin?, []}}
    def purge, do: :purged
    def admin?(request), do: "admin" in (request.user_roles || [])

    @spec move(Date.t(), integer) :: :moved
    @expose allow: {:callback, {Guarded, :judge, [:extra]}}
    def move(day, count \\ 3), do: day && count && :moved

    def judge(request, extra) do
      send(self(), {:asked, request, extra})
      Process.get(:verdict, true)
    end

    @spec fetch() :: {:ok, integer} | :error
    @expose allow: :anyone
    def fetch, do: :error

    @spec undeclared() :: {:ok, %{id: integer}}
    @expose allow: :anyone, fields: [:id]
    def undeclared, do: Function.identity(:error)

    @spec save() :: :ok | :error
    @expose allow: :anyone
    def save, do: :error

    @spec state() :: :ok | :warning | :error
    @expose allow: :anyone
    def state, do: :error

    @spec one(integer) :: {:ok, %{id: integer}} | {:error, term}
    @expose allow: :anyone, fields: [:id], live: {Integer, :digits, [:id]}
    def one(id), do: {:error, {:conflict, %{id: id, by: [%Guarded.User{}], on: ~D[2026-03-01]}}}

    @spec all(integer) :: Enumerable.t(%{id: integer}) | {:error, term}
    @expose allow: :anyone, fields: [:id]
    def all(id), do: one(id)
  end
  """

  setup_all do
    folder = Path.join(System.tmp_dir!(), "guards#{System.unique_integer([:positive])}")
    File.mkdir_p!(folder)
    Code.put_compiler_option(:debug_info, true)
    {modules, _notes} = ExUnit.CaptureIO.with_io(:stderr, fn -> Code.compile_string(@source) end)
    for {module, beam} <- modules, do: File.write!(Path.join(folder, "#{module}.beam"), beam)
    Code.prepend_path(folder)
    on_exit(fn -> Code.delete_path(folder) && File.rm_rf!(folder) end)
    {service, _} = List.keyfind(modules, Guarded, 0)
    {:ok, configs} = service.get_config()
    {:ok, wrappers: Map.new(configs, &{&1.request_type, &1.mfa}), configs: configs}
  end

  defp call(%{wrappers: wrappers}, name, args \\ [], info \\ %{}) do
    {module, wrapper, []} = wrappers[name]
    apply(module, wrapper, args ++ [Map.merge(%{user_id: "ada", request_id: "r", stream_pid: self()}, info)])
  end

  test "F-8653: a caller with a session needs the role at each call, and one without keeps its token's", context do
    assert call(context, "refund", [], %{user_id: "root", session: "token"}) == :refunded
    assert {:error, %{code: :permission_denied}} = call(context, "refund", [], %{session: "token"})
    assert call(context, "refund") == :refunded
  end

  test "F-8653: a role is compared whole", context do
    assert {:error, %{code: :permission_denied}} = call(context, "refund", [], %{user_id: "auditor", session: "token"})
  end

  test "F-8653: a callback is asked again if any one of the roles that it has seen is lost", context do
    for seen <- [["admin"], ["admin", "editor"], ["editor", "admin"]] do
      assert call(context, "purge", [], %{user_id: "root", roles_to_check: seen}) == :purged

      for user <- ~w(ada auditor thrower) do
        assert {:error, %{code: :permission_denied}} =
                 call(context, "purge", [], %{user_id: user, roles_to_check: seen})
      end
    end

    assert call(context, "purge", [], %{user_id: "root", roles_to_check: ["admin", "lost"]}) == :purged
  end

  test "F-8653: a callback that is asked again judges this very call, and only its true admits", context do
    move = fn -> call(context, "move", ["2026-03-01", Cast.absent()], %{device_id: "d", roles_to_check: ["lost"]}) end
    assert move.() == :moved
    assert_received {:asked, request, :extra}
    assert %{service: "guarded", request_type: "move", user_id: "ada", device_id: "d", user_roles: ["editor"]} = request
    assert request.args == %{"day" => ~D[2026-03-01], "count" => 3}

    for verdict <- [false, nil, :ok, {:error, :forbidden}] do
      Process.put(:verdict, verdict)
      assert {:error, %{code: :permission_denied}} = move.()
    end
  end

  test "F-207: no callback is asked about arguments that a hook has given other keys", %{configs: configs} do
    {module, function, args} = Enum.find(configs, &(&1.request_type == "move")).permission_callback
    allowed? = &apply(module, function, [%{args: &1} | args])
    assert allowed?.(%{"day" => "2026-03-01", count: 9}) == false
    refute_received {:asked, _, _}
    assert allowed?.(%{"day" => "2026-03-01", "count" => 9}) == true
    assert_received {:asked, %{args: %{"count" => 9}}, :extra}
  end

  test "F-8653: a throw in roles/1 is a refusal, and no result", context do
    assert {:error, %{code: :permission_denied}} = call(context, "refund", [], %{user_id: "thrower", session: "token"})
  end

  test "F-1622: a token is overwritten in each spelling, and wherever it stands" do
    token = "abcdefghijklmnop"
    encoded = :erlang.term_to_binary(%{"user" => {:token, ["short", token]}})

    for {session, shown} <- [
          {token, "#{token} and #{token}"},
          {"api:" <> token, token},
          {token, inspect(token, binaries: :as_binaries)},
          {encoded, token}
        ],
        place <- [& &1, &%{&1 => 1}, &fn -> &1 end] do
      hidden = Span.without_token({:kept, place.(shown)}, %{session: session})
      assert {:kept, _} = hidden
      refute :erlang.term_to_binary(hidden) =~ ~r/#{token}|97, 98, 99/
    end
  end

  test "F-1622: after a reading of the token, a crash keeps only short words without digits" do
    Cast.caller(%{session: "token"}).session.()

    for {term, left} <- [
          {"no abcdefghijklmno abcdefghijklmnop", "no abcdefghijklmno ****************"},
          {~S"spelled as <<7, or \xab", "spelled as **** or ****"},
          {<<0::128>>, "****************"},
          {~c"abcdefghijklmnop", ~c"****************"}
        ],
        place <- [&[1.0 | &1], &{:a, &1}, &%{&1 => &1}] do
      assert Span.without_token(place.(term), %{}) == place.(left)
    end
  end

  test "F-8651: a bare :error is a failure beside a success, and a value among other states", context do
    for name <- ~w(fetch undeclared save), do: assert(call(context, name) == {:error, :error})
    assert call(context, "state") == :error
  end

  test "F-8654: under fields, an error has no record, but keeps other values", context do
    for name <- ~w(one one:changes all),
        do: assert(call(context, name, [7]) == {:error, {:conflict, %{id: 7, by: [nil], on: ~D[2026-03-01]}}})

    for kept <- [%{__struct__: Ecto.Changeset, data: struct(Guarded.User)}, %KeyError{term: struct(Guarded.User)}],
        do: assert(Selection.without_records({:error, kept}) == {:error, kept})
  end

  test "F-8654: a record is found in each form of an error, returned or thrown" do
    for form <- [
          &{:error, &1},
          &{:error, :step, :reason, %{user: &1}},
          &{:EXIT, {:shutdown, &1}},
          &{:badrpc, [1 | &1]},
          &{:error, MapSet.new([&1])},
          &{:error, %URI{host: [by: &1]}}
        ],
        error = form.(struct(Guarded.User)),
        function <- [fn -> error end, fn -> throw(error) end] do
      assert Selection.result(function, [id: nil], fn _, _ -> :unusual end, :text, []) == form.(nil)
    end
  end
end
