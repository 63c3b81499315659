// What an operator sees while two releases of a service run (S-208).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, ctl, eventually, freePort, httpGet } = require("../harness");
const rig = require("../support/two_releases");

const SERVICES = ["pulled_connected", "pushed_connected"];
let run, gateway;

async function start(name) {
  const port = await freePort();
  const rows = [rig.serviceRow(SERVICES[0], ["shop1@127.0.0.1", "shop2@127.0.0.1"])];
  const started = await run.gateway(`${rig.settings(run, name, rows)}admin: {port: ${port}}\n`, { name });
  return Object.assign(started, { report: async (page) => JSON.parse((await httpGet(port, `/${page}.json`)).body) });
}

before(async () => {
  run = await Run.start();
  const first = await rig.startShop(run, "shop1", 1);
  const canary = await rig.startShop(run, "shop2", 2);
  gateway = await start("gateway");
  for (const node of [first, canary]) await rig.pushTo([gateway], node, [SERVICES[1]]);
});
after(() => run?.stop());

it("shows each release with its nodes and the functions that differ", async () => {
  await eventually(async () => (await gateway.report("releases")).length === 4, "two releases of each service");
  const [rows, services] = [await gateway.report("releases"), (await ctl(gateway, "--json", "services")).json];
  for (const name of SERVICES) {
    const shown = rows.filter(({ service }) => service === name).map(({ release }) => release);
    assert.deepEqual(services.find(({ service }) => service === name).releases, shown);
    for (const node of ["shop1", "shop2"])
      assert.match(shown.join("\n"), new RegExp(`on ${node}@\\S+ with its own get`));
    assert.doesNotMatch(shown.join(), /hasty/);
  }
});
