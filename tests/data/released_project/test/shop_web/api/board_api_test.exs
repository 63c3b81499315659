defmodule ShopWeb.BoardAPITest do
  use ExUnit.Case
  use Beamgate.Test

  test "a guest is refused" do
    assert {:error, %{code: "unauthenticated"}} = call("boards", "list", %{org: "1"}, [])
  end
end
