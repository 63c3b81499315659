// `make bench ONLY=overload`: a service that is offered more than it can do, a bad node, and the shares of equal nodes,
// behind beamgate and behind the Elixir gateway. The argument is the release's start script.
//   CASE=regexp        only the cases whose names match; if none does, the names are listed
//   AT_ONCE=2          cases that run side by side
//   BASELINE=program   a further beamgate, whose figures are only printed
// Each case's latest result is kept beside the load generator. Once the rushes by sockets have one, the chart of
// docs/performance.md is redrawn. Once all of beamgate's cases have one, their tables are printed.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, ROOT } = require("../e2e/harness");
const { median, publish } = require("./call_rig");
const { timeChart } = require("./chart");
const { countBy, runCase } = require("./overload_case");

const CAPACITY = 500; // calls a second, of one node
const [BEFORE_S, RUSH_S, AFTER_S] = [10, 60, 25];
const END_S = BEFORE_S + RUSH_S;
const [QUICK_MS, PROOF_S] = [1000, 5]; // Calls are quick again once all take less, for at least so long.
const [LAG_MS, MOST_LAGGING] = [500, 0.01]; // A run is void if more of its calls were sent later than that.
const RESULTS = path.join(path.dirname(BINARY), "bench", "overload");
const CHART = path.join(ROOT, "docs", "images", "overload.svg");

const BEAMGATE = { name: "beamgate" };
const AUTOMATIC = { name: "auto_limit", isAutomatic: true };
const BOUNDED = { name: "max_running", bound: "match: pooled/work, max_running: 20" };
const ELIXIR = { name: "Elixir", isElixir: true };
const BASELINE = { name: "BASELINE", binary: process.env.BASELINE };
const CHARTED = [AUTOMATIC, BOUNDED, ELIXIR];

// ---- figures ----

const answeredAtS = (call) => (call.dueMs + call.tookMs) / 1000;
const answeredIn = (calls, fromS, toS) =>
  calls.filter((call) => call.isUseful && answeredAtS(call) >= fromS && answeredAtS(call) < toS);
const usefulShare = (calls, fromS) => answeredIn(calls, fromS, END_S).length / (END_S - fromS) / CAPACITY;

// Returns null if the run ended first.
function secondsUntilQuick(calls) {
  const lastSlow = calls.findLast((call) => !call.isUseful || call.tookMs > QUICK_MS);
  const seconds = Math.max((lastSlow?.dueMs ?? 0) / 1000 - END_S, 0);
  return seconds > AFTER_S - PROOF_S ? null : seconds;
}

function rushFigures(calls) {
  const work = calls.filter((call) => call.type !== "sound");
  const times = answeredIn(work, END_S - 20, END_S).map((call) => call.tookMs / 1000);
  return {
    atEnd: usefulShare(work, END_S - 20),
    overall: usefulShare(work, BEFORE_S),
    medianS: median(times) ?? null,
    quickS: secondsUntilQuick(work),
    soundFailed: calls.filter((call) => call.type === "sound" && !call.isUseful).length,
  };
}

function badNodeFigures(calls) {
  if (!calls.find((call) => call.type === "spoil").isUseful) throw new Error("the node was not spoiled");
  const later = calls.filter((call) => call.dueMs >= (BEFORE_S + 10) * 1000);
  return { failed: later.filter((call) => !call.isUseful).length / later.length };
}

// For each function, the nodes' answers divided by the even share.
function shareFigures(calls, { nodes }) {
  const sharesOf = (type) => {
    const own = calls.filter((call) => call.type === type);
    const counts = countBy(own, (call) => call.node);
    return Array.from({ length: nodes }, (_, i) => ((counts[`pooled${i + 1}@127.0.0.1`] ?? 0) * nodes) / own.length);
  };
  const [slow, quick, changed] = ["work", "sound", "changed"].map(sharesOf);
  const range = (shares) => [Math.min(...shares), Math.max(...shares)];
  const worst = Math.max(...[...slow, ...quick, ...changed].map((share) => Math.abs(share - 1)));
  return { slow: range(slow), quick: range(quick), besideCanary: range(changed), canary: changed.at(-1), worst };
}

// ---- loads ----

function rush(times, byHttp = false) {
  const phase = (seconds, rate) => ({ seconds, rates: { work: rate, sound: 20 } });
  return {
    name: `${times} ×, ${byHttp ? "HTTP" : "sockets"}`,
    phases: [phase(BEFORE_S, CAPACITY / 5), phase(RUSH_S, times * CAPACITY), phase(AFTER_S, CAPACITY / 5)],
    ...{ nodes: 1, byHttp, figures: rushFigures },
  };
}

function badNode(spoil, byHttp) {
  const rates = { work: CAPACITY };
  return {
    name: `${spoil === "slow" ? "a slow node" : "a node that raises"}, ${byHttp ? "HTTP" : "sockets"}`,
    phases: [
      { seconds: BEFORE_S, rates },
      { seconds: RUSH_S, rates, spoil },
    ],
    ...{ nodes: 3, byHttp, figures: badNodeFigures },
  };
}

const RUSHES = [rush(2), rush(5)];
const BOUNDED_RUSHES = [...RUSHES, rush(5, true)];
const BAD_NODES = [badNode("slow", true), badNode("raises", false)];
const SHARES = {
  name: "the shares of 30 nodes",
  phases: ["work", "sound", "changed"].map((type) => ({ seconds: RUSH_S, rates: { [type]: 1000 } })),
  nodes: 30,
  figures: shareFigures,
};

// ---- cases and their budgets ----

const atLeast = (key, bound) => ({ key, text: `${bound} or more`, isMet: (value) => value >= bound });
const atMost = (key, bound) => ({ key, text: `${bound} or less`, isMet: (value) => value !== null && value <= bound });
const RUSH_BUDGETS = [atLeast("atEnd", 0.9), atMost("medianS", 1.5), atMost("quickS", 5), atMost("soundFailed", 0)];

const casesOf = (front, loads, budgets = []) =>
  loads.map((load) => ({ name: `${front.name}: ${load.name}`, front, load, budgets }));
const CASES = [
  ...casesOf(AUTOMATIC, RUSHES, RUSH_BUDGETS),
  ...casesOf(BEAMGATE, BAD_NODES, [atMost("failed", 0.02)]),
  ...casesOf(BEAMGATE, [SHARES], [atMost("worst", 0.1)]),
  ...casesOf(BOUNDED, BOUNDED_RUSHES, [...RUSH_BUDGETS, atLeast("overall", 0.9)]),
  ...casesOf(ELIXIR, [...RUSHES, ...BAD_NODES]),
];
const BASELINE_CASES = BASELINE.binary ? casesOf(BASELINE, [...RUSHES, ...BAD_NODES]) : [];

const fileOf = (front, load) => path.join(RESULTS, `${front.name} ${load.name}.json`.replace(/[^\w.]+/g, "-"));
const hasResult = (front, load) => fs.existsSync(fileOf(front, load));
const resultOf = (front, load) => JSON.parse(fs.readFileSync(fileOf(front, load), "utf8"));
const rounded = (_, value) => (typeof value === "number" ? Number(value.toFixed(3)) : value);

// Returns whether the load was offered as planned. Only then is the result kept.
async function measureCase({ name, front, load, budgets }) {
  fs.rmSync(fileOf(front, load), { force: true });
  const { calls, cpu, log } = await runCase(load, front);
  const figures = load.figures(calls, load);
  const lagging = calls.filter((call) => call.lagMs > LAG_MS || call.isUnsent).length / calls.length;
  const work = calls.filter((call) => call.type !== "sound");
  const seconds = load.phases.reduce((sum, phase) => sum + phase.seconds, 0);
  const useful = Array.from({ length: seconds }, (_, second) => answeredIn(work, second, second + 1).length);
  const failures = countBy(
    calls.filter((call) => !call.isUseful),
    (call) => `${call.type}: ${call.error ?? "no answer in time"}`,
  );
  const missed = budgets.filter(({ key, isMet }) => !isMet(figures[key]));
  const lines = [
    `${name}: ${JSON.stringify(figures, rounded)}`,
    `useful answers in each second: ${useful.join(" ")}`,
    `failures: ${JSON.stringify(failures)}`,
    `calls not sent in time: ${(100 * lagging).toFixed(1)} %${lagging > MOST_LAGGING ? ": VOID" : ""}`,
    ...(cpu ? [cpu] : []),
    ...missed.map(({ key, text }) => `${key}: budget ${text}: MISSED`),
  ];
  console.log(lines.join("\n  "));
  if (lagging > MOST_LAGGING) return false;
  fs.writeFileSync(fileOf(front, load), JSON.stringify({ ...figures, useful, failures, log }));
  return true;
}

// ---- the tables and the chart ----

const NOT_MEASURED = "not measured"; // The Elixir gateway can leave the callers too little of a small machine.

function publishRushes() {
  const time = ({ medianS }) => (medianS === null ? "–" : `${medianS.toFixed(1)} s`);
  const quick = ({ quickS }) => (quickS === null ? `over ${AFTER_S - PROOF_S} s` : `${quickS.toFixed(0)} s`);
  publish(
    ["the last 20 s of a rush", "`auto_limit`", "median", "quick after", "failed echoes", "Elixir", "quick after"],
    RUSHES.map((load) => {
      const ours = resultOf(AUTOMATIC, load);
      const theirs = hasResult(ELIXIR, load) && resultOf(ELIXIR, load);
      const elixirCells = theirs ? [theirs.atEnd.toFixed(2), quick(theirs)] : [NOT_MEASURED, "–"];
      return [load.name, ours.atEnd.toFixed(2), time(ours), quick(ours), ours.soundFailed, ...elixirCells];
    }),
  );
  publish(
    ["the whole rush, with `max_running: 20`", "beamgate", "median", "quick after", "failed echoes"],
    BOUNDED_RUSHES.map((load) => {
      const result = resultOf(BOUNDED, load);
      return [load.name, result.overall.toFixed(2), time(result), quick(result), result.soundFailed];
    }),
  );
}

function publishNodes() {
  const failed = (front, load) =>
    hasResult(front, load) ? `${(100 * resultOf(front, load).failed).toFixed(1)} %` : NOT_MEASURED;
  publish(
    ["failed calls beside", "beamgate", "Elixir"],
    BAD_NODES.map((load) => [load.name, failed(BEAMGATE, load), failed(ELIXIR, load)]),
  );
  const { slow, quick, besideCanary, canary } = resultOf(BEAMGATE, SHARES);
  const row = (what, shares) => [what, shares.map((share) => share.toFixed(2)).join(" to ")];
  publish(
    ["30 sound nodes", "a node's share ÷ the even one"],
    [
      row("calls of 20 ms", slow),
      row("an echo", quick),
      row("calls of 20 ms, of which one node has another FunConfig", besideCanary),
      row("that canary", [canary]),
    ],
  );
}

function drawChart() {
  const panels = RUSHES.map((load) => ({
    load: load.name,
    lines: CHARTED.map((front) => resultOf(front, load).useful),
  }));
  const names = ["auto_limit: true", "max_running: 20", "Elixir gateway"];
  fs.writeFileSync(CHART, timeChart({ names, panels, capacity: CAPACITY, rush: [BEFORE_S, END_S] }));
  console.log(`The chart is ${CHART}.`);
}

async function main() {
  const all = [...CASES, ...BASELINE_CASES];
  const waiting = all.filter(({ name }) => new RegExp(process.env.CASE ?? "").test(name));
  if (waiting.length === 0) console.log(all.map(({ name }) => name).join("\n"));
  fs.mkdirSync(RESULTS, { recursive: true });
  async function takeCases(cases) {
    for (let next = cases.shift(); next; next = cases.shift()) {
      const isValid = await measureCase(next).catch((error) => console.error(`${next.name}:`, error));
      if (!isValid) process.exitCode = 1;
    }
  }
  const light = waiting.filter(({ load }) => load !== SHARES);
  await Promise.all(Array.from({ length: Number(process.env.AT_ONCE || 2) }, () => takeCases(light)));
  await takeCases(waiting.filter(({ load }) => load === SHARES));
  if (RUSHES.every((load) => CHARTED.every((front) => hasResult(front, load)))) drawChart();
  const isNeeded = ({ front, load }) => front !== ELIXIR || RUSHES.some(({ name }) => name === load.name);
  const missing = CASES.filter((each) => isNeeded(each) && !hasResult(each.front, each.load));
  if (missing.length > 0) return console.log(`No tables yet: ${missing.length} cases have no result.`);
  publishRushes();
  return publishNodes();
}

main();
