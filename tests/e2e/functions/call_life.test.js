// The life of a call whose client leaves: an acknowledged one runs (E-216), and limits count what runs (E-217).
// With PHOENIX_GEN_API (`make phoenix`) the same clients also use the library's own gateway.
// @all-watchers
"use strict";
const assert = require("node:assert/strict");
const { after, before, beforeEach, describe, it } = require("node:test");
const { ROOT, Run, ctl, eventually, freePort } = require("../harness");
const { realNode } = require("../../gen_api/service");
const { open, post } = require("../support/http_client");
const { Poller } = require("../support/poller");
const { acknowledged, byHttp, connect, counts, send, settings, times, waitFor } = require("../support/jobs");

const REAL = Boolean(process.env.PHOENIX_GEN_API);
const FEW_PLACES = "requests: {async_limit: 10, queue_timeout_ms: 100}";
const ids = (prefix, count) => Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
let run, svc;
let gateways = 0;

before(async () => {
  run = await Run.start();
  svc = REAL ? await realNode(run, "svc") : await run.beam("svc");
  if (REAL) await svc.run(`Code.require_file("${ROOT}/tests/support/elixir/jobs.ex"); :ok`);
  await svc.run("{:ok, _} = Jobs.start()");
});
beforeEach(() => svc.run("Jobs.reset()"));
after(() => run?.stop());

const start = (text, options) => run.gateway(text, { name: `gateway${++gateways}`, ...options });
const isIdle = (gateway) => eventually(async () => (await gateway.metric("requests_in_flight")) === 0, "idle");

async function allRunOnce(count, runs = count) {
  await svc.run("Jobs.open()");
  await waitFor(svc, "runs", runs);
  const counted = await counts(svc);
  assert.deepEqual([counted.runs, counted.ids], [runs, count]);
}

// Each user's calls are acknowledged, and then the user leaves.
const sendAndLeave = (gateway, users, type, each) =>
  times(users, async (user) => {
    const conn = await connect(gateway, `${type}${user}`, user % 2 ? "api:ordered" : "api:lobby");
    await acknowledged(conn, type, ids(`${type}${user}`, each));
    await conn.close();
  });

const byMcp = (gateway, name, id) => {
  const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name, arguments: { id } } };
  return post(gateway, "/mcp?user_id=agent", call, { authorization: null });
};

const VARIANTS = {
  "by default": {},
  "with call_way: erpc": { node: ", call_way: erpc" },
  "with call_way: spawn": { node: ", call_way: spawn" },
  "with workers": { more: "workers: 2" },
};

describe("acknowledged calls wait behind a stalled service, and all run (E-216)", () => {
  for (const [name, { node, more = "" }] of Object.entries(VARIANTS))
    it(name, async () => {
      const text = settings(`requests: {async_limit: 10, queue_timeout_ms: 1500}\n${more}`, node);
      const gateway = await start(text);
      const stays = await connect(gateway, "stays");
      await acknowledged(stays, "none", ids("stays", 30));
      await sendAndLeave(gateway, 4, "none", 20);
      await sendAndLeave(gateway, 2, "async", 20);
      await sendAndLeave(gateway, 1, "retried", 10);
      const keyed = () => byHttp(gateway, "web", "none", "keyed", { "idempotency-key": "one" });
      for (const id of ids("web", 40)) assert.equal((await byHttp(gateway, "web", "none", id)).status, 202);
      assert.equal((await keyed()).status, 202);
      assert.equal((await byHttp(gateway, "web", "async", "preferred", { prefer: "respond-async" })).status, 202);
      await eventually(async () => (await byMcp(gateway, "jobs_none", "tool")).json.result, "the tool is called");
      // A caller who waits is told. All others have been in the queue for longer than that.
      const told = await byHttp(gateway, "web", "async", "told");
      assert.deepEqual([told.status, told.json.can_retry], [503, true]);
      assert.equal((await keyed()).headers["idempotent-replayed"], "true");
      await allRunOnce(203, 213);
      await isIdle(gateway);
      assert.deepEqual(await stays.fence(), []);
      await stays.close();
      await gateway.stop();
    });
});

it("async calls of a long-polling client run, although its tab has closed without a sign (E-9513)", async () => {
  const gateway = await start(settings(FEW_PLACES));
  const tab = await (await new Poller(gateway).open()).join();
  const payload = (id) => ({ service: "jobs", request_type: "async", request_id: id, args: { id } });
  const call = (id) => ["1", id, "api:lobby", "api", payload(id)];
  assert.equal(await tab.send(ids("tab", 20).map(call)), 200);
  tab.close();
  assert.equal((await byHttp(gateway, "u1", "async", "told")).status, 503);
  await allRunOnce(20);
  await gateway.stop();
});

describe("a WebSocket must show that it listens before its async call is refused (E-9513)", () => {
  const VARIANTS = { alone: "", "with workers": "workers: 2" };
  for (const [name, more] of Object.entries(VARIANTS))
    it(`${name}: the calls of a client that has lost its network run`, async () => {
      const gateway = await start(settings(`requests: {async_limit: 10, queue_timeout_ms: 1000}\n${more}`));
      const silent = await connect(gateway, "tunnel", "api:lobby", { autoPong: false });
      await acknowledged(silent, "async", ids("tunnel", 20));
      silent.ws.pause();
      const stays = await connect(gateway, "stays");
      await acknowledged(stays, "async", ids("stays", 20));
      assert.equal((await stays.recvJson())[4].can_retry, true);
      await stays.close();
      silent.terminate();
      await svc.run("Jobs.open()");
      const ran = `:sys.get_state(Jobs).runs |> Map.keys() |> Enum.count(&String.starts_with?(&1, "tunnel"))`;
      await eventually(async () => (await gateway.metric("requests_in_flight")) === 0, "idle");
      assert.equal(await svc.run(ran), "20");
      await gateway.stop();
    });

  it("a client that comes back is told, and is pinged once meanwhile", async () => {
    const gateway = await start(settings(FEW_PLACES));
    const conn = await connect(gateway, "tunnel", "api:lobby", { autoPong: false });
    const pings = [];
    conn.ws.on("ping", (payload) => pings.push(payload));
    await acknowledged(conn, "async", ids("tunnel", 8));
    assert.equal((await byHttp(gateway, "tunnel", "async", "told")).status, 503);
    assert.deepEqual([await conn.fence(), pings.length], [[], 1]);
    conn.ws.pong(pings[0]);
    for (let i = 0; i < 3; i++) assert.equal((await conn.recvJson())[4].can_retry, true);
    await allRunOnce(5);
    await conn.close();
    await gateway.stop();
  });
});

describe("a gateway that stops", () => {
  it("waits for acknowledged calls (E-9517)", async () => {
    const gateway = await start(settings(FEW_PLACES));
    await sendAndLeave(gateway, 2, "none", 20);
    assert.equal((await byHttp(gateway, "web", "none", "web")).status, 202);
    const stopped = gateway.stop();
    await gateway.waitLine(/closing clients/);
    await allRunOnce(41);
    await stopped;
  });

  it("queues a client's calls until its turn, but none for which it has no node (P-083)", async () => {
    const gateway = await start(settings(`${FEW_PLACES}\ndrain: {batch: 1, interval_ms: 60000}`));
    const [first, late] = [await connect(gateway, "first"), await connect(gateway, "late")];
    // Until the node has told its status, calls would wait for its boot, and a stop refuses those.
    await acknowledged(first, "none", ["early"]);
    await allRunOnce(1);
    await isIdle(gateway);
    await svc.run("Jobs.reset()");
    const stopped = gateway.kill("SIGTERM");
    gateway.stopping = true;
    await first.closed;
    await acknowledged(late, "none", ids("queued", 20));
    await allRunOnce(20);
    await svc.run(`Node.set_cookie(:"${gateway.node}", :other); Node.disconnect(:"${gateway.node}")`);
    await gateway.waitLine(/link down/);
    send(late, "none", "late");
    const push = (await late.recvJson())[4];
    assert.deepEqual([push.success, push.can_retry], [false, true]);
    await gateway.kill("SIGKILL");
    await stopped;
  });

  it("logs those for which its drain was too short (E-9517)", async () => {
    const gateway = await start(settings(`${FEW_PLACES}\ndrain: {timeout_ms: 300}`));
    await sendAndLeave(gateway, 1, "none", 20);
    await waitFor(svc, "waiting", 5);
    gateway.stopping = true;
    assert.notEqual((await gateway.kill("SIGTERM")).code, 0);
    assert.match(gateway.log(), /stops before acknowledged calls have ended.* lost=15 still_running=5 /);
    await allRunOnce(5);
  });

  it("also runs them when its workers are upgraded (E-9517)", async () => {
    const gateway = await start(settings(`${FEW_PLACES}\nworkers: 2\ndrain: {timeout_ms: 500}`));
    await sendAndLeave(gateway, 24, "none", 10);
    const upgraded = ctl(gateway, "upgrade");
    await gateway.waitLine(/staying beyond drain.timeout_ms.* hint="let the worker end by itself/);
    await allRunOnce(240);
    assert.equal((await upgraded).code, 0);
    await gateway.stop();
  });

  const RUNNING = {
    "have a retry left": { type: "retried", runs: 24 },
    "count for a bound": { type: "sync", runs: 12, more: 'functions: [{match: "jobs/*", max_running: 12}]' },
  };
  for (const [name, { type, runs, more = "" }] of Object.entries(RUNNING))
    it(`a worker that is replaced stays for running calls that ${name} (E-9517)`, async () => {
      const gateway = await start(settings(`workers: 2\ndrain: {timeout_ms: 300}\n${more}`));
      const conns = await times(12, (user) => connect(gateway, `user${user}`));
      conns.forEach((conn, user) => send(conn, type, `job${user}`));
      await waitFor(svc, "waiting", 12);
      await Promise.all(conns.map((conn) => conn.close()));
      const upgraded = ctl(gateway, "upgrade");
      await gateway.waitLine(/staying beyond drain.timeout_ms/);
      await allRunOnce(12, runs);
      assert.equal((await upgraded).code, 0);
      await gateway.stop();
    });

  it("a worker that stays closes its clients all the same (E-9517)", async () => {
    const gateway = await start(settings("workers: 2\ndrain: {timeout_ms: 300}"));
    const conn = await connect(gateway, "user");
    // In the other order, a new worker that still waits for its link would hold this call behind the next (E-175).
    send(conn, "sync", "cut");
    await waitFor(svc, "waiting", 1);
    await acknowledged(conn, "retried", ["kept"]);
    await waitFor(svc, "waiting", 2);
    const upgraded = ctl(gateway, "upgrade");
    await gateway.waitLine(/staying beyond drain.timeout_ms/);
    assert.match(await conn.recv(), /WS close code=1012/);
    await allRunOnce(2, 3);
    assert.equal((await upgraded).code, 0);
    await gateway.stop();
  });
});

describe("a call whose client has left keeps its place (E-217)", () => {
  const startAndLeave = async (gateway, type, i, running) => {
    const conn = await connect(gateway, `user${i}`);
    send(conn, type, `${type}${i}`);
    await conn.fence();
    await waitFor(svc, "waiting", running);
    await conn.close();
  };

  it("among the async calls and the streams, which have places of their own (E-210)", async () => {
    const gateway = await start(settings("requests: {async_limit: 10}"));
    for (let i = 0; i < 30; i++) await startAndLeave(gateway, "stream", i, Math.min(i + 1, 10));
    for (let i = 0; i < 30; i++) await startAndLeave(gateway, "async", i, 10 + Math.min(i + 1, 10));
    await allRunOnce(40);
    assert.equal((await counts(svc)).most, 20);
    await gateway.stop();
  });

  it("among the calls in flight, by channel and by HTTP", async () => {
    const gateway = await start(settings("requests: {max_in_flight: 10}"));
    for (let i = 0; i < 5; i++) await startAndLeave(gateway, "sync", i, i + 1);
    for (let i = 0; i < 5; i++) {
      const signal = new AbortController();
      const asked = open(gateway, `/api/jobs/sync?user_id=web${i}`, { id: `web${i}` }, {}, { signal: signal.signal });
      await waitFor(svc, "waiting", 6 + i);
      signal.abort();
      await assert.rejects(asked);
    }
    await eventually(async () => (await gateway.metric("requests_abandoned")) === 10, "all have left");
    assert.equal((await byHttp(gateway, "next", "sync", "refused")).status, 503);
    await allRunOnce(10);
    await eventually(async () => (await gateway.metric("requests_abandoned")) === 0, "all have returned");
    assert.equal((await byHttp(gateway, "next", "sync", "served")).json, "served");
    await gateway.stop();
  });
});

describe("as many calls run as behind the library's gateway", { skip: !REAL && "needs it: make phoenix" }, () => {
  async function startLibrary(places) {
    const node = Object.assign(await realNode(run, `library${++gateways}`), { port: await freePort() });
    await node.run(`service = %{service: "jobs", nodes: [:"${svc.node}"], module: Jobs, function: :get_config, args: []}
      Application.put_env(:phoenix_gen_api, :gen_api, service_configs: [service])
      Application.put_env(:phoenix_gen_api, :worker_pool, async_pool_size: ${places})
      Compatibility.Gateway.listen(${node.port})`);
    const pulled = `match?({:ok, _}, PhoenixGenApi.ConfigDb.get_fast("jobs", "text"))`;
    await eventually(async () => (await node.run(pulled)) === "true", "the library has pulled");
    return node;
  }

  const INPUTS = {
    "30 users send 50 calls each": { places: 1000, users: 30, type: "none", each: 50 },
    "one user sends 80 calls": { places: 100, users: 1, type: "none", each: 80 },
    "a call raises once": { places: 10, users: 1, type: "retried", each: 1, runs: 2 },
    "60 users start a job each": { places: 10, users: 60, type: "async", each: 1, most: 10 },
  };
  for (const [name, { places, users, type, each, runs, most }] of Object.entries(INPUTS))
    it(`${name}, and leave`, async () => {
      const limits = "limits: {connects_per_s_per_address: 10000}";
      const ours = await start(settings(`requests: {async_limit: ${places}, queue_timeout_ms: 5000}\n${limits}`));
      for (const gateway of [await startLibrary(places), ours]) {
        await svc.run("Jobs.reset()");
        await sendAndLeave(gateway, users, type, each);
        await waitFor(svc, "waiting", most ?? 1);
        await allRunOnce(users * each, runs);
        if (most) assert.equal((await counts(svc)).most, most);
        gateway.stopping = true;
        await gateway.kill("SIGKILL");
      }
    });
});
