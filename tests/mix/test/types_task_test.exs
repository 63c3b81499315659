# How long `mix beamgate.types` waits for descriptions. A copy of the task gets a clock that only counts, and a script
# in place of the gateway.
defmodule TypesTaskTest do
  use ExUnit.Case

  @moduletag :tmp_dir

  defmodule Clock do
    def sleep(ms), do: Process.put(:slept_ms, Process.get(:slept_ms) + ms)
  end

  defmodule Gateway do
    def launch!(_), do: :ok
    def stop, do: :ok
    def info!, do: %{program: "#{Process.get(:dir)}/program", control: Process.get(:dir)}
  end

  setup_all do
    [{task, _}] =
      "#{System.fetch_env!("CHECKOUT")}/erl_src/lib/mix/tasks/beamgate.types.ex"
      |> File.read!()
      |> String.replace("Mix.Tasks.Beamgate.Types", "TypesTaskTest.Task")
      |> String.replace("Gateway, Http}", "Http}\nalias TypesTaskTest.Gateway\nalias TypesTaskTest.Clock, as: Process")
      |> Code.compile_string()

    %{task: task}
  end

  # Returns the seconds of its pauses, and the file.
  defp run(%{task: task, tmp_dir: dir}, refusals, why) do
    File.write!("#{dir}/program", """
    #!/bin/sh
    read -r left < "$3/left"
    [ "$left" = 0 ] && printf new && exit
    echo $((left - 1)) > "$3/left"
    echo #{why}
    exit 1
    """)

    File.chmod!("#{dir}/program", 0o700)
    File.write!("#{dir}/left", "#{refusals}\n")
    File.write!("#{dir}/types.ts", "old")
    for {key, value} <- [dir: dir, slept_ms: 0], do: Process.put(key, value)

    ExUnit.CaptureIO.capture_io(fn ->
      try do
        task.run(["--output", "#{dir}/types.ts"])
      rescue
        error in Mix.Error -> assert error.message =~ why
      end
    end)

    {div(Process.get(:slept_ms), 1000), File.read!("#{dir}/types.ts")}
  end

  for {why, pauses} <- [{"no service is loaded", 5}, {"a node is still describing the service", 49}] do
    test "it pauses #{pauses} times while #{why}, and then keeps the old file", context do
      assert run(context, unquote(pauses), unquote(why)) == {unquote(pauses), "new"}
      assert run(context, unquote(pauses + 1), unquote(why)) == {unquote(pauses), "old"}
    end
  end
end
