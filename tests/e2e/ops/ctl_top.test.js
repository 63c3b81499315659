// With workers, the parent merges their rows and sorts them again. It must know each order that a worker knows.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, eventually } = require("../harness");
const { startWorkers } = require("../support/workers_rig");

// The column of each order. Under the traffic below, each order has another function at its top.
const COLUMNS = { time: "time_ms", requests: "requests", errors: "errors" };
let run, gateway;

before(async () => {
  run = await Run.start();
  await run.beam("svc");
  gateway = await startWorkers(run, 1);
});
after(() => run?.stop());

async function topUnderTraffic(...options) {
  const conn = await (await Conn.open(gateway, "user_id=ada&vsn=2.0.0")).join();
  let isOver = false;
  const top = gateway.json("top", "--seconds=1", ...options).finally(() => (isOver = true));
  top.catch(() => {}); // A failure is reported below, once the calls have ended.
  while (!isOver) {
    await conn.call("slow", { ms: 200 });
    for (let i = 0; i < 2; i++) await conn.call("fail_raise", {});
    for (let i = 0; i < 5; i++) await conn.call("echo", { msg: "x" });
  }
  await conn.close();
  return top;
}

const descending = (rows, column) => [...rows].sort((a, b) => b[column] - a[column]);

// Only a second in which the orders disagree can tell them apart, so this waits for one.
async function assertSorted(column, ...options) {
  const rows = await eventually(async () => {
    const rows = await topUnderTraffic(...options);
    const leaders = Object.values(COLUMNS).map((name) => descending(rows, name)[0]);
    return new Set(leaders).size === leaders.length && rows;
  }, "a second in which each order has another leader");
  assert.deepEqual(rows, descending(rows, column));
}

it("top sorts a worker's rows in each order that --help names, and by time without one", async () => {
  const { out } = await gateway.ctl("top", "--help");
  assert.deepEqual(/--by=ORDER +(.*)/.exec(out)[1].split(/, | or /), Object.keys(COLUMNS));
  for (const [order, column] of Object.entries(COLUMNS)) await assertSorted(column, `--by=${order}`);
  await assertSorted(COLUMNS.time);
});

it("top refuses another order, and names those that it has", async () => {
  const { code, out, err } = await gateway.ctl("top", "--by=name");
  assert.equal(code, 1);
  assert.match(out + err, /--by is time, requests or errors/);
});
