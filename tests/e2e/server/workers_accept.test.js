// A new connection wakes one worker. None is stranded if that worker is full, busy, stopped or killed (W-0580).
"use strict";
const assert = require("node:assert/strict");
const { after, afterEach, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, eventually, sleep } = require("../harness");
const { startWorkers } = require("../support/workers_rig");

const [WORKERS, ROOM] = [3, 70];
const conns = [];
let run, gateway;

before(async () => {
  run = await Run.start();
  const edit = (text) =>
    text.replace(/^services:\n( .*\n)+/m, "").replace("limits: {", `$&max_connections: ${ROOM}, `);
  gateway = await startWorkers(run, WORKERS, { edit });
});
after(() => run?.stop());

const counts = async () => (await gateway.whole()).map((worker) => worker.connections);
const holds = (total) => eventually(async () => (await counts()).reduce((a, b) => a + b) === total, `${total} clients`);

afterEach(async () => {
  for (const conn of conns.splice(0)) conn.terminate();
  await holds(0);
});

// One comes after the other, so that no later client wakes a worker for an earlier one.
async function connect(count = 1) {
  for (let i = 0; i < count; i++) {
    const from = { localAddress: `127.0.0.${2 + (conns.length % 50)}` };
    conns.push(await (await Conn.open(gateway, `user_id=u${conns.length}&vsn=2.0.0`, from)).join());
  }
}

it("gives a client the last free place, whichever worker has it", async () => {
  // A worker that is silent for 0.3 s is left no client, so a slow machine may refuse some.
  let refusals = 0;
  async function fill() {
    while (conns.length < WORKERS * ROOM)
      await connect().catch((error) => {
        assert.ok(error.status === 503 && ++refusals < 8, `${refusals} refusals; ${error}`);
        return gateway.json("stats");
      });
  }
  await fill();
  for (let round = 0; round < 30; round++) {
    conns.splice(round, 1)[0].terminate();
    await holds(conns.length);
    await fill();
  }
  await assert.rejects(connect(), { status: 503 });
});

it("serves all newcomers while each worker in turn is busy for a moment", async () => {
  const workers = await gateway.whole();
  for (let round = 0; round < 12; round++) {
    const { pid } = workers[round % WORKERS];
    const connecting = connect(5);
    process.kill(pid, "SIGSTOP");
    await sleep(20);
    process.kill(pid, "SIGCONT");
    await connecting;
  }
  await holds(60);
});

it("serves all newcomers by the one worker that has not stopped, though it has the most clients", async () => {
  const stopped = (await gateway.whole()).slice(1);
  for (const { pid } of stopped) process.kill(pid, "SIGSTOP");
  await connect(12).finally(() => stopped.forEach(({ pid }) => process.kill(pid, "SIGCONT")));
  await holds(12);
  assert.deepEqual(await counts(), [12, 0, 0]);
});

it("serves the clients that have waited for workers which are then killed", async () => {
  const workers = await gateway.whole();
  for (const { pid } of workers) process.kill(pid, "SIGSTOP");
  const connecting = Promise.all(Array.from({ length: 6 }, () => connect()));
  await gateway.json("workers");
  for (const { pid } of workers) process.kill(pid, "SIGKILL");
  await connecting;
  await holds(6);
});
