// `make bench ONLY=batch`: call_way batch beside erpc, on one node. It rewrites its table in docs/performance.md.
"use strict";
const rig = require("./call_rig");

const { ROUNDS, certificate, inTurns, load, measure, median, publish, startBeamgate, startService } = rig;

const cpu = (report) => report.gateway.us_per_request + report.node.us_per_request;
const roundTrip = (report) => report.p50_us;

// Each row has its budget last.
const LOADS = [
  ["CPU, 64 busy clients", [], cpu, 0.5],
  ["CPU, 5,000 calls a second", ["--rate", "5000"], cpu, 0.65],
  ["CPU, 500 calls a second", ["--rate", "500"], cpu, 0.9],
  ["CPU, 64 busy clients, a result of 50 maps", ["--payload-template", "list_users"], cpu, 0.9],
  ["round trip of a lone call", ["--connections", "1"], roundTrip, 1.05],
];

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
  const rows = LOADS.map(([what, args, figure, budget]) => {
    const rounds = inTurns(gateways, service, args);
    const [erpc, batch] = [0, 1].map((i) => Math.round(median(rounds.map((round) => figure(round[i])))));
    return [what, `${erpc} µs`, `${batch} µs`, (batch / erpc).toFixed(2), budget];
  });
  publish(["", "`erpc`", "`batch`", "ratio", "goal"], rows);
  const share = await runnerShare(service, gateways[1]);
  console.log(`With 64 busy clients the runner has ${(100 * share).toFixed(0)} % of the node's reductions.`);
});
