// Long polling beside a gateway of 2.0.0, which passes no numbers on, and in an upgrade from it and back (L-096).
// @slow needs the last release
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { BINARY, LINUX_ONLY, Run, config, eventually } = require("../harness");
const { NumberedConn, NumberedPoller } = require("../support/numbered_poller");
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

  it("a client without numbers polls through both, whichever has its session", async () => {
    for (const owner of [newer, older])
      (await beats(await PollConn.open(owner, QUERY, { through: [newer, older] }))).terminate();
  });

  it("a POST that is repeated through the older one does not run again", async (t) => {
    const client = await new NumberedPoller(newer).open();
    t.after(() => client.close());
    await client.post(1, [beat("a")]);
    const before = await newer.metric("client_frames_in_total");
    client.to = older;
    assert.deepEqual(await client.post(1, [beat("a")]), { status: 410 });
    assert.equal(await newer.metric("client_frames_in_total"), before);
  });

  it("a GET that is repeated through the older one gets nothing from behind the lost answer", async (t) => {
    const client = await new NumberedPoller(newer).open();
    t.after(() => client.close());
    await client.post(1, [beat("a")]);
    await client.get(0);
    await client.post(2, [beat("b")]);
    client.to = older;
    assert.deepEqual(await client.get(0), { status: 500 });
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
    await upgrade(BINARY, [await joined(PollConn)]);
    await upgrade(RELEASE.program, [await joined(PollConn), await joined(NumberedConn)]);
    (await joined(PollConn)).terminate();
  });
});
