defmodule Shop.BlogTest do
  use ExUnit.Case
  use Beamgate.Test

  for via <- [:channel, :http] do
    test "F-242: a user gets a session, or brings one, by #{via}" do
      author = &call("blog", "author", %{}, [via: unquote(via)] ++ &1)
      assert author.(user: 1) == {:ok, "ada@example.com"}
      assert {:error, %{code: "unauthenticated"}} = author.([])
      assert {:error, %{code: "unauthenticated"}} = author.(user: 1, session: nil)

      %{session: token} = Shop.Accounts.Caller.log_in("bob@example.com")
      assert author.(user: 2, session: token) == {:ok, "bob@example.com"}
      Shop.Accounts.delete_user_session_token(token)
      assert {:error, %{code: "unauthenticated"}} = author.(user: 2, session: token)

      assert call("info", "who", %{}, user: "bob@example.com", roles: ["admin"], via: unquote(via)) ==
               {:ok, %{"user_id" => "2", "roles" => ["admin"]}}
    end
  end

  test "F-206: pulls share a scan of the sources, and types are read again only after a change" do
    for file <- Path.wildcard("lib/**/*.ex"), do: File.touch!(file, File.stat!(file, time: :posix).mtime - 5)
    [] = Beamgate.Dev.Reloader.start(Beamgate.Project.service_finder!([]), nil)
    counted = [{Beamgate.Dev.Snapshot, :take, 2}, {Shop.Blog, :get_config, 0}]
    for function <- counted, do: :erlang.trace_pattern(function, true, [:call_count])

    {us, _} =
      :timer.tc(fn ->
        for _ <- 1..50, name <- [:names, "blog", "info"], do: {:ok, [_ | _]} = Beamgate.Dev.Reloader.offer(name)
      end)

    assert [call_count: scans, call_count: 0] = Enum.map(counted, &:erlang.trace_info(&1, :call_count))
    assert scans <= 1 + div(us, 1_000_000)
  end
end
