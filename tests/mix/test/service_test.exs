defmodule ServiceTest do
  use ExUnit.Case, async: true
  use Beamgate.Test

  @ada [user: "ada"]
  @uuid "550e8400-e29b-41d4-a716-446655440000"

  test "F-200: a service has the marked functions of its modules, and hand-written ones" do
    assert {:ok, configs} = Notes.get_config()
    assert Enum.map(configs, & &1.request_type) == ~w(list import of whoami count ticks purge_all echo)
    keys = Map.keys(%PhoenixGenApi.Structs.FunConfig{})
    assert Enum.all?(configs, &(Enum.sort(Map.keys(&1) -- [:beamgate_expose, :beamgate_guard_code]) == Enum.sort(keys)))
    assert Enum.map(configs, &Map.get(&1, :beamgate_expose)) == List.duplicate(:restricted, 7) ++ [nil]
    assert %{timeout: 60_000, nodes: {Node, :list, []}, mfa: {Notes, :exposed_list, []}} = hd(configs)
    assert call("notes", "echo", %{value: 1}, @ada) == {:ok, 1}
    assert {:error, %{code: "not_found"}} = call("notes", "no_limit", %{}, @ada)
  end

  test "each permission holds" do
    assert call("notes", "purge_all", %{}, user: "ada", roles: ["admin"]) == {:ok, "purged"}
    assert call("notes", "of", %{owner: @uuid}, user: @uuid) == {:ok, @uuid}
    assert {:error, %{code: "permission_denied"}} = call("notes", "purge_all", %{}, @ada)
    assert {:error, %{code: "permission_denied"}} = call("notes", "of", %{owner: @uuid}, @ada)
    assert {:error, %{code: "permission_denied"}} = call("notes", "whoami", %{}, user: "mallory")
  end

  test "F-207: a permission callback judges the values that the function gets" do
    offer = %{at: "2026-03-01T10:00:00+02:00", price: "1E+1"}

    for args <- [%{id: 2}, %{id: 2.0, scope: "own", offer: offer, since: offer.at, limit: 3.0}] do
      assert {:ok, _} = call("checked", "judged", args, @ada)
      assert_received {:judged, judged}
      assert_received {:got, got}
      assert judged === got
    end

    assert {:error, %{code: "permission_denied"}} = call("checked", "judged", %{id: 1.0}, @ada)
    refute_received {:got, _}
  end

  test "F-207: a call whose arguments cannot be converted is refused, and its callback is not asked" do
    # By MCP, the gateway drops the null of limit after the callback (E-2302).
    for {name, args, path} <- [
          {"find", %{filter: %{scope: "all", limit: nil}}, "filter.limit"},
          {"find", %{}, "filter"},
          {"judged", %{id: 2, since: "x"}, "since"},
          {"judged", %{id: 2, scope: nil}, "scope"}
        ] do
      assert {:error, %{code: "invalid_argument", details: details}} = call("checked", name, args, @ada)
      argument = hd(String.split(path, "."))
      assert Map.keys(details) == Enum.uniq([argument, path])
      assert [message] = details[argument]
      assert message =~ path
    end

    assert {:error, %{code: "permission_denied"}} = call("checked", "everything", %{user_id: "ada"}, @ada)
    assert {:error, %{code: "permission_denied"}} = call("checked", "report", %{scope: "all"}, @ada)
    refute_received {:judged, _}
    refute_received {:got, _}
    assert {:ok, _} = call("checked", "find", %{filter: %{scope: "own"}}, @ada)
  end

  test "F-207: no after hook answers a call that its callback has not allowed" do
    assert {:error, %{code: "permission_denied"}} = call("checked", "cached", %{id: 1}, @ada)
    assert {:error, %{code: "invalid_argument", message: message}} = call("checked", "cached", %{id: "x"}, @ada)
    assert message =~ "id"
  end

  test "F-203: defaults are evaluated at each call, and null is no absence" do
    assert {:ok, "{:asc, 20, " <> first} = call("notes", "list", %{}, @ada)
    assert {:ok, "{:asc, 20, " <> second} = call("notes", "list", %{}, @ada)
    assert first != second
    assert call("notes", "list", %{order: "desc", stamp: 1, tag: nil}, @ada) == {:ok, "{:desc, 20, 1, nil}"}
    assert {:error, %{code: "invalid_argument"}} = call("notes", "list", %{limit: nil}, @ada)
  end

  test "F-202: a refusal has the argument's path, and makes no atom" do
    items = [%{title: "a", price: "9.90"}, %{title: "b", price: "1e999999999"}]

    for via <- [:channel, :http] do
      assert {:error, error} = call("notes", "import", %{page: %{items: items}}, [via: via] ++ @ada)
      assert %{code: "invalid_argument", details: %{"page" => [text]}} = error
      assert text =~ ~s("page.items[1].price", expected decimal)
    end

    word = "order#{System.unique_integer([:positive])}"
    assert {:error, %{code: "invalid_argument", details: %{"order" => _}}} = call("notes", "list", %{order: word}, @ada)
    assert_raise ArgumentError, fn -> String.to_existing_atom(word) end
  end

  test "max_bytes allows a long string" do
    assert {:ok, _} = call("notes", "whoami", %{greeting: String.duplicate("x", 5000)}, @ada)
    assert {:error, _} = call("notes", "whoami", %{greeting: String.duplicate("x", 5001)}, @ada)
  end

  test "the gateway has the function's declared errors" do
    item = %{title: "a", price: "1"}
    assert {:error, %{code: "duplicate"}} = call("notes", "import", %{page: %{items: [item, item]}}, @ada)
    assert [error: %{code: "negative"}] = Enum.to_list(stream("notes", "count", %{to: -1}, @ada))
  end

  test "F-205: the caller is the socket's, and no argument" do
    assert {:ok, ["hello", caller]} = call("notes", "whoami", %{}, user: "ada", roles: ["staff"], device_id: "chosen")
    assert %{"user_id" => "ada", "roles" => ["staff"]} = caller
    refute is_map_key(caller, "device_id")
    assert {:error, %{code: "invalid_argument"}} = call("notes", "whoami", %{caller: %{user_id: "bob"}}, @ada)
  end

  test "F-204, E-1461: a stream has its items and nothing else, and ends with its error" do
    count = &Enum.to_list(stream("notes", "count", %{to: &1}, @ada))
    assert count.(0) == []
    assert count.(2) == [ok: %{"n" => 1}, ok: %{"n" => 2}]
    assert [ok: _, ok: _, error: %{code: "internal"}] = count.(4)
    assert [error: %{code: "internal", reason: reason}] = count.(13)
    assert reason =~ "unlucky"
  end

  test "F-204: a stream stops when its client does, also while it waits for ever" do
    for pause <- [1, "infinity"] do
      assert Enum.take(stream("notes", "ticks", %{pause: pause}, @ada), 1) == [ok: "tick"]
      assert_received {:producer, producer}
      monitor = Process.monitor(producer)
      assert_receive {:DOWN, ^monitor, _, _, _}, 60_000
      if pause == 1, do: assert_received(:cleaned_up)
    end
  end
end
