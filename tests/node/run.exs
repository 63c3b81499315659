# Runs the tests of erl_src/node on this node, which must be distributed. The files are compiled under their plain
# names, and scripts run as ordinary functions. tests/e2e/cluster/node_code.test.js starts this, and so does
# interop.test.js on each release of OTP. tests/hosted/host_test.exs has the tests of beamgate_host*.erl.
for file <- Path.wildcard(Path.expand("../../erl_src/node/*.erl", __DIR__)), not (file =~ "beamgate_host") do
  {:ok, module, code} = :compile.file(to_charlist(file), [:binary, :report_errors, :no_ssa_opt])
  :ok = :code.atomic_load([{module, ~c"", code}])
end

Code.put_compiler_option(:ignore_already_consolidated, true)
Code.require_file("../gen_api/standins.exs", __DIR__)
ExUnit.start(autorun: false, assert_receive_timeout: 60_000, timeout: 180_000, capture_log: true)
for file <- Path.wildcard(Path.join(__DIR__, "*_test.exs")), do: Code.require_file(file)
%{total: total, failures: failures} = ExUnit.run()
IO.puts("=> #{total} tests of erl_src/node, #{failures} failed")
