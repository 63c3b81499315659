// Records the ACME folder of a release: an account, a certificate from pebble, and a pause. record.js runs it.
// Usage: node record_acme.js FOLDER PROGRAM
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { freePort } = require("../e2e/harness");
const { startIsolatedRun, startPebble } = require("../e2e/support/pebble");
const { enterNamespaces } = require("../e2e/support/platform");
const { lacking } = require("../e2e/support/servers");
const { AUTHORITY_PORT, CERTIFIED, PAUSED, acmeConfig } = require("./acme_folder");

async function main() {
  const [folder, binary] = process.argv.slice(2).map((name) => path.resolve(name));
  const run = await startIsolatedRun();
  try {
    const httpPort = await freePort();
    const pebble = await startPebble(run, { relayPort: AUTHORITY_PORT, httpPort });
    const runUntil = async (hosts, pattern) => {
      const text = acmeConfig({ hosts, folder: `${run.dir}/acme`, httpPort, address: "::", caFile: pebble.caFile });
      const gateway = await run.gateway(text, { binary, wait: false });
      await gateway.waitLine(pattern);
      await gateway.stop();
    };
    await runUntil(CERTIFIED, /certificate obtained/);
    Object.assign(pebble, { down: true, retryAfterS: 86400 });
    await runUntil(PAUSED, /certificate not obtained/);
    fs.cpSync(`${run.dir}/acme`, folder, { recursive: true });
  } finally {
    await run.stop();
  }
}

const obstacle = lacking("pebble") || enterNamespaces();
if (obstacle) throw new Error(`the ACME folder cannot be recorded: it ${obstacle}`);
main();
