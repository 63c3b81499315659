# Beamgate.Test as a team uses it. tests/e2e/release/exposed_project.test.js runs this.
defmodule CallsTest do
  use ExUnit.Case, async: true
  use Beamgate.Test

  test "a result has been through JSON, whatever its size" do
    assert call("shop", "echo", %{value: %{name: :pen, tags: ["é\n"]}}, user: "ada") ==
             {:ok, %{"name" => "pen", "tags" => ["é\n"]}}

    for size <- [0, 200, 70_000], value = String.duplicate("x", size) do
      assert call(:shop, :echo, %{"value" => value}, user: 7) == {:ok, value}
    end
  end

  test "a role is needed, and nobody is refused" do
    assert {:ok, 1} = call("shop", "guarded", %{value: 1}, user: "ada", roles: [:staff, :admin])
    assert {:error, denied} = call("shop", "guarded", %{value: 1}, user: "bob", roles: ["staff"])
    assert %{code: "permission_denied", message: "Permission denied", can_retry: false} = denied
    assert denied.reason =~ "needs one of these roles: admin"
    assert {:error, %{code: "unauthenticated"}} = call("shop", "echo", %{value: 1})
  end

  test "a user may name only the own id" do
    assert {:ok, "ada"} = call("shop", "own", %{id: "ada"}, user: "ada")
    assert {:error, %{code: "permission_denied"}} = call("shop", "own", %{id: "ada"}, user: "bob")
  end

  test "the function learns who calls" do
    caller = [user: "ada", roles: ["a"], claims: %{tenant: "acme"}, assigns: %{plan: :gold}, device_id: "phone"]
    assert {:ok, info} = call("shop", "whoami", %{}, caller)
    assert %{"user_id" => "ada", "roles" => ["a"], "claims" => %{"tenant" => "acme"}, "device_id" => "phone"} = info
    assert info["assigns"] == "%{plan: :gold}"
  end

  test "errors have their code, and the cause that only the log has" do
    assert {:error, %{code: "already_exists", message: "This name is taken", details: %{"id" => 7}}} =
             call("shop", "taken", %{}, user: "ada")

    assert {:error, %{code: "invalid_argument"}} = call("shop", "echo", %{other: 1}, user: "ada")
    assert {:error, %{code: "invalid_argument"}} = call("shop", "page", %{number: 0}, user: "ada")
    assert {:error, %{code: "not_found"}} = call("shop", "nothing", %{}, user: "ada")
    assert {:error, %{code: "deadline_exceeded"}} = call("shop", "hang", %{}, user: "ada")
    assert {:error, %{code: "internal", reason: unsent}} = call("shop", "keywords", %{}, user: "ada")
    assert unsent =~ "result cannot be sent"
    assert {:error, %{message: "Internal Server Error", reason: raised}} = call("shop", "crash", %{}, user: "ada")
    assert raised =~ "the shelf is empty"
  end

  test "a version is chosen" do
    assert {:ok, 1} = call("shop", "versioned", %{value: 1}, user: "ada", version: "1.0.0")
    assert {:error, %{code: "already_exists"}} = call("shop", "versioned", %{}, user: "ada")
  end

  test "a function with the nodes of production runs here" do
    assert {:ok, 1} = call("shop", "elsewhere", %{value: 1}, user: "ada")
  end

  test "an async function is awaited" do
    assert {:ok, 1} = call("shop", "later", %{value: 1}, user: "ada")
    assert {:error, %{code: "already_exists"}} = call("shop", "later_taken", %{}, user: "ada")
  end

  test "a none function runs if it is allowed, and else says why not" do
    Process.register(self(), :listener)
    assert {:error, %{reason: reason}} = call("shop", "tell", %{name: "listener"}, user: "bob")
    assert reason =~ "needs one of these roles"
    refute_received :told
    assert :ok = call("shop", "tell", %{name: "listener"}, user: "ada", roles: ["admin"])
    assert_receive :told, 60_000
  end

  test "a none function with wrong arguments gives an error, and one that fails later does not" do
    for via <- [:channel, :http], options = [user: "ada", via: via] do
      assert {:error, %{code: "invalid_argument"}} = call("shop", "page_none", %{other: 1}, options)
      assert {:error, %{code: "invalid_argument"}} = call("shop", "page_none", %{number: 0}, options)
      assert :ok = call("shop", "page_none", %{number: 1}, options)
      assert :ok = call("shop", "crash_none", %{}, options)
    end
  end

  test "functions, hooks, callbacks, encoders and streams have their test in $callers" do
    for via <- [:channel, :http], options = [user: "ada", via: via] do
      assert {:ok, 1} = call("shop", "hooked", %{value: 1}, options)
      for report <- [:before, :callback, 1, :encoder, :after], do: assert_received(^report)
      assert {:ok, 2} = call("shop", "hooked_later", %{value: 2}, options)
      assert :ok = call("shop", "reported_none", %{value: 3}, options)
      for report <- [:before, :callback, 2, :after, 3], do: assert_receive(^report, 60_000)
    end

    assert [ok: "started", ok: 1] = Enum.to_list(stream("shop", "reported_stream", %{}, user: "ada"))
    assert_received :task
  end

  test "a call from a task has the task and its test in $callers" do
    task = Task.async(fn -> call("shop", "callers", %{}, user: "ada") end)
    assert Task.await(task, :infinity) == {:ok, inspect([task.pid, self()])}
  end

  test "a call by HTTP has HTTP's rules, and its status" do
    http = [user: "ada", via: :http]
    assert {:ok, "ada"} = call("shop", "own", %{}, http)
    assert {:error, %{code: "permission_denied"}} = call("shop", "own", %{}, user: "ada")
    assert {:ok, 1} = call("shop", "versioned", %{value: 1}, [version: "1.0.0"] ++ http)

    for value <- [nil, String.duplicate("é", 70_000)],
        do: assert(call("shop", "echo", %{value: [value]}, http) == {:ok, [value]})

    assert {:error, %{status: 409, message: "This name is taken", details: %{"id" => 7}}} =
             call("shop", "taken", %{}, http)

    assert {:error, %{status: 403, reason: reason}} = call("shop", "guarded", %{value: 1}, http)
    assert reason =~ "roles: admin"
    assert {:error, %{status: 401, code: "unauthenticated"}} = call("shop", "echo", %{value: 1}, via: :http)
    assert_raise ArgumentError, ~r/stream\/4/, fn -> call("shop", "count", %{ending: "last"}, http) end
    assert_raise ArgumentError, ~r/:assigns/, fn -> call("shop", "echo", %{}, [assigns: %{}] ++ http) end
  end

  test "a stream gives its chunks, and its error last" do
    read = &Enum.to_list(stream("shop", &1, %{ending: &2}, user: "ada"))
    assert read.("count", "complete") == [ok: "started", ok: 1]
    assert read.("count", "last") == [ok: "started", ok: 1, ok: 2]
    assert [ok: "started", ok: 1, error: %{code: "internal"}] = read.("count", "error")
    assert [error: %{code: "permission_denied"}] = read.("guarded_count", "complete")
  end

  test "a stream that is left is stopped" do
    Process.register(self(), :watcher)
    assert [ok: "started", ok: 1] = "shop" |> stream("count", %{ending: "watcher"}, user: "ada") |> Enum.take(2)
    assert_received {:stream, pid}
    monitor = Process.monitor(pid)
    assert_receive {:DOWN, ^monitor, _, _, _}, 60_000
  end

  test "a slip in the test itself raises" do
    assert_raise ArgumentError, ~r/stream\/4/, fn -> call("shop", "count", %{ending: "last"}, user: "ada") end
    assert_raise ArgumentError, ~r/call\/4/, fn -> Enum.to_list(stream("shop", "echo", %{value: 1}, user: "ada")) end
    assert_raise ArgumentError, ~r/must be a map/, fn -> call("shop", "echo", user: "ada") end
    assert_raise ArgumentError, ~r/:roles needs a :user/, fn -> call("shop", "echo", %{}, roles: ["admin"]) end
    assert_raise ArgumentError, ~r/\[:role\]/, fn -> call("shop", "echo", %{}, user: "ada", role: "admin") end
  end
end

for number <- 1..6 do
  defmodule Module.concat(StrangersTest, "N#{number}") do
    use ExUnit.Case, async: true
    use Beamgate.Test

    test "gets its own answers and reasons beside other tests" do
      for round <- 1..40, user = "#{__MODULE__}-#{round}" do
        assert {:ok, ^user} = call("shop", "own", %{id: user}, user: user)
        assert {:ok, ^user} = call("shop", "reported", %{value: user}, user: "one user")
        assert_received ^user
        assert {:error, %{reason: reason}} = call("shop", "guarded", %{value: 1}, user: "one user")
        assert reason =~ "roles: admin"
      end

      refute_received _
    end
  end
end
