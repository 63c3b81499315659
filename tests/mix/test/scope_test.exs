defmodule ScopeTest do
  use ExUnit.Case, async: true
  use Beamgate.Test

  @day %{day: "2026-03-01"}

  test "F-220: each caller gets its own scope, which is built in the function's process" do
    calls = for n <- 1..20, do: Task.async(fn -> call("diary", "read", @day, user: "u#{n}") end)
    assert Task.await_many(calls, :infinity) == for(n <- 1..20, do: {:ok, ["u#{n}", true, @day.day]})
    assert Enum.to_list(stream("diary", "follow", %{}, user: "ada")) == [ok: "ada", ok: true]
  end

  test "F-220: no client names its scope" do
    args = Map.put(@day, :scope, %{user: "root"})
    assert {:error, %{code: "invalid_argument"}} = call("diary", "read", args, user: "ada")
  end

  test "F-220: without the struct, a call is unauthenticated, whether or not it takes the scope" do
    for user <- ["gone", "wrapped", "thrown"] do
      assert {:error, %{code: "unauthenticated"}} = call("diary", "read", %{day: "never"}, user: user)
      assert {:error, %{code: "unauthenticated"}} = call("diary", "ping", %{}, user: user)
      assert [error: %{code: "unauthenticated"}] = Enum.to_list(stream("diary", "follow", %{}, user: user))
    end
  end

  test "F-220: :anyone lets nil through, and nothing else" do
    assert call("diary", "greet", %{}, user: "ada") == {:ok, "ada"}
    assert call("diary", "greet", %{}, user: "gone") == {:ok, "guest"}
    assert {:error, %{code: "unauthenticated"}} = call("diary", "greet", %{}, user: "wrapped")
  end
end
