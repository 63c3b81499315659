// A part of `make bench ONLY=overload`: the recommended bound before a service on Ecto and PostgreSQL. Each row runs
// with and without it, side by side. The argument is the start script of shop/.
//   CASE=regexp        only the rows whose names match, which are only printed
//   BASELINE=program   also that beamgate, with the sum of the bounds as its max_running
"use strict";
const { publish } = require("./call_rig");
const { countBy, runCase } = require("./overload_case");
const { withPostgres } = require("./postgres");

const POOL = 2;
const BOUND = 2 * POOL;
const CAPACITY = POOL / 0.12; // calls a second of `work` or `guarded`, on one node whose queries only sleep
const [CALM_S, LOAD_S, JUDGED_S] = [3, 30, 20];

const endOf = (call) => (call.dueMs + call.tookMs) / 1000 - CALM_S;
const isJudged = (call) => call.isUseful && endOf(call) >= LOAD_S - JUDGED_S && endOf(call) < LOAD_S;
const usefulRate = (calls) => calls.filter(isJudged).length / JUDGED_S;
const failedShare = (calls) => calls.filter((call) => !call.isUseful).length / calls.length;

const rush = (name, type, nodes, times, least) => ({
  ...{ name: `${name}: useful ÷ capacity`, type, nodes },
  phases: [{ seconds: LOAD_S, rates: { [type]: Math.round(times * nodes * CAPACITY) } }],
  figure: (calls) => usefulRate(calls) / nodes / CAPACITY / (calls.findLast(isJudged)?.speed ?? 1),
  isMet: (bounded) => bounded >= least,
});

const CROWD = { seconds: 5, rates: {}, burst: { type: "quick", count: 60 } };
const LINE = { seconds: 5, rates: { quick: 20 }, burst: { type: "quick", count: 40, user: 0 } };
const ROWS = [
  rush("2 ×, two nodes", "work", 2, 2, 0.95),
  rush("5 ×, two nodes", "work", 2, 5, 0.95),
  rush("5 ×, the permission callback queries", "guarded", 1, 5, 0.9),
  {
    ...{ name: "bursts: failed share", type: "quick", nodes: 1 },
    phases: [CROWD, CROWD, CROWD, LINE, LINE, LINE],
    figure: failedShare,
    isMet: (bounded) => bounded === 0,
  },
  {
    ...{ name: "beside one user's jobs: failed share", type: "quick", nodes: 1 },
    phases: [{ seconds: 20, rates: { quick: 10 }, burst: { type: "job", count: 24, user: 0 } }],
    figure: failedShare,
    isMet: (bounded) => bounded <= 0.01,
  },
  {
    ...{ name: "by hash, one of three nodes hangs: useful a second", type: "keyed", nodes: 3, inOrder: false },
    phases: [{ seconds: LOAD_S, rates: { keyed: 40 }, spoil: "hangs" }],
    figure: usefulRate,
    isMet: (bounded, unbounded) => bounded >= 0.95 * unbounded,
  },
];

async function measure(row, database) {
  const phases = [{ seconds: CALM_S, rates: { [row.type]: 5 } }, ...row.phases];
  const load = { inOrder: true, ...row, phases, module: "Shop", env: { SHOP_DATABASE: database } };
  const fronts = [{ name: "bound", bound: `match: "pooled/*", max_running_per_node: ${BOUND}` }, { name: "no bound" }];
  const sum = `match: "pooled/*", max_running: ${BOUND * row.nodes}`;
  if (process.env.BASELINE) fronts.push({ name: "BASELINE", binary: process.env.BASELINE, bound: sum });
  async function figureOf(front) {
    const { calls, cpu } = await runCase(load, front);
    const judged = calls.filter((call) => call.type === row.type);
    const ends = countBy(judged, (call) => (call.isUseful ? "useful" : (call.error ?? "no answer in time")));
    console.log(`${row.name}, ${front.name}: ${row.figure(judged).toFixed(3)}\n  ${JSON.stringify(ends)}\n  ${cpu}`);
    return row.figure(judged);
  }
  const figures = fronts.map(figureOf);
  await Promise.allSettled(figures); // Each case ends its processes, also if another fails.
  const [bounded, unbounded] = await Promise.all(figures);
  if (!row.isMet(bounded, unbounded)) console.log(`${row.name}: budget MISSED`);
  return [row.name, bounded.toFixed(2), unbounded.toFixed(2)];
}

withPostgres(async (database) => {
  const lines = [];
  for (const row of ROWS.filter(({ name }) => new RegExp(process.env.CASE ?? "").test(name)))
    lines.push(await measure(row, database));
  if (lines.length === ROWS.length) publish(["Ecto on PostgreSQL", "with the bound", "without"], lines);
});
