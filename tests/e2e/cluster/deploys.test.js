// Functions and applications follow a deploy (N-046..N-049, N-051, N-053), and missing nodes are visible (N-054).
// Nodes that only fit a pattern connect to the gateway by themselves, so that nothing here depends on discovery.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { afterEach, beforeEach, describe, it } = require("node:test");
const { BINARY, ROOT, Run, eventually, freePort, httpGet, sleep } = require("../harness");
const { Conn } = require("../client");

const STANDIN = `Code.require_file(${JSON.stringify(path.join(ROOT, "tests/hosted/standin.exs"))})`;
const API =
  'sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api, in_order: false}]}]';
const at = (name) => `${name}@127.0.0.1`;
let run, gateway, adminPort;

beforeEach(async () => {
  run = await Run.start();
  adminPort = await freePort();
});
afterEach(() => run.stop());

async function start(settings, { wait = false, node = "" } = {}) {
  const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1${node}}
listen: {address: 127.0.0.1, port: @PORT@}
admin: {address: 127.0.0.1, port: ${adminPort}}
control: {socket: ${run.dir}/ctl.sock}
limits: {connects_per_s_per_address: 10000}
${settings}
`;
  gateway = await run.gateway(text, { wait });
  const hasStarted = () => run.epmdNames().includes("beamgate") && fs.existsSync(`${run.dir}/ctl.sock`);
  await eventually(hasStarted, "it has started");
}

const service = (nodes, more = "function: get_config") => `${API}
services: [{service: pulled, nodes: ${JSON.stringify(nodes)}, module: DeployService, ${more},
            version_module: DeployService, version_function: version}]`;

const ctl = (...args) =>
  new Promise((resolve) => {
    const done = (error, stdout) => resolve({ code: error?.code ?? 0, stdout });
    execFile(BINARY, ["ctl", "-s", `${run.dir}/ctl.sock`, ...args], done);
  });
const ctlJson = async (...args) => JSON.parse((await ctl("--json", ...args)).stdout);
const metrics = async () => (await httpGet(adminPort, "/metrics")).body;
const gaugeIs = (name, value) =>
  eventually(async () => (await metrics()).includes(`\nbeamgate_${name} ${value}\n`), `${name} is ${value}`);
const reason = async () => JSON.parse((await gateway.get("/ready")).body).reason;
const logged = (text, name) => gateway.waitLine(new RegExp(`${text}.*node="?${name}@`));

async function reload(from, to) {
  fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replaceAll(from, to));
  assert.deepEqual((await ctlJson("reload")).needs_restart, []);
}

const beams = (...names) => Promise.all(names.map((name) => run.beam(name)));
const app = (name, first = "") => run.beam(name, { main: `${first}${STANDIN}; TestNode.main()` });
const connect = async (node) => assert.equal(await node.run(`Node.connect(:"${gateway.node}")`), "true");
const push = (node, more = "[]") =>
  node.run(`TestPusher.push(:"${gateway.node}", DeployService.push_config("pushed", ${more}))`);
const unload = (node) =>
  node.run(`:code.del_path(:filename.dirname(:code.which(DeployService))); :code.delete(DeployService)`);

async function stopSlowly(node) {
  node.run("DeployService.stop_slowly()").catch(() => {});
  await logged("node is stopping", node.name);
}

async function kill(node) {
  await node.kill();
  await logged("link down", node.name);
}

async function caller(name) {
  const conn = await (await Conn.open(gateway)).join();
  return async (type) => {
    const answer = (await conn.call(type, {}, { service: name })).push;
    return answer.result ?? answer.error;
  };
}

// A node that waits for the gateway's calls gets no more of them after that wait; node_stop.test.js covers it.
const NO_WAIT = "drain: {node_timeout_ms: 0}";

describe("pulled functions", () => {
  it("come from another node of the same version when theirs stops or dies (N-048, N-049)", async () => {
    // The oldest node is asked for the nodes. One whose command line still runs would count as starting for a minute.
    const started = (name) => run.beam(name, { main: "System.no_halt(true); spawn(&TestNode.main/0)" });
    const [a, b, c] = [await started("a"), await started("b"), await started("c")];
    const names = [a, b, c].map((n) => n.node);
    const setNodes = `Application.put_env(:deploy_service, :nodes, [${names.map((n) => `:"${n}"`)}])`;
    await Promise.all([a, b, c].map((n) => n.run(setNodes)));
    await start(`${service(names)}\npull: {interval_ms: 1000}\nlog: {level: debug}\n${NO_WAIT}`, { wait: true });
    for (const { name } of [a, b, c]) await logged("link up", name);
    // Until the version is all that is asked for, a node that came up later may take the functions over.
    await gateway.waitLine(/functions unchanged.*by=version/, undefined, gateway.lines.length);
    const call = await caller("pulled");
    const serving = async () => {
      const name = await call("own");
      assert.equal(await call("asked"), name);
      return [a, b, c].find((n) => n.node === name) ?? assert.fail(name);
    };
    const first = await serving();
    await stopSlowly(first);
    const second = await serving();
    assert.notEqual(second, first);
    for (let i = 0; i < 20; i++) assert.match(await call("all"), /@/);
    await kill(second);
    const third = await serving();
    assert.ok(third !== first && third !== second);
    await kill(third);
    assert.notEqual(await call("all"), "Service temporarily unavailable", "a stopping node is the last choice");
  });

  it("wait for a slow replacement and do not fail", async () => {
    const a = await run.beam("a"); // The node that has run longest serves first (S-205).
    const b = await run.beam("b");
    await b.run("defmodule Slow do def get, do: (Process.sleep(300); DeployService.get_config()) end; :ok");
    await a.run("defmodule Slow do def get, do: DeployService.get_config() end; :ok");
    await start(`${API}\nservices: [{service: pulled, nodes: ["*@*"], module: Slow, function: get}]`);
    await connect(b);
    await logged("functions pulled", "b");
    await connect(a);
    const call = await caller("pulled");
    await eventually(async () => (await call("own")) === a.node, "the older node serves");
    await kill(a);
    assert.equal(await call("own"), b.node);
  });

  it("that no node has are blamed on the node that answered, not on the one that is away", async () => {
    await run.beam("a");
    await start(service([at("a"), at("away")], "function: no_such_function"));
    await gateway.waitLine(/functions not pulled.*a@127.0.0.1: \{:EXIT, \{:undef/);
    const linked = gateway.lines.indexOf(await logged("link up", "a")); // A round before that has asked nobody.
    assert.deepEqual(
      gateway.lines.slice(linked).filter((l) => /functions not pulled.*away@/.test(l)),
      [],
    );
  });

  it("follow a pattern, skip nodes without the supporter, and leave no labels (N-047, N-051, N-054)", async () => {
    const [worker, ...nodes] = await beams("app-worker", "app-1", "app-2", "app-3");
    await start(service(["app*@*"]), { node: ", reconnect_max_ms: 100" });
    assert.match(await reason(), /no connected node matches app\*@\*$/);
    await gateway.waitLine(/functions not pulled.*check module and function/);
    const health = await ctl("health");
    assert.deepEqual([health.code, /no connected node matches app\*@\*/.test(health.stdout)], [6, true]);
    await gaugeIs("node_patterns_unmatched", 1);
    await unload(worker);
    await connect(worker);
    await logged("not asked until it has the function", "app-worker");
    const call = await caller("pulled");
    for (const [i, node] of nodes.entries()) {
      await connect(node);
      await gateway.waitLine(new RegExp(`functions pulled.*${node.node}`));
      if (i > 0) await kill(nodes[i - 1]);
      await eventually(async () => (await ctlJson("services"))[0].node === node.node, `${node.node} serves`);
      assert.deepEqual([await call("own"), await call("asked")], [node.node, node.node]);
    }
    assert.deepEqual(
      gateway.lines.filter((l) => /functions not pulled.*worker/.test(l)),
      [],
    );
    assert.deepEqual([await reason(), (await ctl("health")).code], [undefined, 0]);
    await gaugeIs("node_patterns_unmatched", 0);
    assert.match(await metrics(), /call_duration_seconds_count.*app-3@/);
    await eventually(async () => !/app-[12]@/.test(await metrics()), "the old nodes leave the metrics");
  });
});

describe("pushed functions", () => {
  const SKIPPED = "{:ok, :skipped, :version_matches}";

  it("come from a skipped push when their node has gone, also after a restart (N-048)", async () => {
    const a = await run.beam("a"); // The node that has run longest serves first (S-205).
    const [b, c, d] = await beams("b", "c", "d");
    const settings = `${API}\npush: {snapshot_file: ${run.dir}/pushes}`;
    await start(settings, { wait: true });
    assert.deepEqual([await push(a), await push(b)], ["{:ok, :accepted}", SKIPPED]);
    let call = await caller("pushed");
    assert.equal(await call("own"), a.node);
    await stopSlowly(a);
    assert.deepEqual([await call("own"), await call("asked")], [b.node, b.node]);
    await a.kill();
    await kill(b);
    assert.equal(await push(c), SKIPPED);
    assert.equal(await call("own"), c.node);
    assert.equal(await push(d), SKIPPED);
    await gateway.stop();
    await c.kill();
    await start(settings, { wait: true });
    await gateway.waitLine(/pushed functions read.*services=1 refused=0/);
    call = await caller("pushed");
    await eventually(async () => (await call("own")) === d.node, "the last node serves");
  });

  it("may name their nodes by a function, under the rules for functions (F-091, S-083)", async () => {
    const [a, b] = await beams("a", "b");
    await start(API, { wait: true });
    assert.equal(await push(a, "nodes: {:os, :cmd, [[]]}"), "{:error, :mfa_not_allowed}");
    const more = `nodes: {List, :wrap, [:"${b.node}"]}, module: DeployService, function: :get_config`;
    assert.equal(await push(a, more), "{:ok, :accepted}");
    await logged("link up", "b");
    await kill(a);
    const call = await caller("pushed");
    await eventually(async () => (await call("own")) === b.node, "it is pulled from the node that was named");
  });
});

describe("connect and join functions", () => {
  it("follow a pattern, a stop and a reload (N-047, N-049, N-053)", async () => {
    const [worker, one, two, other] = await beams("app-worker", "app-1", "app-2", "other");
    await start(`sockets:
  - path: /socket
    auth: [{type: remote, module: DeployService, function: connect, nodes: ["app*@*"]}]
    channels: [{topic: "room:*", join_module: DeployService, join_function: join, join_nodes: ["app*@*"]}]`);
    const asked = async () => {
      const conn = await Conn.open(gateway);
      conn.send(["1", "1", "room:1", "phx_join", {}]);
      const { response } = (await conn.recvJson())[4];
      await conn.close();
      return [response.connect, response.join];
    };
    await assert.rejects(asked(), { status: 503 });
    await unload(worker);
    await Promise.all([worker, one, two].map(connect));
    for (const node of [one, two])
      await eventually(async () => (await asked())[1] === node.node, `${node.node} is asked`);
    await stopSlowly(one);
    for (let i = 0; i < 6; i++) assert.deepEqual(await asked(), [two.node, two.node]);
    await reload("app*@*", other.node);
    await logged("link up", "other");
    for (let i = 0; i < 3; i++) assert.deepEqual(await asked(), [other.node, other.node]);
  });
});

describe("an application", () => {
  const open = () => Conn.open(gateway, "user=ann&vsn=2.0.0");
  const nodes = async () => Object.fromEntries((await ctlJson("applications")).map((n) => [n.node.split("@")[0], n]));

  async function client() {
    const conn = await open();
    conn.send(["1", "1", "room:1", "phx_join", {}]);
    assert.equal((await conn.recvJson())[4].status, "ok");
    return conn;
  }

  it("follows a pattern, and gives no clients to workers or stopping nodes (N-046, N-049, N-054)", async () => {
    const noServer =
      "Application.put_env(:app, App.Endpoint, Keyword.put(Application.get_env(:app, App.Endpoint), :server, false))";
    const flame = 'System.put_env("FLAME_PARENT", "x"); ';
    const starting = Promise.all([app("app-1"), app("app-2"), app("app-job"), app("app-flame", flame)]);
    await start(`${API.replace("/socket", "/api")}\napplications: [{nodes: ["app*@*"], endpoint: App.Endpoint}]`);
    await assert.rejects(open(), { status: 503 });
    assert.equal((await gateway.get("/elsewhere")).status, 404);
    const [one, two, job, runner] = await starting;
    await job.run(noServer);
    await Promise.all([one, job, runner].map(connect));
    await logged("ready for clients", "app-1");
    await gateway.waitLine(/level=info.*app-job@.*server: false/);
    await gateway.waitLine(/level=info.*app-flame@.*FLAME runner/);
    await assert.rejects(Conn.open(gateway, "vsn=2.0.0", { path: "/wrong/websocket" }), { status: 404 });
    for (let i = 0; i < 3; i++) await client();
    assert.equal((await ctl("health")).code, 0);
    await connect(two);
    await logged("ready for clients", "app-2");
    await stopSlowly(two);
    await sleep(1500); // The node has been asked again by then.
    for (let i = 0; i < 3; i++) await client();
    const clients = Object.entries(await nodes()).map(([name, n]) => `${name} ${n.clients}`);
    assert.deepEqual(clients.sort(), ["app-1 6", "app-2 0", "app-flame 0", "app-job 0"]);
    await Promise.all([one, two, job, runner].map(kill));
    await eventually(async () => Object.keys(await nodes()).length === 0, "the nodes are forgotten");
    await assert.rejects(open(), { status: 503 });
    assert.equal((await ctl("health")).code, 6);
    await gaugeIs("applications_unavailable", 1);
  });

  it("takes its nodes from a reload, and shows beside a service that it has none (N-053)", async () => {
    const [one, two] = await Promise.all([app("one"), app("two"), run.beam("svc")]);
    const settings = service([at("svc")]).replace("/socket", "/api");
    await start(`${settings}\napplications: [{nodes: ["${one.node}"], endpoint: App.Endpoint}]`, { wait: true });
    await logged("ready for clients", "one");
    const old = await client();
    await reload(one.node, two.node);
    await logged("ready for clients", "two");
    await client();
    await client();
    const { one: removed, two: added } = await nodes();
    assert.deepEqual([removed.state, removed.clients, added.clients], ["removed", 1, 2]);
    await one.kill();
    assert.equal((await old.closed).code, 1012);
    await eventually(async () => !(await nodes()).one, "the removed node is forgotten");
    await kill(two);
    assert.equal(await reason(), "no node of an application is ready");
    assert.equal((await ctl("health")).code, 6);
  });

  it("looks for a node that was long away as soon as another one stops", async () => {
    await start(`applications: [{nodes: ["${at("blue")}", "${at("green")}"], endpoint: App.Endpoint}]`,
      { node: ", reconnect_max_ms: 600000" });
    // Each refused client brings an attempt forward, and each attempt doubles the pause, which ends at 5 to 10 minutes.
    for (let i = 0; i < 20; i++, await sleep(150)) await assert.rejects(open(), { status: 503 });
    const blue = await app("blue");
    await connect(blue);
    await logged("ready for clients", "blue");
    await stopSlowly(blue);
    await run.beam("green");
    await logged("link up", "green");
  });
});
