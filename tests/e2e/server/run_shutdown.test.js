// Under `beamgate run`, the application stops in its own order, and Phoenix closes its sockets (P-7211).
// `make phoenix` runs this with Phoenix.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { ctl, eventually, httpGet, sleep } = require("../harness");
const { MovesRig, checkMoved, many, openSoon, waitAt } = require("../support/moves_rig");
const { descendants } = require("../support/run_rig");

const PATIENT = "drain: {timeout_ms: 600000, node_timeout_ms: 600000}\n";
const IDLE_STOP_MS = 1200; // longer than a drain without work takes
const FUNCTIONS = `sockets:
  - {path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}
services:
  - {service: user_service, nodes: ["\${BEAMGATE_NODE}"], module: TestService.Supporter, function: get_config,
     args: [user_service]}
`;
const HELD_CALL = `TestService.Supporter.extra([TestService.Supporter.fun("held", :held_call, [],
  mfa: {Moves, :held_call, []}, response_type: :none, timeout: 300_000)]); `.replace("\n", "");
let rig;

before(async () => (rig = await MovesRig.start()));
after(() => rig?.run.stop());

async function joined(t, app, topic) {
  const conn = await Conn.open(app);
  t.after(() => conn.terminate());
  conn.send(["7", "7", topic, "phx_join", { writer: "raw", doc: "same" }]);
  assert.equal((await conn.recvJson())[4].status, "ok");
  return conn;
}

// The reply must be the next frame, so the client has had no notice.
async function checkServed(conn, topic) {
  conn.send(["7", "8", topic, "write", { n: 1 }]);
  assert.deepEqual((await conn.recvJson()).slice(1, 4), ["8", topic, "phx_reply"]);
}

async function checkRefused(conn) {
  const { push } = await conn.call("echo", { msg: "m" });
  assert.deepEqual([push.success, push.can_retry], [false, true]);
}

// Returns a socket that has a channel, and whose acknowledged call waits at the gate :call.
async function withHeldCall(t, app) {
  const conn = await (await joined(t, app, "room:1")).join();
  await eventually(async () => (await conn.call("echo", { msg: "m" })).push.success, "the functions are there");
  await app.run("Moves.shut(:call); Moves.Job.start()");
  conn.send(["1", "2", "api:lobby", "api", { service: "user_service", request_type: "held", request_id: "h" }]);
  assert.equal((await conn.recvJson())[4].status, "ok");
  await waitAt(app, "call");
  return conn;
}

async function checkEnds(app, conns) {
  await openSoon(app, "job");
  for (const { closed } of conns) assert.equal((await closed).code, 1012);
  assert.equal((await app.exited).code, 0, app.log());
}

for (const workers of [0, 2])
  it(`with ${workers} workers, no socket is told or closed before its endpoint stops`, async (t) => {
    const app = await rig.underRun(t, `order${workers}`, `${PATIENT}workers: ${workers}\n`);
    const belowBatch = { path: "/paced", topics: ["room:1"] };
    const clients = await rig.clients(t, app, [...many(3), { topics: ["lv:1"] }, belowBatch]);
    const [silent, busy] = [await joined(t, app, "room:1"), await joined(t, app, "room:1")];
    const empty = await Conn.open(app);
    await app.run("Moves.shut(:slow); Moves.Job.start(); Moves.Late.start()");
    silent.ws.pause();
    busy.send(["7", "8", "room:1", "write", { n: 1, gate: "slow" }]);
    await waitAt(app, "slow");

    app.process.kill("SIGTERM");
    await waitAt(app, "late"); // Neither the silent client nor the busy channel has held up the signal.
    await rig.checkPushes(clients, app);
    await openSoon(app, "late");
    await waitAt(app, "job");
    await sleep(IDLE_STOP_MS);
    app.process.kill("SIGTERM");
    await openSoon(app, "slow");
    assert.equal((await busy.recvJson())[3], "phx_reply");
    await rig.checkPushes(clients, app);
    checkMoved(clients, 0);
    assert.deepEqual(await empty.fence(), []);

    await checkEnds(app, [busy, empty]);
    await eventually(() => clients.every(({ closes }) => closes[0] === 1012), "all are closed, and none is moved");
    assert.doesNotMatch(app.log(Infinity), /the shutdown waits|level=(warn|error)/);
  });

it("a socket that stays holds the drain for its calls, on any worker, and takes no new ones", async (t) => {
  const app = await rig.underRun(t, "calls", `${PATIENT}${FUNCTIONS}workers: 2\n`, { first: HELD_CALL });
  const conn = await withHeldCall(t, app);
  const others = [await joined(t, app, "room:1"), await joined(t, app, "room:1"), await joined(t, app, "room:1")];
  const onlyCalls = await (await Conn.open(app)).join();
  app.process.kill("SIGTERM");
  assert.equal((await onlyCalls.closed).code, 1012);
  await sleep(IDLE_STOP_MS);
  assert.doesNotMatch(app.log(Infinity), /stopping the application/);
  await checkRefused(conn); // The drain might have no time left for it.

  await openSoon(app, "call");
  await waitAt(app, "job");
  assert.equal(rig.ledger({ client: { name: "call" }, topic: "all" }).length, 1);
  await checkRefused(conn);
  await checkServed(conn, "room:1");
  await checkEnds(app, [conn, ...others]);
});

it("the leave function of a socket that stays has ended before the application stops (P-9802)", async (t) => {
  const text = `${PATIENT}sockets:
  - {path: /socket, user_id_param: user_id, channels: [{topic: "game:*", event: api, join_module: Game,
     join_function: join, leave_function: leave, join_nodes: ["\${BEAMGATE_NODE}"], join_timeout_ms: 60000}]}\n`;
  const app = await rig.underRun(t, "leaves", text);
  const leaves = `${rig.run.dir}/leaves.txt`;
  await app.run(`Moves.Job.start(); defmodule Game do
    def join(_topic, _payload, _client), do: {:ok, %{}}
    def leave(_topic, reason, _assigns), do: (Process.sleep(300); File.write!("${leaves}", inspect(reason), [:append]))
  end; :ok`);
  const conn = await joined(t, app, "room:1");
  conn.send(["9", "9", "game:1", "phx_join", {}]);
  assert.equal((await conn.recvJson())[4].status, "ok");
  app.process.kill("SIGTERM");
  await waitAt(app, "job");
  assert.equal(fs.readFileSync(leaves, "utf8"), "{:shutdown, :draining}");
  await checkServed(conn, "room:1");
  await checkEnds(app, [conn]);
  assert.doesNotMatch(app.log(Infinity), /a leave function has failed/);
  assert.equal(fs.readFileSync(leaves, "utf8"), "{:shutdown, :draining}");
});

it("after the drain's timeout, the node does not wait again for a call or a page", async (t) => {
  const text = `drain: {timeout_ms: 1000, node_timeout_ms: 600000}\n${FUNCTIONS}`;
  const app = await rig.underRun(t, "overdue", text, { first: HELD_CALL });
  const conn = await withHeldCall(t, app);
  await app.run("Moves.shut(:page)");
  const page = httpGet(app.port, "/");
  await waitAt(app, "page");
  app.process.kill("SIGTERM");
  assert.equal((await page).status, 502);
  await waitAt(app, "job");
  await checkServed(conn, "room:1");
  await app.run("Moves.open(:page)");
  await checkEnds(app, [conn]);
});

// No worker has a full batch. Phoenix alone would close the socket of the later line first, and then pause.
it("a slow drainer runs first, by the channels of all workers, also after `ctl drain` (H-7206)", async (t) => {
  const app = await rig.underRun(t, "paced", `${PATIENT}workers: 3\n`);
  const paced = await rig.clients(t, app, many(3, { path: "/paced", topics: ["room:1"] }));
  const conn = await joined(t, app, "room:1");
  await app.run("Moves.shut(:save)");
  const begun = performance.now();
  assert.equal((await ctl(app.socket, "drain")).code, 0);
  assert.equal((await conn.closed).code, 1012);
  assert.ok(performance.now() - begun >= 1000, "Phoenix pauses between its two batches");
  await eventually(() => paced.every(({ closes }) => closes[0] === 1012), "they are closed");
  await openSoon(app, "save");
  assert.equal((await app.exited).code, 0, app.log());
});

it("but it keeps its place if something has stopped, and the gateway does not hurry it", async (t) => {
  const app = await rig.underRun(t, "full", PATIENT);
  const paced = await rig.clients(t, app, many(3, { path: "/paced", topics: ["room:1"] }));
  const conn = await joined(t, app, "room:1");
  await app.run("Moves.Job.start()");
  app.process.kill("SIGTERM");
  await waitAt(app, "job");
  await rig.checkPushes(paced, app);
  checkMoved(paced, 0);
  await checkEnds(app, [conn]);
});

it("a client whose VM has died is closed, and does not wait for another node", async (t) => {
  const app = await rig.underRun(t, "dead", PATIENT);
  const conn = await joined(t, app, "room:1");
  const vm = Number(JSON.parse(await app.run("Moves.Job.start(); System.pid()")));
  app.process.kill("SIGTERM");
  await waitAt(app, "job");
  process.kill(vm, "SIGKILL");
  assert.match(await conn.recv(), /WS close code=1012/);
  assert.equal((await app.exited).code, 137);
  assert.match(app.log(Infinity), /leaving the cluster/);
});

// The agent reports again when the node has a new name or endpoint. The supervisor then wants no word of the drain.
it("a gateway that is replaced ends, although the application goes on", async (t) => {
  const app = await rig.underRun(t, "replaced", PATIENT);
  const conn = await joined(t, app, "room:1");
  const environments = descendants(app.process.pid).map((pid) => fs.readFileSync(`/proc/${pid}/environ`, "utf8"));
  const ofWorker = environments.find((text) => text.includes("BEAMGATE_WORKER=")).split("\0");
  const variables = ofWorker.map((pair) => /^(BEAMGATE_(?:NODE|RUN_(?!CHANNEL)\w+))=(.*)/.exec(pair)).filter(Boolean);
  variables.push([null, "BEAMGATE_COOKIE", rig.run.cookie]);
  const pairs = variables.map(([, name, value]) => `{"${name}", "${value}"}`);
  const from = app.lines.length;
  await app.run(`send(:beamgate_run, {:tell, {:serves, {:certain, [${pairs}]}}})`);
  assert.equal((await conn.closed).code, 1012);
  await app.waitLine(/the port is open/, 60000, from);
  await checkServed(await joined(t, app, "room:1"), "room:1");
  assert.doesNotMatch(app.log(Infinity), /stopping the application/);
});
