# Tests of the loader that brings the gateway's modules to a node.
defmodule LoaderTest do
  use ExUnit.Case

  @otp String.to_integer(System.otp_release())

  setup do
    name = :"beamgate_sample_#{String.pad_leading(to_string(System.unique_integer([:positive])), 8, "0")}"
    wait = {:receive, 1, [{:clause, 1, [{:atom, 1, :stop}], [], [{:atom, 1, :ok}]}]}
    forms = [{:attribute, 1, :module, name}, {:attribute, 1, :export, [wait: 0]}]
    forms = forms ++ [{:function, 1, :wait, 0, [{:clause, 1, [], [], [wait]}]}]
    {:ok, ^name, code} = :compile.forms(forms)
    %{name: name, bytecode: {:bytecode, [{name, code}]}, source: {:source, [{name, :erlang.term_to_binary(forms)}]}}
  end

  defp start(name, code, required \\ [], otp \\ @otp),
    do: Task.async(fn -> :beamgate_loader.load([name], required, otp, code) end)

  defp load(name, code, required \\ [], otp \\ @otp), do: Task.await(start(name, code, required, otp), :infinity)

  test "asks for bytecode of this or an earlier OTP, and else for the source", %{name: name} do
    wanted = for otp <- [@otp - 1, @otp, @otp + 1, :unusable], do: load(name, :none, [], otp)
    assert wanted == [:bytecode, :bytecode, :source, :source]
  end

  test "asks for nothing where a required module is missing", %{name: name} do
    assert load(name, :none, [Enum, No.Such]) == {:error, {:missing, No.Such}}
  end

  test "loads bytecode, and then lists the module and wants nothing", %{name: name, bytecode: bytecode} do
    refute to_string(name) in :beamgate_loader.list()
    assert load(name, bytecode) == :loaded
    assert to_string(name) in :beamgate_loader.list()
    assert load(name, :none) == :loaded
  end

  test "says that it cannot use bytecode", %{name: name} do
    assert load(name, {:bytecode, [{name, "FOR1"}]}) == :bytecode_refused
  end

  test "compiles once for many callers", %{name: name, source: source} do
    answers = 1..16 |> Enum.map(fn _ -> start(name, source) end) |> Task.await_many(:infinity)
    assert Enum.frequencies(answers) == %{compiled: 1, loaded: 15}
    refute :erlang.check_old_code(name)
  end

  test "loads a deleted module again, and ends no process that still runs it", %{name: name, bytecode: bytecode} do
    assert load(name, bytecode) == :loaded
    {pid, monitor} = spawn_monitor(name, :wait, [])
    Enum.find(Stream.repeatedly(fn -> Process.info(pid, :status) end), &(&1 == {:status, :waiting}))
    assert :code.delete(name)
    assert load(name, :none) == :bytecode
    assert load(name, bytecode) == :loaded
    send(pid, :stop)
    assert_receive {:DOWN, ^monitor, _, _, :normal}
  end
end
