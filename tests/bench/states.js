// `make bench ONLY=states`, a part of ONLY=deploys: what a deploy costs an application that keeps state in processes,
// behind this program with and without drain.node_overlap, and with Phoenix alone. The argument is the release's start
// script. It rewrites its table in docs/internals/benchmarks.md, unless CASE=text chooses scenes.
// RUNS=5 ROUND_TRIP_MS=100
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { eventually, freePort, httpGet, newestDefaults, sleep, within } = require("../e2e/harness");
const { slowLink } = require("../hosted/slow_link");
const { measure, median, publish, startRelease } = require("./call_rig");
const { disorderOf, haveRejoined, inTurns, join, runsOf, serves, sum, withCrowd, write } = require("./move_rig");

const ROUND_TRIP_MS = Number(process.env.ROUND_TRIP_MS || 100);
const TOPICS = Array.from({ length: 10 }, (_, i) => (i < 6 ? `room:${i}` : `global:${i}`));
const WRITERS = 4 * TOPICS.length;
const LIMITS = "limits: {max_connections_per_address: 1000000, connects_per_s_per_address: 1000000}";

// `replaces` is the node, the gateway, or both under `beamgate run`. `idle` clients join beside the writers.
const SCENES = {
  "a node is replaced": {},
  "a silent client, and a save of 500 ms": { isSilent: true, saveMs: 500 },
  "a page of 3 s, two workers": { pageMs: 3000, workers: 2 },
  "a page opens one room on the next node": { opensRoom: true },
  "10,000 clients, with their settings": { idle: 10000, rate: 3500, drainerBatch: 100000 },
  "a separate gateway is replaced": { replaces: "gateway" },
  "the same with one worker": { replaces: "gateway", workers: 1 },
  "`run`, a silent client": { replaces: "both", isSilent: true, workers: 1 },
  "the same without a worker": { replaces: "both", isSilent: true },
  "the same with two workers": { replaces: "both", isSilent: true, workers: 2 },
};
const USUAL = { replaces: "node", saveMs: 3, idle: 0, rate: 1000, workers: 0 };
const FRONTS = [["beamgate", { overlap: false }], ["with overlap", { overlap: true }], ["Phoenix alone", null]];

// ---- the servers, each of which has its `port` ----

const settingsOf = (front, { workers }) => `defaults: ${newestDefaults()}
workers: ${workers}
drain: {node_overlap: ${front.overlap}}
${LIMITS}
`;

// Returns a script that takes the place of the release's.
function underRun(run, front, scene) {
  const [script, settings] = ["server", "run.yml"].map((name) => path.join(run.dir, name));
  const application = `sh -c 'DEPLOYED_PORT=$PORT exec "${process.argv[2]}" start'`;
  const command = `exec "${process.env.BEAMGATE}" run --config "${settings}" -- ${application}`;
  fs.writeFileSync(settings, settingsOf(front, scene));
  fs.writeFileSync(script, `#!/bin/sh\nexport PORT=$DEPLOYED_PORT\n${command}\n`, { mode: 0o755 });
  return script;
}

async function startNode(run, script, n, { saveMs, drainerBatch }) {
  const port = await freePort();
  const env = { DEPLOYED_PORT: `${port}`, DEPLOYED_CHANNELS: "1", DEPLOYED_SAVE_MS: `${saveMs}` };
  if (drainerBatch) env.DEPLOYED_DRAIN_RATE = `${drainerBatch}`;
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
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 500}
listen: {address: 127.0.0.1, port: @PORT@}
applications:
  - {nodes: [app0@127.0.0.1, app1@127.0.0.1], endpoint: Deployed.Endpoint, pages: true, rejoin_rate: ${scene.rate}}
`;
  const gateway = await run.gateway(settings, { name });
  await knows(gateway, 0, scene);
  return gateway;
}

// Resolves with the server that clients connect to, the one that will be stopped, and a function that starts the
// latter's successor. That resolves with the server that clients connect to from then on.
async function startServers(run, front, scene) {
  const script = front && scene.replaces === "both" ? underRun(run, front, scene) : process.argv[2];
  const node = await startNode(run, script, 0, scene);
  const nextNode = () => startNode(run, script, 1, scene);
  if (!front || scene.replaces === "both") return { entry: node, old: node, startNext: nextNode };
  const entry = await startGateway(run, "beamgate0", front, scene);
  if (scene.replaces === "gateway")
    return { entry, old: entry, startNext: () => startGateway(run, "beamgate1", front, scene) };
  return { entry, old: node, startNext: () => Promise.all([nextNode(), knows(entry, 1, scene)]).then(() => entry) };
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

async function countLosses(run, channels, sent) {
  const edits = await within(60000, Promise.all(channels.map(editsOf)), "each client has read its room");
  const robbed = channels.filter(({ confirmed }, i) => confirmed.some((id) => !edits[i].includes(id)));
  const runs = runsOf(run, WRITERS);
  return {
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

async function play(run, askCrowd, front, scene) {
  const { entry, old, startNext } = await startServers(run, front, scene);
  let target = entry, isOver = false;
  const link = await slowLink(() => target.port, ROUND_TRIP_MS);
  const joining = [];
  while (joining.length < WRITERS) {
    await askCrowd({ port: entry.port, more: scene.idle / WRITERS });
    joining.push(join(link.port, TOPICS[joining.length % TOPICS.length], { user: `w${joining.length}` }));
  }
  const channels = await Promise.all(joining);
  const silent = scene.isSilent && (await join(entry.port, "idle")).socket;
  channels.forEach(timeGap);
  target = await startNext();

  const written = channels.map((channel, i) => write(channel, `w${i}`, 10, () => isOver));
  await sleep(2000);
  if (silent) silent.conn.pause();
  const pages = scene.pageMs && askForSlowPages(entry.port, scene.pageMs);
  if (scene.opensRoom) await Promise.all([1, 2, 3, 4].map(() => httpGet(target.port, `/${TOPICS[0]}`)));
  await sleep(200);
  const signalledAt = Date.now();
  old.stopping = true;
  await old.kill("SIGTERM");
  const stopS = (Date.now() - signalledAt) / 1000;
  await Promise.all([haveRejoined(channels), pages, front && askCrowd({})]);
  await sleep(2000);
  isOver = true;
  const losses = await countLosses(run, channels, await Promise.all(written));
  for (const { socket } of channels) socket.disconnect();
  if (silent) silent.conn.resume();
  if (silent) silent.disconnect();
  link.close();
  return { ...losses, stopS };
}

// Phoenix alone has no gateway to replace, and its idle clients have no balancer to lead them to the next node.
const hasControl = (scene) => scene.replaces !== "gateway" && scene.idle === 0;

async function rowOf(what) {
  const scene = { ...USUAL, ...SCENES[what] };
  const fronts = FRONTS.filter(([, front]) => front || hasControl(scene));
  const results = await inTurns(what, fronts, (run, front) => withCrowd((ask) => play(run, ask, front, scene)));
  if (results[0].some(({ disorder }) => disorder)) throw new Error(`${what}: pushes ran twice or out of order`);
  const cell = (key, combine) => FRONTS.map((_, i) => (results[i] ? combine(results[i].map((r) => r[key])) : "–"));
  const seconds = (values) => median(values).toFixed(1);
  const counts = ["rooms", "losers", "offline"].map((key) => cell(key, sum));
  return [what, ...[...counts, cell("gapS", seconds), cell("stopS", seconds)].map((each) => each.join("; "))];
}

async function main() {
  const { CASE = "" } = process.env;
  const rows = [];
  for (const what of Object.keys(SCENES).filter((name) => name.includes(CASE))) rows.push(await rowOf(what));
  const losses = ["rooms that lose edits", "clients who lose a push", "users wrongly offline"];
  const head = ["scene", ...losses, "gap in broadcasts, s", "stop, s"];
  if (CASE) console.log([head, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n"));
  else publish(head, rows);
}

measure(main);
