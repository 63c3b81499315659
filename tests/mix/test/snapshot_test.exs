defmodule SnapshotTest do
  use ExUnit.Case, async: true

  alias Beamgate.Dev.Snapshot

  @tag :tmp_dir
  test "F-206: finds each kind of change, also one that keeps a new file's time and size", %{tmp_dir: folder} do
    soon = System.os_time(:second) + 3600
    File.mkdir!("#{folder}/inner")

    write = fn name, text, time ->
      File.write!("#{folder}/#{name}", text)
      File.touch!("#{folder}/#{name}", time)
    end

    for name <- ~w(same.ex dated.ex longer.ex deleted.ex), do: write.(name, "1", 1000)
    for name <- ~w(inner/rewritten.ex inner/same.ex), do: write.(name, "1", soon)
    old = Snapshot.take([folder, "#{folder}/absent"], [".ex"])

    write.("dated.ex", "1", 1001)
    write.("longer.ex", "12", 1000)
    write.("inner/rewritten.ex", "2", soon)
    for name <- ~w(added.ex .hidden.ex notes.txt), do: write.(name, "1", 1000)
    File.rm!("#{folder}/deleted.ex")

    changes = for file <- Snapshot.changes(old, Snapshot.take([folder], [".ex"])), do: Path.relative_to(file, folder)
    assert Enum.sort(changes) == ~w(added.ex dated.ex deleted.ex inner/rewritten.ex longer.ex)
  end
end
