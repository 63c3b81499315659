# The cache of built programs. The real Makefile and compiler build a program that only prints a word.
defmodule BuildCacheTest do
  use ExUnit.Case

  import ExUnit.CaptureIO

  alias Beamgate.Build

  @moduletag timeout: 600_000

  # The compiler of these tests. If the file `hook` exists, it runs before each compilation.
  @compiler ~S"""
  #!/bin/sh
  case "$*" in *" -c "*) [ ! -e "${0%/*}/hook" ] || . "${0%/*}/hook" ;; esac
  exec gcc "$@"
  """

  setup do
    # The name of ExUnit's tmp_dir has characters that make cannot take in CC.
    dir = Path.join(System.tmp_dir!(), "cache#{System.unique_integer([:positive])}")
    on_exit(fn -> File.rm_rf!(dir) end)
    write("#{dir}/cc", @compiler)
    write("#{dir}/escript", ~s(#!/bin/sh\necho "typedef int nothing;" >"$2"\n))
    set_env(CC: "#{dir}/cc", ESCRIPT: "#{dir}/escript", XDG_CACHE_HOME: "#{dir}/cache", CFLAGS: "-O1", CPATH: nil)
    # From Elixir 1.15 on, Mix takes unused applications off the code path, so :code.lib_dir/1 would not find this one.
    [erl_interface | _] = Path.wildcard("#{:code.root_dir()}/lib/erl_interface-*")
    set_env(ERL_INTERFACE: erl_interface, MAKEFLAGS: nil, SANITIZE: nil)
    %{dir: dir}
  end

  defp set_env(variables) do
    for {name, value} <- variables, name = "#{name}" do
      before = System.get_env(name)
      on_exit(fn -> put_env(name, before) end)
      put_env(name, value)
    end
  end

  defp put_env(name, nil), do: System.delete_env(name)
  defp put_env(name, value), do: System.put_env(name, "#{value}")

  defp write(file, text) do
    File.mkdir_p!(Path.dirname(file))
    File.write!(file, text)
    File.chmod!(file, 0o755)
  end

  # Returns a project whose dependency prints this word.
  defp project(dir, name, word \\ "red") do
    project = "#{dir}/#{name} [1]"

    for file <- ~w(Makefile rel/requirements.sh rel/client/join.awk include/system/embed.h),
        do: write("#{project}/dep/#{file}", File.read!("#{System.fetch_env!("CHECKOUT")}/#{file}"))

    for file <- ~w(rel/release.mk erl_src/embed_node_code.erl erl_src/node/a.erl rel/client/index.ts),
        do: write("#{project}/dep/#{file}", "")

    main = ~s[#include <stdio.h>\n#include "word.h"\nint main(void) { return puts(WORD) < 0; }\n]
    write("#{project}/dep/c_src/server/main.c", main)
    set_word(project, word)
    project
  end

  defp set_word(project, word), do: write(header(project), ~s(#define WORD "#{word}"\n))
  defp header(project), do: "#{project}/dep/include/word.h"
  defp app(project, build), do: "#{project}/#{build}/dev/lib/beamgate"

  # Returns whether the compiler has run, and what the program prints.
  defp build(project, build \\ "_build") do
    program = "#{app(project, build)}/bin/beamgate"
    {:ok, said} = with_io(fn -> Build.run("#{project}/dep", app(project, build), program) end)
    {word, 0} = System.cmd(program, [])
    {if(said =~ "main.c", do: :compiled, else: :reused), String.trim(word)}
  end

  defp entries(dir), do: Path.wildcard("#{dir}/cache/beamgate/programs/*/program")

  test "F-7700: an editor, another worktree and a new _build take the first build's program", %{dir: dir} do
    first = project(dir, "first")
    assert build(first) == {:compiled, "red"}
    assert build(first, ".elixir_ls/build") == {:reused, "red"}
    assert build(project(dir, "worktree")) == {:reused, "red"}
    File.rm_rf!("#{first}/_build")
    assert build(first) == {:reused, "red"}

    # CI and Docker keep `_build`, but not the user's cache, and give the sources new dates.
    File.rm_rf!("#{dir}/cache")
    File.touch!(header(first))
    assert build(first) == {:reused, "red"}
  end

  test "F-7700: other sources, flags, libraries or Erlang get a build of their own", %{dir: dir} do
    assert build(project(dir, "first")) == {:compiled, "red"}
    assert build(project(dir, "sources", "tan")) == {:compiled, "tan"}
    set_env(CFLAGS: "-O2")
    assert build(project(dir, "flags")) == {:compiled, "red"}
    set_env(CPATH: dir)
    assert build(project(dir, "headers")) == {:compiled, "red"}
    File.write!("#{dir}/escript", "# A later release.\n", [:append])
    assert build(project(dir, "erlang")) == {:compiled, "red"}
  end

  test "F-7700: a program with a stale object stays in its project", %{dir: dir} do
    stale = project(dir, "stale")
    assert build(stale) == {:compiled, "red"}
    set_word(stale, "tan")
    File.touch!(header(stale), {{2001, 1, 1}, {0, 0, 0}})
    assert build(stale) == {:reused, "red"}
    assert build(project(dir, "other", "tan")) == {:compiled, "tan"}
  end

  test "F-7700: a program whose sources were edited during its build is not cached", %{dir: dir} do
    edited = project(dir, "edited")
    write("#{dir}/hook", ~s[case "$*" in *main.c) echo '#define WORD "tan"' >include/word.h ;; esac])
    assert build(edited) == {:compiled, "tan"}
    File.rm!("#{dir}/hook")
    assert build(project(dir, "other")) == {:compiled, "red"}
  end

  test "F-7700: a build that was interrupted is cached once it is complete", %{dir: dir} do
    first = project(dir, "first")
    write("#{dir}/hook", ~s[case "$*" in *main.c) exit 1 ;; esac])
    assert_raise Mix.Error, fn -> build(first) end
    assert File.exists?(Build.folder("#{first}/dep", app(first, "_build")) <> "/build/node_code.c")
    File.rm!("#{dir}/hook")
    assert build(first) == {:compiled, "red"}
    assert build(project(dir, "other")) == {:reused, "red"}
  end

  test "F-7701: a damaged entry costs one build, which replaces it", %{dir: dir} do
    build(project(dir, "tan", "tan"))
    [other] = entries(dir)
    build(project(dir, "red"))
    [entry] = entries(dir) -- [other]
    intact = File.read!(entry)

    # The first two would still answer --version.
    damaged = [String.replace(intact, "red\0", "rod\0"), File.read!(other), binary_part(intact, 0, 4000), ""]

    for {content, n} <- Enum.with_index(damaged) do
      File.write!(entry, content)
      assert build(project(dir, "after#{n}")) == {:compiled, "red"}
    end

    assert build(project(dir, "last")) == {:reused, "red"}
  end

  test "F-7701: a cache that cannot be written costs each project one build", %{dir: dir} do
    File.write!("#{dir}/cache", "not a folder")
    first = project(dir, "first")
    assert build(first) == {:compiled, "red"}
    assert build(first) == {:reused, "red"}
    assert build(project(dir, "other")) == {:compiled, "red"}
  end

  test "F-7701: the cache keeps the eight programs that were used last, and no other file is touched", %{dir: dir} do
    build(project(dir, "first"))
    [used] = entries(dir)
    File.touch!(Path.dirname(used), {{2001, 1, 1}, {0, 0, 0}})
    root = "#{dir}/cache/beamgate/programs"
    write("#{root}/notes", "")
    older = for day <- 1..9, do: "#{root}/#{String.duplicate("#{day}", 64)}/program"

    for {entry, day} <- Enum.with_index(older, 1) do
      write(entry, "")
      File.touch!(Path.dirname(entry), {{2002, 1, day}, {0, 0, 0}})
    end

    assert build(project(dir, "other")) == {:reused, "red"}
    assert Enum.sort(entries(dir)) == Enum.sort([used | Enum.drop(older, 2)])
    Build.Cache.clear()
    assert File.ls!(root) == ["notes"]
  end

  test "F-7701: a project waits for another one that is building the same program", %{dir: dir} do
    [first, second] = [project(dir, "first"), project(dir, "second")]
    write("#{dir}/hook", ~s[touch "#{dir}/begun"; while test -e "#{dir}/hook"; do sleep 0.05; done])
    building = Task.async(fn -> build(first) end)
    await(fn -> File.exists?("#{dir}/begun") end)
    {:ok, output} = StringIO.open("")

    waiting =
      Task.async(fn ->
        Process.group_leader(self(), output)
        Build.run("#{second}/dep", app(second, "_build"), "#{second}/beamgate")
      end)

    await(fn -> StringIO.contents(output) != {"", ""} end)
    File.rm!("#{dir}/hook")
    assert Task.await_many([building, waiting], :infinity) == [{:compiled, "red"}, :ok]
    assert StringIO.contents(output) == {"", "Waiting for another build of beamgate\n"}
    assert System.cmd("#{second}/beamgate", []) == {"red\n", 0}
  end

  defp await(condition), do: condition.() || (Process.sleep(10) && await(condition))
end
