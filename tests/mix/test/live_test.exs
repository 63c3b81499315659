# The twins of live functions, called as the gateway does. tests/e2e/api/live_results.test.js has them with clients.
defmodule LiveTest do
  use ExUnit.Case, async: true

  alias Beamgate.Service.Runtime.Changes

  @wait_ms 60_000
  @messages ["red", "2026-03-01", {:default}]

  defp config(name), do: Enum.find(elem(Rooms.get_config(), 1), &(&1.request_type == name))

  defp start(name, args, user \\ "ada", info \\ %{}) do
    {module, wrapper, []} = config("#{name}:changes").mfa
    apply(module, wrapper, args ++ [Map.merge(%{stream_pid: self(), stream_credit: 1_000_000, user_id: user}, info)])
  end

  test "F-5800: a twin has its function's arguments and protections, and nothing that shapes a result" do
    [function, twin] = [config("messages"), config("messages:changes")]
    same = ~w(arg_types arg_orders check_permission beamgate_expose version nodes before_execute disabled)a
    assert Map.take(twin, same) == Map.take(function, same)
    assert %{response_type: :stream, beamgate_twin: true, timeout: :infinity, retry: nil, after_execute: nil} = twin
    assert "exposed_messages@2.0.0+scope(team)+changes+guards(" <> _ = "#{elem(twin.mfa, 1)}"
    assert config("history").after_execute != nil and config("history:changes").after_execute == nil
  end

  test "F-5800: a twin has its function's permission callback" do
    twin = Enum.find(elem(Desks.get_config(), 1), &(&1.request_type == "list:changes"))
    assert {Desks.Exposed.Precheck, :allowed?, [Desks, _, {Desks, :allowed?, []}, _]} = twin.permission_callback
  end

  test "F-5802: a twin is checked every five minutes, unless the gateway names a period" do
    assert Changes.with_checks(%{}) == %{scope_check_interval_ms: 300_000}
    assert Changes.with_checks(%{scope_check_interval_ms: 7}) == %{scope_check_interval_ms: 7}
  end

  test "F-5801: the subscribing function gets the scope or caller, and only the named arguments" do
    assert {:ok, _} = start("messages", @messages)
    assert_received {:subscribed, _, [%Rooms.Scope{user: "ada", team: "red"}, ~D[2026-03-01], :asc]}
    assert {:ok, _} = start("unread", ["red", "lobby"])
    assert_received {:subscribed, _, [%{user_id: "ada"}]}
    assert start("crowded", ["red"]) == {:error, :resource_exhausted}
  end

  test "F-5802: a burst causes at most one notice in 50 ms, and the last change has one" do
    started_ms = System.monotonic_time(:millisecond)
    {:ok, _} = start("unread", ["red", "lobby"])
    assert_received {:subscribed, twin, _}
    assert_receive {:result, true}, @wait_ms

    for notices <- 1..4 do
      for n <- 1..1000, do: send(twin, {:secret, n})
      assert_receive {:result, true}, @wait_ms
      assert System.monotonic_time(:millisecond) - started_ms >= 50 * notices
    end
  end

  test "F-5803: whom the function refuses is not subscribed" do
    assert start("messages", @messages, "banned") == {:error, :banned}
    assert start("messages", @messages, "nothing") == {:error, :not_found}
    assert start("messages", @messages, "bare") == {:error, :not_found}
    assert start("messages", @messages, "thrown") == {:error, {:permission_denied, "no member"}}
    refute_received {:subscribed, _, _}
  end

  test "F-5803: a twin does not tell an error that its function's after hook may hide" do
    assert {:ok, _} = start("history", ["red", "2026-04-01", "asc"], "ada", %{scope_check_interval_ms: 20})
    assert_received {:subscribed, _, _}
    :persistent_term.put({Rooms, ~D[2026-04-01]}, :closed)
    assert_receive {:error, reason}, @wait_ms
    assert reason == {:exit, {:shutdown, :scope_changed}}
  end

  test "F-5803: a twin that such a function refuses at the start sends one notice, and ends" do
    :persistent_term.put({Rooms, ~D[2026-04-02]}, :closed)
    assert {:ok, _} = start("history", ["red", "2026-04-02", "asc"])
    assert_receive :complete, @wait_ms
    refute_received {:subscribed, _, _}
    refute_received {:error, _}
  end

  defp compile_room(allow, who, result) do
    names = if who == "integer", do: "[:who, :room]", else: "[:room]"

    Code.compile_string("""
    defmodule LiveTest.M#{System.unique_integer([:positive])} do
      @compile {:debug_info, true}
      use Beamgate.Service, name: "m"
      @spec f(#{who}, String.t()) :: #{result}
      @expose allow: #{allow}, live: {Map, :get, #{names}}
      def f(who, room), do: Process.get({who, room})
    end
    """)
  end

  test "F-5803: a function that can only answer a stranger with an empty result does not compile" do
    caller = "Beamgate.Service.caller()"
    page = "%{entries: [map], next: String.t() | nil}"

    for result <- ["[map]", "{:ok, non_neg_integer}", "boolean", "%{String.t() => [map]}", page] do
      assert catch_error(compile_room(":any_authenticated", caller, result)).description =~ "any user could follow"
    end

    for result <- ["[map] | {:error, :not_found}", "[map] | nil", "{:ok, [map]} | :error", "%{title: String.t()}"],
        do: assert(compile_room(":any_authenticated", caller, result))

    assert compile_room(":any_authenticated", "integer", "[map]")
    assert compile_room("{:arg, :room}", caller, "[map]")
    assert compile_room("{:callback, {Map, :has_key?, [:args]}}", caller, "[map]")
  end

  defp compile(options, result, more) do
    Code.compile_string("""
    defmodule LiveTest.M#{System.unique_integer([:positive])} do
      use Beamgate.Service, name: "m"
      @spec f(integer) :: #{result}
      @expose allow: :anyone, #{options}
      def f(a), do: a
      #{more}
    end
    """)
  end

  test "F-5800: a mistake is a compile error" do
    namesake = ~s[@spec g() :: 1\n@expose allow: :anyone, request_type: "f:changes"\ndef g, do: 1]

    for {options, result, more, remedy} <- [
          {"live: true", ":ok", "", "takes the function that subscribes"},
          {~s(live: {M, :f, ["a"]}), ":ok", "", "takes the function that subscribes"},
          {"live: {M, :f, [:b]}", ":ok", "", "unknown argument :b in live: of f/1, expected one of [:a]"},
          {"live: {M, :f}, response_type: :async", ":ok", "", "has response_type: :async"},
          {"live: {M, :f}", "Enumerable.t()", "", "has response_type: :stream"},
          {"live: {M, :f}", ":ok", namesake, "f:changes is exposed twice"}
        ] do
      assert catch_error(compile(options, result, more)).description =~ remedy
    end
  end
end
