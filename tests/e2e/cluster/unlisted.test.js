// With discovery.prefer_listed, new work goes to the nodes that DNS lists (N-7600). A node is `ready` only with its
// pages (N-7607). tests/unit/cluster/discovery/test_unlisted_nodes.c has the rule's corner cases.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { after, afterEach, before, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Child, LINUX_ONLY, ROOT, ctl, eventually, freePort } = require("../harness");
const { startRun } = require("../support/pages_rig");
const pods = require("../support/pods");

const { API, SERVICE, callsGoTo, distinct, namesOf, nodesOfKeys, rowsOf, workersOf } = pods;
const APPLICATION = 'applications: [{nodes: ["pod*@*"], endpoint: Pages.Endpoint, pages: true}]';
const EVERYTHING = `${API}\n${SERVICE}\n${APPLICATION}`;
let run, all, a, b, c;
let started = [];

before(async () => {
  run = await startRun();
  a = await pods.startPod(run, 1, { first: pods.PAGES }); // The first may have to compile the stand-in.
  [b, c] = await Promise.all([2, 3].map((number) => pods.startPod(run, number, { first: pods.PAGES })));
  all = [a, b, c];
  await Promise.all([pods.connect(b, a), pods.connect(c, a)]);
});
afterEach(async () => {
  await Promise.all(started.map((gateway) => gateway.stop()));
  started = [];
});
after(() => run?.stop());

async function start(settings, listed, discovery = "prefer_listed: true") {
  const gateway = await pods.startGateway(run, settings, { listed, discovery });
  started.push(gateway);
  return gateway;
}

const rowOf = async (gateway, pod) => (await rowsOf(gateway, "applications")).find((row) => row.node === pod.node);
const statesAre = (gateway, ...states) =>
  eventually(async () => {
    const rows = await rowsOf(gateway, "applications");
    assert.deepEqual(all.map((pod) => rows.find((row) => row.node === pod.node)?.state), states);
    return true;
  }, `the states are ${states}`);

async function pageNodes(gateway) {
  const nodes = [];
  for (let i = 0; i < 30; i++) nodes.push((await gateway.get("/node")).body);
  return distinct(nodes);
}

const openSockets = (gateway, count) =>
  Promise.all(Array.from({ length: count }, () => Conn.open(gateway, "vsn=2.0.0", { path: "/live/websocket" })));

it("a node gets no new pages, sockets or calls while DNS does not list it, but keeps its clients", async () => {
  const gateway = await start(EVERYTHING, [a, b]);
  await statesAre(gateway, "ready", "ready", "unlisted");
  await pods.hasPulled(gateway, all);
  assert.equal((await rowOf(gateway, c)).reason, "DNS does not list it");
  await callsGoTo(gateway, [a, b]);
  assert.deepEqual(await pageNodes(gateway), namesOf([a, b]));
  const sockets = await openSockets(gateway, 6);
  assert.equal((await rowOf(gateway, c)).clients, 0);
  assert.deepEqual(await pods.findings(gateway), []);

  gateway.dns.list(a, b, c);
  await statesAre(gateway, "ready", "ready", "ready");
  await callsGoTo(gateway, all);
  assert.deepEqual(await pageNodes(gateway), namesOf(all));
  sockets.push(...(await openSockets(gateway, 6)));
  const { clients } = await rowOf(gateway, c);
  assert.ok(clients > 0);

  gateway.dns.list(a, b);
  await statesAre(gateway, "ready", "ready", "unlisted");
  assert.deepEqual(await workersOf(gateway), namesOf([a, b]));
  assert.equal((await rowOf(gateway, c)).clients, clients);
  await Promise.all(sockets.map((socket) => socket.close()));
});

it("the rule is off by default, and a reload turns it on", async () => {
  const gateway = await start(EVERYTHING, [a, b], "port: 0");
  await statesAre(gateway, "ready", "ready", "ready");
  await callsGoTo(gateway, all);
  for (const [from, to, state] of [
    ["port: 0", "prefer_listed: true", "unlisted"],
    ["prefer_listed: true", "prefer_listed: false", "ready"],
  ]) {
    fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace(from, to));
    assert.deepEqual((await rowsOf(gateway, "reload")).needs_restart, []);
    await statesAre(gateway, "ready", "ready", state);
  }
});

it("the flag of the Kubernetes example turns the rule on, and is named where it cannot work", async () => {
  assert.match(fs.readFileSync(`${ROOT}/rel/kubernetes.yml`, "utf8"), /^ +- --prefer-listed$/m);
  const flags = ["--application=pod*@*", "--endpoint=Pages.Endpoint", "--prefer-listed"];
  const dns = new pods.Dns(run, "flags");
  dns.list(a, b);
  const folder = fs.mkdtempSync(`${run.dir}/flags`);
  const env = { ...run.env, ...dns.env, DNS_CLUSTER_QUERY: pods.DNS_NAME, XDG_RUNTIME_DIR: folder };
  const own = ["--name=flags@127.0.0.1", `--port=${await freePort()}`];
  const gateway = run.add(new Child("flags", BINARY, [...flags, ...own], { env }));
  await statesAre(gateway, "ready", "ready", "unlisted").finally(() => gateway.kill("SIGTERM"));

  const stderrOf = (...args) => spawnSync(BINARY, args, { env: run.env, encoding: "utf8" }).stderr;
  assert.match(stderrOf("--check", ...flags), /prefer_listed does nothing without dns/);
  assert.match(stderrOf("run", "--prefer-listed", "--", "true"), /leave out --prefer-listed/);
});

it("connect and join functions run on listed nodes", async () => {
  const nodes = '["pod*@*"]';
  const gateway = await start(
    `sockets: [{path: /socket, auth: [{type: remote, module: PodService, function: connect, nodes: ${nodes}}],
  channels: [{topic: "room:*", broadcasts: true,
              join_module: PodService, join_function: join, join_nodes: ${nodes}}]}]`,
    all,
  );
  const askedAre = (wanted) =>
    eventually(async () => {
      const asked = [];
      for (let i = 0; i < 12; i++) {
        const conn = await Conn.open(gateway);
        conn.send(["1", "1", "room:1", "phx_join", {}]);
        asked.push(...Object.values((await conn.recvJson())[4].response));
        await conn.close();
      }
      assert.deepEqual(distinct(asked), namesOf(wanted));
      return true;
    }, "the wanted nodes are asked");
  await askedAre(all);
  gateway.dns.list(a, c);
  await askedAre([a, c]);
});

it("a failed lookup changes nothing, and with too few listed nodes all of them work and health says so", async () => {
  const gateway = await start(EVERYTHING, [a, b]);
  await statesAre(gateway, "ready", "ready", "unlisted");
  await callsGoTo(gateway, [a, b]);
  gateway.dns.fail();
  await gateway.dns.rounds(6);
  assert.deepEqual(await workersOf(gateway), namesOf([a, b]));
  assert.deepEqual(await pageNodes(gateway), namesOf([a, b]));

  for (const listed of [[], [a]]) {
    gateway.dns.list(...listed);
    const text = new RegExp(`^DNS lists only ${listed.length} of the 3 nodes of "pods",`);
    await eventually(async () => (await pods.findings(gateway)).some((f) => text.test(f.text)), `${text}`);
    await statesAre(gateway, "ready", "ready", "ready");
    assert.deepEqual(await workersOf(gateway), namesOf(all));
    assert.deepEqual(await pageNodes(gateway), namesOf(all));
  }
  gateway.dns.list(a, b);
  await eventually(async () => !(await pods.hasFinding(gateway, "unlisted")), "the finding ends");
});

it("an unlisted node works while the listed ones cannot, and no call fails while DNS flaps", async () => {
  const gateway = await start(EVERYTHING, [a, b]);
  await statesAre(gateway, "ready", "ready", "unlisted");
  await pods.hasPulled(gateway, all);
  for (const pod of [a, b]) await ctl(gateway, "cordon", pod.node);
  await callsGoTo(gateway, [c]);
  assert.deepEqual(await pageNodes(gateway), [c.node]);
  for (const pod of [a, b]) await ctl(gateway, "uncordon", pod.node);
  for (const listed of [[c], [], [b, c], all, [a]]) {
    gateway.dns.list(...listed);
    await Promise.all([workersOf(gateway), gateway.dns.rounds(2)]);
  }
});

it("a node that the configuration names is exempt", async () => {
  const gateway = await start(EVERYTHING.replace('["pod*@*"]', `["pod*@*", "${c.node}"]`), [a, b]);
  await statesAre(gateway, "ready", "ready", "ready");
  await callsGoTo(gateway, all);
});

it("two gateways with different DNS answers give each key, and [node()], the same node", async () => {
  const settings = `${EVERYTHING}\nrequests: {max_sticky: 0}`;
  const [left, right] = await Promise.all([start(settings, [a, b]), start(settings, [b, c])]);
  await Promise.all([statesAre(left, "ready", "ready", "unlisted"), statesAre(right, "unlisted", "ready", "ready")]);
  await Promise.all([pods.hasPulled(left, all), pods.hasPulled(right, all)]);
  await Promise.all([callsGoTo(left, [a, b]), callsGoTo(right, [b, c])]);
  for (const type of ["hashed", "sticky", "own"]) {
    const nodes = await nodesOfKeys(left, type);
    assert.deepEqual(await nodesOfKeys(right, type), nodes, type);
    assert.deepEqual(distinct(nodes), type === "own" ? [a.node] : namesOf(all));
  }
});

it("an asset that only an unlisted node has is served", async () => {
  const name = "app-0123456789abcdef0123456789abcdef.css";
  await c.run(`Pages.Routes.offer("${name}", [], "of the next release")`);
  const gateway = await start(EVERYTHING, [a, b]);
  await statesAre(gateway, "ready", "ready", "unlisted");
  assert.equal((await gateway.get(`/assets/${name}`)).body, "of the next release");
});

it("workers follow the rule, also after an upgrade", { skip: LINUX_ONLY }, async () => {
  const gateway = await start(`${EVERYTHING}\nworkers: 2`, [a, b]);
  await gateway.ready();
  for (const isUpgraded of [false, true]) {
    if (isUpgraded) assert.equal((await ctl(gateway, "upgrade")).code, 0);
    await statesAre(gateway, "ready", "ready", "unlisted");
    await callsGoTo(gateway, [a, b]);
    assert.deepEqual(await pageNodes(gateway), namesOf([a, b]));
  }
});

it("a node is not `ready` while only some workers are connected to it", { skip: LINUX_ONLY }, async () => {
  // With a seed, the workers do not ask each other. This one never answers.
  const application = APPLICATION.replace("pod*@*", "pod1@*");
  const gateway = await start(`${application}\nworkers: 2`, undefined, 'nodes: ["absent@127.0.0.1"]');
  await gateway.waitLine(/link up.*node="gateway.* worker=1$/);
  await pods.connect(a, gateway);
  await gateway.waitLine(/ready for pages.*node="?pod1@/);
  const { state, reason } = await rowOf(gateway, a);
  assert.deepEqual([state, reason], ["away", "not every worker is connected to it"]);
});

// Passes connections to a port of that address on to the pod, as a firewall does that has a rule for the port.
async function openPort(t, address, port, pod, podPort = port) {
  const server = net.createServer((near) => {
    const far = net.connect(podPort, pod.address);
    for (const [from, to] of [[near, far], [far, near]]) from.on("error", () => to.destroy()).pipe(to);
  });
  await once(server.listen(port, address), "listening");
  t.after(() => server.close());
}

it("a node whose pages cannot be reached is not `ready` until they can", async (t) => {
  const [firewall, port, pagesPort] = [pods.addressOf(9), await freePort(), await freePort()];
  const nodePort = Number(await a.run("elem(:erl_epmd.port_please(:pod1, {127, 0, 0, 1}), 1)"));
  await openPort(t, firewall, port, a, nodePort);
  const application = APPLICATION.replace("pod*@*", "pod1@*").replace("}]", `, pages_ports: "${pagesPort}"}]`);
  const gateway = await start(application, [{ address: firewall }], `port: ${port}`);
  await gateway.waitLine(/ready for clients/);
  assert.equal((await rowOf(gateway, a)).state, "no_pages");
  await eventually(async () => /cannot be reached/.test((await rowOf(gateway, a)).reason), "the reason is shown");

  await openPort(t, firewall, pagesPort, a);
  await eventually(async () => (await rowOf(gateway, a)).state === "ready", "the node is ready");
  assert.equal((await gateway.get("/node")).body, a.node);
});
