// The soak's service with a single node, which stops slowly and boots slowly while clients call it. No other node can
// take its calls. So what cannot run must be refused before it is acknowledged (E-216), and no call may reach the node
// too early (E-9510). Its functions are in tests/support/elixir/soak_single.ex.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { eventually, sleep } = require("../../harness");
const { Client } = require("./soak");
const { LONG_MS } = require("./soak_config");
const { describe } = require("./soak_ledger");
const { BOOT_MS } = require("./soak_nodes");

const NAMES = ["echo", "echo_async", "echo_none", "asked", "before", "stream"];
const OUTAGE_MS = 30000; // for which an acknowledged call waits for a node
const PAUSE_MS = 100;

async function connect(world, r, gateway) {
  const client = new Client(world.ledger, r, `single${world.ledger.clients}`);
  await eventually(() => client.connect(gateway, { onlyCalls: true }), "a client connects");
  return client;
}

async function call(client, name) {
  const q = client.send(name, { service: "single" });
  await client.answers([q]);
  return q;
}

// Returns whether the client's calls have come to end so. They do not if another event closes its connection.
async function awaitOutcome(client, outcome) {
  const endsSo = async () => (await call(client, "echo")).outcome === outcome;
  await eventually(() => !client.isOpen() || endsSo(), `a call is ${outcome}`);
  return client.isOpen();
}

// Calls one function until it is served. A client with acknowledged calls that wait is refused others, so each function
// has a client of its own.
async function callUntilServed(client, name) {
  while (client.isOpen() && (await call(client, name)).outcome !== "ok") await sleep(PAUSE_MS);
}

// The node keeps its links while it stops. Returns the calls that the gateway has acknowledged meanwhile.
async function callWhileItStops(client, r) {
  if (!(await awaitOutcome(client, "excused"))) return [];
  const calls = [];
  for (const name of ["echo_async", "echo_none", r.pick(NAMES), "echo_async"]) calls.push(await call(client, name));
  return calls.filter((q) => q.isAcknowledged);
}

// Resolves once the gateway has met the booting node, and has then got a call of each function. `from` is an index in
// its log. Each call has a client of its own, which is added to `clients`.
async function callWhileItBoots(world, r, gateway, from, clients) {
  await gateway.waitLine(/"link up" node="single@/, BOOT_MS, from);
  for (const name of NAMES) {
    const client = await connect(world, r, gateway);
    clients.push(client);
    client.send(name, { service: "single" });
  }
}

// Stops the node and starts it again, with clients on each gateway. Returns whether any has seen all of that.
async function restartSingleNode(world, r) {
  const { run, ledger, nodes, boots } = world;
  const [gate, tooEarly] = ["single-stop", "too_early"].map((name) => `${run.dir}/${name}`);
  const wasWorkerKilled = ledger.watchKills();
  const clientOfEach = () => Promise.all(world.gateways.map((gateway) => connect(world, r, gateway)));
  if (!boots.slow.has("single")) await boots.prepareSlow("single", nodes.single);
  const [witnesses, ...callers] = await Promise.all([null, ...NAMES].map(clientOfEach));
  const early = [];
  try {
    await Promise.all(witnesses.map((client) => awaitOutcome(client, "ok")));
    assert.equal(await nodes.single.run(`SoakSingle.hold_stop("${gate}")`), ":ok");
    const stoppedAt = Date.now();
    nodes.single.process.kill("SIGTERM");
    const promised = (await Promise.all(witnesses.map((client) => callWhileItStops(client, r)))).flat();
    const hasWitness = witnesses.some((client) => client.isOpen());
    await Promise.all(witnesses.map((client) => client.leave()));
    fs.writeFileSync(gate, "");
    await eventually(() => nodes.single.exit, "the node has stopped");

    const served = NAMES.flatMap((name, i) => callers[i].map((client) => callUntilServed(client, name)));
    const marks = world.gateways.map((gateway) => gateway.lines.length);
    const duringBoot = () =>
      Promise.all(world.gateways.map((gateway, i) => callWhileItBoots(world, r, gateway, marks[i], early)));
    await Promise.all([...served, world.startNode("single", duringBoot)]);
    await Promise.all(early.map((client) => client.answers()));
    const ranTooEarly = fs.existsSync(tooEarly) ? [...new Set(fs.readFileSync(tooEarly, "utf8").match(/\S+/g))] : [];
    const mayTimeOutInQueue = (q) => q.gateway.settings.requests.queue_timeout_ms < LONG_MS;
    const refusedTooLate = promised.filter((q) => q.error && !mayTimeOutInQueue(q)).map(describe);
    assert.deepEqual({ ranTooEarly, refusedTooLate }, { ranTooEarly: [], refusedTooLate: [] });

    const mayBeLost = ({ gateway }) => Date.now() > stoppedAt + OUTAGE_MS || (gateway.hasWorkers && wasWorkerKilled());
    const owed = promised.filter((q) => !q.error && !mayBeLost(q));
    const hasRun = (q) => ledger.runs()[q.number] || (q.gateway.hasWorkers && wasWorkerKilled());
    await eventually(() => owed.every(hasRun), "the acknowledged calls run");
    return hasWitness;
  } finally {
    await Promise.all([...witnesses, ...callers.flat(), ...early].map((client) => client.leave()));
  }
}

module.exports = { restartSingleNode };
