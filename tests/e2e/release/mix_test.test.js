// Beamgate.Test in the project of tests/mix: how it starts and fails, and what it leaves behind.
// @partly-timed
// @posix
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { BINARY, Run, TIMED, eventually } = require("../harness");
const { output, start, write } = require("../support/manual");
const { compileShop } = require("../support/shop_project");

const START = "Beamgate.Test.start!(services: [shop: Shop])";
const CALL = 'IO.inspect(Beamgate.Test.call("shop", "echo", %{value: 1}, user: "ada"))';
let run, project, env, processes, leavesNothing;

before(async () => {
  run = await Run.start();
  ({ project, env, processes, leavesNothing } = await compileShop(run));
});
after(() => run?.stop());

function script(code, flags = "", more = {}) {
  const file = write(project, `script${run.children.length}.exs`, code);
  const paths = "-pa _build/test/lib/beamgate/ebin -pa _build/test/lib/shop/ebin";
  return start(run, `elixir ${flags} ${paths} '${file}'`, { cwd: project, env: { ...env, ...more } });
}

it("starts within two seconds, listens on loopback only, and leaves nothing when the VM is killed", async () => {
  const vm = script(`{us, _} = :timer.tc(fn -> ${START}; ${CALL} end)
    IO.puts("took #{div(us, 1000)}"); Process.sleep(:infinity)`);
  const [ms] = /\d+/.exec(await vm.waitLine(/^took/));
  assert.ok(!TIMED || ms <= 2000, `it took ${ms} ms`);
  const filesOf = (pid) => fs.readdirSync(`/proc/${pid}/fd`).map((fd) => `/proc/${pid}/fd/${fd}`);
  const own = processes().flatMap(filesOf).filter(fs.existsSync).map((file) => fs.readlinkSync(file));
  const rows = ["tcp", "tcp6"].map((name) => `/proc/net/${name}`).filter(fs.existsSync)
    .flatMap((file) => fs.readFileSync(file, "utf8").split("\n")).map((row) => row.trim().split(/\s+/));
  const listening = rows.filter((row) => row[3] === "0A" && own.includes(`socket:[${row[9]}]`));
  assert.deepEqual(listening.map((row) => row[1].split(":")[0]), Array(3).fill("0100007F"));
  await vm.kill("SIGKILL");
  await leavesNothing();
});

it("serves several VMs at once, with and without names of their own", async () => {
  const code = `${START}; ${CALL}`, epmd = { ERL_EPMD_PORT: run.epmdPort };
  const named = ["--sname mine@localhost", "--name other@127.0.0.1", ""].map((flags) => script(code, flags, epmd));
  for (const vm of [...named, script(code), script(code)]) assert.match(await output(vm), /^\{:ok, 1\}$/m);
  await leavesNothing();
});

// Returns a copy of the project, whose dependency takes the system for macOS.
function copyForMac(name) {
  const onMac = path.join(run.dir, name), file = "vendor/beamgate/erl_src/lib/beamgate/platform.ex";
  fs.cpSync(project, onMac, { recursive: true });
  const text = fs.readFileSync(path.join(onMac, file), "utf8");
  write(onMac, file, text.replace(":os.type()", "Function.identity({:unix, :darwin})"));
  return onMac;
}

it("on macOS runs all other tests after a failed build, and the gateway's only when the project asks", async () => {
  const onMac = copyForMac("mac");
  const makefile = "VERSION := 0.0.0\nbuild/toolchain:\n\tmkdir build && touch $@\nall:\n\tfalse\n";
  write(onMac, "vendor/beamgate/Makefile", makefile);
  fs.rmSync(path.join(onMac, "test"), { recursive: true });
  write(onMac, "test/test_helper.exs", `ExUnit.start()\n${START}\n`);
  write(onMac, "test/start_test.exs", `defmodule GatewayTest do
      use ExUnit.Case
      use Beamgate.Test
      test "calls", do: call("shop", "echo")
    end
    defmodule OtherTest do
      use ExUnit.Case
      test "is told of the tag", do: assert_raise(RuntimeError, ~r/@tag :beamgate/, fn -> ${CALL} end)
      @tag :slow
      test "stays excluded", do: flunk()
    end`);
  const printed = await output(start(run, "mix test --exclude slow", { cwd: onMac, env }), 300000);
  assert.match(printed, /could not be built.*experimental.\nThe application is compiled without the gateway/);
  assert.equal(printed.match(/runs only with macos: true/g).length, 1);
  assert.match(printed, /^([13] tests?, 0 failures|Result: 1 passed).* \(?2 excluded/m);

  write(onMac, "test/test_helper.exs", `ExUnit.start()\n${START.replace(")", ", macos: true)")}\n${CALL}\n`);
  fs.rmSync(path.join(onMac, "test/start_test.exs"));
  write(onMac, "test/no_test.exs", "");
  const failing = start(run, "mix test", { cwd: onMac, env });
  assert.equal((await failing.exited).code, 1);
  assert.match(failing.log(), /\(Mix\) beamgate could not be built/);
  const ready = start(run, "mix test", { cwd: onMac, env: { ...env, BEAMGATE_PROGRAM: BINARY } });
  assert.match(await output(ready, 300000), /^\{:ok, 1\}$/m);
});

it("passes the self-test", async () => {
  const task = start(run, "mix beamgate.self_test", { cwd: project, env: { ...env, ERL_EPMD_PORT: run.epmdPort } });
  assert.match(await output(task, 300000), /^result +passed$/m);
  await leavesNothing();
});

it("takes the program that BEAMGATE_PROGRAM names, and fails on Linux without one", async () => {
  const program = write(run.dir, "ready program", `#!/bin/sh\ntouch '${run.dir}/used'\nexec '${BINARY}' "$@"\n`);
  fs.chmodSync(program, 0o755);
  assert.match(await output(script(`${START}; ${CALL}`, "", { BEAMGATE_PROGRAM: program })), /^\{:ok, 1\}$/m);
  assert.ok(fs.existsSync(`${run.dir}/used`));
  const vm = script(START, "", { BEAMGATE_PROGRAM: "no-such-beamgate" });
  assert.equal((await vm.exited).code, 1);
  assert.match(vm.log(), /BEAMGATE_PROGRAM names no-such-beamgate, and there is no such program/);
});

it("says so if the gateway has died", async () => {
  const vm = script(`${START}; IO.gets("started\\n"); ${CALL}`);
  await vm.waitLine(/^started/);
  const gateway = processes().find((pid) => fs.readFileSync(`/proc/${pid}/comm`, "utf8") === "beamgate\n");
  process.kill(Number(gateway), "SIGKILL");
  // A dying process loses its environment, by which processes() finds it, before its port closes.
  await eventually(() => !fs.existsSync(`/proc/${gateway}`), "it has died");
  vm.process.stdin.write("\n");
  assert.equal((await vm.exited).code, 1);
  assert.match(vm.log(), /the gateway has refused the connection \(:econnrefused\)/);
  await leavesNothing();
});
