// `make bench ONLY=moves`, a part of ONLY=deploys: what phoenix.js clients lose when their node is replaced or
// restarts, behind this program, behind 0.9.0, and with Phoenix alone behind nginx. The argument is the release's start
// script. It rewrites its table in docs/performance.md, unless CASE=text chooses rows.
// CLIENTS=3000 RUNS=3 RELEASED=program
"use strict";
const { once } = require("node:events");
const fs = require("node:fs");
const path = require("node:path");
const { Worker, isMainThread, parentPort } = require("node:worker_threads");
const { Socket } = require("phoenix");
const WebSocket = require("ws");
const { Run, eventually, freePort, httpGet, sleep } = require("../e2e/harness");
const { server, startNginx } = require("../e2e/support/servers");
const { buildRelease, measure, publish, startRelease } = require("./call_rig");
const { overwrites } = require("./overwrites");

const CLIENTS = Number(process.env.CLIENTS || 3000);
const RUNS = Number(process.env.RUNS || (process.env.QUICK ? 1 : 3));
const PACED_S = 20;
const DEPLOY = { clients: CLIENTS, writers: 40, everyMs: 1000 };
const RESTART = { clients: 4, writers: 4, everyMs: 500, restarts: true };

// ---- the fronts, which resolve with their port and a function that waits until they know a node ----

const beamgate = (binary) => async (run, _nodePorts, rate) => {
  const pace = rate ? `, rejoin_rate: ${rate}` : "";
  const settings = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
limits: {max_connections_per_address: 1000000, connects_per_s_per_address: 1000000}
applications: [{nodes: [app0@127.0.0.1, app1@127.0.0.1], endpoint: Deployed.Endpoint${pace}}]
`;
  const gateway = await run.gateway(settings, { binary, defaults: "newest" });
  return { port: gateway.port, knows: (n) => gateway.waitLine(new RegExp(`ready for clients.*app${n}@`), 60000, 0) };
};

async function nginx(run, nodePorts) {
  const port = await freePort();
  const upstreams = nodePorts.map((each) => `server 127.0.0.1:${each} max_fails=0;`).join(" ");
  startNginx(
    run,
    `worker_rlimit_nofile ${4 * CLIENTS}; events { worker_connections ${4 * CLIENTS}; }
http { upstream app { ${upstreams} }
  server { listen 127.0.0.1:${port} backlog=4096; proxy_http_version 1.1;
    proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;
    location / { proxy_pass http://app; } } }`,
  );
  return { port, knows: () => serves(port) };
}

const serves = (port) => eventually(async () => (await httpGet(port, "/")).status === 200, `port ${port} serves`);

// ---- the clients ----

// Resolves with a joined channel, whose `joins` counts how often it has joined.
function join(port) {
  const socket = new Socket(`ws://127.0.0.1:${port}/live`, { transport: WebSocket });
  const channel = Object.assign(socket.channel("notes"), { joins: 0 });
  socket.connect();
  return new Promise((resolve) =>
    channel.join().receive("ok", () => {
      channel.joins++;
      resolve(channel);
    }),
  );
}

const haveRejoined = (channels) => eventually(() => channels.every((c) => c.joins > 1), "all have rejoined", 120000);

// The idle clients have a thread of their own, so that they do not delay what the writers hear.
function serveAsCrowd() {
  const channels = [];
  parentPort.on("message", async ({ port, more }) => {
    if (port) channels.push(...(await Promise.all(Array.from({ length: more }, () => join(port)))));
    else await haveRejoined(channels);
    parentPort.postMessage("done");
  });
}

// Resolves with the ids of its pushes, once each has had its reply or its timeout.
async function write(channel, name, everyMs, isOver) {
  const pushes = [];
  for (await sleep(Math.random() * everyMs); !isOver(); await sleep(everyMs)) {
    const id = `${name}-${pushes.length}`;
    const push = channel.push("note", { id });
    pushes.push(new Promise((end) => ["ok", "error", "timeout"].forEach((how) => push.receive(how, () => end(id)))));
  }
  return Promise.all(pushes).finally(() => channel.socket.disconnect());
}

// Resolves with the number of each writer's pushes that have not run.
async function losses(run, crowd, startFront, { clients, writers, everyMs, rate, restarts }) {
  const nodePorts = [await freePort(), await freePort()];
  async function startNode(n) {
    const env = { DEPLOYED_PORT: `${nodePorts[n]}` };
    if (rate && startFront === nginx) env.DEPLOYED_DRAIN_RATE = `${rate}`;
    const node = startRelease(run, process.argv[2], `app${n}`, env);
    await serves(nodePorts[n]);
    return node;
  }
  function askCrowd(message) {
    crowd.postMessage(message);
    return once(crowd, "message");
  }
  const old = await startNode(0);
  const { port, knows } = await startFront(run, nodePorts, rate);
  await knows(0);
  const channels = [];
  while (channels.length < writers) {
    await askCrowd({ port, more: clients / writers - 1 });
    channels.push(await join(port));
  }
  if (!restarts) await Promise.all([startNode(1), knows(1)]);
  let isOver = false;
  const written = channels.map((channel, i) => write(channel, `w${i}`, everyMs, () => isOver));
  await sleep(2 * everyMs);
  await old.kill("SIGTERM");
  if (restarts) await startNode(0);
  await haveRejoined(channels);
  if (startFront !== nginx) await askCrowd({}); // A gateway must also bring back all idle clients.
  isOver = true;
  const sent = await Promise.all(written);
  const noted = new Set(fs.readFileSync(path.join(run.dir, "ledger"), "utf8").split("\n"));
  return sent.map((ids) => ids.filter((id) => !noted.has(`began ${id}`)).length);
}

const ofChannels = (scene) => async (run, binary) => {
  const crowd = new Worker(__filename);
  const lost = await losses(run, crowd, binary ? beamgate(binary) : nginx, scene).finally(() => crowd.terminate());
  return scene.restarts ? lost.reduce((a, b) => a + b) : lost.filter(Boolean).length;
};

// Each takes a run and the gateway's program, which is null for Phoenix alone, and resolves with its figure.
const CASES = {
  "writers of 40 who lose a message in a deploy": ofChannels(DEPLOY),
  "the same, paced over 20 s": ofChannels({ ...DEPLOY, rate: Math.ceil(CLIENTS / PACED_S) }),
  "pushes lost while the only node restarts": ofChannels(RESTART),
  "HTTP users of 30 whose confirmed write is overwritten": overwrites,
};

async function figure(what, name, binary) {
  const run = await Run.start({ defaults: null });
  const result = await CASES[what](run, binary).finally(() => run.stop());
  console.log(`moves: ${what}, ${name}: ${result}`);
  return result;
}

async function main() {
  const released = process.env.RELEASED || buildRelease("0.9.0");
  if (!server("nginx") || !released) return console.log("moves: not measured; it needs nginx and git's history");
  const fronts = Object.entries({ beamgate: process.env.BEAMGATE, "0.9.0": released, "Phoenix alone": null });
  const rows = [];
  for (const what of Object.keys(CASES).filter((name) => name.includes(process.env.CASE ?? ""))) {
    const cells = fronts.map(() => []);
    for (let n = 0; n < RUNS; n++)
      for (const [i, front] of fronts.entries()) cells[i].push(await figure(what, ...front));
    rows.push([what, ...cells.map((figures) => figures.join(", "))]);
  }
  console.log("moves: the rows' budgets are Phoenix alone plus 2, 0.9.0, 0 and 0\n");
  return process.env.CASE || publish(["in each run", ...fronts.map(([name]) => name)], rows);
}

if (isMainThread) measure(main);
else serveAsCrowd();
