// Runs one case of `make bench ONLY=overload`, with nodes, a gateway and callers of its own.
"use strict";
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { Child, Run, freePort } = require("../e2e/harness");
const { startRelease } = require("./call_rig");

const RATE_OF_A_PROCESS = 1000; // calls a second, which one process of callers offers with ease
const FLAGS = "-start_epmd false -connect_all false +sbwt none +sbwtdcpu none +sbwtdio none";

// The release's start script is the program's argument. It starts with less CPU if it loads only the modules it uses.
async function startNode(run, name, env, ready) {
  const node = startRelease(run, process.argv[2], name, { RELEASE_MODE: "interactive", ...env });
  await node.waitLine(ready, 300000);
}

function startService(run, { nodes, env: more }) {
  const env = { ...more, POOLED_NODES: `${nodes}`, ERL_FLAGS: `${FLAGS} +S 1 +SDio 1` };
  const start = (_, i) => startNode(run, `pooled${i + 1}`, env, /the pool is ready/);
  return Promise.all(Array.from({ length: nodes }, start));
}

// ---- the gateways, which resolve with the port for the load's callers ----

async function startElixir(run, { nodes, byHttp }) {
  const ports = [await freePort(), await freePort()];
  const env = { POOLED_NODES: `${nodes}`, POOLED_GATEWAY: ports.join(" "), ERL_FLAGS: FLAGS };
  await startNode(run, "gateway", env, /the gateway listens/);
  return ports[byHttp ? 1 : 0];
}

async function startBeamgate(run, load, { isAutomatic, bound, binary }, secret) {
  const { nodes, inOrder = false, module = "Pooled" } = load;
  const names = Array.from({ length: nodes }, (_, i) => `pooled${i + 1}@127.0.0.1`);
  const settings = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
services: [{service: pooled, nodes: [${names}], module: ${module}, function: configs}]
sockets:
  - path: /socket
    auth: [{type: jwt, algorithm: HS256, secret: "${secret}"}]
    channels: [{topic: "api:*", event: api, in_order: ${inOrder}}]
http_api: {path: /api, socket: /socket}
${isAutomatic ? "requests: {auto_limit: true}" : ""}
${bound ? `functions: [{${bound}}]` : ""}
`;
  return (await run.gateway(settings, { binary })).port;
}

// Sends a message to each process, and resolves with their answers.
function exchange(children, messageOf) {
  const ask = (child, i) =>
    new Promise((resolve, reject) => {
      child.process.once("message", resolve).send(messageOf(i));
      child.exited.then(() => reject(new Error(`the callers have ended\n${child.log()}`)));
    });
  return Promise.all(children.map(ask));
}

async function callsOf(run, plan) {
  const highestRate = Math.max(...plan.phases.flatMap(({ rates }) => Object.values(rates)));
  const parts = Math.ceil(highestRate / RATE_OF_A_PROCESS);
  const args = [path.join(__dirname, "overload_callers.js")];
  // Linux may share the cores by session. In one of their own, callers do not starve when the gateway is busy.
  const options = { stdio: ["pipe", "pipe", "pipe", "ipc"], detached: true };
  const callers = Array.from({ length: parts }, () => run.add(new Child("callers", process.execPath, args, options)));
  await exchange(callers, (part) => ({ ...plan, part, parts }));
  const calls = await exchange(callers, () => "begin");
  return calls.flat().sort((a, b) => a.dueMs - b.dueMs);
}

// A gateway that waits for a core cannot keep the pool busy.
function coreUse({ process: { pid } }) {
  const [ran, waited] = fs.readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ");
  return `beamgate ran for ${(ran / 1e9).toFixed(0)} s, and waited ${(waited / 1e9).toFixed(0)} s for a core`;
}

// Resolves with the calls, as overload_callers.js describes them. For beamgate it adds its CPU and the end of its log.
async function runCase(load, front) {
  const run = await Run.start();
  try {
    const secret = crypto.randomBytes(32).toString("hex");
    await startService(run, load);
    const port = await (front.isElixir ? startElixir(run, load) : startBeamgate(run, load, front, secret));
    const calls = await callsOf(run, { ...load, port, secret });
    const gateway = run.children.find((child) => child.name === "beamgate");
    return gateway ? { calls, cpu: coreUse(gateway), log: gateway.lines.slice(-200) } : { calls };
  } finally {
    await run.stop();
  }
}

function countBy(items, keyOf) {
  const counts = {};
  for (const key of items.map(keyOf)) counts[key] = (counts[key] ?? 0) + 1;
  return counts;
}

module.exports = { countBy, runCase };
