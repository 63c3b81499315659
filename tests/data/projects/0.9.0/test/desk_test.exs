defmodule DeskTest do
  use ExUnit.Case, async: true
  use Beamgate.Test

  test "calls and streams" do
    assert call("desk", "staff", %{}, user: "ada", roles: ["admin"]) == {:ok, [%{"name" => "Ada"}]}
    assert {:error, %{code: "permission_denied"}} = call("desk", "staff", %{}, user: "bob", via: :http)
    assert {:error, %{code: "unauthenticated"}} = call("desk", "ping")
    assert Enum.to_list(stream("desk", "names", %{}, user: "ada")) == [ok: "Ada", ok: "Bob"]
  end
end
