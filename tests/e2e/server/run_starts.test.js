// Each of many starts under `beamgate run` has the log and the settings of the application alone (N-2102).
// The test uses the newest Elixir that can be had, or that of ELIXIR_BIN. STARTS=3 makes it short.
// @needs OTP 26 or later, which it gets with micromamba
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { stripVTControlCharacters } = require("node:util");
const { after, before, it } = require("node:test");
const { BINARY, Child, ROOT, Run, freePort, httpGet } = require("../harness");
const { buildUmbrella, inTerminal } = require("../support/run_rig");

const STARTS = Number(process.env.STARTS || 30);
// Every gateway sets this on its nodes, as docs/reference/node-code.md says.
const STOP_HOOK = /, shutdown_func: \{:beamgate_drain_\w+, :stop\}/;
const fetched = () => spawnSync("sh", [`${ROOT}/tests/interop/otp.sh`, "29"]).status === 0;
const newest = process.env.ELIXIR_BIN || (fetched() && `${ROOT}/build/otp29/release/bin`);
let run, umbrella, port;

before(async () => {
  run = await Run.start();
  if (newest) run.env.PATH = `${newest}:${run.env.PATH}`;
  umbrella = buildUmbrella(run);
  port = await freePort();
});
after(() => run?.stop());

async function observe(way, front) {
  const words = [...front, ...umbrella.commands[way]()];
  const [program, ...args] = way === "IEx" ? inTerminal(words) : words;
  const ENDPOINTS = "Admin:loopback:9101:true Shop:loopback:PORT:true";
  const env = { ...umbrella.env, ENDPOINTS, SHOP: "Shop", PORT: `${port}`, TERM: "xterm", SHELL: "/bin/sh" };
  const app = run.add(new Child(way, program, args, { env, cwd: umbrella.cwd }));
  assert.equal(/nonode/.test(await app.waitLine(/SHOP has started/)), !front.length, app.log());
  if (front.length) await app.waitLine(/the port is open/);
  const settings = (await httpGet(port, "/settings")).body.replace(STOP_HOOK, "").split(", ");
  await app.waitLine(/the log is on/);
  const entries = /\[(debug|info|notice|warning|error)\].*|\w+ REPORT|level=(warning|error).*/g;
  const log = stripVTControlCharacters(app.log()).match(entries);
  await httpGet(port, "/stop").catch(() => {});
  await app.exited;
  return { settings, log };
}

it("has an Elixir whose IEx starts beside the agent", { skip: !newest && "needs micromamba, or ELIXIR_BIN" }, () => {
  const { stdout } = spawnSync("elixir", ["-e", "IO.write(System.otp_release())"], { env: run.env });
  assert.ok(Number(stdout) >= 26, `${stdout}`);
});

for (const way of ["IEx", "a script"]) {
  it(`${way} starts as it does alone, ${STARTS} times`, async () => {
    const alone = await observe(way, []);
    assert.ok(alone.log.includes("[error] the log is on"), `${alone.log}`);
    for (let start = 1; start <= STARTS; start++)
      assert.deepEqual(await observe(way, [BINARY, "run", "--"]), alone);
  });
}
