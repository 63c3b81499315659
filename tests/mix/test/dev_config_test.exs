# What the gateway of development offers on an address that other machines reach. No test opens such a port.
defmodule Beamgate.Dev.ConfigTest do
  use ExUnit.Case

  import ExUnit.CaptureIO

  @token %{"path" => "/token", "auth" => [%{"type" => "jwt"}], "channels" => [%{"topic" => "api:*"}]}
  @claiming [
    %{"auth" => [%{"type" => "jwt"}, %{"type" => "param", "param" => "user"}]},
    %{"auth" => [%{"type" => "${AUTH:-param}"}]},
    %{"user_id_param" => "user"},
    %{"channels" => [%{"topic" => "a"}, %{"topic" => "b", "override_user_id" => false}]}
  ]

  defp build(address, file) do
    place = %{address: address, port: 4000, admin_port: 9568, endpoint: Shop.Endpoint}
    facts = Map.merge(place, %{name: :dev@host, cookie_file: "cookie", node_port: :epmd})
    with_io(:stderr, fn -> Beamgate.Dev.Config.build(facts, file) end)
  end

  defp paths(config), do: Enum.map(config["sockets"], & &1["path"])

  test "F-5712: without a file, only the console's socket is left, and the admin port stays on loopback" do
    for address <- [{0, 0, 0, 0}, {0, 0, 0, 0, 0, 0, 0, 0}, {192, 0, 2, 1}] do
      {config, warning} = build(address, %{})
      assert {paths(config), config["http_api"], config["mcp"]} == {["/beamgate_dev"], nil, nil}
      assert {config["listen"]["address"], config["admin"]["address"]} == {"#{:inet.ntoa(address)}", "127.0.0.1"}
      assert warning =~ "/socket, http_api, mcp"
    end
  end

  test "F-5712: a socket that believes a claim goes, with the routes that have its rules" do
    for claim <- @claiming do
      socket = @token |> Map.merge(claim) |> Map.put("path", "/claim")
      file = %{"sockets" => [socket, @token], "http_api" => %{"path" => "/a"}, "mcp" => %{"socket" => "/token"}}
      {config, warning} = build({0, 0, 0, 0}, file)
      assert {paths(config), config["http_api"], config["mcp"]} == {["/token"], nil, %{"socket" => "/token"}}
      assert warning =~ "/claim, http_api"

      for loopback <- [{127, 0, 0, 2}, {0, 0, 0, 0, 0, 0, 0, 1}] do
        assert {%{"http_api" => %{}} = config, ""} = build(loopback, file)
        assert paths(config) == ["/claim", "/token"]
      end
    end
  end

  test "F-5712: HTTP cannot have the rules of the console's socket" do
    session = %{@token | "auth" => [%{"type" => "application"}]}
    {config, _} = build({0, 0, 0, 0}, %{"sockets" => [session], "http_api" => %{"socket" => "/beamgate_dev"}})
    assert {paths(config), config["http_api"]} == {["/beamgate_dev", "/token"], nil}
  end
end
