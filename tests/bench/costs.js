// What processes cost, and how that compares with a control.
"use strict";
const fs = require("node:fs");
const { sleep } = require("../e2e/harness");
const { ROUNDS, median } = require("./call_rig");

const IDLE_US = 10000;

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
const rounded = (number) => number.toFixed(number < 20 ? 1 : 0);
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

// Prints the medians of such rounds and of their ratios, and returns them.
function report(what, rounds, budget, unit) {
  const [ours, theirs] = [0, 1].map((i) => `${rounded(median(rounds.map((round) => round[i])))} ${unit}`);
  const ratios = rounds.map(([a, b]) => a / b), ratio = median(ratios);
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  const verdict = budget ? `; budget ${budget}${ratio > budget ? ": MISSED" : ""}` : "";
  console.log(`  ${what}: ${ours} against ${theirs}, ${ratio.toFixed(2)} (${range}${verdict})`);
  return { ours, theirs, ratio };
}

module.exports = { cpuUs, inTurns, peakKb, proc, report, sum, untilIdle };
