// Long polling beside a gateway of the last release, and in an upgrade from it and back.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { BINARY, LINUX_ONLY, Run, config, eventually } = require("../harness");
const { NumberedConn } = require("../support/numbered_poller");
const { PollConn, Poller } = require("../support/poller");
const { RELEASE } = require("../support/releases");
const { install, startWorkers } = require("../support/workers_rig");

const QUERY = "user_id=u1&vsn=2.0.0";
const beat = (ref) => [null, ref, "phoenix", "heartbeat", {}];
let run, newer, older;

async function beats(conn) {
  for (let n = 0; n < 20; n++) {
    conn.send(beat(`${n}`));
    assert.equal(JSON.parse(await conn.inbox.take())[1], `${n}`);
  }
  return conn;
}

describe("long polling among releases", { skip: RELEASE.skip }, () => {
  before(async () => {
    run = await Run.start();
    await run.beam("svc");
    newer = await run.gateway(config());
    older = await run.gateway(config(), { name: "older", binary: RELEASE.program });
    for (const [owner, to] of [
      [newer, older],
      [older, newer],
    ]) {
      const probe = Object.assign(await new Poller(owner).open(), { to });
      await eventually(async () => (await probe.send("")) === 200, "the gateways know each other");
      probe.close();
    }
  });
  after(() => run?.stop());

  it("clients with and without numbers poll through both, whichever has their session", async () => {
    for (const way of [PollConn, NumberedConn])
      for (const owner of [newer, older])
        (await beats(await way.open(owner, QUERY, { through: [newer, older] }))).terminate();
  });

  it("a large answer passes the other release whole (L-058)", async () => {
    const ref = "r".repeat(300000);
    for (const [owner, other] of [
      [newer, older],
      [older, newer],
    ]) {
      const conn = await PollConn.open(owner, QUERY, { through: [other] });
      conn.send(beat(ref));
      assert.equal(JSON.parse(await conn.inbox.take())[1], ref);
      conn.terminate();
    }
  });

  it("clients are sent to the other release in an upgrade, and back", { skip: LINUX_ONLY }, async () => {
    const program = `${run.dir}/installed`;
    install(RELEASE.program, program);
    const gateway = await startWorkers(run, 2, { name: "upgraded", binary: program });
    async function upgrade(binary, conns) {
      const from = gateway.lines.length;
      install(binary, program);
      await gateway.json("upgrade");
      await gateway.waitLine(/upgrade finished/, 60000, from);
      for (const conn of conns) {
        assert.match(await conn.inbox.take(), /"phx_error"/);
        assert.match(await conn.inbox.take(), /polls no more/);
      }
    }
    const joined = async (way) => beats(await (await way.open(gateway, QUERY)).join());
    await upgrade(BINARY, [await joined(PollConn), await joined(NumberedConn)]);
    await upgrade(RELEASE.program, [await joined(PollConn), await joined(NumberedConn)]);
    (await joined(PollConn)).terminate();
  });
});
