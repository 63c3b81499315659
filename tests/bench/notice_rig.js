// One deploy of the application in rooms/, for notices.js. The program's argument is the release's start script.
//
// A front is null for Phoenix alone, or {hasNotice}. USUAL has the keys of a scene.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, eventually, freePort, httpGet, sleep, within } = require("../e2e/harness");
const { descendants } = require("../e2e/support/run_rig");
const { slowLink } = require("../hosted/slow_link");
const { startRelease } = require("./call_rig");
const { haveRejoined, join, joinOn, withCrowd, write } = require("./notice_clients");

const ROUND_TRIP_MS = Number(process.env.ROUND_TRIP_MS || 100);
const WRITERS = 40;
const ROOMS = 10;
const LIMITS = "limits: {max_connections_per_address: 1000000, connects_per_s_per_address: 1000000}";
const USUAL = {
  env: {}, // for the nodes, without the prefix ROOMS_
  drain: {}, // a gateway's options of that section
  runWorkers: 0, // if there are any, `beamgate run` takes the place of a separate gateway
  hasSecondGateway: false, // whether clients reconnect through another gateway
  idle: 0, // clients that join beside the writers
  paced: 0, // clients of the socket whose drainer ends three channels a second
  repeats: false, // whether writers repeat their unanswered edits
  hasConsole: false, // whether the old node has started iex, as a remote console does
  busyMs: 0, // for which one channel works at the stop
  pageMs: 0, // for which a page runs at the stop
  stop: "SIGTERM", // another signal, or "System.stop"
  killMs: 0, // after which the old node gets SIGKILL
};

// ---- the servers, each of which has its `port` ----

// Returns a script that takes the place of the release's.
function underRun(run, scene) {
  const [script, settings] = ["server", "run.yml"].map((name) => path.join(run.dir, name));
  const command = `exec "${BINARY}" run --config "${settings}" -- "${process.argv[2]}" start`;
  fs.writeFileSync(settings, `workers: ${scene.runWorkers}\n${LIMITS}\n`);
  fs.writeFileSync(script, `#!/bin/sh\n${command}\n`, { mode: 0o755 });
  return script;
}

async function startNode(run, script, n, scene) {
  const port = await freePort();
  const env = Object.fromEntries(Object.entries(scene.env).map(([name, value]) => [`ROOMS_${name}`, `${value}`]));
  const node = startRelease(run, script, `app${n}`, { PORT: `${port}`, ...env });
  await node.waitLine(/has started/);
  await eventually(async () => (await httpGet(port, "/")).status === 200, `port ${port} serves`);
  return Object.assign(node, { port });
}

function startGateway(run, name, { hasNotice }, scene) {
  const nodes = "nodes: [app0@127.0.0.1, app1@127.0.0.1]";
  const settings = `${LIMITS}
drain: ${JSON.stringify({ ...scene.drain, node_notice: hasNotice })}
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 500}
listen: {address: 127.0.0.1, port: @PORT@}
applications:
  - {${nodes}, endpoint: Rooms.Endpoint, pages: ${scene.pageMs > 0}}
${scene.env.ADMIN ? `  - {${nodes}, endpoint: Rooms.Admin}` : ""}
`;
  return run.gateway(settings, { name });
}

// Resolves with the old node, the server that clients connect to, and a function that starts the next node. That
// resolves with the server that clients connect to from then on.
async function startServers(run, front, scene) {
  const script = front && scene.runWorkers ? underRun(run, scene) : process.argv[2];
  const old = await startNode(run, script, 0, scene);
  const startNext = () => startNode(run, script, 1, scene);
  if (!front || scene.runWorkers) return { old, entry: old, startNext };
  const names = scene.hasSecondGateway ? ["beamgate0", "beamgate1"] : ["beamgate0"];
  const gateways = await Promise.all(names.map((name) => startGateway(run, name, front, scene)));
  const isReady = (n) => new RegExp(`(?=.*Rooms.Endpoint).*ready for clients.*app${n}@`);
  const know = (n) => Promise.all(gateways.map((gateway) => gateway.waitLine(isReady(n), 60000, 0)));
  await know(0);
  return { old, entry: gateways[0], startNext: () => Promise.all([startNext(), know(1)]).then(() => gateways.at(-1)) };
}

function killIfAlive(pid) {
  try {
    process.kill(pid, "SIGKILL");
  } catch {
    // It has ended with its parent.
  }
}

// Resolves when the node has ended. As in a container, SIGKILL hits all its processes.
async function stop(node, scene) {
  const pids = [node.process.pid, ...descendants(node.process.pid)];
  const killer = scene.killMs && setTimeout(() => pids.forEach(killIfAlive), scene.killMs);
  node.stopping = true;
  if (scene.stop === "System.stop") await Promise.allSettled([httpGet(node.port, "/stop"), node.exited]);
  else await node.kill(scene.stop);
  clearTimeout(killer);
}

// ---- the clients ----

async function joinWriters(link, entry, askCrowd, scene) {
  const joining = [];
  for (let i = 0; i < WRITERS; i++) {
    await askCrowd({ port: entry.port, more: scene.idle / WRITERS });
    joining.push(join(() => link.port, `room:${i % ROOMS}`, { user: `w${i}` }));
  }
  return Promise.all(joining);
}

// Several pages, so that behind a gateway one of them reaches the old node. SIGKILL may cut them off.
const askForSlowPages = (port, ms) =>
  Promise.allSettled([1, 2, 3, 4].map(() => fetch(`http://127.0.0.1:${port}/slow/${ms}`).then((page) => page.text())));

// The answer comes after the replies to all of the channel's edits.
const editsOf = (channel) =>
  new Promise((resolve) => channel.push("edits", {}, 60000).receive("ok", ({ edits }) => resolve(edits)));

async function countLosses(run, channels, sent, confirmed) {
  const readAll = () => within(60000, Promise.all(channels.map(editsOf)), "each client has read its edits");
  await readAll();
  await sleep(500); // A task may still be inserting its job.
  const stored = new Set((await readAll()).flat());
  const ran = fs.readFileSync(path.join(run.dir, "ledger"), "utf8").trimEnd().split("\n");
  const ranOnce = new Set(ran);
  if (confirmed.size === 0) throw new Error("no edit was confirmed");
  return {
    sent: sent.length,
    lostWrites: [...confirmed].filter((id) => !stored.has(id)).length,
    lostPushes: sent.filter((id) => !ranOnce.has(id)).length,
    twice: ran.length - ranOnce.size,
  };
}

async function play(run, askCrowd, front, scene) {
  const { old, entry, startNext } = await startServers(run, front, scene);
  let target = entry;
  const link = await slowLink(() => target.port, ROUND_TRIP_MS);
  const channels = await joinWriters(link, entry, askCrowd, scene);
  const joinPaced = () => join(() => link.port, "idle", {}, "/paced");
  const paced = await Promise.all(Array.from({ length: scene.paced }, joinPaced));
  const busy = scene.busyMs && (await joinOn(channels[0].socket, "idle"));
  if (scene.hasConsole) await httpGet(old.port, "/console");
  target = await startNext();
  await askCrowd({ port: target.port });

  let isOver = false;
  const writing = { isOver: () => isOver, repeats: scene.repeats, confirmed: new Set() };
  const written = channels.map((channel, i) => write(channel, `w${i}`, writing));
  await sleep(1000);
  const pages = scene.pageMs && askForSlowPages(entry.port, scene.pageMs);
  if (busy) busy.push("work", { ms: scene.busyMs });
  await sleep(200);
  await stop(old, scene);
  await Promise.all([haveRejoined(channels), pages, askCrowd({})]);
  await sleep(500);
  isOver = true;
  const losses = await countLosses(run, channels, (await Promise.all(written)).flat(), writing.confirmed);
  for (const { socket } of [...channels, ...paced]) socket.disconnect();
  link.close();
  return losses;
}

// Resolves with the numbers of pushes that were sent, confirmed but not stored, never run, and run twice.
const deploy = (run, front, scene) => withCrowd((askCrowd) => play(run, askCrowd, front, { ...USUAL, ...scene }));

module.exports = { deploy };
