# A write that fails leaves the user's files as they were (F-5601).
defmodule Shop.StepTest do
  use ExUnit.Case, async: true

  alias Beamgate.Gen.Step

  @moduletag :tmp_dir

  # No file of this VM can grow beyond 100 bytes, as on a disk that fills up.
  @full_disk ~S"""
  alias Beamgate.Gen.Step
  Mix.start()
  {_, 0} = System.cmd("prlimit", ["--pid", System.pid(), "--fsize=100"])
  edit = &{:ok, String.duplicate("new\n", 30) <> &1}
  steps = for path <- ["small", "large"], do: %Step{path: path, place: "", code: "", edit: edit}
  IO.puts("left: #{length(Step.take(steps, :edit))}")
  try do: Step.create("created", String.duplicate("new\n", 30)), rescue: (error -> IO.puts("raised: #{error.reason}"))
  """

  @tag skip: System.find_executable("prlimit") == nil && "needs prlimit"
  test "a full disk damages no file, and leaves no part of a new one", %{tmp_dir: dir} do
    given = %{"small" => "own\n", "large" => String.duplicate("own\n", 50)}
    for {name, text} <- given, do: File.write!("#{dir}/#{name}", text)
    command = ~s(trap '' XFSZ; exec elixir -pa "$0" -e "$1")
    code = "#{Mix.Project.build_path()}/lib/beamgate/ebin"
    assert {output, 0} = System.cmd("sh", ["-c", command, code, @full_disk], cd: dir, stderr_to_stdout: true)
    assert output =~ ~r/left: 2.*raised: efbig/s
    assert Map.new(File.ls!(dir), &{&1, File.read!("#{dir}/#{&1}")}) == given
  end

  test "an edit keeps a link and a mode, and no rest of a longer text", %{tmp_dir: dir} do
    File.write!("#{dir}/file", "a long text")
    File.chmod!("#{dir}/file", 0o600)
    File.ln_s!("file", "#{dir}/link")
    step = %Step{path: "#{dir}/link", place: "", code: "", edit: fn _ -> {:ok, "short"} end}
    ExUnit.CaptureIO.capture_io(fn -> assert Step.take([step], :edit) == [] end)
    assert {File.read!("#{dir}/file"), rem(File.stat!("#{dir}/link").mode, 0o1000)} == {"short", 0o600}
  end
end
