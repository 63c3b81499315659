// The part of `make bench ONLY=gen_api` in which a service has up to 30 nodes, chosen by `:random`. Each size has its
// own beamgate, which knows only those nodes. BASELINE=program adds a comparison of the p99 with 10 nodes.
"use strict";
const { Child } = require("../e2e/harness");
const { ROUNDS, load, median, publish, startBeamgate, startElixir } = require("./call_rig");

const ROWS = [
  { what: "1 node", count: 1 },
  { what: "3 nodes", count: 3 },
  { what: "10 nodes", count: 10, mostGrowth: 1.4 },
  { what: "10 nodes, 20 functions", count: 10, letter: "?" },
  { what: "30 nodes", count: 30, mostGrowth: 1.7, leastRatio: 9 },
];
const FLAGS = "-noinput -start_epmd false -connect_all false +S 1 +SDio 1 +sbwt none +sbwtdcpu none +sbwtdio none";
const MAIN = "spawn(bench_service, main, [])"; // A node whose command line still runs counts as starting.

async function startNodes(run, service, names) {
  const ebin = await service.run(`{:ok, _} = :compile.file(~c"${__dirname}/bench_service.erl", outdir: ~c"${run.dir}")
    Application.app_dir(:elixir, "ebin")`);
  const args = [...FLAGS.split(" "), "-pa", run.dir, JSON.parse(ebin), "-eval", MAIN, "-name"];
  const nodes = names.map((name) => run.add(new Child(name, "erl", [...args, name], { env: run.env, cwd: run.dir })));
  await Promise.all(nodes.map((node) => node.waitLine(/ready/, 120000)));
  return nodes;
}

async function start(run, service, pair) {
  const names = Array.from({ length: 30 }, (_, i) => `spread_${i + 1}@127.0.0.1`);
  const nodes = await startNodes(run, service, names);
  const on = (count) => (text) =>
    text
      .replace("bench_service@127.0.0.1", names.slice(0, count).join(", "))
      .replace("function: configs", "function: spread_configs")
      .replace("args: [5]", `args: [${count}]`);
  const ours = {};
  for (const { count } of ROWS) ours[count] ??= await startBeamgate(run, pair, `with${count}`, on(count));
  const baseline = process.env.BASELINE && (await startBeamgate(run, pair, "baseline", on(10), process.env.BASELINE));
  return { nodes, ours, baseline, elixir: await startElixir(run, service, pair, "e3", names[0]) };
}

// Returns the load generator's report, and as `us` the CPU time for a call of the gateway and its nodes.
function call(cluster, server, { count, letter = "a" }, ...more) {
  const request_type = `echo_${count}_${letter}`;
  const payload = JSON.stringify({ service: "$SERVICE", request_type, request_id: "r$ID", args: { msg: "m$ID" } });
  const nodes = cluster.nodes.slice(0, count);
  const pids = nodes.flatMap((node, i) => ["--pid", `node${i}=${node.process.pid}`]);
  const args = ["--seconds", "1", "--warmup", "0.2", "--payload-template", payload, "--expect", '"result":"m$ID"'];
  const report = load(server, ...args, ...pids, ...more);
  const us = nodes.reduce((sum, _, i) => sum + report[`node${i}`].us_per_request, report.gateway.us_per_request);
  return { ...report, us };
}

function printBudget(what, ratio, budget, isMet) {
  console.log(`${what}: ${ratio.toFixed(2)} (budget ${budget}${isMet ? "" : ": MISSED"})`);
}

function publishCosts(cluster) {
  const round = (...more) =>
    ROWS.map((row) => [cluster.ours[row.count], cluster.elixir].map((s) => call(cluster, s, row, ...more).us));
  round("--warmup", "3"); // Nodes of another OTP first compile the gateway's code.
  const rounds = Array.from({ length: ROUNDS }, () => round());
  const costs = ROWS.map((_, i) => [0, 1].map((side) => Math.round(median(rounds.map((r) => r[i][side])))));
  const rows = ROWS.map(({ what, mostGrowth, leastRatio }, i) => {
    const [ours, theirs] = costs[i];
    const [growth, ratio] = [ours / costs[0][0], theirs / ours];
    if (mostGrowth) printBudget(`${what} ÷ one`, growth, `${mostGrowth} or less`, growth <= mostGrowth);
    if (leastRatio) printBudget(`Elixir ÷ beamgate, ${what}`, ratio, `${leastRatio} or more`, ratio >= leastRatio);
    return [what, `${ours} µs`, growth.toFixed(2), `${theirs} µs`, (ours / theirs).toFixed(2)];
  });
  publish(["CPU for a busy call", "beamgate and nodes", "÷ one node", "Elixir and nodes", "share"], rows);
}

function compareTimes(cluster) {
  const p99 = (s) => call(cluster, s, { count: 10 }, "--rate", "5000", "--random", "--connections", "256").p99_us;
  const rounds = Array.from({ length: ROUNDS }, () => [cluster.ours[10], cluster.baseline].map(p99));
  for (const [i, name] of ["beamgate", "BASELINE"].entries()) {
    const times = rounds.map((round) => Math.round(round[i]));
    const range = `${Math.min(...times)} to ${Math.max(...times)}`;
    console.log(`p99 of ${name}, 10 nodes, 5,000 random arrivals a second: ${median(times)} µs (${range})`);
  }
}

module.exports = { call, compareTimes, publishCosts, start, startNodes };
