// `make bench ONLY=moves`, a part of ONLY=deploys: what phoenix.js clients lose when their node is replaced, crashes or
// restarts, behind this program and with Phoenix alone behind nginx.
// The argument is the release's start script.
// It rewrites its table in docs/internals/benchmarks.md, unless CASE=text chooses scenes or BASELINE=program adds a
// front.
// CLIENTS=3000 RUNS=5
"use strict";
const { eventually, freePort, sleep, within } = require("../e2e/harness");
const { server, startNginx } = require("../e2e/support/servers");
const { slowLink } = require("../hosted/slow_link");
const { measure, median, publish, startRelease } = require("./call_rig");
const { disorderOf, haveRejoined, inTurns, join, noticeOf, runsOf } = require("./move_rig");
const { serves, sum, withCrowd, write } = require("./move_rig");
const { overwrites } = require("./overwrites");

const CLIENTS = Number(process.env.CLIENTS || 3000);

// `clients` includes the writers, who push once a second. `rate` is the pace at which the node's clients leave.
const SCENES = {
  "a deploy, 3,000 clients": { clients: CLIENTS },
  "a deploy, 120 clients paced over 20 s": { clients: 120, rate: 6 },
  "a deploy, 100 ms round trip": { roundTripMs: 100 },
  "the same, handlers of 1.5 s": { roundTripMs: 100, handlerMs: 1500 },
  "a crash, 120 clients": { clients: 120, rate: 6, signal: "SIGKILL" },
  "the only node restarts": { restarts: true },
  "a deploy without channel clients": { clients: 0, writers: 0 },
};
const USUAL = { clients: 40, writers: 40, handlerMs: 0, signal: "SIGTERM" };

// ---- the fronts, which resolve with their port and a function that waits until they know a node ----

const beamgate = ({ binary }) => async (run, _nodePorts, rate) => {
  const pace = rate ? `, rejoin_rate: ${rate}` : "";
  const settings = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
limits: {max_connections_per_address: 1000000, connects_per_s_per_address: 1000000}
applications: [{nodes: [app0@127.0.0.1, app1@127.0.0.1], endpoint: Deployed.Endpoint${pace}}]
${noticeOf({ binary })}
`;
  const gateway = await run.gateway(settings, { binary });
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

// ---- the clients ----

// Returns the list to which the numbers of the channel's broadcasts are added.
function hear(channel) {
  const ticks = [];
  channel.on("tick", ({ n }) => ticks.push(n));
  return ticks;
}

const missedOf = (ticks) => (ticks.length ? ticks.at(-1) - ticks[0] + 1 - new Set(ticks).size : 0);

// Plays a scene. Resolves with the writers who have lost a push, the pushes and broadcasts that came twice or out of
// order, the median of missed broadcasts, and the seconds that the node's stop has taken.
async function play(run, askCrowd, startFront, scene) {
  const { clients, writers, rate, roundTripMs, handlerMs, signal, restarts } = scene;
  const nodePorts = [await freePort(), await freePort()];
  async function startNode(n) {
    const env = { DEPLOYED_PORT: `${nodePorts[n]}`, DEPLOYED_CHANNELS: "1", ...(n === 1 && { DEPLOYED_TICKS: "1" }) };
    if (rate && startFront === nginx) env.DEPLOYED_DRAIN_RATE = `${rate}`;
    const node = startRelease(run, process.argv[2], `app${n}`, env);
    await serves(nodePorts[n]);
    return node;
  }
  const old = await startNode(0);
  const front = await startFront(run, nodePorts, rate);
  await front.knows(0);
  const link = roundTripMs && (await slowLink(() => front.port, roundTripMs));
  const joining = [];
  while (joining.length < writers) {
    await askCrowd({ port: front.port, more: clients / writers - 1 });
    joining.push(join((link || front).port, "notes"));
  }
  const channels = await Promise.all(joining), ticks = channels.map(hear);
  if (!restarts) {
    await Promise.all([startNode(1), front.knows(1)]);
    await eventually(() => ticks.every((own) => own.length), "all hear the broadcasts");
  }

  let isOver = false;
  const written = channels.map((channel, i) => write(channel, `w${i}`, handlerMs, () => isOver));
  await sleep(2000);
  const signalledAt = Date.now();
  await old.kill(signal);
  const stopS = (Date.now() - signalledAt) / 1000;
  if (restarts) await startNode(0);
  await haveRejoined(channels);
  if (startFront !== nginx) await askCrowd({}); // A gateway must also bring back all idle clients.
  await sleep(1000);
  isOver = true;
  const sent = await Promise.all(written);
  // A push whose reply has timed out may still wait in its channel's mailbox, in front of this one.
  const flush = (channel) => new Promise((end) => channel.push("note", { id: "end", ms: 0 }, 60000).receive("ok", end));
  await within(60000, Promise.all(channels.map(flush)), "the channels have no work left");
  for (const channel of channels) channel.socket.disconnect();
  if (link) link.close();

  const runs = runsOf(run, writers);
  const losers = sent.filter((count, i) => new Set(runs[i]).size < count).length;
  return { losers, disorder: sum([...runs, ...ticks].map(disorderOf)), missed: median(ticks.map(missedOf)), stopS };
}

async function rowOf(what, fronts) {
  const scene = { ...USUAL, ...SCENES[what] };
  const results = await inTurns(what, fronts, (run, front) =>
    withCrowd((askCrowd) => play(run, askCrowd, front ? beamgate(front) : nginx, scene)),
  );
  const disorder = sum(results[0].map((result) => result.disorder));
  if (disorder) throw new Error(`${what}: ${disorder} pushes or broadcasts came twice or out of order`);
  const cells = (applies, cell) => results.map((runs) => (applies ? cell(runs) : "–"));
  const middle = (runs, key) => median(runs.map((result) => result[key]));
  return [
    what,
    ...cells(scene.writers, (runs) => runs.map((result) => result.losers).join(", ")),
    cells(scene.writers && !scene.restarts, (runs) => middle(runs, "missed")).join("; "),
    cells(scene.signal === "SIGTERM", (runs) => `${middle(runs, "stopS").toFixed(1)}`).join("; "),
  ];
}

async function main() {
  if (!server("nginx")) return console.log("moves: not measured; it needs nginx");
  const { BASELINE, BEAMGATE, CASE = "" } = process.env;
  const fronts = Object.entries({
    beamgate: { binary: BEAMGATE },
    "Phoenix alone": null,
    ...(BASELINE && { baseline: { binary: BASELINE } }),
  });
  const rows = [];
  for (const what of Object.keys(SCENES).filter((name) => name.includes(CASE))) rows.push(await rowOf(what, fronts));
  const overwritten = "HTTP users of 30 whose confirmed write a `none` call overwrites";
  const programs = fronts.map(([name, front]) => [name, front?.binary ?? null]);
  if (overwritten.includes(CASE)) await inTurns(overwritten, programs, overwrites);
  const losers = fronts.map(([name], i) => (i ? name : `writers who lose a push: ${name}`));
  const head = ["scene", ...losers, "missed broadcasts", "stop, s"];
  if (CASE || BASELINE) console.log([head, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n"));
  else publish(head, rows);
}

measure(main);
