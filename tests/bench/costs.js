// What processes cost, and how that compares with a control.
"use strict";
const fs = require("node:fs");
const os = require("node:os");
const { sleep } = require("../e2e/harness");
const { PAGES, ROUNDS, medianRound, publishCost } = require("./call_rig");

const LAST_RELEASE = require("../e2e/support/releases").RELEASE.version;
const IDLE_US = 10000;

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
const rounded = (number) => number.toFixed(number < 10 ? 2 : number < 100 ? 1 : 0);
const proc = (child, name) => `/proc/${child.process.pid}/${name}`;
const threadsUs = (child) => fs.readdirSync(proc(child, "task"))
  .map((thread) => parseInt(fs.readFileSync(proc(child, `task/${thread}/schedstat`), "utf8")) / 1000);
const cpuUs = (children) => sum(children.flatMap(threadsUs));
const peakKb = (child) => Number(/VmHWM:\s+(\d+)/.exec(fs.readFileSync(proc(child, "status"), "utf8"))[1]);

// A node compiles the gateway's code at the first calls, which is no cost of a call.
async function untilIdle(processes) {
  for (let before = 0; cpuUs(processes) - before > IDLE_US; await sleep(300)) before = cpuUs(processes);
}

// Resolves with a list of rounds, [ours, the control's].
async function inTurns(ours, control) {
  const rounds = [];
  for (let n = 0; n < ROUNDS; n++)
    rounds.push(n % 2 ? [await control(), await ours()].reverse() : [await ours(), await control()]);
  return rounds;
}

// Prints the round with the median ratio, and returns its figures. The ratio is that of the costs as they are shown.
function report(what, rounds, budget, unit) {
  const median = medianRound(rounds);
  const readsBetterInMs = unit === "µs" && Math.min(...median) >= 1000;
  const costs = median.map((cost) => rounded(readsBetterInMs ? cost / 1000 : cost));
  const [ours, theirs] = costs.map((cost) => `${cost} ${readsBetterInMs ? "ms" : unit}`);
  const ratios = rounds.map(([a, b]) => a / b), ratio = costs[0] / costs[1];
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  const verdict = budget ? `; budget ${budget}${ratio > budget ? ": MISSED" : ""}` : "";
  const load = os.loadavg()[0].toFixed(1);
  console.log(`  ${what}: ${ours} against ${theirs}, ${ratio.toFixed(2)} (${range}${verdict}; load ${load})`);
  return { ours, theirs, ratio };
}

// The same for a row of the manual, which PUBLISH=1 rewrites.
function reportCost(what, control, rounds, budget, unit) {
  const { ours, theirs, ratio } = report(what, rounds, budget, unit);
  if (process.env.PUBLISH) publishCost(what, ours, `${control}: ${theirs}`, ratio);
}

// CASE=pattern chooses rows by their names, and MAIN_ROWS=1 those of performance.md.
function isWanted(what) {
  const isMain = fs.readFileSync(PAGES[0], "utf8").includes(`| ${what} |`);
  return new RegExp(process.env.CASE ?? "").test(what) && (isMain || !process.env.MAIN_ROWS);
}

module.exports = { LAST_RELEASE, cpuUs, inTurns, isWanted, peakKb, proc, report, reportCost, sum, untilIdle };
