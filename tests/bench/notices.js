// `make bench ONLY=notices`, a part of ONLY=deploys: shutdowns in which a notice would lose confirmed writes, behind
// this program and with Phoenix alone. The argument is the release's start script. It rewrites its table in
// docs/internals/benchmarks.md, unless CASE=text chooses scenes, or BASELINE adds another program.
// RUNS=5 ROUND_TRIP_MS=100
"use strict";
const { measure, median, publish } = require("./call_rig");
const { inTurns, sum } = require("./move_rig");
const { deploy, longPush, pacedClients } = require("./state_rig");

const { BASELINE, CASE = "" } = process.env;
const FRONTS = [["beamgate", {}], ["Phoenix alone", null], ...(BASELINE ? [["baseline", { binary: BASELINE }]] : [])];
const USUAL = { topics: Array.from({ length: 10 }, (_, i) => `room:${i}`), everyMs: 250 };

const journal = (where, more = {}) => ({ env: { DEPLOYED_JOURNAL: where, ...more } });
const SCENES = {
  "the endpoint is last, so there is a notice": {},
  "casts to a child after the endpoint": journal("child"),
  "the same during a page of 3 s": { ...journal("child"), pageMs: 3000 },
  "casts to an application that stops earlier": journal("application"),
  "a save in `prep_stop/1`": journal("prep_stop", { DEPLOYED_PREP_STOP: "0" }),
  "a save in a signal handler": journal("signal"),
  "a later child, and rooms that save in 0.7 s": { env: { DEPLOYED_JOB_MS: "0" }, saveMs: 700 },
  "two endpoints that stop 8 s apart": { env: { DEPLOYED_JOB_MS: "8000", DEPLOYED_ADMIN: "1" } },
  "a busy channel, SIGKILL at 5 s": { killMs: 5000, lastly: longPush },
  "a job of 4.3 s, SIGKILL at 5 s": { killMs: 5000, env: { DEPLOYED_JOB_MS: "4300" } },
  "`run`, three workers and a slow drainer": { replaces: "both", workers: 3, disturb: pacedClients(5, "link") },
};

async function rowOf(what) {
  const results = await inTurns(what, FRONTS, (run, front) => deploy(run, front, { ...USUAL, ...SCENES[what] }));
  if (results[0].some(({ disorder }) => disorder)) throw new Error(`${what}: pushes ran twice or out of order`);
  const cell = (key, combine) => results.map((runs) => combine(runs.map((result) => result[key]))).join("; ");
  return [what, cell("writes", sum), cell("losers", sum), cell("stopS", (values) => median(values).toFixed(1))];
}

async function main() {
  const rows = [];
  for (const what of Object.keys(SCENES).filter((name) => name.includes(CASE))) rows.push(await rowOf(what));
  const head = ["deploy", "confirmed writes lost", "clients who lose a push", "stop, s"];
  if (CASE || BASELINE) console.log([head, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n"));
  else publish(head, rows);
}

measure(main);
