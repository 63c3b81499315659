// Moves with drain.node_overlap that lack something: time, a successor, or a client that joins again.
// `make phoenix` runs this with Phoenix.
// @slow waits for real timeouts, and needs the program of 1.0.0
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Presence } = require("phoenix");
const { ctl, eventually, sleep } = require("../harness");
const { PollConn } = require("../support/poller");
const { RELEASES } = require("../support/releases");
const { slowLink } = require("../../hosted/slow_link");
const moves = require("../support/moves_rig");

const { MovesRig, NEEDS_PHOENIX, NEVER_MS, REAL, checkMoved, enlisted, many, movedTo, whileWriting, writersOf } = moves;
const RELEASE = RELEASES.find(({ version }) => version === "1.0.0");
const HAS_COWBOY = REAL && fs.existsSync(path.join(process.env.MIX_BUILD_PATH, "lib/plug_cowboy"));
let rig;

before(async () => (rig = await MovesRig.start({ overlap: true })));
after(() => rig?.run.stop());

it("with the defaults, a round trip of 100 ms and handlers of 1.5 s lose no push", async (t) => {
  const via = async (gateway) => {
    const link = await slowLink(() => gateway.port, 100);
    t.after(link.close);
    return link;
  };
  const { old, next, clients } = await rig.deploy(t, many(10), { more: "" }, via);
  const more = (writer) => ({ ms: writer.sent === 5 ? 1500 : 0 });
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

it("after System.stop/0 too, and on Cowboy", { skip: REAL && !HAS_COWBOY && "needs plug_cowboy" }, async (t) => {
  if (REAL) {
    await (await rig.onlyNode()).kill();
    await rig.node("a", { server: "cowboy" });
  }
  const { old, next, clients } = await rig.deploy(t, [{}, { topics: ["room:bytes", "kept:1"] }]);
  await whileWriting(clients, () => old.run("System.stop()").then(() => old.exited));
  await rig.checkPushes(clients, next);
  checkMoved(clients);
});

it("when the time runs out, the rest lose no push either, and the log names the time (H-5303)", async (t) => {
  const options = { application: ", rejoin_rate: 2", more: "drain: {node_channel_timeout_ms: 1000}\n" };
  const { old, next, gateway, clients } = await rig.deploy(t, many(12), options);
  await whileWriting(clients, () => old.kill("SIGTERM"));
  await rig.checkPushes(clients, next);
  checkMoved(clients);
  const needed = Number(/needed_ms=(\d+)/.exec(await gateway.waitLine(/too little time/))[1]);
  assert.ok(needed >= 5500, `twelve turns need ${needed} ms`);
});

it("the old socket awaits a long push that has begun to arrive (H-5300)", async (t) => {
  const { old, next, clients } = await rig.deploy(t, [{ rejoinAfterMs: () => NEVER_MS }]);
  const [{ socket }] = clients, [writer] = writersOf(clients);
  const push = JSON.stringify([writer.channel.joinRef(), "long", writer.topic, "write", { n: 1, x: "x".repeat(3e5) }]);
  socket.conn.send(push.slice(0, 1000), { fin: false });
  old.process.kill("SIGTERM");
  await eventually(() => writer.errors.length > 0, "it is told");
  await sleep(3000); // A silent client would lose its old socket now.
  socket.conn.send(push.slice(1000));
  writer.channel.rejoin();
  await Promise.all([movedTo(clients, next), old.exited]);
  assert.deepEqual(rig.ran(writer), [1]);
});

it("a socket's drainer keeps its pace, and holds up no other socket (H-5304)", async (t) => {
  const { old, next, clients } = await rig.deploy(t, [...many(6, { path: "/paced" }), ...many(6)]);
  const told = [];
  for (const { channel, client } of writersOf(clients))
    channel.onError(() => told.push({ isPaced: clients.indexOf(client) < 6, at: Date.now() }));
  const began = Date.now();
  await whileWriting(clients, () => old.kill("SIGTERM"));
  await rig.checkPushes(clients, next);
  const paced = told.filter(({ isPaced }) => isPaced);
  paced.forEach(({ at }, i) => assert.ok(at - began >= 1000 * Math.floor(i / 2) - 50, `client ${i}`));
  assert.ok(told.at(-1).isPaced);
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

it("a client that has been told does not move to a node that stops meanwhile (H-5301)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(4));
  const [staying] = await rig.clients(t, gateway, [{}]);
  assert.equal(staying.writers[0].node, next.node);
  await enlisted(next, gateway);
  await next.run("Moves.shut(:slow)");
  staying.writers[0].push({ gate: "slow" });
  old.process.kill("SIGTERM");
  await eventually(() => clients[0].writers[0].errors.length > 0, "a client is told");
  next.process.kill("SIGTERM");
  const last = await whileWriting(clients, () => rig.successor(gateway));
  await Promise.all([old.exited, next.exited]);
  await rig.checkPushes(clients, last);
  for (const writer of writersOf(clients)) assert.ok(rig.ledger(writer).every(({ node }) => node !== next.node));
});

it("a client that has been told returns to its node if the successor stops, and is awaited (H-5301)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(4, { rejoinAfterMs: () => NEVER_MS }));
  const writers = writersOf(clients);
  await enlisted(next, gateway);
  await next.run("Moves.Late.start()");
  old.process.kill("SIGTERM");
  await eventually(() => writers.every(({ errors }) => errors.length > 0), "all are told");
  const from = gateway.lines.length; // The log may have said the same while that node started.
  next.process.kill("SIGTERM");
  await gateway.waitLine(new RegExp(`takes no new clients.* node="?${next.node}`), undefined, from);
  for (const writer of writers) {
    for (let i = 0; i < 4; i++) writer.push({ ms: 200 });
    writer.channel.rejoinTimer.timerCalc = () => 100;
    writer.channel.rejoin();
  }
  await rig.checkPushes(clients, old);
  await next.kill();
  const last = await whileWriting(clients, () => rig.successor(gateway));
  await old.exited;
  await rig.checkPushes(clients, last);
  checkMoved(clients, 2);
});

// The next node is out of service until the old one has gone. So its start does not count against the clients' wait.
it("a lone node serves its clients until its endpoint stops, and they outlast the restart (H-5305)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(10), { more: "" });
  assert.equal((await ctl(gateway, "cordon", next.node)).code, 0);
  await old.run("Moves.Late.start()");
  old.process.kill("SIGTERM");
  await eventually(async () => (await old.run("Moves.waiting(:late)")) === "1", "the node's wait is over");
  await rig.checkPushes(clients, old);
  checkMoved(clients, 0);
  await old.run("spawn(fn -> Process.sleep(100); Moves.open(:late) end)");
  await old.exited;
  await whileWriting(clients, () => ctl(gateway, "uncordon", next.node));
  await rig.checkPushes(clients, next);
  checkMoved(clients);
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

it("a client that joins only on a new connection is closed, after a stop and after a crash (H-5312)", async (t) => {
  const kinds = [{ rejoinAfterMs: () => NEVER_MS }, { rejoinAfterMs: () => 10000 }, {}];
  const { old, next, gateway, clients } = await rig.deploy(t, kinds, { more: "" });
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
    for (const writer of writers) writer.push({ ms: 1500 });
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

for (const oldFirst of [true, false])
  it(`1.0.0 shares the node, as its ${oldFirst ? "first" : "last"} gateway`, { skip: RELEASE.skip }, async (t) => {
    await (await rig.onlyNode()).kill();
    const old = await rig.onlyNode();
    const kinds = [{ binary: RELEASE.program, more: "" }, {}];
    const gateways = [];
    for (const options of oldFirst ? kinds : kinds.reverse()) {
      gateways.push(await rig.gateway(t, options));
      await enlisted(old, ...gateways);
    }
    const [earlier, current] = oldFirst ? gateways : [...gateways].reverse();
    const [theirs, ours] = [await rig.clients(t, earlier, many(3)), await rig.clients(t, current, many(3))];
    const next = await rig.successor(...gateways);
    await whileWriting(ours, () => old.kill("SIGTERM"));
    await movedTo(theirs, next);
    await rig.checkPushes([...ours, ...theirs], next);
    checkMoved([...ours, ...theirs]);
  });
