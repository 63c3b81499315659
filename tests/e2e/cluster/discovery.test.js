// How the gateway finds nodes, each on a host of its own (platform.js). The gateway's own host has no epmd (N-052).
// DEPLOYS=3 replaces all nodes that often, and REPLACED=200 is the number of nodes that must leave no trace.
// @timed bounds how soon a node is found
"use strict";
const { COMMON_PORT, Platform, SERVICE, STYLES, enterNamespaces, shell } = require("../support/platform");

const skip = enterNamespaces();
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const net = require("node:net");
const { promisify } = require("node:util");
const { after, afterEach, before, describe, it } = require("node:test");
const { BINARY, eventually, freePort, httpGet, patience, sleep } = require("../harness");
const { Certs, distFlags } = require("../certs");
const { Conn } = require("../client");

const DEPLOYS = Number(process.env.DEPLOYS || 1);
const REPLACED = Number(process.env.REPLACED || 20);
const INTERVAL_MS = 200;
const DNS = `dns: [${SERVICE}]`;
const main = "TestPubSub.start(); TestNode.main()";
let platform;
let gateways = [];
let nodes = [];
let sockets = 0;

function settings(options, socket) {
  const { discovery = DNS, node = "", name = "beamgate@10.77.0.1", list = '"myapp*@*"' } = options;
  const { history = "", more = "", interval = INTERVAL_MS } = options;
  return `node: {name: "${name}", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 400, ${node}}
discovery: {interval_ms: ${interval}, ${discovery}}
listen: {address: 0.0.0.0, port: @PORT@}
control: {socket: ${socket}}
sockets:
  - path: /socket
    user_id_param: user_id
    channels: [{topic: "api:*", event: api}, {topic: "news:*", broadcasts: true, ${history}}]
pubsub: {names: [MyApp.PubSub], nodes: [${list}]}
${more}`;
}

async function startGateway(options = {}, host = undefined) {
  const socket = `${platform.run.dir}/ctl${++sockets}.sock`;
  const text = settings(options, socket);
  const gateway = await (host ? platform.gateway(host, text) : platform.run.gateway(text, options.start));
  gateways.push(Object.assign(gateway, { socket }));
  return gateway;
}

async function startNode(style, options = {}) {
  const node = await platform.node(style, { main, ...options });
  nodes.push(node);
  return node;
}

const ctl = async (gateway, ...args) =>
  (await promisify(execFile)(BINARY, ["ctl", "-s", gateway.socket, ...args])).stdout;
const rows = async (gateway) => JSON.parse(await ctl(gateway, "nodes", "--json"));
const rowOf = async (gateway, name) => (await rows(gateway)).find((row) => row.node === name);
const count = (child, pattern) => child.lines.filter((line) => pattern.test(line)).length;
const linked = (gateway, name) =>
  eventually(async () => (await rowOf(gateway, name))?.up, `${name} is connected`).catch((e) => {
    throw new Error(`${e.message}\n${gateway.log()}`);
  });

// For nodes that DNS has just begun to list. The gateway links them sooner than its default interval and its timeout
// for an address allow, which are 5 s. A busy machine lengthens some pauses between rounds, but not all of them.
async function foundSoon(gateway, listed) {
  const listedAt = Date.now();
  for (const { node } of listed) await gateway.waitLine(new RegExp(`link up.*${node}"`));
  assert.ok(Date.now() - listedAt < patience(4000), `found after ${Date.now() - listedAt} ms`);
  const isInTime = (at, i, all) => i > 0 && at - all[i - 1] < 2 * INTERVAL_MS;
  await eventually(() => platform.dns.rounds.some(isInTime), "rounds follow discovery.interval_ms");
}

async function rounds(n) {
  const wanted = platform.dns.rounds.length + n;
  await eventually(() => platform.dns.rounds.length >= wanted, "further rounds");
}

async function reload(gateway, options) {
  const text = settings(options, gateway.socket).replace("@PORT@", gateway.port);
  fs.writeFileSync(gateway.file, text.replace("@COOKIE_FILE@", platform.run.cookieFile));
  assert.deepEqual(JSON.parse(await ctl(gateway, "reload", "--json")).needs_restart, []);
}

// Returns a function that waits until a client of the gateway hears a broadcast of a node.
async function listen(gateway) {
  const conn = await Conn.open(gateway);
  conn.send(["1", "1", "news:1", "phx_join", {}]);
  assert.match(await conn.recv(), /"status":"ok"/);
  const heard = new Set();
  conn.ws.on("message", (frame) => heard.add(JSON.parse(frame)[4].from));
  const message = '%{__struct__: Phoenix.Socket.Broadcast, topic: "news:1", event: "e", payload: %{from: node()}}';
  return (node) => eventually(async () => {
    await node.run(`TestPubSub.send_all("news:1", ${message}, Phoenix.Channel.Server)`);
    return heard.has(node.node);
  }, `a broadcast of ${node.node} is heard`);
}

// Calls a function without pause. The log has the times of each call, and the node that answered or the error.
async function keepCalling(gateway) {
  const conn = await (await Conn.open(gateway)).join();
  const log = [];
  let going = true;
  const done = (async () => {
    for (; going; await sleep(10)) {
      const at = Date.now();
      const { push } = await conn.call("where", { msg: "x" });
      log.push({ at, end: Date.now(), node: push.success && push.result, error: push.error });
    }
  })();
  done.catch(() => {}); // stop() tells
  return { log, stop: () => ((going = false), done) };
}

async function replaceAllNodes(style) {
  const peers = (release) => Promise.all([1, 2].map(() => startNode(style, { release, listed: false })));
  // As usual, the function runs on the nodes that the node which is asked knows. Each release is a cluster of its own.
  const prepare = (node, all) => node.run(`TestService.Supporter.hide(["where"])
    TestService.Supporter.extra([TestService.Supporter.fun("where", :where, [{"msg", :string}],
      nodes: [${all.map((n) => `:"${n.node}"`)}], choose_node_mode: :round_robin)])`);
  const deploy = async (release) => {
    const all = await peers(release);
    await Promise.all(all.map((node) => prepare(node, all)));
    for (const node of all) platform.dns.add(SERVICE, node.address);
    return all;
  };
  let old = await deploy("r0");
  const gateway = await startGateway({
    discovery: style === "no epmd" ? `${DNS}, port: ${COMMON_PORT}` : DNS,
    more: 'services: [{service: user_service, nodes: ["myapp*@*"], module: TestService.Supporter, ' +
      "function: get_config, args: [x], version_module: TestService.Supporter, version_function: get_config_version}]",
  });
  const hears = await listen(gateway);
  for (const node of old) await hears(node);
  const calls = await keepCalling(gateway);
  const stops = [];
  for (let release = 1; release <= DEPLOYS; release++) {
    const fresh = await deploy(`r${release}`);
    await foundSoon(gateway, fresh);
    for (const node of fresh) await hears(node);
    for (const node of old) {
      const from = Date.now();
      await Promise.all([platform.remove(node), gateway.waitLine(new RegExp(`link down.*${node.node}"`))
        .then(() => stops.push({ from, seen: Date.now() }))]);
    }
    for (const { node } of fresh) await eventually(() => calls.log.some((c) => c.node === node), `${node} serves`);
    old = fresh;
  }
  await calls.stop();
  const duringStop = (call) => stops.some(({ from, seen }) => call.end >= from && call.at <= seen);
  assert.deepEqual(calls.log.filter((call) => !call.node && !duringStop(call)), [], gateway.log());
  const names = async () => (await rows(gateway)).map((row) => `${row.node} ${row.found_by}`).sort().join();
  const wanted = old.map((node) => `${node.node} dns`).sort().join();
  await eventually(async () => (await names()) === wanted, "the old nodes are forgotten");
  assert.equal(count(gateway, /running without a local epmd/), 1);
}

describe("discovery", { skip }, () => {
  before(async () => (platform = await Platform.start()));
  after(() => platform?.stop());
  afterEach(async () => {
    const [oldGateways, oldNodes] = [gateways, nodes];
    [gateways, nodes] = [[], []];
    platform.dns.records.clear();
    platform.dns.mode = "answer";
    await Promise.all(oldGateways.map((gateway) => gateway.stop()));
    await Promise.all(oldNodes.map((node) => platform.remove(node, "SIGKILL")));
    platform.dns.rounds = [];
  });

  for (const style of Object.keys(STYLES)) {
    it(`follows a deploy: ${style} (N-041, N-042, N-051, N-052)`, () => replaceAllNodes(style));
  }

  it("looks four times a second while a pattern has lost its last node, for 30 s at most (N-0411)", async () => {
    const [first, second] = [await startNode("kubernetes"), await startNode("kubernetes")];
    const successor = await startNode("kubernetes", { listed: false });
    const gateway = await startGateway({ interval: 3600000, list: '"myapp*@*", "never@*"' });
    for (const { node } of [first, second]) await linked(gateway, node);
    const calm = () => eventually(() => Date.now() - platform.dns.rounds.at(-1) > 2000, "the rounds end");
    async function roundsAfter(event) {
      const from = Date.now();
      await event();
      await sleep(500);
      await calm();
      return platform.dns.rounds.filter((at) => at >= from);
    }
    assert.ok((await roundsAfter(() => platform.remove(first))).length <= 2, "another node is left");
    await platform.remove(second);
    await rounds(8);
    platform.dns.add(SERVICE, successor.address);
    await linked(gateway, successor.node);
    assert.ok((await roundsAfter(() => {})).length <= 2, "the successor is found");
    const times = await roundsAfter(() => platform.remove(successor));
    assert.ok(times.length > 100 && times.length < 125, `${times.length} rounds`);
    assert.ok(Math.abs(times.at(-1) - times[0] - 30000) < 1000, `for ${times.at(-1) - times[0]} ms`);
  });

  // The node that hangs does so only as the other leaves, so the gateway learns of it some rounds later.
  for (const [state, spoil, more] of [
    ["is cordoned", (gateway, other) => ctl(gateway, "cordon", other.node)],
    ["hangs", (_, other) => other.process.kill("SIGSTOP")],
    ["lacks the service", () => {}, 'services: [{service: s, nodes: ["myapp*@*"], module: None, function: f}]'],
    ["has no endpoint", () => {}, 'applications: [{nodes: ["myapp*@*"], endpoint: None.Endpoint}]'],
  ]) {
    it(`looks four times a second also if a node is left that ${state} (N-0411)`, async () => {
      const [leaver, other] = await Promise.all([startNode("kubernetes"), startNode("kubernetes")]);
      const gateway = await startGateway({ interval: 2000, more, start: { wait: false } });
      for (const { node } of [leaver, other]) await gateway.waitLine(new RegExp(`link up.*${node}"`));
      await rounds(1);
      await spoil(gateway, other);
      await platform.remove(leaver);
      const lately = () => platform.dns.rounds.filter((at) => at > Date.now() - 3000).length;
      await eventually(() => lately() >= 10, "ten rounds in three seconds");
    });
  }

  // The node is behind a listener that counts who calls. A push still names it when DNS has dropped it.
  it("dials a node only while a source lists it, or while DNS fails (N-055)", async () => {
    const [stays, goes] = await Promise.all([
      startNode("no epmd", { listed: false }),
      startNode("no epmd", { listed: false, name: [] }),
    ]);
    const address = "127.0.0.12";
    const name = `myapp@${address}`;
    const there = { calls: 0, sockets: new Set() };
    const server = net.createServer((near) => {
      there.calls++;
      const far = net.connect(COMMON_PORT, goes.address);
      for (const [from, to] of [[near, far], [far, near]]) from.on("error", () => to.destroy()).pipe(to);
      there.sockets.add(near).add(far);
    });
    server.listen(COMMON_PORT, address).unref();
    await goes.run(`{:ok, _} = Node.start(:"${name}")`);
    for (const listed of [stays.address, address]) platform.dns.add(SERVICE, listed);
    const gateway = await startGateway({ discovery: `${DNS}, port: ${COMMON_PORT}` });
    const cut = async () => {
      const downs = count(gateway, /link down/);
      for (const socket of there.sockets) socket.destroy();
      await eventually(() => count(gateway, /link down/) > downs, "the link is down");
    };
    await linked(gateway, name);
    const fun = `TestPusher.fun(:shop, "echo", :echo, [{"msg", :string}], nodes: [node()])`;
    const push = `TestPusher.push(:"beamgate@10.77.0.1", TestPusher.config(:shop, "1", [${fun}], []), [])`;
    assert.equal(await goes.run(push), "{:ok, :accepted}");

    platform.dns.mode = "fail";
    await rounds(5);
    await cut();
    await linked(gateway, name);

    platform.dns.mode = "answer";
    platform.dns.remove(SERVICE, address);
    await rounds(3);
    there.calls = 0;
    await cut();
    const conn = await (await Conn.open(gateway)).join();
    for (let i = 0; i < 15; i++, await rounds(1))
      assert.equal((await conn.call("echo", { msg: "x" }, { service: "shop" })).push.success, false);
    assert.equal(there.calls, 0, gateway.log());

    platform.dns.add(SERVICE, address);
    await linked(gateway, name);
    server.close();
  });

  it("does not follow a reused address into another cluster (N-055)", async () => {
    const [ours, reused, theirs] = await Promise.all([
      startNode("kubernetes"),
      startNode("kubernetes", { name: [], main: undefined }),
      startNode("kubernetes", { listed: false }),
    ]);
    reused.node = `myapp@${reused.address}`;
    await reused.run(`{:ok, _} = Node.start(:"${reused.node}"); true = Node.connect(:"${ours.node}")`);
    await reused.run("TestPubSub.start()");
    const gateway = await startGateway();
    const hears = await listen(gateway);
    for (const node of [ours, reused]) await hears(node);
    await reused.run("Node.stop()");
    platform.dns.remove(SERVICE, reused.address);
    await rounds(2);
    await reused.run(`{:ok, _} = Node.start(:"${reused.node}"); true = Node.connect(:"${theirs.node}")`);
    await rounds(10);
    for (const node of [reused, theirs]) assert.equal(await node.run("Node.list(:hidden)"), "[]", gateway.log());
  });

  it("lets the workers of two gateways meet at their own ports (N-052, N-057)", async () => {
    const hosts = await Promise.all([1, 2].map(() => platform.host({ epmd: false })));
    await startNode("no epmd");
    const node = `epmd: false, listen_port: ${COMMON_PORT}`;
    const options = { name: "beamgate@@IP@", node, discovery: `${DNS}, port: ${COMMON_PORT}`, more: "workers: 2" };
    const both = [await startGateway(options, hosts[0]), await startGateway(options, hosts[1])];
    for (const [gateway, other] of [[both[0], hosts[1]], [both[1], hosts[0]]])
      for (const worker of [1, 2])
        for (const alive of ["beamgate", "beamgate-w2"])
          await gateway.waitLine(new RegExp(`link up.*${alive}@${other.ipv4}".* worker=${worker}$`));
    for (const gateway of both) assert.equal(count(gateway, /have our name|than the wanted one/), 0, gateway.log(200));
  });

  // Nobody can dial the first gateway, so it learns of the workers from the members of the PubSub alone.
  it("asks for the port of a worker that it first sees as a member of a PubSub (N-057)", async () => {
    const hosts = await Promise.all([1, 2].map(() => platform.host({ epmd: false })));
    await startNode("no epmd");
    const node = `epmd: false, listen_port: ${COMMON_PORT}`;
    const options = { name: "beamgate@@IP@", node, discovery: `${DNS}, port: ${COMMON_PORT}` };
    const first = await startGateway({ ...options, node: `${node}, listen_address: 127.0.0.1` }, hosts[0]);
    await startGateway({ ...options, more: "workers: 2" }, hosts[1]);
    for (const alive of ["beamgate", "beamgate-w2"]) await linked(first, `${alive}@${hosts[1].ipv4}`);
    assert.equal(count(first, /cannot connect/), 0, first.log(200));
  });

  // The second worker, which usually dials the first, is kept from doing so.
  it("dials a worker of its own at that worker's port (N-057)", async () => {
    const host = await platform.host({ epmd: false });
    const beam = await startNode("no epmd", { listed: false });
    await shell(`ip rule add pref 2 lookup local; ip rule delete pref 0
      ip rule add pref 1 to 127.0.0.1 ipproto tcp dport ${COMMON_PORT} prohibit`, host.via);
    const node = `epmd: false, listen_port: ${COMMON_PORT}`;
    const options = { name: "beamgate@@IP@", node, discovery: `${DNS}, port: ${COMMON_PORT}`, more: "workers: 2" };
    const gateway = await platform.gateway(host, settings(options, `${platform.run.dir}/apart.sock`), { wait: false });
    gateways.push(gateway);
    const second = Number(/ pid=(\d+)/.exec(await gateway.waitLine(/msg="started".* worker=2$/))[1]);
    process.kill(second, "SIGSTOP"); // The node's hidden nodes must not name it yet.
    platform.dns.add(SERVICE, beam.address);
    await gateway.waitLine(/member of PubSub.* worker=1$/).finally(() => process.kill(second, "SIGCONT"));
    assert.match(await gateway.waitLine(/(link up|cannot connect).*node="beamgate-w2@.* worker=1$/), /link up/);
  });

  it("links once to a node with two addresses, and shows the names that do not fit (N-025, N-045, N-054)", async () => {
    const [node, container] = await Promise.all([startNode("fly"), startNode("container")]);
    platform.dns.add(SERVICE, node.host.ipv4);
    nodes.push(await platform.beam(node.host, { name: ["--name", `rem-0a1f-myapp-1@${node.host.ipv4}`] }));
    platform.dns.asked.clear(); // a node looks its own host up as it starts
    const gateway = await startGateway({ list: '"*myapp*@fd77:*"' });
    await linked(gateway, node.node);
    await sleep(5 * INTERVAL_MS);
    // A name without a link is missing until its host has answered, and again whenever three rounds are late (N-051).
    await eventually(async () => {
      const seen = (await rows(gateway)).map((row) => [row.node, row.up, row.found_by, row.reason]).sort();
      assert.deepEqual(seen, [
        [node.node, true, "dns", ""],
        [container.node, null, "dns", "fits no pattern"],
        ["rem-0a1f-myapp-1", null, "dns", "fits no pattern"],
      ]);
      return true;
    }, "all three are shown");
    assert.deepEqual([count(gateway, /link up/), count(gateway, /link down/)], [1, 0], gateway.log());
    assert.equal(await container.run("Node.list(:connected)"), "[]");
    assert.deepEqual([node.lines.length, container.lines.length], [1, 1], node.log() + container.log());
    assert.ok(!platform.dns.asked.has(container.host.name));
    await platform.remove(container);
    await eventually(async () => !(await rowOf(gateway, container.node)), "the name is forgotten");
  });

  it("finds nodes through a seed, and takes new sources and lists with a reload (N-043, N-053)", async () => {
    const host = await platform.host();
    const [seed, first, second] = await Promise.all([
      platform.beam(host, { name: ["--name", `seed@${host.ipv4}`] }),
      startNode("kubernetes", { listed: false, main: undefined }),
      startNode("container"),
    ]);
    nodes.push(seed);
    await seed.run(`Node.connect(:"${first.node}")`);
    const gateway = await startGateway({ discovery: "", list: "" });
    await reload(gateway, { discovery: `nodes: ["${seed.node}"]` });
    await linked(gateway, first.node);
    const found = (await rows(gateway)).map((row) => [row.node, row.found_by]).sort();
    assert.deepEqual(found, [[first.node, "seed"], [seed.node, "list"]]);
    await reload(gateway, {});
    await (await listen(gateway))(second);
    await seed.kill();
    await eventually(async () => !(await rowOf(gateway, seed.node)), "the seed is not looked for");
  });

  it("reaches the members of a PubSub at discovery.port, and says so when that is missing (N-044)", async () => {
    const [listed, other] = await Promise.all([1, 2].map(() => startNode("no epmd", { listed: false })));
    await listed.run(`Node.connect(:"${other.node}")`);
    const options = { node: "epmd: false", discovery: "", list: `"${listed.node}:${COMMON_PORT}"` };
    const gateway = await startGateway(options);
    await gateway.waitLine(new RegExp(`cannot connect.*${other.node}.*set discovery.port`));
    await reload(gateway, { ...options, discovery: `port: ${COMMON_PORT}` });
    await (await listen(gateway))(other);
  });

  it("lets gateways without epmd find each other through a node, and copy histories (N-052)", async () => {
    const hosts = await Promise.all([1, 2].map(() => platform.host({ epmd: false })));
    const node = await startNode("container");
    const options = { name: "beamgate@@IP@", history: "history: {last_only: true}" };
    const first = await startGateway(options, hosts[0]);
    await (await listen(first))(node);
    platform.dns.mode = "hang"; // the second one finds no node for a second, and must wait for the histories
    const recover = setTimeout(() => (platform.dns.mode = "answer"), 700);
    const second = await startGateway(options, hosts[1]).finally(() => clearTimeout(recover));
    const conn = await Conn.open(second);
    conn.send(["1", "1", "news:1", "phx_join", { recover: "" }]);
    await conn.recv();
    assert.equal((await conn.recvJson())[4].from, node.node);
    await linked(first, `beamgate@${hosts[1].ipv4}`);
  });

  it("lets gateways that share no node find each other by DNS, and none probe itself", async () => {
    const hosts = await Promise.all([1, 2].map(() => platform.host({ epmd: false })));
    for (const host of hosts) platform.dns.add(SERVICE, host.ipv4);
    const node = `listen_port: ${COMMON_PORT}, gateways: ["beamgate@*"]`;
    const options = { name: "beamgate@@IP@", node, discovery: `${DNS}, port: ${COMMON_PORT}`, list: "" };
    const [one, two] = await Promise.all(hosts.map((host) => startGateway(options, host)));
    const sender = await startNode("no epmd", { listed: false, flags: `-hidden -erl_epmd_port ${COMMON_PORT}` });
    const conn = await (await Conn.open(two)).join("news:1");
    await linked(one, `beamgate@${hosts[1].ipv4}`);
    await eventually(async () => {
      await sender.run(`:rpc.call(:"beamgate@${hosts[0].ipv4}", Beamgate, :broadcast, ["news:1", "e", %{}])`);
      return conn.inbox.items.length > 0;
    }, "a broadcast passes between the gateways");
    // A gateway gives up its own attempt, perhaps before it has said its name, whenever the other probes or dials it.
    // How often that happens depends on timing, but it ends with the link.
    const failuresOf = (gateway) => gateway.lines.filter((line) => line.includes("handshake failed"));
    await rounds(2);
    const untilLinked = [one, two].map(failuresOf);
    await rounds(6);
    assert.deepEqual([one, two].map(failuresOf), untilLinked);
    for (const [gateway, other] of [[one, hosts[1]], [two, hosts[0]]]) {
      const isGivenUp = (line) => line.includes(`address=${other.ipv4}:`) && line.includes("level=info");
      assert.ok(failuresOf(gateway).every(isGivenUp), gateway.log());
    }
  });

  it("checks a found node's certificate against the host in its name (N-042)", async () => {
    const certs = new Certs(platform.run);
    const ca = certs.authority();
    const start = async (name, isOwn) => {
      const host = await platform.host();
      const pair = certs.leaf(name, ca, { names: `DNS:${isOwn ? host.ipv4 : "elsewhere"}` });
      const flags = distFlags(platform.run, name, pair, ca);
      const node = await platform.beam(host, { name: ["--name", `myapp@${host.ipv4}`], flags });
      platform.dns.add(SERVICE, host.ipv4);
      nodes.push(node);
      return node;
    };
    const [good, bad] = await Promise.all([start("good", true), start("bad", false)]);
    const ours = certs.leaf("gateway", ca, { names: "DNS:10.77.0.1" });
    const node = `tls_certificate: ${ours.crt}, tls_key: ${ours.key}, tls_ca: ${ca.crt}`;
    const gateway = await startGateway({ node });
    await linked(gateway, good.node);
    await gateway.waitLine(new RegExp(`cannot connect.*${bad.node}.*mismatch`));
    assert.equal(await bad.run("Node.list(:connected)"), "[]");
  });

  it("names the node that answered in place of the wanted one", async () => {
    const node = await startNode("container");
    const gateway = await startGateway({ discovery: "", list: `"myapp@${node.address}"` });
    await gateway.waitLine(new RegExp(`another node than the wanted one answered: it is called ${node.node}`));
  });

  it("tells operators, and not the public, why a pattern has no node (N-054)", async () => {
    const port = await freePort();
    const gateway = await startGateway({ more: `admin: {port: ${port}}` });
    const unmatched = "no connected node matches myapp*@*";
    const names = async (cause) => {
      const reason = `${unmatched}; likely cause: ${cause}`;
      await eventually(async () => JSON.parse((await httpGet(port, "/ready")).body).reason?.endsWith(reason), cause);
      // A node without a link is forgotten for a moment whenever three rounds are late (N-051).
      const health = () => ctl(gateway, "health").catch((error) => error.stdout);
      await eventually(async () => (await health()).includes(reason), `ctl health says: ${cause}`);
      assert.ok(JSON.parse((await gateway.get("/ready")).body).reason.endsWith(unmatched));
    };
    await names("a name of discovery.dns cannot be looked up, or has only SRV records");
    platform.dns.add(SERVICE, "127.0.0.9");
    await names("no node answers at the addresses of discovery.dns");
    const stranger = await startNode("kubernetes", { flags: "-setcookie another" });
    await names(`${stranger.node} has another cookie`);
    await startNode("kubernetes");
    await eventually(async () => !/matches|cause/.test((await httpGet(port, "/ready")).body), "a node matches");
    await eventually(async () => /another cookie/.test(await ctl(gateway, "nodes")), "ctl nodes names the cookie");
  });

  it("does not warn of a node that refuses a probe because it is connecting itself", async () => {
    let probes = 0;
    const refuse = (s) => s.on("error", () => {}).once("data", () => s.end("\0\x04snok", () => probes++));
    const server = net.createServer(refuse).listen(COMMON_PORT, "127.0.0.9").unref();
    platform.dns.add(SERVICE, "127.0.0.9");
    const gateway = await startGateway({ discovery: `${DNS}, port: ${COMMON_PORT}` });
    await eventually(() => probes >= 3, "the node is probed again");
    server.close();
    assert.equal(count(gateway, /no node at an address.*127\.0\.0\.9/), 0, gateway.log());
  });

  it("is not held up by bad DNS, dead addresses, foreign programs or another cookie (N-028, N-050)", async () => {
    const [first, late, stranger] = await Promise.all([
      startNode("kubernetes"),
      startNode("kubernetes", { listed: false }),
      startNode("kubernetes", { flags: "-setcookie another" }),
    ]);
    const foreign = [(s) => s.end("HTTP/1.1 400 Bad Request\r\n\r\n"), () => {}, (s) => s.write(Buffer.alloc(1 << 20))];
    foreign.forEach((serve, i) => {
      const address = `127.0.0.${i + 2}`;
      net.createServer((s) => serve(s.unref().on("error", () => {}))).unref().listen(platform.run.epmdPort, address);
      platform.dns.add(SERVICE, address);
    });
    for (let i = 0; i < 1000; i++) platform.dns.add(SERVICE, `10.78.${i >> 7}.${(i & 127) + 1}`);
    platform.dns.mode = "hang";
    const gateway = await startGateway({ discovery: `dns: [unknown.internal, ${SERVICE}]` });
    await gateway.waitLine(/cannot look up a name of discovery.dns.*myapp.internal.*hint="check its spelling/);
    platform.dns.mode = "answer";
    await linked(gateway, first.node);
    await gateway.waitLine(new RegExp(`cannot connect.*${stranger.node}.*cookie`));
    platform.dns.add(SERVICE, late.address);
    await foundSoon(gateway, [late]);
    for (const mode of ["fail", "hang"]) {
      platform.dns.mode = mode;
      await sleep(1500);
    }
    await (await listen(gateway))(first);
    assert.equal(count(gateway, /link down/), 0, gateway.log());
    assert.ok(gateway.lines.length < 30, gateway.log());
    const descriptors = () => fs.readdirSync(`/proc/${gateway.process.pid}/fd`).length;
    await eventually(() => descriptors() < 50, "the questions to dead addresses end");
  });

  it(`keeps nothing of ${REPLACED} replaced nodes (N-051)`, async () => {
    const node = await platform.beam(await platform.host(), { name: [] });
    nodes.push(node);
    const gateway = await startGateway({ more: "admin: {port: 9090}" });
    const open = () => fs.readdirSync(`/proc/${gateway.process.pid}/fd`).length;
    const usage = async () => {
      await eventually(async () => (await rows(gateway)).length === 1, "only the last node is left");
      const page = await (await fetch("http://127.0.0.1:9090/metrics")).text();
      const counts = [];
      for (let i = 0; i < 20; i++, await sleep(13)) counts.push(open()); // a round opens some for a moment
      return { labels: page.match(/node="myapp/g).length, descriptors: Math.min(...counts), kib: gateway.rss() };
    };
    let early;
    for (let i = 1; i <= REPLACED; i++) {
      const address = `10.77.${100 + (i >> 7)}.${(i & 127) + 1}`;
      await shell(`ip address add ${address}/16 dev eth0`, node.host.via);
      await node.run(`Node.stop(); {:ok, _} = Node.start(:"myapp-${i}@${address}")`);
      platform.dns.records.set(SERVICE, new Set([address]));
      await gateway.waitLine(new RegExp(`link up.*myapp-${i}@`));
      if (i === 10) early = await usage();
    }
    const last = await usage();
    assert.equal(last.labels, early.labels);
    // An epmd that stands still keeps the descriptor of a round open for longer than usage() looks.
    await eventually(() => Math.min(last.descriptors, open()) <= early.descriptors, "it has no more descriptors");
    const hasOwnAllocator = /libasan|libclang_rt/.test(fs.readFileSync(`/proc/${gateway.process.pid}/maps`, "utf8"));
    assert.ok(hasOwnAllocator || last.kib - early.kib < 512, `${early.kib} KiB grew to ${last.kib}`);
  });
});
