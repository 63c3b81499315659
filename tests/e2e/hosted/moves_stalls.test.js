// Moves from a node whose handlers or joins stall. `make phoenix` runs this with Phoenix.
// @slow waits for real timeouts, and for a low pace
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { ctl, eventually, sleep } = require("../harness");
const moves = require("../support/moves_rig");

const { MovesRig, NEEDS_PHOENIX, V1, checkMoved, enlisted, many, movedTo, whileWriting, writersOf } = moves;
const countOn = (clients, node) => writersOf(clients).filter((writer) => writer.node === node.node).length;
let rig;

before(async () => (rig = await MovesRig.start({ overlap: true })));
after(() => rig?.run.stop());

it("clients whose old channels end together join the next node at the pace (H-5307)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(10), { application: ", rejoin_rate: 5" });
  await old.run("Moves.shut(:lock)");
  const joined = [];
  for (const writer of writersOf(clients)) {
    writer.push({ gate: "lock" });
    writer.channel.joinPush.receive("ok", ({ node }) => node === next.node && joined.push(Date.now()));
  }
  old.process.kill("SIGTERM");
  await eventually(async () => (await gateway.metric("hosted_moves_total")) === 10, "all have their next socket");
  const opened = Date.now();
  await old.run("Moves.open(:lock)");
  await old.exited;
  await rig.checkPushes(clients, next);
  assert.ok(joined.at(-1) - opened >= 1000, `ten joins have taken ${joined.at(-1) - opened} ms`);
});

it("a topic that has waited for its channel does not wait for the other clients' turns (H-5307)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t, { application: ", rejoin_rate: 4" });
  const first = await rig.clients(t, gateway, many(4));
  const others = await rig.clients(t, gateway, many(36));
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  await old.run("Moves.shut(:lock)");
  for (const writer of writersOf(first)) writer.push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await eventually(() => writersOf(others).some(({ node }) => node === next.node), "the others begin to arrive");
  await old.run("Moves.open(:lock)");
  await movedTo(first, next);
  assert.ok(writersOf(others).some(({ errors }) => errors.length === 0), "turns are still to come");
  await old.exited;
  await rig.checkPushes([...first, ...others], next);
});

const STALLS = {
  handlers: (t, writer) => writer.push({ gate: "lock" }),
  joins(t, { client }) {
    const channel = client.socket.channel("room:2", { gate: "lock" });
    t.after(() => channel.leave(1));
    channel.join();
  },
};

for (const [what, stall] of Object.entries(STALLS))
  it(`the turns pause while 3 s of told clients wait for stalled ${what} (H-5308)`, async (t) => {
    const { old, next, clients } = await rig.deploy(t, many(32), { application: ", rejoin_rate: 4" });
    const writers = writersOf(clients);
    const told = () => writers.filter(({ errors }) => errors.length > 0).length;
    await old.run("Moves.shut(:lock)");
    for (const writer of writers) stall(t, writer);
    await eventually(async () => (await old.run("Moves.waiting(:lock)")) === "32", "all wait for the lock");
    old.process.kill("SIGTERM");
    await eventually(() => told() >= 12, "twelve are told");
    await sleep(2000); // Eight more would have their turn.
    assert.equal(told(), 12);
    await old.run("Moves.open(:lock)");
    await old.exited;
    await rig.checkPushes(clients, next);
  });

it("the backlog of a stall does not stand for the later clients (H-5308)", async (t) => {
  const { old, next, clients } = await rig.deploy(t, many(40), { application: ", rejoin_rate: 4" });
  const writers = writersOf(clients);
  const told = () => writers.filter(({ errors }) => errors.length > 0);
  let waiting;
  writers.at(-1).channel.onError(() => (waiting ??= told().filter(({ node }) => node !== next.node).length));
  await old.run("Moves.shut(:lock)");
  for (const writer of writers) STALLS.joins(t, writer);
  await eventually(async () => (await old.run("Moves.waiting(:lock)")) === "40", "all wait for the lock");
  old.process.kill("SIGTERM");
  await eventually(() => told().length >= 12, "twelve are told");
  await old.run("Moves.open(:lock)");
  await old.exited;
  await movedTo(clients, next);
  assert.ok(waiting <= 10, `${waiting} have waited at the last turn`);
});

it("the clients of a node that dies meanwhile go before further turns (H-5308)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(60), { application: ", rejoin_rate: 4" });
  const told = () => writersOf(clients).filter(({ errors }) => errors.length > 0).length;
  const orphans = await rig.clients(t, gateway, many(3));
  const last = await rig.successor(gateway);
  await old.run("Moves.shut(:lock)");
  for (const writer of writersOf(clients)) STALLS.joins(t, writer);
  await eventually(async () => (await old.run("Moves.waiting(:lock)")) === "60", "all wait for the lock");
  old.process.kill("SIGTERM");
  await eventually(() => told() >= 12, "twelve are told");
  await old.run("Moves.open(:lock)");
  await next.kill();
  await movedTo(orphans, last);
  assert.ok(told() < 60, "turns are still to come");
  await old.kill();
});

it("a stall does not keep them from being told at once (H-5308)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(3), { application: ", rejoin_rate: 1" });
  assert.equal((await ctl(gateway, "cordon", old.node)).code, 0);
  const orphans = await rig.clients(t, gateway, many(5));
  const last = await rig.successor(gateway);
  await old.run("Moves.shut(:lock)");
  for (const writer of writersOf(clients)) STALLS.joins(t, writer);
  await eventually(async () => (await old.run("Moves.waiting(:lock)")) === "3", "all wait for the lock");
  old.process.kill("SIGTERM");
  await eventually(() => writersOf(clients).every(({ channel }) => channel.isJoining()), "all join again");
  await next.kill();
  await eventually(() => writersOf(orphans).some(({ node }) => node === last.node), "the first has moved");
  checkMoved(orphans);
  await old.run("Moves.open(:lock)");
  await movedTo([...orphans, ...clients], last);
  await old.exited;
});

it("a client whose stalled socket ends with its node goes before those without a turn (H-5300)", async (t) => {
  const old = await rig.onlyNode();
  const more = "drain: {node_timeout_ms: 600000, node_channel_timeout_ms: 1900}\n";
  const gateway = await rig.gateway(t, { application: ", rejoin_rate: 2", more });
  const first = await rig.clients(t, gateway, many(2));
  const others = await rig.clients(t, gateway, many(24));
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  await old.run("Moves.shut(:lock)");
  for (const writer of writersOf(first)) STALLS.joins(t, writer);
  await eventually(async () => (await old.run("Moves.waiting(:lock)")) === "2", "both wait for the lock");
  old.process.kill("SIGTERM");
  await eventually(() => countOn(others, next) > 2, "one without a turn has moved");
  await old.kill();
  await movedTo(first, next);
  assert.ok(countOn(others, next) < others.length);
});

it("however many idle clients a lock has held, they join at the pace (H-5308)", async (t) => {
  const more = "drain: {node_timeout_ms: 600000, node_channel_timeout_ms: 1}\n";
  const { old, next, gateway, clients } = await rig.deploy(t, many(40), { application: ", rejoin_rate: 5", more });
  await old.run("Moves.shut(:lock)");
  for (const writer of writersOf(clients)) writer.push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await eventually(async () => (await gateway.metric("hosted_moves_total")) >= 15, "the backlog is full");
  await Promise.all(clients.map(({ socket }) => new Promise((resolve) => socket.ping(resolve))));
  const opened = Date.now();
  await old.run("Moves.open(:lock)");
  await movedTo(clients, next);
  assert.ok(Date.now() - opened >= 7000, `forty joins have taken ${Date.now() - opened} ms`);
  await old.exited;
  await rig.checkPushes(clients, next);
  checkMoved(clients);
});

it("held topics of idle clients keep the pace without a turn too (H-5307)", async (t) => {
  const more = "drain: {node_timeout_ms: 600000, node_channel_timeout_ms: 1}\n";
  const { old, next, gateway, clients } = await rig.deploy(t, many(10), { application: ", rejoin_rate: 5", more });
  await old.run("Moves.shut(:lock)");
  for (const writer of writersOf(clients)) writer.push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await eventually(async () => (await gateway.metric("hosted_moves_total")) === 10, "all have their next socket");
  const opened = Date.now();
  await old.run("Moves.open(:lock)");
  await movedTo(clients, next);
  assert.ok(Date.now() - opened >= 1300, `ten joins have taken ${Date.now() - opened} ms`);
  await old.exited;
});

it("a client that has had its turn goes before those that have missed theirs (H-5300)", async (t) => {
  const options = { application: ", rejoin_rate: 2", more: "drain: {node_channel_timeout_ms: 1900}\n" };
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t, options);
  const first = await rig.clients(t, gateway, many(3));
  const others = await rig.clients(t, gateway, many(20));
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  await old.run("Moves.shut(:lock)");
  for (const writer of writersOf(first)) writer.push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await gateway.waitLine(/too little time/);
  await old.run("Moves.open(:lock)");
  await rig.checkPushes(first, next);
  assert.ok(countOn(others, next) < 10);
  await old.exited;
});

// Each client has two topics whose handlers wait at a gate. Its other topics must not wait with them.
async function deployBehindGate(t, options) {
  const topics = ["room:1", "room:bytes", "kept:1", "room:slow", "kept:slow"];
  const kinds = [...many(4, { topics }), { topics: topics.filter((topic) => topic !== "room:bytes"), ...V1 }];
  const scene = await rig.deploy(t, kinds, options);
  const isSlow = ({ topic }) => topic.endsWith(":slow");
  const slow = writersOf(scene.clients).filter(isSlow);
  const quick = [{ writers: writersOf(scene.clients).filter((writer) => !isSlow(writer)) }];
  await scene.old.run("Moves.shut(:lock)");
  for (const writer of slow) writer.push({ gate: "lock" });
  return { ...scene, slow, quick };
}

for (const workers of [1, 2])
  it(`a busy channel holds up only its own topic, with ${workers} workers (H-5307)`, async (t) => {
    const { old, next, clients, slow, quick } = await deployBehindGate(t, { workers });
    await whileWriting(clients, async () => {
      old.process.kill("SIGTERM");
      await movedTo(quick, next);
      const sent = slow[0].sent;
      await eventually(() => quick[0].writers.every(({ replies }) => replies.length > sent + 40), "the others go on");
      for (const writer of slow) assert.ok(rig.ledger(writer).every(({ node }) => node === old.node));
      await old.run("Moves.open(:lock)");
      await old.exited;
    });
    await rig.checkPushes(clients, next);
    checkMoved(clients);
  });

it("a client that the next node refuses is closed only behind its busy channels (H-5307)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t);
  let token = old.node;
  const kind = { topics: ["room:1", "kept:1", "room:slow"], params: () => ({ token }) };
  const clients = await rig.clients(t, gateway, [kind, { ...kind, ...V1 }]);
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  token = next.node;
  await old.run("Moves.shut(:lock)");
  for (const { writers } of clients) writers.at(-1).push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await eventually(async () => (await gateway.metric("hosted_refusals_total")) === 2, "both are refused");
  const pinged = clients.map(({ socket }) => new Promise((resolve) => socket.ping(resolve)));
  await Promise.race([Promise.all(pinged), movedTo(clients, next)]);
  assert.deepEqual(clients.flatMap(({ closes }) => closes), []);
  for (const writer of writersOf(clients)) writer.push();
  await old.run("Moves.open(:lock)");
  await old.exited;
  await rig.checkPushes(clients, next);
  assert.deepEqual(clients.flatMap(({ closes }) => closes), [1012, 1012]);
});

it("but those are killed before its other topics lose a push, however long the node waits (H-5307)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t);
  let token = old.node;
  const clients = await rig.clients(t, gateway, [{ topics: ["room:1", "room:slow"], params: () => ({ token }) }]);
  const [quick, slow] = clients[0].writers;
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  token = next.node;
  t.after(() => old.kill());
  await old.run("Moves.shut(:lock); Moves.Late.start()");
  slow.push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await whileWriting([{ writers: [quick] }], () => movedTo(clients, next));
  await gateway.waitLine(/killing the busy channels/);
  assert.equal(await old.run("Moves.waiting(:lock)"), "0");
  await rig.checkPushes([{ writers: [quick] }], next);
});

it("its topic waits on through another move, and the first node for it (H-5307)", async (t) => {
  const { old, next, gateway, clients, quick } = await deployBehindGate(t);
  await enlisted(next, gateway);
  const last = await rig.successor(gateway);
  assert.equal((await ctl(gateway, "cordon", last.node)).code, 0);
  await whileWriting(clients, async () => {
    old.process.kill("SIGTERM");
    await movedTo(quick, next);
    await ctl(gateway, "uncordon", last.node);
    await next.kill("SIGTERM");
    await movedTo(quick, last);
    await old.run("Moves.open(:lock)");
    await old.exited;
  });
  await rig.checkPushes(clients, last);
  checkMoved([{ closes: clients.flatMap(({ closes }) => closes), writers: quick[0].writers, isV1: true }], 2);
});

it("a node that a reload has taken off the list keeps its busy channels (H-5307)", async (t) => {
  const { old, next, gateway, clients, quick } = await deployBehindGate(t);
  const { file } = gateway;
  fs.writeFileSync(file, fs.readFileSync(file, "utf8").replace(/nodes: \[[^\]]*\]/, `nodes: [${next.node}]`));
  assert.equal((await ctl(gateway, "reload")).code, 0);
  await whileWriting(clients, async () => {
    old.process.kill("SIGTERM");
    await movedTo(quick, next);
    await sleep(2500); // Nodes without use are forgotten each second.
    await old.run("Moves.open(:lock)");
    await old.exited;
  });
  await rig.checkPushes(clients, next);
});

it("a topic of rejoin_topics hears its busy channel until that ends (H-5307)", async (t) => {
  const { old, next, clients, slow, quick } = await deployBehindGate(t);
  const kept = slow.filter(({ topic }) => topic === "kept:slow");
  const heard = [];
  for (const { channel } of kept) channel.on("result", () => heard.push(1));
  for (const writer of kept) writer.push({ results: [1] });
  old.process.kill("SIGTERM");
  await whileWriting(quick, () => movedTo(quick, next));
  await old.run("Moves.open(:lock)");
  await old.exited;
  await rig.checkPushes(clients, next);
  assert.equal(heard.length, kept.length);
  checkMoved(clients);
});

// The stand-in's broadcasts wait in the busy channel.
it("but not once its client has joined that topic anew (H-5302)", { skip: NEEDS_PHOENIX }, async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, [{ topics: ["kept:1"] }]);
  const [writer] = clients[0].writers;
  await old.run("Moves.shut(:lock)");
  writer.push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await eventually(async () => (await gateway.metric("hosted_moves_total")) === 1, "the next node has the client");
  writer.channel.leave(1);
  const again = clients[0].socket.channel("kept:1", { writer: "again" });
  t.after(() => again.leave(1));
  again.join();
  await new Promise((resolve) => clients[0].socket.ping(resolve)); // The gateway has the join now.
  let earlyTicks = 0;
  again.on("tick", () => again.isJoining() && earlyTicks++);
  await old.run('Moves.Endpoint.broadcast("kept:1", "tick", %{n: 1})');
  await old.run("Moves.open(:lock)");
  await eventually(() => again.isJoined(), `it has joined on ${next.name}`);
  await old.exited;
  assert.equal(earlyTicks, 0);
});

it("a node waits for a busy channel whose client has gone meanwhile (H-5307)", async (t) => {
  const { old, next, clients, slow, quick } = await deployBehindGate(t);
  await old.run("Moves.Late.start()");
  old.process.kill("SIGTERM");
  await whileWriting(quick, () => movedTo(quick, next));
  for (const { socket } of clients) socket.disconnect();
  await sleep(1500); // A node that did not wait would begin its shutdown now.
  assert.equal(await old.run("Moves.waiting(:late)"), "0");
  await old.run("Moves.open(:lock)");
  await eventually(async () => (await old.run("Moves.waiting(:late)")) === "1", "the node's wait is over");
  await old.kill();
  for (const writer of slow) assert.deepEqual(rig.ran(writer), [1]);
});

it("such a channel waits for a client that does not read (A-083)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, [{ topics: ["kept:1"] }]);
  const [writer] = clients[0].writers;
  const results = Array(400).fill(100000);
  let heard = 0;
  writer.channel.on("result", () => heard++);
  await old.run("Moves.shut(:lock)");
  writer.push({ gate: "lock", results });
  old.process.kill("SIGTERM");
  await eventually(async () => (await gateway.metric("hosted_moves_total")) === 1, "the next node has the client");
  clients[0].socket.conn.pause();
  await old.run("Moves.open(:lock)");
  await eventually(() => rig.ran(writer).length === 1, "the handler has ended");
  await sleep(1500); // Without flow control, all frames would pile up in the gateway now.
  clients[0].socket.conn.resume();
  await old.exited;
  checkMoved(clients);
  await rig.checkPushes(clients, next);
  assert.equal(heard, results.length);
});

it("clients without a turn wait neither for busy channels nor for their topics' joins (H-5307)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t, {
    application: ", rejoin_rate: 1",
    more: "drain: {node_timeout_ms: 600000, node_channel_timeout_ms: 5900}\n",
  });
  const first = await rig.clients(t, gateway, many(6));
  const others = await rig.clients(t, gateway, many(3));
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  await old.run("Moves.shut(:lock)");
  for (const writer of writersOf(first)) writer.push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await movedTo(others.slice(0, 1), next);
  await old.run("Moves.open(:lock)");
  await movedTo(others, next);
  assert.ok(writersOf(first).some(({ channel }) => channel.isJoining()));
  await old.exited;
  await rig.checkPushes([...first, ...others], next);
});

it("its topic goes on when the old node dies, with the pushes that have waited (H-5307)", async (t) => {
  const { old, next, clients, slow, quick } = await deployBehindGate(t);
  old.process.kill("SIGTERM");
  await whileWriting(quick, () => movedTo(quick, next));
  for (const writer of slow) writer.push();
  await old.kill();
  await eventually(() => slow.every(({ replies }) => replies.length > 0), "the later pushes have their replies");
  for (const writer of slow) assert.deepEqual([rig.ran(writer), writer.replies, writer.node], [[2], [2], next.node]);
  checkMoved(clients);
});

it("an upgrade awaits the replies of a channel that has outlasted its socket (H-5306)", async (t) => {
  const { old, next, gateway, clients, slow, quick } = await deployBehindGate(t, { workers: 2 });
  old.process.kill("SIGTERM");
  await whileWriting(quick, () => movedTo(quick, next));
  const upgraded = ctl(gateway, "upgrade");
  await gateway.waitLine(/closing clients/);
  await sleep(1000); // A worker that did not wait would close its clients now.
  await old.run("Moves.open(:lock)");
  await Promise.all([upgraded, old.exited]);
  await eventually(() => clients.every(({ closes }) => closes.length > 0), "all are closed");
  for (const writer of slow) assert.deepEqual([writer.replies, rig.ran(writer)], [[1], [1]]);
});

it("a client whose only topic is held gets the time for last replies, like any that is told (H-5306)", async (t) => {
  const more = "drain: {node_timeout_ms: 600000, timeout_ms: 12000}\n";
  const { old, gateway, clients } = await rig.deploy(t, [{}], { more, workers: 2 });
  await old.run("Moves.shut(:lock)");
  clients[0].writers[0].push({ gate: "lock" });
  old.process.kill("SIGTERM");
  await eventually(async () => (await gateway.metric("hosted_moves_total")) === 1, "the next node has the client");
  const began = Date.now();
  const closed = new Promise((resolve) => clients[0].socket.onClose(() => resolve(Date.now() - began)));
  await ctl(gateway, "upgrade");
  assert.ok((await closed) >= 9000, `it is closed after ${await closed} ms`);
  await old.kill();
});

it("a channel that hangs holds up its node until the timeout, and ends with its endpoint (H-5303)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, [{}], { more: "drain: {node_timeout_ms: 3000}\n" });
  const [writer] = clients[0].writers;
  await old.run("Moves.shut(:lock)");
  writer.push({ gate: "lock" });
  await old.kill("SIGTERM");
  await gateway.waitLine(/channels are still busy/);
  await movedTo(clients, next);
  assert.deepEqual(rig.ran(writer), []);
  checkMoved(clients);
});

it("the log says so too if the gateway has learnt of the stop late (H-5303)", async (t) => {
  const { old, gateway, clients } = await rig.deploy(t, [{}], { more: "drain: {node_timeout_ms: 4000}\n" });
  t.after(() => old.kill());
  await old.run("Moves.shut(:lock); Moves.Late.start()");
  clients[0].writers[0].push({ gate: "lock" });
  await eventually(async () => (await old.run("Moves.waiting(:lock)")) === "1", "the push runs");
  gateway.process.kill("SIGSTOP");
  old.process.kill("SIGTERM");
  await eventually(async () => (await old.run("Process.whereis(:beamgate_awaits_calls)")) !== "nil", "the node waits");
  await sleep(400); // The node asks for 200 ms beyond its timeout.
  gateway.process.kill("SIGCONT");
  await gateway.waitLine(/channels are still busy/);
});

it("a channel finishes after its node's wait, while its endpoint runs on (H-5307)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, [{}], { more: "drain: {node_timeout_ms: 3000}\n" });
  await old.run("Moves.Late.start()");
  clients[0].writers[0].push({ ms: 9500 });
  old.process.kill("SIGTERM");
  await gateway.waitLine(/channels are still busy/);
  await whileWriting(clients, () => movedTo(clients, next));
  await gateway.waitLine(/a topic has waited long/);
  await rig.checkPushes(clients, next);
  checkMoved(clients);
  await old.kill();
});

// Its supervisor gives such a channel five more seconds.
it("nor does one that traps exits, when its endpoint stops (H-5303)", { skip: NEEDS_PHOENIX }, async (t) => {
  const kinds = [{ payload: () => ({ traps_exits: true }) }];
  const { old, next, clients } = await rig.deploy(t, kinds, { more: "drain: {node_timeout_ms: 3000}\n" });
  const [writer] = clients[0].writers;
  writer.push({ ms: 6000 });
  await old.kill("SIGTERM");
  await movedTo(clients, next);
  assert.deepEqual(rig.ran(writer), []);
});

it("a socket inside a join/3 lets no older push run after a newer one (H-5303)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, [{}]);
  const [writer] = clients[0].writers;
  await old.run("Moves.shut(:lock); Moves.shut(:join)");
  writer.push({ gate: "lock" });
  writer.push();
  const slow = clients[0].socket.channel("room:2", { gate: "join" });
  t.after(() => slow.leave(1));
  slow.join();
  await eventually(async () => (await old.run("Moves.waiting(:join)")) === "1", "the join runs");
  old.process.kill("SIGTERM");
  await eventually(() => writer.errors.length > 0, "it is told");
  writer.push();
  await eventually(() => writer.channel.isJoining(), "it joins again");
  await old.run("Moves.open(:join)");
  await eventually(async () => (await gateway.metric("hosted_moves_total")) === 1, "the next node has the client");
  assert.ok(rig.ledger(writer).every(({ node }) => node === old.node));
  await old.run("Moves.open(:lock)");
  await eventually(() => writer.replies.includes(3), "the buffered push has its reply");
  assert.deepEqual([rig.ran(writer), writer.node], [[1, 2, 3], next.node]);
  await old.exited;
});
