// Moves that lack something: time, a successor, or a client that joins again.
// `make phoenix` runs this with Phoenix.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Presence } = require("phoenix");
const { ctl, eventually } = require("../harness");
const { PollConn } = require("../support/poller");
const { slowLink } = require("../../hosted/slow_link");
const moves = require("../support/moves_rig");

const { MovesRig, NEEDS_PHOENIX, NEVER_MS, checkMoved, enlisted, many, movedTo, whileWriting, writersOf } = moves;
let rig;

before(async () => (rig = await MovesRig.start()));
after(() => rig?.run.stop());

it("with the defaults, a round trip of 100 ms and handlers of 0.3 s lose no push", async (t) => {
  const via = async (gateway) => {
    const link = await slowLink(() => gateway.port, 100);
    t.after(link.close);
    return link;
  };
  const { old, next, clients } = await rig.deploy(t, many(10), { more: moves.NOTICE }, via);
  const more = (writer) => ({ ms: writer.sent === 5 ? 300 : 0 });
  await whileWriting(
    clients,
    async () => {
      await eventually(() => writersOf(clients)[0].sent > 5, "the slow push is sent");
      await old.kill("SIGTERM");
    },
    { more },
  );
  await rig.checkPushes(clients, next);
  checkMoved(clients);
});

it("clients move once more when the successor stops too", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, [...many(4), { topics: ["kept:1"] }]);
  await enlisted(next, gateway);
  await whileWriting(clients, async () => {
    old.process.kill("SIGTERM");
    await movedTo(clients, next);
    await old.exited;
    const last = await rig.successor(gateway);
    await next.kill("SIGTERM");
    await movedTo(clients, last);
  });
  await rig.checkPushes(clients, rig.running()[0]);
  checkMoved(clients, 2);
});

it("LiveViews and long polling are neither told early nor awaited", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t);
  const [page] = await rig.clients(t, gateway, [{ topics: ["lv:1", "room:1"] }]);
  const polling = await PollConn.open(gateway, "vsn=2.0.0");
  t.after(() => polling.terminate());
  polling.send(["1", "1", "room:1", "phx_join", {}]);
  await polling.inbox.take();
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  await old.kill("SIGTERM");
  await movedTo([page], next);
  assert.deepEqual(page.closes, [1012]);
  for (const { errors } of page.writers) assert.ok(errors.every((error) => error?.reason !== "channel_crash"));
});

it("a client that joins only on a new connection is closed, after a stop and a crash (H-5312)", async (t) => {
  const kinds = [{ rejoinAfterMs: () => NEVER_MS }, { rejoinAfterMs: () => 10000 }, {}];
  const { old, next, gateway, clients } = await rig.deploy(t, kinds, { application: ", on_node_loss: keep" });
  await old.kill("SIGTERM");
  await movedTo(clients, next);
  assert.deepEqual(
    clients.map(({ closes }) => closes),
    [[1012], [], []],
  );
  const last = await rig.successor(gateway);
  await next.kill();
  await movedTo(clients, last);
  assert.deepEqual(
    clients.map(({ closes }) => closes),
    [[1012, 1012], [], []],
  );
});

for (const [what, act] of [
  ["an upgrade", (gateway) => ctl(gateway, "upgrade")],
  ["the gateway's own stop", (gateway) => gateway.stop()],
])
  it(`${what} takes over a moving client, and awaits its replies (H-5306)`, async (t) => {
    const { old, gateway, clients } = await rig.deploy(t, many(4), { workers: 2 });
    const writers = writersOf(clients);
    for (const writer of writers) writer.push({ ms: 1000 });
    old.process.kill("SIGTERM");
    await eventually(() => writers.every(({ errors }) => errors.length > 0), "all are told");
    await Promise.all([act(gateway), old.exited]);
    await eventually(() => clients.every(({ closes }) => closes.length > 0), "all are closed");
    for (const writer of writers) assert.deepEqual([writer.replies, rig.ran(writer)], [[1], [1]]);
    for (const { closes } of clients) assert.equal(closes[0], 1012);
  });

it("Presence lists each client once after the move", { skip: NEEDS_PHOENIX }, async (t) => {
  const { old, next, clients } = await rig.deploy(t, many(5, { payload: () => ({ present: true }) }));
  const views = writersOf(clients).map(({ channel }) => new Presence(channel));
  await whileWriting(clients, () => old.kill("SIGTERM"));
  await rig.checkPushes(clients, next);
  const expected = JSON.stringify(clients.map(({ name }) => [name, [next.node]]).sort());
  const listOf = (view) => JSON.stringify(view.list((name, { metas }) => [name, metas.map(({ node }) => node)]).sort());
  await eventually(() => views.every((view) => listOf(view) === expected), "each client sees all on the next node");
});
