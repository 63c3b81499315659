# Tests of beamgate_services.erl, which finds the services of an entry with otp_app (S-8000).
defmodule ServicesTest do
  use ExUnit.Case

  @plain 30

  setup %{line: line} do
    app = :"found#{line}"
    ebin = Path.expand("#{app}/ebin")
    File.mkdir_p!(ebin)
    Code.prepend_path(ebin)
    plain = for n <- 1..@plain, do: write_module(ebin, :"#{app}_#{n}", [])
    modules = [write_service(ebin, :"#{app}_orders", "orders") | plain]
    write_app(ebin, app, modules)
    for path <- [ebin, "#{ebin}/#{app}.app"], do: File.touch!(path, System.os_time(:second) - 60)
    :ok = Application.load(app)
    %{app: app, ebin: ebin, modules: modules}
  end

  defp write_module(ebin, module, functions) do
    head = [{:attribute, 0, :module, module}]
    {:ok, _, code} = :compile.forms(head ++ functions, [:export_all, :no_ssa_opt])
    File.write!("#{ebin}/#{module}.beam", code)
    module
  end

  defp write_service(ebin, module, name) do
    returning = &[{:clause, 0, &1, [], [:erl_parse.abstract(&2)]}]

    write_module(ebin, module, [
      {:function, 0, :__exposed__, 1, returning.([{:var, 0, :_}], %{name: name, include: []})},
      {:function, 0, :get_config, 0, returning.([], {:ok, [module]})}
    ])
  end

  defp write_app(ebin, app, modules),
    do: File.write!("#{ebin}/#{app}.app", :io_lib.format("~p.", [{:application, app, [modules: modules]}]))

  defp pull(app, wanted),
    do: with(:search <- :beamgate_services.recall([app], wanted), do: :beamgate_services.search([app], wanted))

  test "pulls at a node's start read each file once, and later ones search nothing", %{app: app} do
    :erlang.trace_pattern({:beam_lib, :chunks, 2}, true, [:call_count])
    on_exit(fn -> :erlang.trace_pattern({:beam_lib, :chunks, 2}, false, [:call_count]) end)
    answers = Task.await_many(for(_ <- 1..8, do: Task.async(fn -> pull(app, "orders") end)), :infinity)
    assert Enum.uniq(answers) == [{:ok, [:"#{app}_orders"]}]
    assert pull(app, :names) == {:ok, ["orders"]}
    assert :erlang.trace_info({:beam_lib, :chunks, 2}, :call_count) == {:call_count, @plain + 1}
    assert :beamgate_services.recall([app], "orders") == hd(answers)
  end

  test "the term that a gateway of 3.0.0 keeps on the node is left alone", %{app: app, modules: modules} do
    :persistent_term.put({:beamgate_exposing, app}, {modules, []})
    assert pull(app, :names) == {:ok, ["orders"]}
    assert :persistent_term.get({:beamgate_exposing, app}) == {modules, []}
  end

  test "a service whose module has got another name is gone at its next pull", %{app: app, ebin: ebin} do
    assert {:ok, [module]} = pull(app, "orders")
    {:module, _} = :code.load_file(write_service(ebin, module, "sales"))
    assert pull(app, "orders") == {:ok, []}
    assert pull(app, "sales") == {:ok, [module]}
  end

  test "a module that was compiled into the running node is found, but no stray file", context do
    %{app: app, ebin: ebin, modules: modules} = context
    assert pull(app, :names) == {:ok, ["orders"]}
    write_service(ebin, :"#{app}_stray", "stray")
    write_app(ebin, app, [write_service(ebin, :"#{app}_rates", "rates") | modules])
    assert pull(app, :names) == {:ok, ["orders", "rates"]}
    assert pull(app, "rates") == {:ok, [:"#{app}_rates"]}
  end
end
