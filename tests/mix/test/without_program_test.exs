# `Beamgate.Test.start!/1` on a machine that cannot build or run the gateway.
defmodule WithoutProgramTest do
  use ExUnit.Case

  import ExUnit.CaptureIO

  setup do
    {argv, excluded} = {System.argv(), ExUnit.configuration()[:exclude]}
    System.put_env("BEAMGATE_PROGRAM", "no-such-beamgate")

    on_exit(fn ->
      Enum.each(~w(BEAMGATE_PROGRAM BEAMGATE_DISABLE), &System.delete_env/1)
      System.argv(argv)
      ExUnit.configure(exclude: excluded)
    end)
  end

  defp start, do: capture_io(fn -> Beamgate.Test.start!(services: [shop: Shop]) end)

  test "F-7352: the run fails, and says how to run the other tests" do
    assert_raise Mix.Error, ~r/no such program.*mix test --exclude beamgate.*BEAMGATE_DISABLE=1/s, &start/0
  end

  @tag :tmp_dir
  test "F-7352: so does a program whose libraries are missing", %{tmp_dir: dir} do
    File.write!("#{dir}/beamgate", "#!/bin/sh\necho 'libuv.so.1: cannot open shared object file' >&2\nexit 127\n")
    File.chmod!("#{dir}/beamgate", 0o755)
    System.put_env("BEAMGATE_PROGRAM", "#{dir}/beamgate")
    assert_raise Mix.Error, ~r/libuv.so.1.*--exclude beamgate/s, &start/0
  end

  test "F-7352: BEAMGATE_DISABLE excludes the gateway's tests" do
    System.put_env("BEAMGATE_DISABLE", "1")
    assert start() =~ "the tests with the tag :beamgate are excluded"
    assert :beamgate in ExUnit.configuration()[:exclude]
  end

  test "F-7352: the tag may be excluded by the helper, or by a flag that the helper's list hides" do
    for {excluded, flags} <- [beamgate: [], slow: ~w(--exclude beamgate), slow: ~w(--exclude=beamgate:true)] do
      ExUnit.configure(exclude: [excluded])
      System.argv(["test" | flags])
      assert start() =~ "are excluded"
    end
  end

  test "F-7352: where the program runs, the variable excludes nothing" do
    System.delete_env("BEAMGATE_PROGRAM")
    System.put_env("BEAMGATE_DISABLE", "1")
    assert start() == ""
    assert Beamgate.Test.call("shop", "echo", %{value: 1}, user: "ada") == {:ok, 1}
  end
end
