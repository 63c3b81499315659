// `mix beamgate.self_test` in a project without Phoenix or JSON: it passes, and names the part that is broken.
// @posix
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { BINARY, Run } = require("../harness");
const { output, start, write } = require("../support/manual");
const { dependency, precompile } = require("../support/mix_project");
const { QUICK } = require("../support/run_rig");

const PARTS = ["run", "call", "page", "slow reader", "ctl", "reload", "stop"];
const SECRET = "a-cookie-of-the-developer";
let run, project, env;

before(async () => {
  run = await Run.start();
  project = path.join(run.dir, "my shop");
  write(project, "mix.exs", `defmodule Shop.MixProject do
    use Mix.Project
    def project, do: [app: :shop, version: "0.1.0", deps: [${dependency(project)}]]
  end`);
  env = { ...QUICK, BEAMGATE_COOKIE: SECRET, TMPDIR: `${run.dir}/tmp` };
  Object.assign(env, { MIX_ENV: "dev", MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined });
  fs.mkdirSync(env.TMPDIR);
  await precompile(run, project, "_build/dev");
  await output(start(run, "mix compile", { cwd: project, env }), 300000);
});
after(() => run?.stop());

// Runs the self-test with a program that runs these lines of shell first. Returns the parts that have failed.
async function failedParts(lines) {
  const program = write(run.dir, `program${run.children.length}`, `#!/bin/sh\n${lines}\nexec '${BINARY}' "$@"\n`);
  fs.chmodSync(program, 0o755);
  const task = start(run, "mix beamgate.self_test", { cwd: project, env: { ...env, BEAMGATE_PROGRAM: program } });
  const { code } = await task.exited;
  const report = task.lines.join("\n");
  const failed = PARTS.filter((part) => !new RegExp(`^${part} +ok$`, "m").test(report));
  assert.equal(code, failed.length ? 1 : 0, report);
  assert.match(report, failed.length ? /^result +FAILED$/m : /^result +passed$/m);
  assert.match(report, /^system .* OTP \d+, Elixir [\d.]+\nprogram +beamgate \d/m);
  for (const secret of [SECRET, run.cookie]) assert.ok(!report.includes(secret), report);
  assert.deepEqual(fs.readdirSync(env.TMPDIR).filter((name) => name.startsWith("beamgate-self")), []);
  return { failed, report };
}

const inRun = (line) => `[ "$1" != run ] || { ${line}; }`;
const preload = (code) => {
  const source = write(run.dir, `broken${run.children.length}.c`, `#include <sys/socket.h>\n${code}\n`);
  return inRun(`cc -shared -fPIC -o '${source}.so' '${source}' && export LD_PRELOAD='${source}.so'`);
};

// TCP_INFO has the level 6 and the number 11.
const WITHOUT_COUNTERS = `#include <sys/syscall.h>
long syscall(long, ...);
int getsockopt(int fd, int level, int name, void *value, socklen_t *size)
{ return level == 6 && name == 11 ? -1 : syscall(SYS_getsockopt, fd, level, name, value, size); }`;

const CASES = {
  "passes": [() => "", []],
  "fails if run does not start": [() => inRun("exit 78"), PARTS],
  "fails if a call fails": [() => inRun("sed -i s/offer/missing/ beamgate.yml"), ["call"]],
  "fails if the kernel does not show that a client reads": [() => preload(WITHOUT_COUNTERS), ["slow reader"]],
  "fails if ctl fails": [() => '[ "$1" != ctl ] || exit 69', ["ctl"]],
  "fails if a reload changes nothing": [
    () => inRun('cp beamgate.yml copy.yml; shift 3; set -- run --config "$PWD/copy.yml" "$@"'), ["reload"]],
  "fails if the application does not hear of the stop": [() => inRun("mkdir stopped"), ["stop"]],
};

for (const [name, [lines, parts]] of Object.entries(CASES)) {
  it(name, async () => {
    const { failed, report } = await failedParts(lines());
    assert.deepEqual(failed, parts, report);
  });
}

it("removes its folder if the gateway's shell is just ending", async () => {
  const folder = fs.mkdtempSync(path.join(run.dir, "ending"));
  write(project, "ending.exs", `[folder] = System.argv()
    ending = "exec 3<&- >&- 2>&-; echo >&4; while [ -d '#{folder}' ]; do sleep 0.1; done"
    shell = Port.open({:spawn_executable, "/bin/sh"}, [:nouse_stdio, :exit_status, args: ["-c", ending]])
    receive do: ({^shell, {:data, _}} -> Beamgate.SelfTest.Gateway.close(%{shell: shell, folder: folder}))`);
  await output(start(run, `mix run ending.exs ${folder}`, { cwd: project, env }), 300000);
  assert.equal(fs.existsSync(folder), false);
});
