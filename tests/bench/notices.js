// `make bench ONLY=notices`: what the clients of channels lose in a deploy, with the default settings, with the
// notice, and with Phoenix alone. The argument is the start script of the release of rooms/.
// It rewrites its table in docs/internals/benchmarks.md, unless CASE=pattern chooses scenes.
// RUNS=3 ROUND_TRIP_MS=100
"use strict";
const { Run } = require("../e2e/harness");
const { measure, median, publish } = require("./call_rig");
const { deploy } = require("./notice_rig");
const { withPostgres } = require("./postgres");

const RUNS = Number(process.env.RUNS || (process.env.QUICK ? 1 : 3));
const FRONTS = { "by default": { hasNotice: false }, "with the notice": { hasNotice: true }, "Phoenix alone": null };

const GENERATED = { env: { OBAN: "before" } };
const SCENES = {
  "Oban and Presence before the endpoint": GENERATED,
  "the same with 5,000 clients": { ...GENERATED, idle: 4960 },
  "a remote console before the deploy": { hasConsole: true },
  "channels that save in 0.8 s": { env: { STORE: "channel", SAVE_MS: 800 } },
  "casts to a child after the endpoint": { env: { STORE: "child" } },
  "the same during a page of 3 s": { env: { STORE: "child" }, pageMs: 3000 },
  "casts to an application that stops earlier": { env: { STORE: "application" } },
  "a task inserts jobs into Oban, after the endpoint": { env: { STORE: "oban", OBAN: "after" } },
  "a save in `prep_stop/1`": { env: { STORE: "on_request", PREP_STOP: 1 } },
  "a save in a signal handler": { env: { STORE: "signal" } },
  "a save before `System.stop/0`": { env: { STORE: "on_request" }, stop: "System.stop" },
  "two endpoints that stop 8 s apart": { env: { LATER_MS: 8000, ADMIN: 1 } },
  "21,000 processes in LiveView's pool": { env: { LIVE_VIEWS: 21000 } },
  "`run`, three workers and a slow drainer": { runWorkers: 3, paced: 5 },
  "a later child, rooms that save in 0.3 s": { env: { LATER_MS: 0, SAVE_MS: 300 } },
  "a later child, rooms that save in 0.7 s": { env: { LATER_MS: 0, SAVE_MS: 700 } },
  "the same through another gateway": { env: { LATER_MS: 0, SAVE_MS: 700 }, hasSecondGateway: true },
  "a later child, rooms that save in 3 s": { env: { LATER_MS: 0, SAVE_MS: 3000 } },
  "`prep_stop/1`, rooms that save in 0.7 s": { env: { PREP_STOP: 1, SAVE_MS: 700 } },
  "SIGKILL at 5 s, a busy channel": { killMs: 5000, busyMs: 30000 },
  "SIGKILL at 5 s, channels that save, a page of 8 s": { killMs: 5000, pageMs: 8000, env: { STORE: "channel" } },
  "SIGKILL at 5 s, a later child that stops in 4.3 s": { killMs: 5000, env: { LATER_MS: 4300 } },
  "SIGKILL at 5 s, channels that save in 4.3 s": { killMs: 5000, env: { STORE: "channel", SAVE_MS: 4300 } },
  "clients repeat unanswered pushes": { repeats: true },
  "the same with a later child": { repeats: true, env: { LATER_MS: 0 } },
  "the same with `node_channel_timeout_ms: 0`": { repeats: true, drain: { node_channel_timeout_ms: 0 } },
  "the same in a crash": { repeats: true, env: { STORE: "ledger" }, stop: "SIGKILL" },
};

async function rowOf(what, database) {
  const scene = { ...SCENES[what], env: { ...SCENES[what].env, DATABASE: database } };
  const results = Object.keys(FRONTS).map(() => []);
  for (let n = 0; n < RUNS; n++)
    for (const [i, [name, front]] of Object.entries(FRONTS).entries()) {
      const run = await Run.start();
      const result = await deploy(run, front, scene).finally(() => run.stop());
      console.log(`${what}, ${name}: ${JSON.stringify(result)}`);
      if (result.twice && !scene.repeats) throw new Error(`${what}: pushes ran twice`);
      results[i].push(result);
    }
  const keys = ["lostWrites", "lostPushes", ...(scene.repeats ? ["twice"] : [])];
  const cellOf = (runs) => keys.map((key) => median(runs.map((result) => result[key]))).join("; ");
  return [what, ...results.map(cellOf)];
}

async function main(database) {
  const { CASE = "" } = process.env;
  const rows = [];
  for (const what of Object.keys(SCENES).filter((name) => name.match(CASE))) rows.push(await rowOf(what, database));
  const head = ["confirmed writes lost; pushes lost", ...Object.keys(FRONTS)];
  if (CASE) console.log([head, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n"));
  else publish(head, rows);
}

measure(() => withPostgres(main));
