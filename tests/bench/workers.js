// Compares the CPU time of a call with two workers and with one, and shows how evenly connections spread.
// run.sh starts the gateways: workers.js LOADGEN ROUNDS PAYLOAD NAME:PORT:SOCKET...
"use strict";
const { execFileSync, spawn } = require("node:child_process");
const fs = require("node:fs");

const [loadgen, rounds, payload, ...given] = process.argv.slice(2);
const ctl = (socket) => JSON.parse(execFileSync(process.env.BEAMGATE, ["ctl", "-s", socket, "--json", "workers"]));
const gateways = given.map((text) => {
  const [name, port, socket] = text.split(":");
  return { name, port, socket, pids: ctl(socket).map((worker) => worker.pid), costs: [] };
});
const cpuUs = (pids) =>
  pids.reduce((sum, pid) => sum + parseInt(fs.readFileSync(`/proc/${pid}/schedstat`, "utf8"), 10) / 1000, 0);
const median = (list) => [...list].sort((a, b) => a - b)[Math.floor(list.length / 2)];

function answered({ socket }) {
  const stats = JSON.parse(execFileSync(process.env.BEAMGATE, ["ctl", "-s", socket, "--json", "stats"]));
  return stats.beamgate.metrics.requests_ok_total;
}

// Returns the workers' CPU time for each answered call, in microseconds.
function measure(gateway) {
  const [calls, us] = [answered(gateway), cpuUs(gateway.pids)];
  const load = ["--connections", "256", "--seconds", "1.5", "--warmup", "0", "--payload-template", payload];
  execFileSync(loadgen, ["--port", gateway.port, "--service", "bench_service", ...load]);
  return (cpuUs(gateway.pids) - us) / (answered(gateway) - calls);
}

async function showSpread(gateway, clients) {
  const load = ["--mode", "idle", "--connections", `${clients}`, "--seconds", "60", "--warmup", "0"];
  const child = spawn(loadgen, ["--port", gateway.port, ...load], { stdio: "ignore" });
  let counts = [0];
  while (counts.reduce((a, b) => a + b) < clients) {
    if (child.exitCode !== null) throw new Error("the load generator has ended");
    await new Promise((resolve) => setTimeout(resolve, 200));
    counts = ctl(gateway.socket).map((worker) => worker.connections);
  }
  child.kill();
  const off = (100 * Math.max(...counts.map((n) => Math.abs(n - clients / counts.length))) * counts.length) / clients;
  console.log(`workers: connections spread as ${counts.join(" + ")}, ${off.toFixed(1)} % from even (budget 10)`);
}

for (let round = 0; round < rounds; round++)
  for (const gateway of round % 2 ? [...gateways].reverse() : gateways) gateway.costs.push(measure(gateway));
for (const [one, two] of [gateways.slice(0, 2), gateways.slice(2)]) {
  const ratio = median(two.costs.map((us, round) => us / one.costs[round]));
  const figures = `${median(two.costs).toFixed(1)} us with two, ${median(one.costs).toFixed(1)} us with one`;
  console.log(`workers: a call ${one.name.replaceAll("_", " ")}: ${figures}, ratio ${ratio.toFixed(2)} (budget 1.25)`);
}
showSpread(gateways[1], 5000);
