// `beamgate run` opens no guard by address unasked (N-3500).
// @posix
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { BINARY, Child, ROOT, Run, freePort, httpGet } = require("../harness");
const { QUICK } = require("../support/run_rig");

const START = 'Umbrella.start("SHOP"); Process.sleep(:infinity)';
const SCRIPT = ["-r", `${ROOT}/tests/hosted/table/run_umbrella.exs`, "-e", START];
const ADVICE = /every visitor passes for localhost.*set conn.remote_ip .* before every guard/;
let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

// Starts an endpoint that says it runs on Cowboy. Returns "refused", "warned" or "served".
async function outcome(ip, settings) {
  const port = await freePort();
  const file = `${run.dir}/${port}.yml`;
  fs.writeFileSync(file, JSON.stringify({ defaults: "1.0", ...settings }));
  const env = { ...run.env, ...QUICK, COWBOY: "1", ENDPOINTS: `Shop:${ip}:PORT:true`, SHOP: "Shop", PORT: `${port}` };
  const args = ["run", "--config", file, "--", "elixir", "--no-halt", ...SCRIPT];
  const app = run.add(new Child("run", BINARY, args, { env, cwd: run.dir }));
  const line = await app.waitLine(/the port is open|cannot serve/);
  if (ADVICE.test(line)) {
    assert.match(line, /visitors_as_loopback: true/);
    assert.equal((await app.exited).code, 78);
    return "refused";
  }
  assert.equal((await httpGet(port, "/")).body, "Shop.Endpoint");
  await app.kill();
  return ADVICE.test(app.log()) ? "warned" : "served";
}

for (const [expected, ip, settings] of [
  ["refused", "any", { applications: [{ forwarded_headers: true }] }],
  ["refused", "loopback", { listen: { address: "0.0.0.0" } }],
  ["refused", "loopback", { listeners: [{ address: "0.0.0.0", port: 0 }] }],
  ["warned", "any", { listen: { visitors_as_loopback: true } }],
  ["warned", "loopback", { defaults: "0.4" }],
  ["served", "loopback", {}],
  ["served", "any", { listen: { address: "127.0.0.1" } }],
]) {
  it(`Cowboy on ${ip} is ${expected} with ${JSON.stringify(settings)}`, async () => {
    assert.equal(await outcome(ip, settings), expected);
  });
}
