// Behind a separate gateway, slow drainers go first (H-7206), and the log warns of an unsafe order (H-7207).
// `make phoenix` runs this with Phoenix.
// @check
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { ctl } = require("../harness");
const moves = require("../support/moves_rig");

const { MovesRig, areTold, checkMoved, enlisted, many, movedTo, openSoon, waitAt, writersOf } = moves;
const PACED = { path: "/paced" };
const PAUSE_MS = 1000; // of that socket's drainer, whose batches have two channels
const WITH_ADMIN = { application: "}, {nodes: [a@127.0.0.1, b@127.0.0.1, c@127.0.0.1], endpoint: Moves.Admin" };
let rig;

before(async () => (rig = await MovesRig.start()));
after(() => rig?.run.stop());

const changing = () => ({ payload: () => ({ nonce: Math.random() }) }); // Only the notice saves such a client's pushes.
const endsOf = (notes, node) =>
  notes.filter((note) => note.node === node.node && note.what.startsWith("ended")).map(({ at }) => at);
const endsOfClients = (clients, node) => endsOf(writersOf(clients).flatMap((writer) => rig.ledger(writer)), node);

function ownChannelsEnd(node, since) {
  const ends = endsOf(rig.ledger({ client: { name: "own" }, topic: "all" }), node).filter((at) => at >= since);
  return { count: ends.length, last: Math.max(...ends) };
}

// Returns a deploy of two endpoints. Moves.Admin stops first, and has the socket /admin.
async function deployBoth(t, kinds, { between = "" } = {}) {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t, WITH_ADMIN);
  async function startAdmin(node, first) {
    await node.run(`${first}Moves.start_admin(0)`);
    await gateway.waitLine(new RegExp(`ready for clients.*${node.node}.*Moves.Admin`), 60000, 0);
  }
  await startAdmin(old, between);
  const clients = await rig.clients(t, gateway, kinds);
  const next = await rig.successor(gateway);
  t.after(() => next.kill());
  await startAdmin(next, "");
  await enlisted(old, gateway);
  return { old, next, clients };
}

it("a slow drainer keeps its pace, and the clients of other sockets then lose no push", async (t) => {
  const scene = await rig.deploy(t, [...many(3, changing()), ...many(5, PACED)]);
  const [clients, paced] = [scene.clients.slice(0, 3), scene.clients.slice(3)];
  const begun = Date.now();
  await rig.replace({ ...scene, clients });
  await movedTo(paced, scene.next);
  checkMoved(paced);
  const ends = endsOfClients(paced, scene.old).sort((a, b) => a - b);
  for (const [i, at] of ends.entries()) assert.ok(at - begun >= Math.floor(i / 2) * PAUSE_MS, `${ends}`);
  assert.ok(Math.min(...endsOfClients(clients, scene.old)) - begun >= 2 * PAUSE_MS, "the others leave afterwards");
  assert.doesNotMatch(scene.gateway.log(Infinity), /cannot be warned|follow the endpoint/);
});

it("the first endpoint also runs the later one's, whose channels bypass the gateway", async (t) => {
  const scene = await deployBoth(t, [changing(), { ...changing(), path: "/admin" }]);
  await scene.old.run("Moves.add_own_channels(Moves.PacedSocket, 7)");
  const begun = Date.now();
  await rig.replace(scene);
  assert.equal(ownChannelsEnd(scene.old, begun).count, 7);
  assert.ok(Math.min(...endsOfClients(scene.clients, scene.old)) - begun >= 3 * PAUSE_MS, "they leave afterwards");
});

it("Phoenix's default drainer is not run early, however many channels it has", async (t) => {
  const { old, next, clients } = await rig.deploy(t, many(3, changing()));
  await old.run("Moves.add_own_channels(Moves.Socket, 10_000); Moves.shut(:slow)", 120000);
  const [busy] = clients[0].writers;
  busy.push({ gate: "slow" });
  await waitAt(old, "slow");
  old.process.kill("SIGTERM");
  await areTold(clients);
  const isDrainer = "&match?({Phoenix.Socket.PoolDrainer, _, _}, :proc_lib.initial_call(&1))";
  assert.equal(await old.run(`Enum.count(Process.list(), ${isDrainer})`), "2", "both drainers are still to come");
  await openSoon(old, "slow");
  await rig.checkPushes(clients, next);
  await old.exited;
});

// A wait of the later endpoint would serve its clients after the children between the two have stopped.
it("only the first endpoint waits, for the clients of both (H-7200)", async (t) => {
  const { old, next, clients } = await deployBoth(t, [{}, { path: "/admin" }], { between: "Moves.Job.start(); " });
  old.process.kill("SIGTERM");
  await waitAt(old, "job");
  await areTold(clients);
  assert.equal(endsOfClients(clients, old).length, 2, "no channel is left for the later endpoint");
  await openSoon(old, "job");
  await rig.checkPushes(clients, next);
  await old.exited;
});

it("the node's log says so if it cannot count a drainer's channels", async (t) => {
  const scene = await rig.deploy(t, many(1));
  await scene.old.run("Process.unregister(Module.concat(Moves.Endpoint, Moves.PacedSocket))");
  await rig.replace(scene);
  assert.match(scene.old.log(Infinity), /cannot tell whether a socket's drainer is slow.*reason=.*noproc/);
});

it("a web server that prep_stop/1 stops waits for the clients too, and the node's log warns (H-7208)", async (t) => {
  const scene = await rig.deploy(t, many(3, changing()));
  await scene.old.run(":persistent_term.put(:stops_web_server, true)");
  await rig.replace(scene);
  assert.equal(scene.old.lines.filter((line) => /stopped before its endpoint, as by prep_stop/.test(line)).length, 1);
});

it("the children after the endpoint are named once, and are no finding (H-7207)", async (t) => {
  const nodes = [await rig.onlyNode(), await rig.successor()];
  for (const node of nodes) {
    t.after(() => node.kill());
    await node.run("Moves.Job.start(); Supervisor.start_child(Moves, {Moves.Pause, 0})");
  }
  const warningsOf = (gateway) => gateway.lines.filter((line) => /follow the endpoint/.test(line));
  const childrenOf = async (gateway) => {
    const rows = (await ctl(gateway, "--json", "applications")).json.filter(({ state }) => state === "ready");
    return rows.map((row) => row.children_after_endpoint);
  };

  const gateway = await rig.gateway(t, { workers: 2 });
  assert.equal(warningsOf(gateway).length, 1, gateway.log());
  assert.match(warningsOf(gateway)[0], /"Moves.Job, Moves.Pause".*list the endpoint last.*node_channel_timeout_ms: 0/);
  assert.deepEqual(await childrenOf(gateway), Array(2).fill("Moves.Job, Moves.Pause"));
  assert.match((await ctl(gateway, "applications")).out, /AFTER ENDPOINT[^]*Moves.Job, Moves.Pause/);
  assert.doesNotMatch((await ctl(gateway, "health")).out, /Moves.Job|endpoint last/);

  for (const options of [{ more: "drain: {node_channel_timeout_ms: 0}\n" }, { overlap: true }]) {
    const safe = await rig.gateway(t, options);
    assert.deepEqual([warningsOf(safe), await childrenOf(safe)], [[], [null, null]]);
  }
});
