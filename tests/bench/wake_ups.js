// `make bench ONLY=wake_ups`: what a new client costs on 16 workers and on one process, and the system calls of a lone
// call. The last release is measured in turns with this program. BASELINE names an optimised build of it.
"use strict";
const assert = require("node:assert/strict");
const { spawn, spawnSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { Conn } = require("../e2e/client");
const { BINARY, ctl, sleep } = require("../e2e/harness");
const rig = require("./call_rig");

const [WORKERS, CLIENTS, APART_MS, REST_MS, CALLS] = [16, 1500, 5, 3000, 1000];

// Only a switch that a process makes by itself is a sleep, so other work on the machine adds none.
function usage(pids) {
  const sum = (file, pattern) =>
    pids.reduce((all, pid) => all + Number(pattern.exec(fs.readFileSync(`/proc/${pid}/${file}`, "utf8"))[1]), 0);
  const wakeUps = sum("status", /^voluntary_ctxt_switches:\s+(\d+)/m);
  return { ms: performance.now(), us: sum("schedstat", /(\d+)/) / 1000, wakeUps };
}

async function usedBy(pids, work) {
  const before = usage(pids);
  await work();
  return Object.fromEntries(Object.entries(usage(pids)).map(([name, value]) => [name, value - before[name]]));
}

async function percentFromEven(gateway) {
  const counts = (await ctl(gateway, "--json", "workers")).json.map((worker) => worker.connections);
  return 100 * Math.max(...counts.map((count) => Math.abs((count * WORKERS) / CLIENTS - 1)));
}

async function measureConnects(gateway) {
  const [pids, conns, times] = [gateway.pids(), [], []];
  const rest = await usedBy(pids, () => sleep(REST_MS));
  const busy = await usedBy(pids, async () => {
    for (let i = 0; i < CLIENTS; i++) {
      const began = performance.now();
      conns.push(await (await Conn.open(gateway, `user_id=u${i}&vsn=2.0.0`)).join());
      times.push(performance.now() - began);
      await sleep(APART_MS);
    }
  });
  const uneven = pids.length > 1 ? await percentFromEven(gateway) : 0;
  await Promise.all(conns.map((conn) => conn.close()));
  const each = (name) => (busy[name] - (rest[name] * busy.ms) / rest.ms) / CLIENTS;
  const p99 = times.sort((a, b) => a - b)[Math.floor(CLIENTS * 0.99)];
  return { wakeUps: each("wakeUps"), us: each("us"), rest: rest.us / rest.ms / 10, p99, uneven };
}

// Resolves with NaN without strace, or without the right to trace.
async function countSystemCalls(run, gateway) {
  if (spawnSync("strace", ["-V"]).error) return NaN;
  const conn = await (await Conn.open(gateway)).join();
  async function call(times) {
    for (let i = 0; i < times; i++) {
      assert.ok((await conn.call("echo", { msg: "x" }, { service: "bench_service" })).push.success);
      await sleep(2);
    }
  }
  await call(100);
  const file = path.join(run.dir, `${gateway.name}.calls`);
  const strace = spawn("strace", ["-c", "-U", "calls,name", "-o", file, "-p", `${gateway.process.pid}`]);
  const ended = once(strace, "exit");
  await once(strace.stderr, "data");
  await call(CALLS).finally(() => strace.kill("SIGINT"));
  await Promise.all([ended, conn.close()]);
  return /(\d+) total/.exec(fs.readFileSync(file, "utf8"))?.[1] / CALLS;
}

const ROWS = [
  ["wake-ups for a connect and join, one process", ({ one }) => one.wakeUps],
  ["the same, 16 workers ÷ one process (budget 1.5)", ({ one, many }) => many.wakeUps / one.wakeUps],
  ["CPU for a connect and join, one process, µs", ({ one }) => one.us],
  ["the same, 16 workers ÷ one process (budget 1.3)", ({ one, many }) => many.us / one.us],
  ["p99 of a connect and join, 16 workers, ms", ({ many }) => many.p99],
  ["clients from even, % (budget 10)", ({ many }) => many.uneven],
  ["16 workers at rest, % of a core", ({ many }) => many.rest],
  ["system calls for a lone call, if strace may count (budget 6.5)", ({ calls }) => calls],
];

rig.measure(async (run) => {
  const before = process.env.BASELINE || rig.buildRelease();
  if (!before) return console.log("wake_ups: not measured; it needs a git clone, or the last release in BASELINE");
  const programs = [before, BINARY].map((binary) => ({ binary, rounds: [] }));
  const pair = rig.certificate(run);
  await rig.startService(run);
  let count = 0;
  const start = (binary, more) => rig.startBeamgate(run, pair, `gw${++count}x`, (text) => text + more, binary);
  for (let round = 0; round < rig.ROUNDS; round++)
    for (const { binary, rounds } of round % 2 ? [...programs].reverse() : programs) {
      const alone = await start(binary, "");
      const [calls, one] = [await countSystemCalls(run, alone), await measureConnects(alone)];
      await alone.stop();
      const parent = await start(binary, `workers: ${WORKERS}\ncontrol: {socket: ${run.dir}/workers.sock}\n`);
      await sleep(REST_MS);
      rounds.push({ calls, one, many: await measureConnects(parent) });
      await parent.stop();
    }
  console.log("| | the last release | now |\n| --- | ---: | ---: |");
  for (const [name, figure] of ROWS)
    console.log(`| ${name} | ${programs.map(({ rounds }) => rig.median(rounds.map(figure)).toFixed(2)).join(" | ")} |`);
});
