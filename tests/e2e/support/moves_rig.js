// Nodes of tests/hosted/moves.exs, and clients of phoenix.js that check each of their pushes and broadcasts.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { Socket } = require("phoenix");
const WebSocket = require("ws");
const { BINARY, ROOT, Run, eventually, freePort } = require("../harness");

const REAL = Boolean(process.env.PHOENIX_APP);
const NEEDS_PHOENIX = !REAL && "needs the real Phoenix: make phoenix";
const NODES = ["a", "b", "c"];
const PUSH_MS = 50;
const NEVER_MS = 1e9;
const NOTICE = "drain: {node_notice: true}\n";
// With this, no call runs out of time on a slow machine either.
const PATIENT = "drain: {node_notice: true, node_timeout_ms: 600000}\n";
const SHUTDOWN_MS = 1500; // H-7203
const CLOCKS_MS = 200; // A gateway reads its clock once in each turn of its loop.
const V1 = {
  vsn: "1.0.0",
  encode: (message, done) => done(JSON.stringify(message)),
  decode: (text, done) => done(JSON.parse(text)),
};
const IS_ENLISTING = `Enum.any?(Process.list(), fn pid ->
  {_, stack} = Process.info(pid, :current_stacktrace) || {:gone, []}
  Enum.any?(stack, &(elem(&1, 1) in [:enlist, :watch_signals]))
end)`;

const textOf = (payload, key) => (payload instanceof ArrayBuffer ? Buffer.from(payload).toString() : payload[key]);
const upTo = (count) => Array.from({ length: count }, (_, i) => i + 1);

// One channel of a client. Its pushes are numbered from 1.
class Writer {
  constructor(client, topic, payload) {
    Object.assign(this, { client, topic, sent: 0, replies: [], errors: [], ticks: [], earlyTicks: 0, node: null });
    this.pushes = [];
    this.channel = client.socket.channel(topic, () => ({ writer: client.name, doc: "same", ...payload?.() }));
    this.channel.onError((reason) => this.errors.push(reason));
    this.channel.on("tick", (tick) => {
      this.ticks.push(Number(textOf(tick, "n")));
      if (this.channel.isJoining()) this.earlyTicks++;
    });
    this.channel.join().receive("ok", ({ node }) => (this.node = node));
  }

  push(more = {}) {
    const n = ++this.sent;
    const payload = this.topic === "room:bytes" ? new TextEncoder().encode(`${n}`).buffer : { n, ...more };
    const push = this.channel.push("write", payload).receive("ok", (reply) => {
      this.replies.push(n);
      this.node = textOf(reply, "node");
    });
    this.pushes.push(push);
  }
}

class Client {
  // topics: those that it joins. payload: a function that adds to each join's payload. The rest is for phoenix.js.
  constructor(name, port, { topics = ["room:1"], path: socketPath = "/socket", payload, ...options } = {}) {
    Object.assign(this, { name, closes: [], isV1: options.vsn === V1.vsn });
    const usual = { transport: WebSocket, timeout: NEVER_MS, reconnectAfterMs: () => 100 };
    this.socket = new Socket(`ws://127.0.0.1:${port}${socketPath}`, { ...usual, ...options });
    this.socket.onClose(({ code }) => this.closes.push(code));
    this.socket.connect();
    this.writers = topics.map((topic) => new Writer(this, topic, payload));
  }
}

// A run with the nodes a, b and c in its gateways' lists. Clients and gateways end with the test that has made them.
class MovesRig {
  static async start() {
    const rig = Object.assign(new MovesRig(), { run: await Run.start(), nodes: new Map(), names: 0 });
    if (REAL) rig.run.env.ERL_LIBS = path.join(process.env.MIX_BUILD_PATH, "lib");
    return rig;
  }

  // Starts the node, connected to those that run. first: Elixir that it runs before its application starts.
  async node(name, { server, first = "", elixir } = {}) {
    const choice = server ? `:persistent_term.put(:moves_server, :${server}); ` : "";
    const main = `${choice}${first}Code.eval_file("${ROOT}/tests/hosted/moves.exs"); TestNode.main()`;
    const node = await this.run.beam(name, { main, elixir, ms: 120000 });
    for (const peer of this.running()) await node.run(`Node.connect(:"${peer.node}")`);
    this.nodes.set(name, node);
    return node;
  }

  // Starts a node under `beamgate run`, whose file is this text. The result has the gateway's port and log.
  async underRun(t, name, text, { first, binary = BINARY } = {}) {
    const [port, script, file] = [await freePort(), ...["sh", "yml"].map((end) => `${this.run.dir}/${name}.${end}`)];
    const command = `"${binary}" run --endpoint Moves.Endpoint --config "${file}" -- elixir "$@"`;
    fs.writeFileSync(file, `control: {socket: "${this.run.dir}/${name}.sock"}\n${text}`);
    fs.writeFileSync(script, `#!/bin/sh\nPORT=${port} exec ${command}\n`, { mode: 0o755 });
    const node = await this.node(name, { first, elixir: script });
    t.after(() => node.kill());
    await node.waitLine(/the port is open/, 120000);
    return Object.assign(node, { port, socket: `${this.run.dir}/${name}.sock` });
  }

  running() {
    return [...this.nodes.values()].filter((node) => !node.exit);
  }

  // Returns a node that runs, and ends the others.
  async onlyNode() {
    const [first, ...others] = this.running();
    await Promise.all(others.map((node) => node.kill()));
    return first ?? this.node(NODES[0]);
  }

  // Starts a node under a free name, and waits until it is ready for each of the gateways.
  async successor(...gateways) {
    const name = NODES.find((free) => !this.running().some((node) => node.name === free));
    const from = gateways.map((gateway) => gateway.lines.length);
    const node = await this.node(name, { server: this.server });
    await Promise.all(gateways.map((gateway, i) => isReady(gateway, node, from[i])));
    return node;
  }

  // application: more keys of its entry. The gateway is ready for the nodes that run.
  async gateway(t, { application = "", more = PATIENT, workers = 1, ...options } = {}) {
    const names = NODES.map((name) => `${name}@127.0.0.1`);
    const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 200}
listen: {port: @PORT@}
${workers > 1 ? `workers: ${workers}` : ""}
limits: {connects_per_s_per_address: 10000, max_connections_per_address: 10000}
applications: [{nodes: [${names}], endpoint: Moves.Endpoint, rejoin_topics: ["kept:*"]${application}}]
${more}`;
    const gateway = Object.assign(await this.run.gateway(text, { name: `g${++this.names}`, ...options }), { workers });
    t.after(() => gateway.exit || gateway.stop());
    await Promise.all(this.running().map((node) => isReady(gateway, node, 0)));
    return gateway;
  }

  // Resolves with clients that have joined, one for each set of options. target has the port.
  async clients(t, target, kinds) {
    const clients = kinds.map((options) => new Client(`w${++this.names}`, target.port, options));
    t.after(() => {
      for (const { socket, writers } of clients) {
        for (const { channel } of writers) channel.leave(1);
        for (const push of writers.flatMap(({ pushes }) => pushes)) push.cancelTimeout();
        socket.disconnect();
      }
    });
    await eventually(() => writersOf(clients).every((writer) => writer.node), "all have joined");
    return clients;
  }

  // Returns a gateway whose clients are on an old node, and a successor. via() gives what the clients connect to.
  async deploy(t, kinds, options = {}, via = async (gateway) => gateway) {
    const old = await this.onlyNode();
    const gateway = await this.gateway(t, options);
    const clients = await this.clients(t, await via(gateway), kinds);
    const next = await this.successor(gateway);
    await enlisted(old, gateway);
    return { old, next, gateway, clients };
  }

  // Returns what the nodes have noted of the writer's topic, in order: [{what, doc, node, at}].
  ledger({ client, topic }) {
    const lines = fs.readFileSync(path.join(this.run.dir, "ledger"), "utf8").split("\n");
    const own = lines.filter((line) => line.startsWith(`${client.name} ${topic} `)).map((line) => line.split(" "));
    return own.map(([, , what, doc, node, at]) => ({ what, doc, node, at: Number(at) }));
  }

  // No client has joined elsewhere before the old node has saved. On a slow machine, the clients' wait for that may run
  // out, counted from the end of the last old channel.
  checkSavedFirst(clients, old, waitMs = SHUTDOWN_MS) {
    const notes = writersOf(clients).flatMap((writer) => this.ledger(writer));
    const endedAt = Math.max(...notes.filter(({ node }) => node === old.node).map(({ at }) => at));
    const saves = this.ledger({ client: { name: "store" }, topic: "all" });
    const savedAt = saves.find(({ node, at }) => node === old.node && at >= endedAt)?.at ?? Infinity;
    const joins = notes.filter(({ what, node }) => what === "joined" && node !== old.node);
    assert.equal(joins.length, writersOf(clients).length);
    const earlyMs = Math.min(savedAt, endedAt + waitMs - CLOCKS_MS) - Math.min(...joins.map(({ at }) => at));
    assert.ok(earlyMs <= 0, `a client has joined ${earlyMs} ms before the old application has saved`);
  }

  ran(writer) {
    return this.ledger(writer)
      .map(({ what }) => Number(what))
      .filter(Number.isInteger);
  }

  // Stops the old node under writers, who must lose nothing, and join only after its save.
  async replace({ old, next, clients }, stop = () => old.kill("SIGTERM")) {
    await old.run("Moves.Store.set_save_ms(500)");
    await whileWriting(clients, () => stop().then(() => old.exited));
    await this.checkPushes(clients, next);
    checkMoved(clients);
    this.checkSavedFirst(clients, old);
  }

  // Stops the old node, whose log must give this reason against a notice. The clients are closed, and join only after
  // its save.
  async replaceWithoutNotice({ old, next, clients }, reason, stop = () => old.kill("SIGTERM")) {
    await old.run("Moves.Store.set_save_ms(500)");
    await stop();
    await Promise.all([old.exited, movedTo(clients, next)]);
    checkClosed(clients);
    this.checkSavedFirst(clients, old);
    assert.ok(
      old.lines.some((line) => line.includes("get no notice") && line.includes(reason)),
      old.log(),
    );
  }

  // Waits for the reply to one more push of each writer, from that node. All earlier ones must then have run once and
  // in order, and have had their replies.
  async checkPushes(clients, node) {
    const writers = writersOf(clients);
    await eventually(() => writers.every((writer) => writer.channel.isJoined()), "all have joined again");
    for (const writer of writers) writer.push();
    await eventually(() => writers.every((writer) => writer.replies.includes(writer.sent)), "the last replies");
    for (const writer of writers) {
      const name = `${writer.client.name} ${writer.topic}`;
      assert.deepEqual(this.ran(writer), upTo(writer.sent), `the pushes of ${name}`);
      assert.deepEqual(writer.replies, upTo(writer.sent), `the replies of ${name}`);
      assert.equal(writer.node, node.node, name);
    }
  }
}

const many = (count, kind = {}) => Array(count).fill(kind);
const writersOf = (clients) => clients.flatMap((client) => client.writers);
const movedTo = (clients, node) =>
  eventually(() => writersOf(clients).every((writer) => writer.node === node.node), `all are on ${node.name}`);

const waitAt = (node, gate, count = 1) =>
  eventually(async () => (await node.run(`Moves.waiting(:${gate})`)) === `${count}`, `${count} wait at ${gate}`);
// The node may end before it could answer.
const openSoon = (node, gate) => node.run(`spawn(fn -> Process.sleep(100); Moves.open(:${gate}) end)`);
const areTold = (clients) => eventually(() => writersOf(clients).every(({ errors }) => errors.length), "all are told");

function isReady(gateway, node, from) {
  const pattern = new RegExp(`ready for clients.* node="?${node.node}`);
  const count = () => gateway.lines.slice(from).filter((line) => pattern.test(line)).length;
  return eventually(() => count() >= gateway.workers, `${node.name} is ready for ${gateway.name}`);
}

// Resolves once the node would wait for each process of these gateways.
async function enlisted(node, ...gateways) {
  const count = gateways.reduce((sum, gateway) => sum + gateway.workers, 0);
  const connected = `Enum.count(:ets.tab2list(:ac_tab), fn
    {{:env, a, gateway}, {_, _, _, _}} -> "#{a}" =~ "drain" and gateway in Node.list(:connected)
    _ -> false
  end)`;
  await eventually(async () => Number(await node.run(connected)) >= count, `the node knows ${count} gateways`);
  await eventually(async () => (await node.run(IS_ENLISTING)) === "false", "the hooks are installed");
}

// Lets all writers push steadily while the action runs. more() adds to a push's payload.
async function whileWriting(clients, action, { everyMs = PUSH_MS, more } = {}) {
  const pushAll = () => writersOf(clients).forEach((writer) => writer.push(more?.(writer)));
  const timer = setInterval(pushAll, everyMs);
  pushAll();
  try {
    return await action();
  } finally {
    clearInterval(timer);
  }
}

// Each client has kept its connection, and each channel has had phx_error so often. No broadcast has come twice, or
// after a join that did not know of it. V1 has no join_ref by which phoenix.js could tell.
function checkMoved(clients, moves = 1) {
  for (const { name, closes, writers, isV1 } of clients) {
    assert.deepEqual(closes, [], name);
    for (const { topic, errors, ticks, earlyTicks } of writers) {
      const error = { reason: "channel_crash" };
      assert.deepEqual(errors, topic.startsWith("kept:") ? [] : Array(moves).fill(error), `${name} ${topic}`);
      assert.deepEqual(ticks, [...new Set(ticks)].sort((a, b) => a - b), `the broadcasts of ${name} ${topic}`);
      if (!isV1) assert.equal(earlyTicks, 0, `broadcasts behind the join of ${name} ${topic}`);
    }
  }
}

// Each client was closed as Phoenix would close it, and without the gateway's phx_error.
function checkClosed(clients) {
  for (const { name, closes, writers } of clients) {
    assert.deepEqual(closes, [1012], name);
    for (const { errors } of writers) assert.ok(!errors.some((error) => error?.reason === "channel_crash"), name);
  }
}

module.exports = {
  MovesRig, NEEDS_PHOENIX, NEVER_MS, NOTICE, PATIENT, REAL, V1,
  areTold, checkClosed, checkMoved, enlisted, many, movedTo, openSoon, waitAt, whileWriting, writersOf,
};
