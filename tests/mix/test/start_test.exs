# These tests replace the gateway, which ExUnit lets them do after the concurrent ones.
defmodule StartTest do
  use ExUnit.Case, async: false
  use Beamgate.Test
  import ExUnit.CaptureIO
  import Shop, only: [fun: 3, fun: 4]

  @value [{"value", :any}]

  defp start(configs, options), do: start!([services: [shop: {Shop, :offer, [configs]}]] ++ options)
  defp refusal(configs, options \\ []), do: assert_raise(RuntimeError, fn -> start(configs, options) end).message

  test "refused FunConfigs fail the start, each with its reason, and leave no gateway" do
    message =
      refusal([
        fun("sound", :echo, @value),
        fun("guarded", :echo, @value, check_permission: {:role, "admin"}),
        fun("pay", :echo, [{"amount", :integer}]),
        fun("nowhere", :echo, @value, nodes: []),
        fun("absent", :echo, @value, mfa: {NoSuchModule, :echo, []})
      ])

    assert message =~ ~r/shop guarded is refused: .*check_permission/
    assert message =~ ~r/shop pay is refused: .*unknown type :integer/
    assert message =~ ~r/shop nowhere is refused: .*nodes/
    assert message =~ ~r/shop absent is refused: .*NoSuchModule/
    refute message =~ "sound"
    assert_raise RuntimeError, ~r/no gateway runs/, fn -> call("shop", "sound", %{value: 1}, user: "ada") end
  end

  test "a function or hook that does not exist fails the start" do
    message = refusal([fun("typo", :ecko, @value), fun("hooked", :echo, @value, before_execute: {Shop, :check})])
    assert message =~ "shop typo has the mfa Shop.ecko/1, which does not exist"
    assert message =~ "shop hooked has the before_execute Shop.check/2, which does not exist"
    assert refusal([fun("arity", :echo, @value, request_info: true)]) =~ "Shop.echo/2"
  end

  test "a copy that takes another FunConfig's place fails the start" do
    assert refusal([fun("echo", :echo, @value), fun("echo", :taken, [])]) =~ "Shop.taken serves in place of Shop.echo"
  end

  test "a service that its FunConfigs name otherwise gives a warning" do
    printed = ExUnit.CaptureIO.capture_io(:stderr, fn -> start!(services: [shops: Shop]) end)
    assert printed =~ "the service shops has a FunConfig that names the service shop"
  end

  test "a supporter that raises or returns something else fails the start" do
    assert_raise RuntimeError, "the shelf is empty", fn -> start!(services: [shop: {Shop, :crash, []}]) end

    assert_raise RuntimeError, ~r/supporter of shop must return \{:ok, fun_configs\}/, fn ->
      start!(services: [shop: {Shop, :taken, []}])
    end
  end

  test "wrong options fail the start" do
    assert refusal([], config: [requests: [typed_erors: true]]) =~ "typed_errors"
    assert_raise ArgumentError, ~r/sets discovery itself/, fn -> start([], config: [discovery: [dns: ["x"]]]) end
    assert_raise ArgumentError, ~r/sets join_module/, fn -> start([], channel: [join_module: Shop]) end
    assert_raise ArgumentError, ~r/name the services/, fn -> start!([]) end
    assert_raise ArgumentError, ~r/no program/, fn -> start([], program: "no-such-beamgate") end
  end

  # A browser test runs under `beamgate run`, whose gateway has another cookie. The test's gateway finds that one too,
  # and its complaint may reach the log before or after the start. Here the complaint always comes first.
  @tag :tmp_dir
  test "only a failed connection to the test's own node fails the start", %{tmp_dir: dir} do
    start([], [])
    real = Beamgate.Test.Gateway.info!().program

    complaining_of = fn node ->
      program = Path.join(dir, "beamgate")

      File.write!(program, """
      #!/bin/sh
      [ -z "$BEAMGATE_UNDER_TEST" ] || echo '{"msg":"cannot connect","node":"#{node}"}'
      exec '#{real}' "$@"
      """)

      File.chmod!(program, 0o755)
      [program: program]
    end

    start([fun("echo", :echo, @value)], complaining_of.("beamgate-4002@127.0.0.1"))
    assert {:ok, 1} = call("shop", "echo", %{value: 1}, user: "ada")
    assert refusal([], complaining_of.(node())) =~ "the gateway did not start"
  end

  test "the options of production apply" do
    limit = [key: :user_id, max_requests: 1, window_ms: 600_000]
    config = [rate_limiter: [global_limits: [limit]], security: [mfa_allowlist: [Shop]]]
    start([fun("echo", :echo, @value)], config: config, channel: [require_verified_user_id: false])
    assert {:ok, 1} = call("shop", "echo", %{value: 1})
    assert {:ok, 1} = call("shop", "echo", %{value: 1}, user: "ada")
    assert {:error, %{code: "resource_exhausted", can_retry: true}} = call("shop", "echo", %{value: 1}, user: "ada")

    start([fun("echo", :echo, @value)], channel: [roles: [:staff]])
    assert {:error, %{message: "unauthorized", reason: reason}} = call("shop", "echo", %{value: 1}, user: "ada")
    assert reason =~ "role"

    start([fun("echo", :echo, @value, nodes: :local)], config: [requests: [code_nodes: ["*@*"]]])
    assert {:ok, 1} = call("shop", "echo", %{value: 1}, user: "ada")
  end

  test "the team's file gives the options that change answers, and nothing that leads elsewhere" do
    start(for(name <- ~w(get_one get_all drop), do: fun(name, :echo, @value)), file: "beamgate.yml")
    staff = [user: "ada", roles: [:staff], via: :http]
    assert {:ok, 1} = call("shop", "drop", %{value: 1})
    assert {:error, %{status: 404}} = call("shop", "drop", %{value: 1}, staff)
    assert {:error, %{status: 403}} = call("shop", "get_one", %{value: 1}, user: "bob", via: :http)
    assert [%{"name" => "shop_get_one", "description" => "Gets \"one\" ✓" <> _}] = mcp_tools(user: "bob")

    for _ <- 1..2, do: assert({:ok, 1} = call("shop", "get_one", %{value: 1}, staff))
    assert {:error, %{status: 429}} = call("shop", "get_one", %{value: 1}, staff)
    reset_gateway_rate_limits()
    assert {:ok, 1} = call("shop", "get_one", %{value: 1}, staff)

    refute File.read!(Path.join(Path.dirname(Beamgate.Test.Gateway.info!().log), "beamgate.yml")) =~ "PRODUCTION"

    start([fun("echo", :echo, @value)], file: "beamgate.yml", config: [rate_limiter: [enabled: false]])
    for _ <- 1..3, do: assert({:ok, 1} = call("shop", "echo", %{value: 1}, user: "ada"))
  end

  @tag :tmp_dir
  test "a file without http_api has none, and a wrong file fails the start", %{tmp_dir: dir} do
    file = Path.join(dir, "beamgate.yml")
    assert_raise ArgumentError, ~r/No such file/, fn -> start([], file: file) end

    for {text, message} <- [{"a: [", ~r/beamgate.yml:\d: not YAML/}, {"- a", ~r/not a valid configuration/}] do
      File.write!(file, text)
      assert_raise ArgumentError, message, fn -> start([], file: file) end
    end

    File.write!(file, "\uFEFFlisten: {port: 4000}\r\nrequests:\r\nlimits: {max_connections: 5}\r\n")
    assert capture_io(:stderr, fn -> start([fun("taken", :taken, [])], file: file) end) == ""
    assert {:error, %{code: "already_exists"}} = call("shop", "taken", %{}, user: "ada")
    assert_raise ArgumentError, ~r/has http_api/, fn -> call("shop", "taken", %{}, user: "ada", via: :http) end
  end

  @tag :tmp_dir
  test "the file's options may name variables that begin with BEAMGATE", %{tmp_dir: dir} do
    file = Path.join(dir, "beamgate.yml")
    File.write!(file, "requests:\n  typed_errors: ${BEAMGATE_TYPED}\n")
    System.put_env("BEAMGATE_TYPED", "false")
    on_exit(fn -> System.delete_env("BEAMGATE_TYPED") end)
    start([fun("taken", :taken, [])], file: file)
    assert {:error, %{code: nil}} = call("shop", "taken", %{}, user: "ada")
  end

  test "a none call that has to wait does not hold the test" do
    bounds = for bound <- [:max_running, :max_running_per_node], do: [{:match, "shop/#{bound}"}, {bound, 1}]
    names = ~w(max_running max_running_per_node)
    start(for(name <- names, do: fun(name, :hold, [], response_type: :none)), config: [functions: bounds])

    for name <- names do
      for via <- [:channel, :channel, :http], do: assert(:ok = call("shop", name, %{}, user: "ada", via: via))

      for _ <- 1..3 do
        assert_receive {:holding, pid}, 60_000
        assert Process.alive?(pid)
        send(pid, :go)
      end
    end
  end

  test "an async call that waits too long is refused, as for a client that answers pings" do
    config = [requests: [async_limit: 1, queue_timeout_ms: 100]]

    start([fun("hold", :hold, [], response_type: :async), fun("later", :echo, @value, response_type: :async)],
      config: config
    )

    holder = Task.async(fn -> call("shop", "hold", %{}, user: "ada") end)
    assert_receive {:holding, pid}, 60_000
    assert {:error, %{can_retry: true}} = call("shop", "later", %{value: 1}, user: "bob")
    send(pid, :go)
    assert {:ok, nil} = Task.await(holder, :infinity)
  end

  test "the document for mix beamgate.types is read whole, also when it comes in chunks" do
    start(for(n <- 1..100, do: fun("echo#{n}", :echo, @value)), config: [http_api: [openapi: [public: true]]])
    text = Beamgate.Test.Http.openapi!()
    assert byte_size(text) > 65_536
    assert Enum.count(Map.keys(Beamgate.Test.Json.decode!(text)["paths"]), &(&1 =~ "echo")) == 100
  end

  test "a request that closes its socket raises" do
    start([fun("echo", :echo, @value)], config: [requests: [max_depth: 4]])

    assert_raise RuntimeError, ~r/closed the connection/, fn ->
      call("shop", "echo", %{value: [[[[[1]]]]]}, user: "ada")
    end
  end
end
