// `make bench ONLY=gen_api`: beamgate beside the Elixir gateway of PhoenixGenApi, which runs as a production release
// without busy waiting. Both take turns with the same load generator and the same service node. The argument is the
// release's start script. It rewrites its tables in docs/performance.md, and that page's chart. ROUNDS=5
// CASE=pattern chooses among the loads of calls, and then only prints their rounds.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { ROOT } = require("../e2e/harness");
const rig = require("./call_rig");
const { chart } = require("./chart");
const manyNodes = require("./many_nodes");

const { ROUNDS, certificate, inTurns, load, measure, median, publish, publishCost } = rig;
const { startBeamgate, startElixir, startService } = rig;
const IDLE_CLIENTS = Number(process.env.CLIENTS || 3000);
const CHART = path.join(ROOT, "docs", "images", "call-cost.svg");

const LOADS = [
  ["64 busy clients", []],
  ["64 busy clients, TLS", ["--tls"]],
  ["5,000 calls a second", ["--rate", "5000"]],
  ["500 calls a second", ["--rate", "500"]],
  ["500 calls a second, TLS", ["--rate", "500", "--tls"]],
];
const MAPS = ["64 busy clients, a result of 50 maps", ["--payload-template", "list_users"]];

const together = ({ gateway, node }) => gateway.us_per_request + node.us_per_request;

// A busy call is cheap because many share a turn and a write. So its cost moves with the calls that a second holds,
// and with what else runs on the machine.
function printRounds(what, rounds) {
  console.log(`  ${what}: gateway + node in µs, calls a second, other processes in % of a core`);
  const side = (report) => `${report.gateway.us_per_request.toFixed(1)} + ${report.node.us_per_request.toFixed(1)}, ` +
    `${Math.round(report.per_second)}, ${Math.round(report.others_percent)}`;
  for (const [ours, theirs] of rounds)
    console.log(`    ${(together(ours) / together(theirs)).toFixed(3)}: ${side(ours)} against ${side(theirs)}`);
}

// Returns the CPU time for a call of each server's gateway and node, in whole microseconds. Sums and ratios are made
// of these, so that the table and the chart agree.
function callCosts(servers, service, [what, args]) {
  const rounds = inTurns(servers, service, args), round = rig.medianRound(rounds, together);
  printRounds(what, rounds);
  const of = (i, part) => Math.round(round[i][part].us_per_request);
  return ["beamgate", "Elixir gateway"].map((name, i) => ({ name, gateway: of(i, "gateway"), node: of(i, "node") }));
}

const atRandom = (rate) => ["--rate", `${rate}`, "--random", "--connections", "256"];

// Bisects between rates that differ a hundredfold, to a fourteenth. A rate passes if most of three rounds do.
function highestRate(server, service) {
  const passes = (rate) => {
    const once = () => inTurns([server], service, atRandom(rate), 1)[0][0].p99_us < 10000;
    const first = once();
    return first === once() ? first : once();
  };
  let [low, high] = [1000, 100000];
  while (high / low > 1.08) {
    const rate = Math.round(Math.sqrt(low * high));
    [low, high] = passes(rate) ? [rate, high] : [low, rate];
  }
  return low > 1000 ? Number(low.toPrecision(2)).toLocaleString("en-US") : "1,000 or less";
}

function publishTimes(servers, service) {
  const rows = [1000, 5000].map((rate) => {
    const rounds = inTurns(servers, service, atRandom(rate));
    const ms = (i, key) => (median(rounds.map((round) => round[i][key])) / 1000).toFixed(2);
    const cells = servers.map((_, i) => `${ms(i, "p50_us")}; ${ms(i, "p99_us")} ms`);
    return [`p50; p99 at ${rate.toLocaleString("en-US")} calls a second`, ...cells];
  });
  // The Elixir gateway's p99 lies near the bound over a wide range of rates, where a bisection finds only noise.
  rows.push(["the most calls a second with a p99 below 10 ms", highestRate(servers[0], service), "–"]);
  publish(["random arrivals", "beamgate", "Elixir"], rows);
}

async function main(run) {
  const [service, pair] = [await startService(run), certificate(run)];
  const start = async (n) => [await startBeamgate(run, pair, `b${n}`), await startElixir(run, service, pair, `e${n}`)];
  // Idle clients with TLS get fresh servers, which have no freed memory to use again.
  const [servers, fresh] = [await start(1), await start(2)];
  const idle = (s, ...args) =>
    load(s, "--mode", "idle", "--connections", `${IDLE_CLIENTS}`, "--sources", "10", "--seconds", "1", ...args);
  const [plain, secure] = [servers.map((s) => idle(s)), fresh.map((s) => idle(s, "--tls"))];
  await Promise.all([fresh[0].stop(), fresh[1].kill()]);

  const publishBoth = (what, costs, unit) => {
    const [ours, theirs] = costs.map((value) => value.toFixed(value < 10 && unit !== "µs" ? 1 : 0));
    publishCost(what, `${ours} ${unit}`, `Elixir gateway: ${theirs} ${unit}`, ours / theirs);
  };
  console.log(`gen_api: beamgate and the Elixir gateway as a release, medians of ${ROUNDS} rounds\n`);
  const chosen = [...LOADS, MAPS].filter(([what]) => new RegExp(process.env.CASE ?? "").test(what));
  const groups = chosen.map((each) => ({ load: each[0], bars: callCosts(servers, service, each) }));
  if (process.env.CASE) return;
  for (const { load: what, bars } of groups)
    publishBoth(`CPU for a call, ${what}`, bars.map((bar) => bar.gateway + bar.node), "µs");
  fs.writeFileSync(CHART, chart(groups.slice(0, LOADS.length)));
  for (const [what, results, key, divisor, unit] of [
    ["the gateway's memory at rest", plain, "rss_before_kb", 1024, "MB"],
    ["the gateway's memory for an idle client", plain, "bytes_per_connection", 1024, "KB"],
    ["the gateway's memory for an idle client with TLS", secure, "bytes_per_connection", 1024, "KB"],
    ["the gateway's CPU to connect and join", plain, "us_per_join", 1, "µs"],
    ["the gateway's CPU to connect and join with TLS", secure, "us_per_join", 1, "µs"],
  ])
    publishBoth(what, results.map((result) => result[key] / divisor), unit);
  const [ours, theirs] = groups[0].bars.map((bar) => bar.gateway + bar.node);
  console.log(`A busy call: ${(theirs / ours).toFixed(1)} (budget 8 or more${theirs < 8 * ours ? ": MISSED" : ""})\n`);
  if (process.env.MAIN_ROWS) return;
  publishTimes(servers, service);
  await Promise.all([servers[0].stop(), servers[1].kill()]);
  const cluster = await manyNodes.start(run, service, pair);
  manyNodes.publishCosts(cluster);
  if (cluster.baseline) manyNodes.compareTimes(cluster);
  console.log(`The chart is ${CHART}.`);
}

measure(main);
