// `make bench ONLY=batch`: call_way batch beside erpc, on one node.
"use strict";
const { Conn } = require("../e2e/client");
const { sleep } = require("../e2e/harness");
const rig = require("./call_rig");

const { ROUNDS, certificate, inTurns, load, measure, median, publish, startBeamgate, startService } = rig;

const cpu = (report) => report.gateway.us_per_request + report.node.us_per_request;
const roundTrip = (report) => report.p50_us;

const SERVED = JSON.stringify({
  service: "bench_service",
  request_type: "served",
  request_id: "r$ID",
  args: { msg: "m$ID" },
});
const BY_SERVER = ["--payload-template", SERVED, "--expect", '"result":"m$ID"'];
const LONE = ["--connections", "1"];

// Each row has its budget last.
const LOADS = [
  ["CPU, 64 busy clients", [], cpu, 0.5],
  ["CPU, 64 busy clients, a result of 50 maps", ["--payload-template", "list_users"], cpu, 0.9],
  ["CPU, 64 busy clients, a function that calls a GenServer", BY_SERVER, cpu, ""],
  ["CPU, 5,000 calls a second", ["--rate", "5000"], cpu, 1.15],
  ["round trip of a lone call", LONE, roundTrip, 1.15],
];
const ON_BUSY_NODE = ["round trip beside 200 computing processes", LONE, roundTrip, 1.25];

function compare(gateways, service, [what, args, figure, budget]) {
  const rounds = inTurns(gateways, service, args);
  const [first, second] = [0, 1].map((i) => Math.round(median(rounds.map((round) => figure(round[i])))));
  if (budget && second / first > budget) console.log(`MISSED: ${what} has a budget of ${budget}`);
  return [what, `${first} µs`, `${second} µs`, (second / first).toFixed(2)];
}

// Opens a call that lasts, since a runner has nothing to wait for beside a lone one.
async function keepCallOpen(gateway) {
  const conn = await (await Conn.open(gateway)).join();
  conn.send(["1", "2", "api:lobby", "api", { service: "bench_service", request_type: "lasting", request_id: "r" }]);
  return conn;
}

const REDUCTIONS = `
  label = &(elem(Process.info(&1, :dictionary) || {nil, []}, 1)[:"$process_label"])
  runner = Enum.find(Process.list(), &match?({:beamgate, :call_runner, _}, label.(&1)))
  [elem(Process.info(runner, :reductions), 1), elem(:erlang.statistics(:exact_reductions), 0)]`;

async function runnerShare(service, gateway) {
  const read = async () => JSON.parse(await service.run(REDUCTIONS));
  const before = await read();
  load(gateway, "--seconds", "2", "--warmup", "0");
  const [runner, all] = (await read()).map((count, i) => count - before[i]);
  return runner / all;
}

measure(async (run) => {
  const [service, pair] = [await startService(run), certificate(run)];
  const start = (way) => startBeamgate(run, pair, way, (text) => text.replace("node:\n", `$&  call_way: ${way}\n`));
  const gateways = [await start("erpc"), await start("batch")];
  console.log(`batch: gateway and node together, medians of ${ROUNDS} rounds in turns\n`);
  const rows = LOADS.map((row) => compare(gateways, service, row));
  const share = await runnerShare(service, gateways[1]);
  console.log(`With 64 busy clients the runner has ${(100 * share).toFixed(0)} % of the node's reductions.`);
  const conns = await Promise.all(gateways.map(keepCallOpen));
  await service.run("for _ <- 1..200, do: spawn(:bench_service, :spin, [])");
  await sleep(2000); // The schedulers first share these out.
  rows.push(compare(gateways, service, ON_BUSY_NODE));
  for (const conn of conns) conn.terminate();
  await service.kill();
  publish(["", "`erpc`", "`batch`", "ratio"], rows);
});
