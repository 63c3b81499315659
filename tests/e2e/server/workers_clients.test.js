// Clients see one gateway, whichever of three workers their connections meet.
// @quick
// @portable
"use strict";
const assert = require("node:assert/strict");
const tls = require("node:tls");
const { after, afterEach, before, describe, it } = require("node:test");
const { Presence } = require("phoenix");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { Run, eventually, freePort } = require("../harness");
const { settled, spySocket } = require("../support/phoenix_client");
const { Poller } = require("../support/poller");
const { startWorkers } = require("../support/workers_rig");

const CHANNELS = `    id: "users:{user_id}"
    channels:
      - {topic: "news:*", broadcasts: true}
      - {topic: "here:*", event: api}
      - {topic: "room:*", event: chat, relay: {group: "{topic_rest}", create: public}}
`;
const MORE = `pubsub: {names: [MyApp.PubSub]}
presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["here:*"]}]
relay_groups: {client_functions: [relay_msg]}
rate_limiter:
  api_limits:
    - {service: user_service, request_type: echo, key: user_id, max_requests: 10, window_ms: 600000}
    - {service: user_service, request_type: echo, key: user_id, max_requests: 50, window_ms: 600000, dry_run: true}
    - {service: user_service, request_type: echo, key: user_id, max_requests: 90, window_ms: 900000}
`;
let run, svc, gateway, ca, tlsPorts;
let closers = [];

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run("TestPubSub.start(1); TestApp.Presence.start()");
  const certs = new Certs(run);
  ca = certs.authority();
  const { crt, key } = certs.leaf("server", ca);
  tlsPorts = [await freePort(), await freePort()];
  const listeners = tlsPorts.map((port) => `{port: ${port}, tls_certificate: ${crt}, tls_key: ${key}}`);
  const edit = (text) =>
    text.replace("    channels:\n", CHANNELS).replace("limits: {max", "limits: {max_connections_per_user: 7, max");
  gateway = await startWorkers(run, 3, { edit, more: `${MORE}listeners: [${listeners}]\n` });
});
after(() => run?.stop());

async function closeAll() {
  for (const close of closers) close();
  closers = [];
  await eventually(async () => (await gateway.json("workers")).every((w) => w.connections === 0), "all are closed");
}

async function open(user, topic = "api:lobby") {
  const conn = await Conn.open(gateway, `user_id=${user}&vsn=2.0.0`);
  closers.push(() => conn.terminate());
  return conn.join(topic);
}

const eachWorkerHas = async (count) => (await gateway.json("workers")).every((w) => w.connections >= count);

// Makes six clients, of which every worker has some. A worker that stands still is left none, so they are made anew.
async function onEachWorker(make) {
  for (let round = 0; round < 10; round++) {
    const clients = [];
    for (let i = 0; i < 6; i++) clients.push(await make(i));
    if (await eachWorkerHas(1)) return clients;
    await closeAll();
  }
  assert.fail("a worker gets no clients");
}

async function joinWithPhoenix(user_id, topic, prepare) {
  const { socket } = spySocket(gateway, { params: { user_id } });
  closers.push(() => socket.disconnect());
  const channel = socket.channel(topic);
  const prepared = prepare(channel);
  assert.equal((await settled(channel.join()))[0], "ok");
  return prepared;
}

// Resolves with the session to resume, and whether the one that was offered has been resumed.
function handshake(port, session) {
  return new Promise((resolve, reject) => {
    const socket = tls.connect({ host: "127.0.0.1", port, ca: ca.pem, session, maxVersion: "TLSv1.2" }, () =>
      resolve({ session: socket.getSession(), resumed: socket.isSessionReused() }),
    );
    socket.on("error", reject);
    closers.push(() => socket.destroy());
  });
}

describe("on any worker", () => {
  afterEach(closeAll);

  it("a broadcast arrives once, and so does a disconnect", async () => {
    const conns = await onEachWorker(() => open("ann", "news:1"));
    const members = () => svc.run("TestPubSub.members(MyApp.PubSub.Adapter)");
    await eventually(async () => (await members()).match(/beamgate/g).length === 3, "all workers are members");
    await svc.run('for i <- 1..2, do: TestPubSub.broadcast("news:1", "n", %{i: i})');
    for (const conn of conns) for (const i of [1, 2]) assert.deepEqual((await conn.recvJson())[4], { i });
    await svc.run('TestPubSub.broadcast("users:ann", "disconnect", %{})');
    for (const conn of conns) assert.match(await conn.recv(), /WS close code=1001/);
  });

  it("everybody is present", async () => {
    const lists = await onEachWorker((i) => joinWithPhoenix(`p${i}`, "here:1", (channel) => new Presence(channel)));
    for (const presence of lists)
      await eventually(() => `${presence.list((key) => key).sort()}` === "p0,p1,p2,p3,p4,p5", "all six are listed");
  });

  it("a relay group has all its members", async () => {
    const listen = (channel) => {
      const heard = [];
      channel.on("chat", ({ result }) => result?.from_user_id && heard.push(result.message));
      return { channel, heard };
    };
    const members = await onEachWorker((i) => joinWithPhoenix(`m${i}`, "room:g", listen));
    await eventually(async () => (await gateway.json("groups"))[0].connections === 6, "the group is whole");
    for (const name of ["beamgate", "beamgate-w2", "beamgate-w3"]) {
      const info = `:rpc.call(:"${name}@127.0.0.1", PhoenixGenApi.Relay, :get_group_info, ["g"])`;
      await eventually(async () => (await svc.run(`map_size(elem(${info}, 1).members)`)) === "6", `${name} knows all`);
    }
    for (const [i, { channel }] of members.entries()) {
      const args = { group_id: "g", message: `${i}` };
      channel.push("chat", { service: "relay", request_type: "relay_msg", request_id: `r${i}`, args });
    }
    for (const { heard } of members) await eventually(() => `${heard.sort()}` === "0,1,2,3,4,5", "all six messages");
  });

  it("a rate limit counts together, also after an upgrade (W-050, W-052)", async () => {
    const conns = await onEachWorker(() => open("hasty"));
    const passed = [];
    for (const conn of [...conns, ...conns]) passed.push((await conn.call("echo", { msg: "x" })).push.success);
    assert.deepEqual(passed, [...Array(10).fill(true), false, false]);
    const byMax = async (table, column) =>
      Object.fromEntries((await gateway.json(table)).map((row) => [row.max_requests, row[column]]));
    assert.deepEqual(await byMax("counters", "requests"), { 10: 10, 50: 10, 90: 10 });
    assert.deepEqual(await byMax("limits", "refused"), { 10: 2, 50: 0, 90: 0 });
    await gateway.json("upgrade");
    assert.match((await (await open("hasty")).call("echo", { msg: "x" })).push.error, /Rate limit/);
  });

  it("a user's connections count together, and not those of a killed worker (W-053)", async () => {
    await onEachWorker(() => open("many"));
    await open("many");
    await assert.rejects(open("many"), { status: 429 });
    const lost = (await gateway.json("clients")).filter((client) => client.worker === 2).length;
    const { pid } = (await gateway.whole())[1];
    process.kill(pid, "SIGKILL");
    await eventually(async () => (await gateway.whole())[1].pid !== pid, "a successor");
    for (let i = 0; i < lost; i++) await open("many");
    await assert.rejects(open("many"), { status: 429 });
  });

  it("a TLS session resumes, but not on another port or after a reload", async () => {
    const { session } = await handshake(tlsPorts[0]);
    for (const { resumed } of await onEachWorker(() => handshake(tlsPorts[0], session))) assert.equal(resumed, true);
    assert.equal((await handshake(tlsPorts[1], session)).resumed, false);
    await gateway.json("reload");
    assert.equal((await handshake(tlsPorts[0], session)).resumed, false);
    await eventually(async () => {
      await closeAll();
      const fresh = await handshake(tlsPorts[0]);
      return (await onEachWorker(() => handshake(tlsPorts[0], fresh.session))).every((one) => one.resumed);
    }, "new sessions resume everywhere");
  });
});

it("a long polling client is served through every worker", async () => {
  const { token } = await (await new Poller(gateway).open()).join();
  const pollers = [];
  for (let i = 0; i < 9 || !(await eachWorkerHas(2)); i++) {
    assert.ok(i < 100, "a worker gets no connections");
    const poller = Object.assign(new Poller(gateway), { token });
    const request = { service: "user_service", request_type: "where", request_id: `r${i}`, args: { msg: "x" } };
    pollers.push(poller);
    assert.equal(await poller.send([["1", `${i + 2}`, "api:lobby", "api", request]]), 200);
    const [answer] = (await poller.poll()).messages;
    assert.deepEqual([answer[4].request_id, answer[4].success], [`r${i}`, true]);
  }
  for (const poller of pollers) poller.close();
});
