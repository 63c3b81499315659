// The ACME folder that a release has written opens whole, and causes no order. The clock is that of the record.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { CERTIFIED, PAUSED, acmeConfig } = require("../../compat/acme_folder");
const { storedAs } = require("../../compat/offers");
const { Run, ctl, freePort } = require("../harness");
const { visit } = require("../support/keys_rig");

const DAY_S = 86400;
const LD_PRELOAD = "/usr/$LIB/faketime/libfaketime.so.1";
const skip = spawnSync("true", { env: { LD_PRELOAD } }).stderr.length > 0 && "needs the package libfaketime";
let run;

const timeText = (seconds) => new Date(seconds * 1000).toISOString().replace(".000", "");
const stateText = (folder) => fs.readFileSync(`${folder}/${fs.readdirSync(folder)[0]}/state.json`, "utf8");

// Starts a gateway on a copy of the record, so long after its last attempt.
async function open(t, recorded, hosts, laterS) {
  const folder = `${fs.mkdtempSync(`${run.dir}/copy-`)}/acme`;
  fs.cpSync(recorded, folder, { recursive: true });
  const offset = JSON.parse(stateText(folder)).attempts_last_at + laterS - Math.floor(Date.now() / 1000);
  const env = { LD_PRELOAD, FAKETIME: `${offset < 0 ? "" : "+"}${offset}`, FAKETIME_DONT_FAKE_MONOTONIC: "1" };
  const gateway = await run.gateway(acmeConfig({ hosts, folder, httpPort: await freePort() }), { env, wait: false });
  t.after(() => gateway.stop());
  await gateway.waitLine(/using the stored certificate/);
  return Object.assign(gateway, { folder });
}

before(async () => (run = await Run.start()));
after(() => run?.stop());

for (const [release, recorded] of storedAs("acme")) {
  const state = JSON.parse(stateText(recorded));

  for (const [what, hosts, waitS] of [
    ["certificate", CERTIFIED, 59 * DAY_S],
    ["pause", PAUSED, DAY_S],
  ])
    it(`the ${what} of release ${release} holds`, { skip }, async (t) => {
      const gateway = await open(t, recorded, hosts, 60);
      await visit(gateway.port, { servername: hosts[0] });
      const rows = (await ctl(gateway, "certificates", "--json")).json;
      assert.deepEqual(rows.map((row) => row.host).sort(), hosts);
      assert.equal(rows.find((row) => row.host === hosts[0]).expires, timeText(state.certificate_not_after));
      for (const row of rows) assert.ok(row.next_attempt >= timeText(state.attempts_last_at + waitS), row.next_attempt);
      for (const row of rows) assert.match(row.next_attempt, /^\d{4}-/);
      assert.doesNotMatch(gateway.log(), /ordering|cannot order/);
      assert.equal(stateText(gateway.folder), stateText(recorded));
    });

  it(`after that pause, the next attempt has the account of release ${release}`, { skip }, async (t) => {
    const gateway = await open(t, recorded, PAUSED, DAY_S + 1);
    await gateway.waitLine(new RegExp(`not obtained.* attempts=${state.attempts_count + 1}`));
    const now = JSON.parse(stateText(gateway.folder));
    assert.deepEqual(Object.keys(now), Object.keys(state));
    for (const key of Object.keys(state).filter((key) => /^(version|account|certificate)/.test(key)))
      assert.equal(now[key], state[key], key);
  });
}
