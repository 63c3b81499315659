// The soak's deploy of the application, under writers of phoenix.js on each gateway. No push may run twice or out of
// order. A writer who has kept its connection loses none, and gets each reply (H-7200, H-5310).
// Only a killed worker excuses the order: its client joins anew, and nobody is left to wait for the old channel.
// A loss is excused only for a writer who was warned too late, since the endpoint's wait has a limit (H-7202).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { ctl, eventually, sleep } = require("../../harness");
const { spySocket } = require("../phoenix_client");

const PUSH_MS = 100;
const SLOW_MS = 150; // of a handler and of a join/3, which are running when the notice comes
const NEVER_MS = 1e9;
const CONNECTS_MAX = 12;
const WARNING_MS = 500; // what MOVE_FENCE_US leaves of MOVE_ENDPOINT_US

class Writer {
  sent = 0;
  pushes = [];
  replies = [];
  hasClosed = false;

  constructor(gateway, name) {
    Object.assign(this, { gateway, name });
    // Like a token, `user` is another one for each connection.
    const params = () => ({ user_id: name, user: this.hasClosed ? `${name}-again` : name });
    this.socket = spySocket(gateway, { params, timeout: NEVER_MS }).socket;
    this.socket.onClose(() => (this.hasClosed = true));
    this.channel = this.socket.channel("room:writers");
    this.channel.onError(() => (this.warnedAt ??= Date.now()));
    this.channel.join();
  }

  push(ms = 0) {
    const n = ++this.sent;
    const push = this.channel.push("note", { line: `${this.name} ${n}`, ms });
    push.receive("ok", ({ node }) => {
      this.replies.push(n);
      this.node = node;
    });
    this.pushes.push(push);
  }

  stall() {
    this.push(SLOW_MS);
    const payloads = [{ ms: SLOW_MS }];
    this.second = this.socket.channel("room:stalled", () => payloads.pop() ?? {});
    this.second.join();
  }

  // Resolves once a further push has its reply, unless the connection ends first.
  async confirm() {
    await eventually(() => this.hasClosed || this.channel.isJoined(), `${this.name} has joined`);
    this.push();
    const isOver = () => this.hasClosed || this.replies.includes(this.sent) || !this.channel.isJoined();
    await eventually(isOver, `the last push of ${this.name} has its reply`);
  }

  leave() {
    this.channel.leave(1);
    this.second?.leave(1);
    for (const push of this.pushes) push.cancelTimeout();
    this.socket.disconnect();
  }
}

// Returns a writer on this node, or nothing if the gateway has chosen the other each time. Those on the other node stay
// meanwhile, since the gateway prefers the node with fewer clients.
async function writerOn(world, gateway, node) {
  const others = [];
  try {
    while (others.length < CONNECTS_MAX) {
      const writer = new Writer(gateway, `writer${world.ledger.clients++}`);
      await writer.confirm();
      if (writer.node === node.node && !writer.hasClosed) return writer;
      others.push(writer);
    }
  } finally {
    for (const writer of others) writer.leave();
  }
}

// Returns such a writer that the successor will refuse, and that is then closed behind its busy channel.
async function refusedWriter(world, gateway) {
  const writer = await writerOn(world, gateway, world.nodes.app2);
  if (writer) await world.nodes.app1.run(`:persistent_term.put(:banned, ["${writer.name}"])`);
  return writer;
}

function check(world, writer, wasWorkerKilled, shutdownAt) {
  const lines = fs.readFileSync(`${world.run.dir}/notes`, "utf8").split("\n");
  const ran = lines.filter((line) => line.startsWith(`${writer.name} `)).map((line) => Number(line.split(" ")[1]));
  const all = Array.from({ length: writer.sent }, (_, i) => i + 1);
  const who = `${writer.name} on ${writer.gateway.name}`;
  const mayHaveLostWorker = wasWorkerKilled && writer.hasClosed && writer.gateway.hasWorkers;
  if (mayHaveLostWorker) ran.sort((a, b) => a - b);
  assert.deepEqual(ran, all.filter((n) => ran.includes(n)), `a push of ${who} has run twice, or out of order`);
  if (writer.hasClosed || !waitsForClients(writer.gateway) || writer.warnedAt > shutdownAt + WARNING_MS) return;
  assert.deepEqual(ran, all, `the pushes of ${who} that have run`);
  assert.deepEqual(writer.replies, all, `the replies that ${who} has got`);
}

const waitsForClients = ({ settings: { drain } }) => drain.node_notice && drain.node_channel_timeout_ms !== 0;

async function hasBothNodes(gateway) {
  const rows = (await ctl(gateway, "--json", "applications")).json ?? [];
  const statesOf = (name) => new Set(rows.filter(({ node }) => node?.startsWith(`${name}@`)).map(({ state }) => state));
  return ["app1", "app2"].every((name) => [...statesOf(name)].join() === "ready");
}

// Stops the node app2 by SIGTERM, and starts it again. Returns whether a writer was promised all its pushes.
async function deployUnderWriters(world) {
  const { gateways, nodes } = world;
  const wasWorkerKilled = world.ledger.watchKills();
  for (const gateway of gateways) await eventually(() => hasBothNodes(gateway), `${gateway.name} has both nodes`);
  const writers = (await Promise.all(gateways.map((gateway) => writerOn(world, gateway, nodes.app2)))).filter(Boolean);
  const stalled = writers.filter(({ gateway }) => waitsForClients(gateway)).slice(0, 2);
  const refused = stalled[0] && (await refusedWriter(world, stalled[0].gateway));
  if (refused) writers.push(refused);
  const timer = setInterval(() => writers.forEach((writer) => writer.push()), PUSH_MS);
  try {
    await sleep(5 * PUSH_MS);
    for (const writer of stalled) writer.stall();
    refused?.push(SLOW_MS);
    const shutdownAt = nodes.app2.waitLine(/SIGTERM received/).then(Date.now, () => Infinity);
    assert.equal((await nodes.app2.kill("SIGTERM")).code, 0, nodes.app2.log());
    clearInterval(timer);
    await Promise.all(writers.map((writer) => writer.confirm()));
    if (refused) await eventually(() => refused.hasClosed && refused.channel.isJoined(), `${refused.name} is back`);
    for (const writer of writers) check(world, writer, wasWorkerKilled(), await shutdownAt);
    return writers.some((writer) => !writer.hasClosed && waitsForClients(writer.gateway));
  } finally {
    clearInterval(timer);
    for (const writer of writers) writer.leave();
    await world.startNode("app2");
  }
}

module.exports = { deployUnderWriters };
