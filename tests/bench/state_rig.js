// What states.js, shutdowns.js and notices.js share: one deploy of the application Deployed, whose clients edit rooms.
// The program's argument is the release's start script.
//
// A front is null for Phoenix alone, or {binary}. In a scene, `replaces` is the node, the gateway, or both
// under `beamgate run`. USUAL has most of its other keys.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, eventually, freePort, httpGet, needsDefaults, sleep, within } = require("../e2e/harness");
const { descendants } = require("../e2e/support/run_rig");
const { slowLink } = require("../hosted/slow_link");
const { median, startRelease } = require("./call_rig");
const { disorderOf, haveRejoined, join, joinOn, noticeOf, runsOf } = require("./move_rig");
const { serves, sum, withCrowd, write } = require("./move_rig");

const ROUND_TRIP_MS = Number(process.env.ROUND_TRIP_MS || 100);
const WRITERS = 40;
const LIMITS = "limits: {max_connections_per_address: 1000000, connects_per_s_per_address: 1000000}";
const FUNCTIONS = `services:
  - {service: deployed, nodes: ["\${BEAMGATE_NODE}"], module: Deployed, function: own_configs}
sockets: [{path: /live, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
`;
const USUAL = {
  replaces: "node",
  workers: 0,
  everyMs: 1000, // between the pushes of a writer
  saveMs: 3,
  topics: Array.from({ length: 10 }, (_, i) => (i < 6 ? `room:${i}` : `global:${i}`)),
  env: {}, // for the nodes; tests/gen_api/lib/deployed.ex reads it
  idle: 0, // clients that join beside the writers
  changesPayload: false, // whether each join of a writer has another payload
  hasSecondGateway: false, // whether a separate gateway beside `run` has half of the writers
  hasFunctions: false, // whether `run` serves functions on the writers' socket
  killMs: 0, // after which the old server gets SIGKILL
  lastly: () => {}, // runs right before the stop
  // Runs once the writers have joined, and may resolve with a function for the end, whose result joins the losses.
  disturb: async () => {},
};

// ---- the servers, each of which has its `port` ----

const settingsOf = (front, { workers }) => `${needsDefaults(front.binary ?? BINARY) ? "defaults: 1.3" : ""}
workers: ${workers}
${LIMITS}
`;

// Returns a script that takes the place of the release's.
function underRun(run, front, scene) {
  const [script, settings] = ["server", "run.yml"].map((name) => path.join(run.dir, name));
  const application = `sh -c 'DEPLOYED_PORT=$PORT exec "${process.argv[2]}" start'`;
  const command = `exec "${front.binary ?? BINARY}" run --config "${settings}" -- ${application}`;
  fs.writeFileSync(settings, settingsOf(front, scene) + (scene.hasFunctions ? FUNCTIONS : ""));
  fs.writeFileSync(script, `#!/bin/sh\nexport PORT=$DEPLOYED_PORT\n${command}\n`, { mode: 0o755 });
  return script;
}

async function startNode(run, script, n, scene) {
  const port = await freePort();
  const env = { DEPLOYED_PORT: `${port}`, DEPLOYED_CHANNELS: "1", DEPLOYED_SAVE_MS: `${scene.saveMs}`, ...scene.env };
  const node = startRelease(run, script, `app${n}`, env);
  await serves(port);
  return Object.assign(node, { port });
}

function knows(gateway, n, { workers }) {
  const count = () => gateway.lines.filter((line) => new RegExp(`ready for pages.*app${n}@`).test(line)).length;
  return eventually(() => count() >= (workers || 1), `app${n} is ready`);
}

async function startGateway(run, name, front, scene) {
  const settings = `${settingsOf(front, scene)}
${noticeOf(front)}
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 500}
listen: {address: 127.0.0.1, port: @PORT@}
applications:
  - {nodes: [app0@127.0.0.1, app1@127.0.0.1], endpoint: Deployed.Endpoint, pages: true}
${scene.env.DEPLOYED_ADMIN ? "  - {nodes: [app0@127.0.0.1, app1@127.0.0.1], endpoint: Deployed.Admin}" : ""}
`;
  const gateway = await run.gateway(settings, { name, binary: front.binary });
  await knows(gateway, 0, scene);
  return gateway;
}

// Resolves with the servers that clients connect to, the one that will be stopped, and a function that starts the
// latter's successor. That resolves with the servers that clients connect to from then on.
async function startServers(run, front, scene) {
  const isUnderRun = front && scene.replaces === "both";
  const script = isUnderRun ? underRun(run, front, scene) : process.argv[2];
  const node = await startNode(run, script, 0, scene);
  const nextNode = () => startNode(run, script, 1, scene);
  if (!front || (isUnderRun && !scene.hasSecondGateway))
    return { entries: [node], node, old: node, startNext: async () => [await nextNode()] };
  const gateway = await startGateway(run, "beamgate0", front, scene);
  if (scene.replaces === "gateway") {
    const startNext = async () => [await startGateway(run, "beamgate1", front, scene)];
    return { entries: [gateway], node, old: gateway, startNext };
  }
  const entriesWith = (own) => (isUnderRun ? [own, gateway] : [gateway]);
  const startNext = () => Promise.all([nextNode(), knows(gateway, 1, scene)]).then(([next]) => entriesWith(next));
  return { entries: entriesWith(node), node, old: node, startNext };
}

// Resolves with the seconds until the server has ended. As in a container, SIGKILL hits all its processes.
async function stop(server, killMs) {
  const pids = [server.process.pid, ...descendants(server.process.pid)];
  const killAll = () => pids.filter((pid) => fs.existsSync(`/proc/${pid}`)).forEach(killIfAlive);
  const killer = killMs && setTimeout(killAll, killMs);
  const signalledAt = Date.now();
  server.stopping = true;
  await server.kill("SIGTERM");
  clearTimeout(killer);
  return (Date.now() - signalledAt) / 1000;
}

function killIfAlive(pid) {
  try {
    process.kill(pid, "SIGKILL");
  } catch {
    // It has ended with its parent.
  }
}

// ---- the clients ----

// Keeps the channel's `gapMs`: the longest time between two broadcasts, from its first error on.
function timeGap(channel) {
  let last, hasFailed = false;
  channel.gapMs = 0;
  channel.onError(() => (hasFailed = true));
  channel.on("tick", ({ at }) => {
    if (hasFailed) channel.gapMs = Math.max(channel.gapMs, at - last);
    last = at;
  });
}

// The request itself can be the push that finds a `:global` process gone.
function editsOf(channel) {
  return new Promise((resolve) => {
    const push = channel.push("edits", {}).receive("ok", ({ edits }) => resolve(edits));
    push.receive("timeout", () => resolve(editsOf(channel)));
  });
}

async function countLosses(run, channels, sent, scene) {
  const edits = await within(60000, Promise.all(channels.map(editsOf)), "each client has read its room");
  const robbed = channels.filter(({ confirmed }, i) => confirmed.some((id) => !edits[i].includes(id)));
  const journal = scene.env.DEPLOYED_JOURNAL && fs.readFileSync(path.join(run.dir, "journal"), "utf8").split("\n");
  const lostOf = ({ confirmed }, i) => confirmed.filter((id) => !(journal || edits[i]).includes(id)).length;
  const runs = runsOf(run, WRITERS);
  return {
    writes: sum(channels.map(lostOf)),
    rooms: new Set(robbed.map(({ topic }) => topic)).size,
    losers: sent.filter((count, i) => new Set(runs[i]).size < count).length,
    offline: channels.filter((_, i) => fs.readFileSync(path.join(run.dir, `w${i}`), "utf8") !== "online").length,
    disorder: sum(runs.map(disorderOf)),
    gapS: median(channels.map(({ gapMs }) => gapMs)) / 1000,
  };
}

// Several pages, so that behind a gateway one of them reaches the old node.
function askForSlowPages(port, ms) {
  const ask = (id) => fetch(`http://127.0.0.1:${port}/${id}/${ms}`, { method: "POST" }).then((page) => page.text());
  return Promise.all(["a", "b", "c", "d"].map(ask));
}

// Joins clients on the socket whose drainer ends three channels a second. `where` chooses their server.
const pacedClients = (count, where) => async (deployment) => {
  const joining = Array.from({ length: count }, () => join(deployment[where].port, "idle", {}, "/paced"));
  const channels = await Promise.all(joining);
  return () => channels.forEach(({ socket }) => socket.disconnect());
};

const longPush = (_, [{ socket }]) =>
  joinOn(socket, "notes").then((notes) => notes.push("note", { id: "", ms: 30000 }));

async function joinWriters(links, entry, askCrowd, scene) {
  const joining = [];
  for (let i = 0; i < WRITERS; i++) {
    await askCrowd({ port: entry.port, more: scene.idle / WRITERS });
    const payload = () => ({ user: `w${i}`, nonce: scene.changesPayload ? Math.random() : 0 });
    joining.push(join(links[i % links.length].port, scene.topics[i % scene.topics.length], payload));
  }
  return Promise.all(joining);
}

async function play(run, askCrowd, front, scene) {
  const { entries, node, old, startNext } = await startServers(run, front, scene);
  const [entry] = entries;
  let targets = entries;
  let isOver = false;
  const links = await Promise.all(entries.map((_, i) => slowLink(() => targets[i].port, ROUND_TRIP_MS)));
  const channels = await joinWriters(links, entry, askCrowd, scene);
  const silent = scene.isSilent && (await join(entry.port, "idle")).socket;
  channels.forEach(timeGap);
  const afterwards = await scene.disturb({ run, front, entry, node, link: links[0], channels, askCrowd });
  targets = await startNext();

  const written = channels.map((channel, i) => write(channel, `w${i}`, 10, () => isOver, scene.everyMs));
  await sleep(2000);
  if (silent) silent.conn.pause();
  const pages = scene.pageMs && askForSlowPages(entry.port, scene.pageMs);
  if (scene.opensRoom) await Promise.all([1, 2, 3, 4].map(() => httpGet(targets[0].port, `/${scene.topics[0]}`)));
  scene.lastly(front, channels);
  await sleep(200);
  const stopS = await stop(old, scene.killMs);
  await Promise.all([haveRejoined(channels), pages, front && askCrowd({})]);
  await sleep(2000);
  isOver = true;
  const sent = await Promise.all(written);
  const losses = { ...(await countLosses(run, channels, sent, scene)), ...(await afterwards?.()) };
  for (const { socket } of channels) socket.disconnect();
  if (silent) silent.conn.resume();
  if (silent) silent.disconnect();
  for (const link of links) link.close();
  return { ...losses, stopS };
}

// Resolves with what the scene's clients have lost, and with the seconds of the stop.
const deploy = (run, front, scene) => withCrowd((askCrowd) => play(run, askCrowd, front, { ...USUAL, ...scene }));

module.exports = { deploy, longPush, pacedClients };
