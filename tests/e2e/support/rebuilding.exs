# Compiles a Mix project inside a running node, as `recompile` does, and asks it what a gateway asks. The node needs
# build/service on its path.
Code.put_compiler_option(:ignore_already_consolidated, true)
Code.require_file("../../gen_api/standins.exs", __DIR__)
Application.put_env(:phoenix, :json_library, Jason)

for file <- Path.wildcard(Path.expand("../../../erl_src/node/beamgate_{docs,json,services}*.erl", __DIR__)) do
  {:ok, module, code} = :compile.file(to_charlist(file), [:binary, :report_errors, :no_ssa_opt])
  :ok = :code.atomic_load([{module, ~c"", code}])
end

defmodule Rebuilding do
  @ebin "_build/dev/lib/shop/ebin"

  def open(folder) do
    File.cd!(folder)
    Mix.start()
    Mix.shell(Mix.Shell.Quiet)
    Code.compile_file("mix.exs")
    :ok
  end

  def compile do
    Mix.Task.clear()
    {_, []} = Mix.Task.run("compile", ["--return-errors"])
    with {:error, {:already_loaded, :shop}} <- Application.load(:shop), do: :ok
  end

  # Leaves the node as one that has never seen the project.
  def compile_clean do
    for module <- modules(), do: {:code.purge(module), :code.delete(module), :code.purge(module)}
    forget()
    Application.unload(:shop)
    File.rm_rf!("_build/dev/lib/shop")
    compile()
  end

  def forget do
    for {key, _} <- :persistent_term.get(), inspect(key) =~ ~r/^\{:?beamgate/i, do: :persistent_term.erase(key)
    for table <- :ets.all(), table == :beamgate_docs_cache, do: Process.exit(:ets.info(table, :owner), :kill)
  end

  defp modules, do: for(file <- Path.wildcard("#{@ebin}/*.beam"), do: String.to_atom(Path.basename(file, ".beam")))

  def pull(wanted) do
    with :search <- :beamgate_services.recall([:shop], wanted), do: :beamgate_services.search([:shop], wanted)
  end

  def describe(kind, subject), do: Task.await(Task.async(:beamgate_docs, :encode, [kind, subject]), :infinity)

  # Writes a line for each module's file, and for each answer about a service.
  def write_state(file) do
    round = System.unique_integer([:positive])
    {:ok, names} = pull(:names)

    built =
      for module <- modules() do
        beam = File.read!("#{@ebin}/#{module}.beam")
        {"built #{module}", {:beam_lib.md5(beam), Code.Typespec.fetch_types(beam), Code.Typespec.fetch_specs(beam)}}
      end

    answers =
      for name <- names, {:ok, [%{mfa: {module, _, _}} | _] = configs} = pull(name) do
        # Each build has its own paths, and so its own checksum of the guards' code.
        [
          {"pulled #{name}", Enum.map(configs, &Map.delete(&1, :beamgate_guard_code))},
          {"rules #{name}", module.__exposed__(:schemas)},
          {"described #{name}", describe(:docs, {module, true, round})},
          {"checked #{name}", describe(:arguments, module)}
        ]
      end

    shown = &inspect(&1, limit: :infinity, printable_limit: :infinity, custom_options: [sort_maps: true])
    File.write!(file, for({key, value} <- built ++ Enum.concat(answers), do: [key, ": ", shown.(value), "\n"]))
  end

  def guard_code(name), do: for({:ok, configs} <- [pull(name)], %{beamgate_guard_code: code} <- configs, do: code)

  # Returns how often the function is called while `count` processes do the work at once.
  def calls({module, _, _} = function, count, work) do
    Code.ensure_loaded!(module)
    :erlang.trace_pattern(function, true, [:call_count])
    Task.await_many(for(_ <- 1..count, do: Task.async(work)), :infinity)
    {:call_count, calls} = :erlang.trace_info(function, :call_count)
    :erlang.trace_pattern(function, false, [:call_count])
    calls
  end
end
