# The installer's steps in a gateway's file that people or tools have edited.
defmodule Beamgate.Gen.ConfigStepsTest do
  use ExUnit.Case

  import ExUnit.CaptureIO

  alias Beamgate.Gen.{ConfigSteps, Login, Step, YamlEdits}
  alias Beamgate.Test.ConfigFile

  @moduletag :tmp_dir
  @users %Login{path: "/api_socket", socket: %{module: APISocket}}
  @staff %Login{path: "/staff_socket", socket: %{module: StaffSocket}, other_paths: ["/api_socket"]}
  @channels ~s(    channels: [{topic: "api:*", functions: ["blog/*"]}]\n)
  @socket "  - path: /api_socket\n    auth: [{type: application}]\n" <> @channels
  @usual """
  sockets:
    - {path: /admin_socket, channels: [{topic: "api:*", functions: ["audits/*"]}]}
  #{@socket}services:
    - {otp_app: shop}
  """

  # Adds the service `posts` to a project that has `blog`. Returns the file's path, and the steps that are printed.
  defp add_posts(dir, text, login \\ @users) do
    path = Path.join(dir, "beamgate.yml")
    File.write!(path, text)
    take = fn -> %{file: path, name: :shop} |> ConfigSteps.all(login, ["posts"], ["blog"]) |> Step.take(:edit) end
    {left, _} = with_io(take)
    {path, Enum.map(left, & &1.code)}
  end

  defp lists(path),
    do: for(socket <- ConfigFile.whole!(path)["sockets"], channel <- socket["channels"], do: channel["functions"])

  defp usual_with(old, new) do
    assert @usual =~ old
    String.replace(@usual, old, new)
  end

  for {name, old, new} <- [
        {"a blank line", "    channels", "\n    channels"},
        {"a comment in the first column", "    channels", "# functions: [é]\n    channels"},
        {"a key before the path", "- path", "- longpoll: true\n    path"},
        {"a socket on one line", @socket, "  - {path: /api_socket, #{String.trim(@channels)}}\n"},
        {"Windows' line ends", "\n", "\r\n"},
        {"mixed line ends", "_socket\n", "_socket\r\n"},
        {"one such line end after a key", "services:\n", "services:\r\n"},
        {"a byte order mark", "sockets:", "\uFEFFsockets:"},
        {"a trailing comma", ~s("blog/*"), ~s("blog/*",)},
        {"a tab before a comment", "/api_socket", "/api_socket\t# users"},
        {"single quotes", ~s("), "'"},
        {"a list on several lines", ~s(["blog/*"]), ~s([\n      "blog/*" # public\n    ])},
        {"block lists", @channels, "    channels:\n    - topic: api:*\n      functions:\n      - blog/* # public\n"},
        {"no last line end", "shop}\n", "shop}"}
      ] do
    test "F-7350: a service is added to a file with #{name}", %{tmp_dir: dir} do
      assert {path, []} = add_posts(dir, usual_with(unquote(old), unquote(new)))
      assert lists(path) == [["audits/*"], ["blog/*", "posts/*"]]
      assert ConfigFile.whole!(path)["services"] == [%{"otp_app" => "shop"}]
    end
  end

  test "F-7350: a file that lists its services goes on serving only those", %{tmp_dir: dir} do
    text = usual_with("{otp_app: shop}", "{service: news, module: News}")
    assert {path, [~s(- {otp_app: shop, nodes: ["${BEAMGATE_NODE}"]})]} = add_posts(dir, text, @staff)
    assert [%{"service" => "news"}] = ConfigFile.whole!(path)["services"]
    assert {_, []} = add_posts(dir, usual_with("{otp_app: shop}", "{service: posts, module: Posts}"))
  end

  test "F-5604: a second login limits the first to the services that the file has served", %{tmp_dir: dir} do
    open = usual_with(~s(, functions: ["blog/*"]), "")
    assert {path, []} = add_posts(dir, open <> "  - {service: news, module: News}\n", @staff)
    assert lists(path) == [["audits/*"], ["news/*", "blog/*"], ["posts/*"]]
    assert {path, [_]} = add_posts(dir, String.replace(open, "otp_app: shop", "service: news"), @staff)
    assert lists(path) == [["audits/*"], ["news/*"], ["posts/*"]]
  end

  test "F-7350: only the channel that the client joins gets the service", %{tmp_dir: dir} do
    text = usual_with("    channels: [", ~s(    channels: [{topic: "guest:*", functions: ["blog/*"]}, ))
    assert {path, []} = add_posts(dir, text)
    assert lists(path) == [["audits/*"], ["blog/*"], ["blog/*", "posts/*"]]
  end

  test "F-7350: the pattern is printed if the client's channel is unknown", %{tmp_dir: dir} do
    text = usual_with(@channels, ~s(    channels: [{topic: a}, {topic: b, functions: ["blog/*"]}]\n))
    assert {_, [~s("posts/*")]} = add_posts(dir, text)
  end

  test "F-7350: a list that another socket shares is not edited", %{tmp_dir: dir} do
    shared = String.replace(@channels, "channels:", "channels: &all") <> "  - {path: /guests, channels: *all}\n"
    assert {path, [~s("posts/*")]} = add_posts(dir, usual_with(@channels, shared))
    assert lists(path) == [["audits/*"], ["blog/*"], ["blog/*"]]
  end

  test "F-7350: a socket is not added if a variable may name it", %{tmp_dir: dir} do
    assert {path, [socket]} = add_posts(dir, usual_with("/api_socket", "${SOCKET:-/api_socket}"))
    assert socket =~ ~s("posts/*")
    assert length(lists(path)) == 2
  end

  test "F-7350: a file that the gateway cannot read stays as it is, and all is printed", %{tmp_dir: dir} do
    text = @usual <> "listen: [\n"
    {{path, left}, warning} = with_io(:stderr, fn -> add_posts(dir, text, @staff) end)
    assert File.read!(path) == text
    assert warning =~ ~r/beamgate.yml:\d: not YAML/
    assert ["functions: " <> _, "- path: /staff_socket" <> _, ~s("posts/*"), "- {otp_app: shop" <> _] = left
  end

  test "F-5604: a second login limits each channel of the first", %{tmp_dir: dir} do
    channels = "\n    channels:\n    - {topic: a, functions: [a/b]}\n    - topic: 'api:*' # ours\n    - {topic: c}\n"
    assert {path, []} = add_posts(dir, usual_with(@channels, channels), @staff)
    assert lists(path) == [["audits/*"], ["a/b"], ["blog/*"], ["blog/*"], ["posts/*"]]
  end

  test "F-5602: the names of services are found in any form" do
    assert YamlEdits.services(~s({"services": [{"service": "a"}, {service: b}]})) == ["a", "b"]
  end

  test "F-7351: Mix warns of a service that no channel offers", %{tmp_dir: dir} do
    warnings = fn list ->
      File.write!("#{dir}/beamgate.yml", usual_with(~s(, functions: ["blog/*"]), list))
      capture_io(:stderr, fn -> Beamgate.Project.check_modules!("#{dir}/beamgate.yml", [Blog]) end)
    end

    assert warnings.(~s(, functions: ["blogs/*"])) =~ ~r/no channel .* offers the service blog.*"blog\/\*"/
    refute warnings.("") =~ "no channel"
    for pattern <- ~w(blog/get b*/* ${LIST}), do: refute(warnings.(~s(, functions: ["#{pattern}"])) =~ "no channel")
  end
end
