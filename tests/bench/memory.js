// `make bench ONLY=memory`: the gateway's memory before, with and after a crowd of idle TLS clients, and its longest
// turn from their leaving on. CLIENTS=10000
"use strict";
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { sleep } = require("../e2e/harness");
const { certificate, loadCommand, measure, startBeamgate, startService } = require("./call_rig");
const { watchTurns } = require("./turns");

const CLIENTS = Number(process.env.CLIENTS || 10000);

// On a slow machine the first clients wait for minutes, and send no heartbeat.
const patient = (text) =>
  text.replace("listen:\n", "$&  handshake_timeout_ms: 120000\n").replace("/socket\n", "$&    timeout_ms: 3600000\n");

measure(async (run) => {
  const service = await startService(run);
  const gateway = await startBeamgate(run, certificate(run), "beamgate", patient);
  const megabytes = () => (gateway.rss() / 1024).toFixed(0);
  const atRest = megabytes();
  const idle = ["--mode", "idle", "--tls", "--connections", `${CLIENTS}`, "--sources", "10", "--seconds", "300"];
  const crowd = spawn(...loadCommand(gateway, idle), { stdio: ["ignore", "ignore", "inherit"] });
  const ended = once(crowd, "exit");
  try {
    while ((await gateway.metric("channel_joined")) < CLIENTS) {
      const warnings = gateway.lines.filter((line) => line.includes("level=warning"));
      if (crowd.exitCode !== null) throw new Error(["not all clients have joined", ...warnings].join("\n"));
      await sleep(500);
    }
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
