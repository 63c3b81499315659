// Upgrades of a gateway with workers refuse no connection and leak nothing, and one that fails changes nothing.
// @partly-timed
// @unwatched it counts descriptors and memory
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { BINARY, Run, TIMED, config, eventually, freePort, httpGet, sleep } = require("../harness");
const { Conn } = require("../client");
const { Crowd, FULL, assertNotBackwards, install, startWorkers } = require("../support/workers_rig");

let run, svc, gateway, program;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  program = path.join(run.dir, "beamgate");
  install(BINARY, program);
  gateway = await startWorkers(run, 3, { binary: program });
});
after(() => run?.stop());

const pidsOf = (workers) => workers.map((w) => w.pid);
const runsInstalled = (pid) => fs.statSync(`/proc/${pid}/exe`).ino === fs.statSync(program).ino;
const descriptors = (pid) => fs.readdirSync(`/proc/${pid}/fd`).length;
const ownMemory = (pid) => Number(/RssAnon:\s+(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
const sum = (list) => list.reduce((a, b) => a + b, 0);

function childrenOf(parent) {
  const isChild = (pid) => {
    try {
      return new RegExp(`^PPid:\\s+${parent}$`, "m").test(fs.readFileSync(`/proc/${pid}/status`, "utf8"));
    } catch {
      return false;
    }
  };
  return fs.readdirSync("/proc").filter((name) => /^\d+$/.test(name) && isChild(name));
}

describe("an upgrade", () => {
  it("refuses no connection, keeps /ready and the counters, and leaks nothing", async (t) => {
    const [rounds, size] = FULL ? [20, 1000] : [3, 150];
    const crowd = new Crowd(gateway, size, FULL ? 500 : 50);
    const parent = gateway.process.pid;
    const probes = [];
    const probing = (async () => {
      for (; crowd.running; await sleep(10))
        for (const port of [gateway.port, gateway.adminPort])
          probes.push(await httpGet(port, "/ready").then((answer) => answer.status, String));
    })();
    const used = [];
    try {
      for (let round = 0; round < rounds; round++) {
        await crowd.served();
        const metrics = await gateway.scrape();
        const names = (await gateway.whole()).map((w) => w.node);
        const from = gateway.lines.length;
        install(BINARY, program);
        if (round % 2) gateway.process.kill("SIGUSR2");
        else await gateway.json("upgrade");
        await gateway.waitLine(/upgrade finished/, 60000, from);
        await crowd.served();
        const workers = await gateway.json("workers");
        const pids = pidsOf(workers);
        assert.deepEqual(workers.map((w) => w.node), names);
        assert.ok(pids.every(runsInstalled));
        assert.equal(childrenOf(parent).length, 3);
        assertNotBackwards(metrics, await gateway.scrape());
        used.push({
          parentFiles: descriptors(parent),
          parentKb: ownMemory(parent),
          files: sum(pids.map(descriptors)),
          kb: sum(pids.map(ownMemory)),
          spread: workers.map((w) => w.connections),
        });
      }
    } finally {
      await crowd.stop();
      await probing;
    }
    const [first, last] = [used[0], used.at(-1)];
    t.diagnostic(JSON.stringify({ first, last, answers: crowd.answers, unanswered: crowd.unanswered }));
    crowd.assertFaultless();
    // The gateway resets a client that takes three seconds to answer its close frame.
    const closes = crowd.closes.filter((code) => code !== 1006 || TIMED);
    assert.deepEqual([new Set(closes), new Set(probes)], [new Set([1012]), new Set([200])]);
    assert.equal((await gateway.scrape()).get('beamgate_requests_total{result="ok"}'), crowd.answers);
    assert.equal((await gateway.json("stats")).beamgate.metrics.requests_ok_total, crowd.answers);
    if (TIMED) assert.equal(crowd.unanswered, 0, "no request crosses a close");
    assert.ok(last.parentFiles <= first.parentFiles + 2 && last.files <= first.files + 10, "descriptors stay flat");
    const hasQuarantine = fs.readFileSync(`/proc/${parent}/maps`, "utf8").includes("libasan");
    if (hasQuarantine) t.diagnostic("memory is not compared, because the sanitizer holds freed blocks back");
    else assert.ok(last.parentKb <= first.parentKb + 512 && last.kb <= first.kb * 1.25, "memory stays flat");
  });

  it("logs no warning, and neither does a stop", async () => {
    const ofTheTestService = /believes whatever user|functions refused|functions do not exist/;
    // Two warnings are true on a busy machine: of a lock held for 50 ms (W-051), and of a node not reached in a second.
    const ofStall = /hangs in shared memory|functions not pulled.*:nodedown/;
    const quiet = await startWorkers(run, 2, { name: "quiet" });
    await quiet.json("upgrade");
    await quiet.stop();
    const warnings = quiet.lines.filter((line) => !line.includes("level=info") && !ofTheTestService.test(line));
    assert.equal(warnings.filter((line) => TIMED || !ofStall.test(line)).join("\n"), "");
  });

  async function assertFails(reason) {
    const conn = await (await Conn.open(gateway)).join();
    const pids = pidsOf(await gateway.whole());
    const from = gateway.lines.length;
    const got = await gateway.ctl("upgrade");
    assert.deepEqual([got.code, /old workers go on/.test(got.err)], [1, true], got.err);
    await gateway.waitLine(reason, 5000, from);
    assert.deepEqual(pidsOf(await gateway.whole()), pids);
    assert.equal((await conn.call("echo", { msg: "x" })).push.success, true);
    await conn.close();
  }

  it("to a program that fails leaves the old workers, and their program replaces one that dies", async () => {
    install("/bin/false", program);
    await assertFails(/worker ended.* exit_code=1/);
    const [{ pid }] = await gateway.whole();
    process.kill(pid, "SIGKILL");
    await eventually(async () => (await gateway.whole())[0].pid !== pid, "a successor");
    install(BINARY, program);
  });

  it("takes options that need a restart, but not a wrong file or other ports", async () => {
    const text = fs.readFileSync(gateway.file, "utf8");
    fs.writeFileSync(gateway.file, `${text}nonsense: 1\n`);
    await assertFails(/nonsense/);
    fs.writeFileSync(gateway.file, `${text}listeners: [{port: ${await freePort()}}]\n`);
    await assertFails(/listening on .* needs a restart/);
    fs.writeFileSync(gateway.file, text.replace(/^admin:.*\n/m, ""));
    await assertFails(/closing port \d+ needs a restart/);
    fs.writeFileSync(gateway.file, `${text}requests: {max_depth: 33}\n`);
    await gateway.json("upgrade");
    assert.equal((await gateway.json("config")).find((o) => o.option === "requests.max_depth").value, "33");
  });

  it("works with one worker, and is explained without any", async () => {
    const one = await startWorkers(run, 1, { name: "one" });
    const [old] = await one.whole();
    const [fresh, ...others] = await one.json("upgrade");
    assert.deepEqual([fresh.node, fresh.pid !== old.pid, others], [old.node, true, []]);
    const socket = path.join(run.dir, "single.sock");
    const single = await run.gateway(`${config()}control: {socket: ${socket}}\n`, { name: "single" });
    assert.match((await one.ctl("-s", socket, "upgrade")).err, /set `workers`/);
    assert.deepEqual(childrenOf(single.process.pid), []);
  });
});

describe("a client of a worker that is replaced (P-085)", () => {
  const RESTART = ["1", "1", "api:lobby", "phx_error", { reason: "restart" }];
  const request = (request_type, args) => ({ service: "user_service", request_type, request_id: "own", args });
  const echo = async (conn) => (await conn.call("echo", { msg: "x" })).push;

  // Resolves when the worker drains and a stream keeps the client busy. The client answers no ping by itself.
  async function busyClient(name, timeoutMs, replace = (one) => one.json("upgrade"), isStop = false) {
    const more = `drain: {timeout_ms: ${timeoutMs}, stream_timeout_ms: 600000}\n`;
    const one = await startWorkers(run, 1, { name, more });
    const conn = await (await Conn.open(one, undefined, { autoPong: false })).join();
    const idle = await (await Conn.open(one)).join();
    conn.send(["1", "2", "api:lobby", "api", request("stream_ticks", { ms: 600000 })]);
    let frames = "";
    while (!["phx_reply", '"started"', '"tick"'].every((part) => frames.includes(part))) frames += await conn.recv();
    const upgraded = replace(one);
    if (!isStop) assert.deepEqual(await idle.recvJson(), RESTART);
    assert.equal((await idle.closed).code, 1012);
    await conn.fence();
    return { one, conn, upgraded };
  }

  it("is served while it is busy, and so is a request that crosses the notice to leave", async () => {
    const { conn, upgraded } = await busyClient("busy", 600000);
    assert.equal((await echo(conn)).success, true);
    conn.ws.once("ping", (payload) => {
      conn.send(["3", "3", "api:other", "phx_join", {}]);
      conn.send(["1", "4", "api:lobby", "api", request("slow", { ms: 300 })]);
      conn.ws.pong(payload);
    });
    conn.send(["1", "stop", "api:lobby", "api:stop", { request_id: "own" }]);
    while ((await conn.recvJson())[1] !== "stop");
    assert.deepEqual(await conn.recvJson(), RESTART);
    assert.equal((await conn.recvJson())[4].success, true);
    assert.equal((await conn.recvJson())[1], "4");
    assert.deepEqual(await conn.recvJson(), [null, null, "beamgate:handover", "drained", { topic: "api:lobby" }]);
    assert.match(await conn.recv(), /WS close code=1012/);
    await upgraded;
  });

  it("is moved right behind its last answer, even if it asks again at once", async () => {
    const { conn, upgraded } = await busyClient("eager", 600000);
    await svc.freeze();
    conn.send(["1", "3", "api:lobby", "api", { ...request("slow_long", { ms: 1 }), request_id: "last" }]);
    conn.send(["1", "stop", "api:lobby", "api:stop", { request_id: "own" }]);
    await conn.fence().finally(() => svc.thaw());
    while ((await conn.recvJson())[1] !== "3");
    conn.send(["1", "4", "api:lobby", "api", request("slow_long", { ms: 300 })]);
    assert.deepEqual(await conn.recvJson(), RESTART);
    assert.equal((await conn.recvJson())[4].success, true);
    await upgraded;
  });

  async function movesAtFirstRefusal(conn) {
    let answer;
    while ((answer = await echo(conn)).success) await sleep(50);
    assert.deepEqual([answer.error, answer.can_retry], ["Service temporarily unavailable", true]);
    assert.equal((await conn.recvJson())[4].error, "Stream producer is gone");
  }

  it("has a request refused and its stream ended when half of the drain's time is over", async () => {
    const { conn, upgraded } = await busyClient("stubborn", 8000);
    await movesAtFirstRefusal(conn);
    assert.deepEqual(await conn.recvJson(), RESTART);
    assert.equal((await conn.closed).code, 1012);
    await upgraded;
  });

  it("is treated likewise by a stop, as long as it has a stream (P-083)", async () => {
    const { conn, upgraded } = await busyClient("stopped", 8000, (one) => one.stop(), true);
    assert.equal((await echo(conn)).success, true);
    await movesAtFirstRefusal(conn);
    assert.deepEqual(await conn.recvJson(), RESTART);
    assert.equal((await conn.closed).code, 1012);
    await upgraded;
  });

  it("is served after SIGTERM to its worker alone, until the whole gateway stops and its stream ends", async () => {
    const { one, conn } = await busyClient("signalled", 600000, (all) => process.kill(all.pids()[1], "SIGTERM"));
    assert.equal((await echo(conn)).success, true);
    const stopped = one.stop();
    await svc.freeze();
    try {
      conn.send(["1", "3", "api:lobby", "api", { ...request("slow_long", { ms: 1 }), request_id: "last" }]);
      conn.send(["1", "stop", "api:lobby", "api:stop", { request_id: "own" }]);
      while ((await conn.recvJson())[1] !== "stop");
      const isRefused = async () => (await conn.call("unknown", {})).push.error === "Service temporarily unavailable";
      await eventually(isRefused, "a refusal");
    } finally {
      svc.thaw();
    }
    assert.equal((await conn.closed).code, 1012);
    await stopped;
  });

  if (TIMED) it("gets a last answer on a kept HTTP connection", async () => {
    const one = await startWorkers(run, 1, { name: "kept", more: "http_api: {path: /api}\n" });
    const agent = new http.Agent({ keepAlive: true });
    const call = async () => {
      const options = { method: "POST", agent, headers: { "content-type": "application/json" } };
      const sent = http.request(`http://127.0.0.1:${one.port}/api/user_service/echo?user_id=u1`, options);
      const [response] = await once(sent.end('{"msg":"x"}'), "response");
      await once(response.resume(), "end");
      assert.equal(response.statusCode, 200);
      return { reused: sent.reusedSocket, connection: response.headers.connection };
    };
    await call();
    const upgraded = one.json("upgrade");
    // The second that a connection may be idle counts from its last answer, and the spare may need longer to start.
    const last = await eventually(async () => {
      await sleep(100);
      const answer = await call().catch((error) => error);
      return (!answer.reused || answer.connection === "close") && answer;
    }, "the connection ends");
    assert.deepEqual(last, { reused: true, connection: "close" });
    await upgraded;
    agent.destroy();
  });

  it("is closed although it answers no ping", async () => {
    const one = await startWorkers(run, 1, { name: "deaf" });
    const conn = await (await Conn.open(one, undefined, { autoPong: false })).join();
    await Promise.all([once(conn.ws, "ping"), one.json("upgrade")]);
    assert.deepEqual([await conn.recvJson(), (await conn.closed).code], [RESTART, 1012]);
    assert.doesNotMatch(one.log(), /timeout_ms is over/);
  });
});
