// The worker of `beamgate run` hangs, or dies during a start, an upgrade or a stop (N-7500 to N-7502).
// run_crashes.test.js has the usual crash.
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");
const { after, before, it } = require("node:test");
const { Run, TIMED, eventually, freePort, httpGet, sleep } = require("../harness");
const { parentOf, startSupervised } = require("../support/supervised");
const { isRunning } = require("../support/workers_rig");

let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

const startedWorker = async (app, number, from = 0) =>
  Number(/pid=(\d+)/.exec(await app.waitLine(new RegExp(`worker started" worker=${number} `), 0, from))[1]);

async function assertServesAndStops(app) {
  assert.equal(await app.page(), "Shop.Endpoint");
  assert.equal(app.starts(), 1);
  assert.equal((await app.kill("SIGTERM")).code, 0, app.log());
}

for (const [signal, limitMs] of Object.entries({ SIGKILL: 1000, SIGSTOP: 12000 })) {
  it(`pages are back within ${limitMs} ms of ${signal}`, async () => {
    const app = await (await startSupervised(run)).open();
    process.kill(await app.worker(), signal);
    const began = Date.now();
    await app.waitLine(/worker ended and is replaced/);
    await app.page();
    console.log(`     after ${Date.now() - began} ms`);
    if (TIMED) assert.ok(Date.now() - began < limitMs);
    await assertServesAndStops(app);
  });
}

it("a service's node that has gone does not hold up the next worker (W-056)", async () => {
  const svc = await run.beam("svc");
  const supporter = { module: "TestService.Supporter", function: "get_config", args: ["user_service"] };
  const services = [{ service: "user_service", nodes: [svc.node], ...supporter }];
  const app = await (await startSupervised(run, { services })).open();
  await eventually(async () => /echo/.test((await app.ctl("flows")).out), "the functions are pulled");
  await sleep(200); // A worker notes what it has ten times a second.
  await app.ctl("stats");
  await svc.kill();
  await app.waitLine(/link down" node="svc@/);
  await sleep(200);
  await app.ctl("stats");
  process.kill(await app.worker(), "SIGKILL");
  await app.waitLine(/worker ended and is replaced/);
  const began = Date.now();
  await app.worker();
  if (TIMED) assert.ok(Date.now() - began < 2000, `ready after ${Date.now() - began} ms`);
  await assertServesAndStops(app);
});

it("the next worker answers although the application takes no pages (N-093)", async () => {
  const app = await (await startSupervised(run, { applications: [{ wait_ms: 100 }] })).open();
  const [{ node }] = (await app.ctl("applications", "--json")).json;
  assert.equal((await app.ctl("cordon", node)).code, 0);
  assert.equal((await httpGet(app.port, "/")).status, 503);
  process.kill(await app.worker(), "SIGKILL");
  await app.waitLine(/worker ended and is replaced/);
  assert.equal((await httpGet(app.port, "/")).status, 503);
  assert.equal((await app.ctl("uncordon", node)).code, 0);
  await eventually(async () => (await app.page()) === "Shop.Endpoint", "pages are served again");
  await assertServesAndStops(app);
});

it("workers that get ready may crash any number of times", async () => {
  const app = await (await startSupervised(run)).open();
  for (let round = 0; round < 12; round++) {
    const pid = await app.worker();
    process.kill(pid, "SIGKILL");
    await app.waitLine(new RegExp(`worker ended.* pid=${pid} `));
  }
  await assertServesAndStops(app);
});

it("the first worker is replaced if it is killed during its start", async () => {
  const app = await startSupervised(run);
  process.kill(await startedWorker(app, 1), "SIGKILL");
  await app.waitLine(/worker ended and is replaced/);
  await assertServesAndStops(await app.open());
});

it("run fails when another program has taken the node port that each new worker needs", async (t) => {
  const port = await freePort();
  const app = await (await startSupervised(run, { node: { listen_port: port } })).open();
  const worker = await app.worker();
  const parent = parentOf(worker);
  const other = net.createServer();
  t.after(() => other.close());
  process.kill(parent, "SIGSTOP");
  process.kill(worker, "SIGKILL");
  const listen = (resolve, reject) => other.once("error", reject).listen(port, "127.0.0.1", () => resolve(true));
  await eventually(() => new Promise(listen), "the port is free");
  process.kill(parent, "SIGCONT");
  await app.waitLine(/no worker can start/);
  assert.equal((await app.exited).code, 1);
});

for (const victim of ["old worker", "spare", "new worker"]) {
  it(`the application outlives an upgrade whose ${victim} is killed`, async () => {
    const app = await (await startSupervised(run)).open();
    const old = await app.worker();
    const from = app.lines.length;
    const upgrade = app.ctl("upgrade");
    const started = await startedWorker(app, victim === "new worker" ? 1 : 2, from);
    process.kill(victim === "old worker" ? old : started, "SIGKILL");
    await upgrade;
    await app.waitLine(/worker ended.* signal=9/);
    await assertServesAndStops(app);
  });
}

it("the spare of an upgrade is replaced while the old worker still drains", async (t) => {
  const settings = { drain: { timeout_ms: 600000 }, admin: { port: await freePort() } };
  const app = await (await startSupervised(run, settings)).open();
  const old = await app.worker();
  const slowClient = net.connect(app.port, "127.0.0.1");
  t.after(() => slowClient.destroy());
  slowClient.write("POST / HTTP/1.1\r\nhost: shop.test\r\ncontent-length: 2\r\n\r\na");
  await app.page();
  const upgrade = app.ctl("upgrade");
  await app.waitLine(/closing clients/);
  process.kill(await startedWorker(app, 2), "SIGKILL");
  assert.match(await app.waitLine(/worker ended/), /and is replaced" worker=2/);
  assert.equal(await app.page(), "Shop.Endpoint");
  assert.ok(isRunning(old));
  slowClient.destroy();
  await upgrade;
  assert.match((await httpGet(settings.admin.port, "/metrics")).body, /^beamgate_worker_restarts_total 1$/m);
  await assertServesAndStops(app);
});

it("a worker that is killed in its drain is not replaced, and the application stops", async () => {
  const app = await (await startSupervised(run, { drain: { delay_ms: 600000 } })).open();
  const worker = await app.worker();
  app.process.kill("SIGTERM");
  await app.waitLine(/stopping: \/ready answers 503/);
  process.kill(worker, "SIGKILL");
  assert.equal((await app.exited).code, 1);
  assert.match(app.log(), /stopping the application/);
  assert.equal(app.log(Infinity).match(/worker started/g).length, 1);
});

it("workers: 0 gives a single process", async () => {
  const app = await (await startSupervised(run, { workers: 0 })).open();
  assert.doesNotMatch(app.log(Infinity), /worker/);
  await assertServesAndStops(app);
});
