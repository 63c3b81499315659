// Three workers look like one gateway to operators, and a worker that dies or hangs is replaced.
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawn, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { BINARY, Run, TIMED, eventually, httpGet, sleep } = require("../harness");
const { Conn } = require("../client");
const { Crowd, FULL, assertNotBackwards, isRunning, startWorkers } = require("../support/workers_rig");

const OK = 'beamgate_requests_total{result="ok"}';
let run, svc, gateway;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  gateway = await startWorkers(run, 3);
});
after(() => run?.stop());

const open = async (user, to = gateway) => (await Conn.open(to, `user_id=${user}&vsn=2.0.0`)).join();
const openMany = (count) => Promise.all(Array.from({ length: count }, (_, i) => open(`u${i}`)));

async function closeAll(conns) {
  await Promise.all(conns.map((conn) => conn.close()));
  await eventually(async () => (await gateway.json("clients")).length === 0, "no client is left");
}

// Kills a worker and resolves with all workers once its successor is ready.
async function replace(worker, signal = "SIGKILL") {
  process.kill(worker.pid, signal);
  await eventually(() => !isRunning(worker.pid), "the worker has ended");
  await gateway.waitLine(new RegExp(`worker ended and is replaced.* pid=${worker.pid} `));
  if (signal === "SIGKILL") await gateway.waitLine(new RegExp(`acknowledged calls .* are lost.* pid=${worker.pid} `));
  return gateway.whole();
}

describe("three workers", () => {
  it("are three nodes, the first with the configured name, and know each other when /ready says yes", async () => {
    const names = ["beamgate@127.0.0.1", "beamgate-w2@127.0.0.1", "beamgate-w3@127.0.0.1"];
    const workers = await gateway.json("workers");
    assert.deepEqual(
      workers.map((w) => [w.node, w.state]),
      names.map((name) => [name, "ready"]),
    );
    for (const name of names) assert.equal(await svc.run(`:net_adm.ping(:'${name}')`), ":pong");
    const nodes = await gateway.json("nodes");
    assert.deepEqual(nodes.map((n) => [n.node, n.up]).sort(), [...names, svc.node].map((n) => [n, true]).sort());
  });

  it("are listed as a table on a terminal, and as a tree for a script", () => {
    const command = `'${BINARY}' ctl -s '${gateway.socket}' workers`;
    const lines = execFileSync("script", ["-qec", command, "/dev/null"], { encoding: "utf8" }).trim().split("\r\n");
    assert.match(lines[0], /^NODE +STATE +PID +VERSION +CONNECTIONS +UPTIME +RESTARTS +WORKER$/);
    assert.match(lines[2], /^beamgate-w2@127\.0\.0\.1 +ready .* 2$/);
    assert.equal(lines.length, 4);
    assert.equal(execFileSync("sh", ["-c", command], { encoding: "utf8" }).match(/^ {2}state: ready$/gm).length, 3);
  });

  it("share connections evenly, and ctl and /metrics count all of them", async () => {
    const conns = await openMany(300);
    const top = gateway.json("top", "--seconds=1");
    const before = await gateway.scrape();
    for (const { push } of await Promise.all(conns.map((conn) => conn.call("echo", { msg: "x" }))))
      assert.equal(push.success, true);
    const clients = await gateway.json("clients");
    assert.equal(new Set(clients.map((c) => c.id)).size, 300);
    const table = spawnSync(BINARY, ["ctl", "-s", gateway.socket, "clients"], { encoding: "utf8" }).stdout;
    assert.match(table, /^.* WORKER\n(.* [123]\n){300}$/);
    for (const worker of [1, 2, 3]) {
      const own = clients.filter((c) => c.worker === worker).length;
      if (TIMED) assert.ok(own >= 90 && own <= 110, `worker ${worker} has ${own} of 300`);
    }
    const metrics = await gateway.scrape();
    assert.equal(metrics.get("beamgate_client_connected"), 300);
    assert.equal(metrics.get(OK) - before.get(OK), 300);
    assert.equal(metrics.get("beamgate_configs"), (await gateway.json("flows")).length);
    assert.deepEqual([metrics.get("beamgate_ready"), metrics.get("beamgate_workers_ready")], [1, 3]);
    const { beamgate: stats } = await gateway.json("stats");
    assert.deepEqual([stats.metrics.client_connected, stats.metrics.requests_ok_total], [300, metrics.get(OK)]);
    assert.ok((await top).length <= 1, "one row for each function");
    await closeAll(conns);
  });

  it("do not count each other among the nodes of {:erlang, :nodes, []} (E-9506)", async () => {
    const fallovers = async () => (await gateway.scrape()).get("beamgate_calls_fallover_total");
    const [before, conn] = [await fallovers(), await open("u1")];
    for (let i = 0; i < 30; i++) assert.equal((await conn.call("dyn_connected", { msg: "x" })).push.result, svc.node);
    assert.equal((await fallovers()) - before, 0);
    await closeAll([conn]);
  });

  it("serve /metrics as OpenMetrics, and only the chosen ones", async () => {
    const headers = { accept: "application/openmetrics-text" };
    const page = await httpGet(gateway.adminPort, "/metrics?metrics=worker_restarts_total", { headers });
    assert.deepEqual(page.body.split("\n").slice(1), [
      "# TYPE beamgate_worker_restarts counter",
      "beamgate_worker_restarts_total 0",
      "# EOF",
      "",
    ]);
  });

  it("answer call, trace and disconnect wherever the client is", async () => {
    const conns = await Promise.all([1, 2, 3, 4, 5, 6].map(() => open("alice")));
    // A worker that stands still gets no new connections.
    while (new Set((await gateway.json("clients")).map((c) => c.worker)).size < 3)
      assert.ok(conns.push(await open("alice")) < 100, "a worker gets no clients");
    const call = await gateway.json("call", "user_service", "echo", '{"msg":"once"}', "--user=bob");
    assert.equal(call.success, true);
    const trace = spawn(BINARY, ["ctl", "-s", gateway.socket, "--json", "trace", "--user=alice"]);
    let traced = "";
    trace.stdout.on("data", (data) => (traced += data));
    await eventually(async () => {
      await Promise.all(conns.map((conn) => conn.call("echo", { msg: "x" })));
      return [1, 2, 3].every((worker) => traced.includes(`"worker":${worker}`));
    }, "a trace of each worker").finally(() => trace.kill());
    const { id } = (await gateway.json("clients")).at(-1);
    assert.deepEqual(await gateway.json("disconnect", `--conn=${id}`), { closed: 1 });
    assert.deepEqual(await gateway.json("disconnect", "--user=alice"), { closed: conns.length - 1 });
    for (const conn of conns) assert.equal((await conn.closed).code, 1001);
    assert.match((await gateway.ctl("disconnect")).err, /whom\?/);
  });

  it("reload together, and a later worker runs what they run, whatever the file says by then", async () => {
    const text = fs.readFileSync(gateway.file, "utf8");
    const from = gateway.lines.length;
    fs.writeFileSync(gateway.file, text.replace("interval_ms: 1000", "interval_ms: 2000"));
    assert.deepEqual((await gateway.json("reload")).changed, ["pull.interval_ms"]);
    for (const worker of [1, 2, 3]) await gateway.waitLine(new RegExp(`reloaded.* worker=${worker}$`), 5000, from);
    fs.writeFileSync(gateway.file, "nonsense: 1\n");
    const refused = await gateway.ctl("reload");
    assert.deepEqual([refused.code, /nonsense/.test(refused.out)], [1, true]);
    assert.equal(await gateway.json("log-level", "debug"), "debug");
    await replace((await gateway.whole())[0]);
    const options = await gateway.json("config");
    assert.equal(options.find((o) => o.option === "node.name").value, "beamgate@127.0.0.1", "the new worker answers");
    assert.equal(options.find((o) => o.option === "pull.interval_ms").value, "2000");
    assert.equal(await gateway.json("log-level"), "debug");
    await gateway.json("log-level", "info");
    fs.writeFileSync(gateway.file, text);
    const again = gateway.lines.length;
    gateway.process.kill("SIGHUP");
    for (const worker of [1, 2, 3]) await gateway.waitLine(new RegExp(`reloaded.* worker=${worker}$`), 5000, again);
  });
});

describe("a worker that fails", () => {
  it("takes only its own clients with it, and no counter goes backwards", async () => {
    const conns = await openMany(30);
    await Promise.all(conns.map((conn) => conn.call("echo", { msg: "x" })));
    const counted = async () => (await gateway.json("stats")).beamgate.metrics.requests_ok_total;
    const [metrics, requests, clients] = [await gateway.scrape(), await counted(), await gateway.json("clients")];
    await replace((await gateway.whole())[1]);
    for (const { user, worker } of clients) {
      const conn = conns[Number(user.slice(1))];
      if (worker === 2) assert.equal((await conn.closed).code, 1006);
      else assert.equal((await conn.call("echo", { msg: "x" })).push.success, true);
    }
    const now = await gateway.scrape();
    assertNotBackwards(metrics, now);
    assert.equal(now.get(OK) - metrics.get(OK), clients.filter((c) => c.worker !== 2).length);
    assert.equal(now.get("beamgate_worker_restarts_total") - metrics.get("beamgate_worker_restarts_total"), 1);
    assert.equal(now.get("process_start_time_seconds"), metrics.get("process_start_time_seconds"));
    assert.ok((await counted()) > requests);
    await closeAll(conns);
  });

  it("is replaced under load when it is killed, stopped or hangs, and every answer is right", async () => {
    const crowd = new Crowd(gateway, FULL ? 1000 : 90, FULL ? 500 : 50);
    try {
      for (let round = 0; round < (FULL ? 12 : 2); round++) {
        await crowd.served();
        await replace((await gateway.whole())[(round + 2) % 3], round % 2 ? "SIGTERM" : "SIGKILL");
      }
      await crowd.served();
      const hanging = (await gateway.whole())[1];
      process.kill(hanging.pid, "SIGSTOP");
      await eventually(async () => (await gateway.json("workers"))[1].state === "silent", "it is noticed");
      assert.equal((await (await open("newcomer")).call("echo", { msg: "x" })).push.success, true);
      assert.equal((await gateway.get("/ready")).status, 200);
      assert.equal((await gateway.scrape()).get("beamgate_ready"), 1);
      const health = await gateway.ctl("health");
      assert.deepEqual([health.code, JSON.parse(health.out).checks.workers.ready], [6, 2]);
      await gateway.waitLine(/worker hangs and is killed.* worker=2 /);
      await eventually(() => !isRunning(hanging.pid), "the worker has ended");
      await gateway.whole();
      await crowd.served();
    } finally {
      await crowd.stop();
    }
    assert.equal(JSON.stringify(crowd.wrong), "[]");
    assert.deepEqual(crowd.failedConnects.filter((why) => /REFUSED|response/.test(why)), []);
  });

  it("is started again after longer and longer pauses while it cannot start", async () => {
    const other = await startWorkers(run, 1, { name: "backoff" });
    const limitFiles = (bytes) => execFileSync("prlimit", ["--pid", String(other.process.pid), `--fsize=${bytes}:`]);
    limitFiles(0);
    process.kill((await other.whole())[0].pid, "SIGKILL");
    await other.waitLine(/pause_ms=400/).finally(() => limitFiles("unlimited"));
    const pauses = other.lines.flatMap((line) => /pause_ms=(\d+)/.exec(line)?.[1] ?? []);
    assert.deepEqual(pauses.slice(0, 4), ["0", "100", "200", "400"]);
    assert.equal((await (await open("patient", other)).call("echo", { msg: "x" })).push.success, true);
    await other.stop();
  });
});

describe("the parent", () => {
  it("takes its workers with it when it is killed, even one that stands still", async () => {
    const other = await startWorkers(run, 2, { name: "killed" });
    const workers = await other.whole();
    process.kill(workers[0].pid, "SIGSTOP");
    other.stopping = true;
    await other.kill("SIGKILL");
    await eventually(() => !workers.some((w) => isRunning(w.pid)), "no worker is left");
  });

  it("does not start when a worker's name is taken", async () => {
    const other = await startWorkers(run, 2, { name: "beamgate-w2", wait: false });
    other.stopping = true;
    assert.equal((await other.exited).code, 1);
    assert.match(other.log(), /the node cannot join the cluster/);
  });

  it("drains all workers, can take that back, and bears a signal to every process", async () => {
    const other = await startWorkers(run, 2, { name: "drained", more: "drain: {delay_ms: 600000}\n" });
    const conns = await Promise.all(["a", "b", "c", "d"].map((user) => open(user, other)));
    assert.ok((await other.json("drain")).connections >= 4);
    assert.deepEqual(JSON.parse((await other.get("/ready")).body), { status: "not ready", reason: "draining" });
    assert.equal((await other.ctl("undrain")).code, 0);
    const workers = await other.whole();
    assert.equal((await other.get("/ready")).status, 200);
    fs.writeFileSync(other.file, fs.readFileSync(other.file, "utf8").replace("600000", "200"));
    await other.json("reload");
    for (const { pid } of workers) process.kill(pid, "SIGTERM");
    await other.stop();
    for (const conn of conns) assert.equal((await conn.closed).code, 1012);
    assert.ok(!fs.existsSync(other.socket));
  });

  it("stops at once at a second signal", async () => {
    const other = await startWorkers(run, 2, { name: "forced", more: "drain: {delay_ms: 600000}\n" });
    other.stopping = true;
    other.process.kill("SIGTERM");
    await other.waitLine(/stopping: \/ready answers 503/);
    await sleep(1100); // Within a second, it would count as the same signal.
    assert.equal((await other.kill("SIGTERM")).code, 4);
  });

  it("takes --workers, and refuses what is no number of workers", () => {
    const flags = ["--check", "--application", "app@127.0.0.1", "--endpoint", "App.Endpoint", "--workers"];
    const check = (value) => spawnSync(BINARY, [...flags, value], { env: run.env, encoding: "utf8" });
    for (const value of ["auto", "0", "128"]) assert.equal(check(value).status, 0, value);
    for (const value of ["129", "-1", "many"]) assert.match(check(value).stderr, /neither auto nor a number/);
  });

  it("starts one worker for auto on one core", async () => {
    const core = /Cpus_allowed_list:\s+(\d+)/.exec(fs.readFileSync("/proc/self/status", "utf8"))[1];
    const other = await startWorkers(run, "auto", { name: "auto", via: ["taskset", "-c", core] });
    assert.equal((await other.json("workers")).length, 1);
    await other.stop();
  });
});
