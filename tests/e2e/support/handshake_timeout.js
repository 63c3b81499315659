// A short listen.handshake_timeout_ms drops honest clients too when the machine is busy. So a gateway runs with LONG,
// and has a short timeout only while a test waits for it. A client keeps the deadline of the step that it is in.
"use strict";
const fs = require("node:fs");

const LONG = "handshake_timeout_ms: 600000";

async function reloadWith(gateway, line) {
  const from = gateway.lines.length;
  fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace(/handshake_timeout_ms: \d+/, line));
  gateway.process.kill("SIGHUP");
  await gateway.waitLine(/configuration reloaded/, 10000, from);
}

// Runs act() while the gateway's timeout is ms, and returns its result.
async function withTimeout(gateway, ms, act) {
  await reloadWith(gateway, `handshake_timeout_ms: ${ms}`);
  try {
    return await act();
  } finally {
    await reloadWith(gateway, LONG);
  }
}

module.exports = { LONG, withTimeout };
