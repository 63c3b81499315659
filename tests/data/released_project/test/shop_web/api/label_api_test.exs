defmodule ShopWeb.LabelAPITest do
  use ExUnit.Case
  use Beamgate.Test

  test "nobody may call, until the module chooses who" do
    assert {:error, %{code: "permission_denied"}} =
             call("labels", "list", %{}, user: 1, session: nil)
  end
end
