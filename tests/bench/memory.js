// `make bench ONLY=memory`: the gateway's memory before, with and after a crowd of idle TLS clients, and its longest
// turn from their leaving on. CLIENTS=10000
"use strict";
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { eventually, sleep } = require("../e2e/harness");
const { certificate, loadCommand, measure, startBeamgate, startService } = require("./call_rig");
const { watchTurns } = require("./turns");

const CLIENTS = Number(process.env.CLIENTS || 10000);

measure(async (run) => {
  const service = await startService(run);
  const gateway = await startBeamgate(run, certificate(run), "beamgate");
  const megabytes = () => (gateway.rss() / 1024).toFixed(0);
  const atRest = megabytes();
  const idle = ["--mode", "idle", "--tls", "--connections", `${CLIENTS}`, "--sources", "10", "--seconds", "300"];
  const crowd = spawn(...loadCommand(gateway, idle), { stdio: "ignore" });
  const ended = once(crowd, "exit");
  try {
    await eventually(async () => (await gateway.metric("channel_joined")) === CLIENTS, "all have joined", 120000);
    await sleep(2500); // The turns of the handshakes leave the gateway's window.
  } finally {
    crowd.kill();
  }
  const [crowded, longest] = [megabytes(), watchTurns(service)];
  await ended;
  await sleep(10000);
  console.log(`memory: ${atRest} MB at rest, ${crowded} MB with ${CLIENTS} TLS clients, ${megabytes()} MB 10 s later`);
  console.log(`The longest turn since they began to leave took ${(await longest()).toFixed(0)} ms.`);
});
