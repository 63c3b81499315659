// `make bench ONLY=states`, a part of ONLY=deploys: what a deploy costs an application that keeps state in processes,
// behind this program and with Phoenix alone. The argument is the release's start script.
// It rewrites its table in docs/internals/benchmarks.md, unless CASE=text chooses scenes.
// RUNS=5 ROUND_TRIP_MS=100
"use strict";
const { measure, median, publish } = require("./call_rig");
const { inTurns, sum } = require("./move_rig");
const { deploy } = require("./state_rig");

const SCENES = {
  "a node is replaced": {},
  "a silent client, and a save of 500 ms": { isSilent: true, saveMs: 500 },
  "a page of 3 s, two workers": { pageMs: 3000, workers: 2 },
  "a page opens one room on the next node": { opensRoom: true },
  "10,000 clients": { idle: 10000 },
  "a separate gateway is replaced": { replaces: "gateway" },
  "the same with one worker": { replaces: "gateway", workers: 1 },
  "`run`, a silent client": { replaces: "both", isSilent: true, workers: 1 },
  "the same without a worker": { replaces: "both", isSilent: true },
  "the same with two workers": { replaces: "both", isSilent: true, workers: 2 },
};
const FRONTS = [["beamgate", {}], ["Phoenix alone", null]];

// Phoenix alone has no gateway to replace, and its idle clients have no balancer to lead them to the next node.
const hasControl = (scene) => scene.replaces !== "gateway" && !scene.idle;

async function rowOf(what) {
  const scene = SCENES[what];
  const fronts = FRONTS.filter(([, front]) => front || hasControl(scene));
  const results = await inTurns(what, fronts, (run, front) => deploy(run, front, scene));
  if (results[0].some(({ disorder }) => disorder)) throw new Error(`${what}: pushes ran twice or out of order`);
  const cell = (key, combine) => FRONTS.map((_, i) => (results[i] ? combine(results[i].map((r) => r[key])) : "–"));
  const seconds = (values) => median(values).toFixed(1);
  const counts = ["rooms", "losers", "offline"].map((key) => cell(key, sum));
  return [what, ...[...counts, cell("gapS", seconds), cell("stopS", seconds)].map((each) => each.join("; "))];
}

async function main() {
  const { CASE = "" } = process.env;
  const rows = [];
  for (const what of Object.keys(SCENES).filter((name) => name.includes(CASE))) rows.push(await rowOf(what));
  const losses = ["rooms that lose edits", "clients who lose a push", "users wrongly offline"];
  const head = ["scene", ...losses, "gap in broadcasts, s", "stop, s"];
  if (CASE) console.log([head, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n"));
  else publish(head, rows);
}

measure(main);
