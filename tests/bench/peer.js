// `make bench ONLY=peer PEER=program`: beamgate beside another WebSocket server, plain and with TLS.
// ROUNDS=5; CLIENTS=1000 hear a broadcast.
// A peer starts as `program PORT [CERTIFICATE KEY]` and prints `listening`. It answers `[JOIN_REF,REF,TOPIC,…]` with
// Phoenix's empty `ok` reply, and subscribes the client if there is a JOIN_REF. It publishes `[null,null,TOPIC,…]` to
// that topic.
"use strict";
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { promisify } = require("node:util");
const { Certs } = require("../e2e/certs");
const { frame } = require("../e2e/client");
const { Child, Run, freePort } = require("../e2e/harness");
const loads = require("./edge_loads");
const { settings } = require("./tls");

const LOADGEN = path.join(path.dirname(process.env.BEAMGATE), "bench", "loadgen");
const ROUNDS = Number(process.env.ROUNDS || 5);
const CLIENTS = Number(process.env.CLIENTS || 1000);
const TEXT = "The quick brown fox jumps over the lazy dog";

const row = (...cells) => console.log(`| ${cells.join(" | ")} |`);
const files = (target) => fs.readdirSync(`/proc/${target.pid}/fd`).length;

async function loadgen(target, ...args) {
  const where = ["--port", `${target.port}`, "--pid", `server=${target.pid}`, ...(target.tls ? ["--tls"] : [])];
  const window = ["--json", "--seconds", "0.8", "--warmup", "0.2", "--setup", "120"];
  return JSON.parse((await promisify(execFile)(LOADGEN, [...window, ...where, ...args])).stdout);
}

async function cpuOf(target, ...args) {
  return (await loadgen(target, ...args)).server.us_per_request;
}

// Each way has a gateway of its own, so that neither finds memory that the other has freed.
async function startBoth(run, svc, pair, way) {
  const [securePort, peerPort] = [await freePort(), await freePort()];
  const tls = way === "TLS" ? { rejectUnauthorized: false } : undefined;
  const text = settings(securePort, pair).replace("user_id_param: user_id", "$&\n    timeout_ms: 3600000");
  const gateway = await run.gateway(text, { name: `beamgate_${way}` });
  await gateway.waitLine(/is a member of PubSub/);
  const peer = run.add(new Child("peer", process.env.PEER, [`${peerPort}`, ...(tls ? [pair.crt, pair.key] : [])]));
  await peer.waitLine(/listening/);
  const ours = { port: tls ? securePort : gateway.port, pid: gateway.process.pid, tls };
  const theirs = { port: peerPort, pid: peer.process.pid, tls };
  ours.publish = () => svc.run(`TestPubSub.broadcast("news:${way}", "e", %{text: "${TEXT}"})`);
  const message = frame({ payload: JSON.stringify([null, null, `news:${way}`, "e", { text: TEXT }]) });
  theirs.publish = () => theirs.speaker.write(message);
  return { way, ours, theirs };
}

// The first clients warm the server up and stay, so that the memory of the others is new.
async function idle(target, way) {
  target.speaker = await loads.connect(target);
  const before = files(target);
  target.hearers = await loads.connectMany(target, CLIENTS, { topic: `news:${way}` });
  const descriptors = (files(target) - before) / CLIENTS;
  const clients = `${CLIENTS * (target.tls ? 2 : 10)}`;
  const result = await loadgen(target, "--mode", "idle", "--connections", clients, "--sources", "10");
  return { descriptors, kilobytes: result.bytes_per_connection / 1024 };
}

const COSTS = [
  ["a heartbeat, 64 busy clients", (t) => cpuOf(t, "--mode", "heartbeat")],
  ["a heartbeat, 5,000 a second", (t) => cpuOf(t, "--mode", "heartbeat", "--rate", "5000")],
  ["a broadcast, for each receiver", (t) => loads.broadcasts(t, t.hearers, t.publish, 20)],
  ["receiving 64 KB", (t) => loads.exchanges(t, t.hearers.slice(0, 4), loads.LARGE, CLIENTS / 4)],
  ["connect and close", (t) => loads.connects(t, t.tls ? CLIENTS * 0.4 : CLIENTS * 2)],
];

async function main(run) {
  const certs = new Certs(run);
  const [pair, svc] = [certs.leaf("bench", certs.authority()), await run.beam("svc")];
  await svc.run("TestPubSub.start()");
  const ways = [await startBoth(run, svc, pair, "plain"), await startBoth(run, svc, pair, "TLS")];
  for (const { way, ours, theirs } of ways)
    for (const target of [ours, theirs]) target.idle = await idle(target, way);
  console.log(`peer: beamgate beside ${process.env.PEER}, medians of ${ROUNDS} rounds in turns\n`);
  row("", "peer", "beamgate", "ratio", "peer, TLS", "beamgate, TLS", "ratio");
  row("---", ...Array(6).fill("---:"));
  const cells = ({ ours, theirs }, unit, digits = 1) => [
    ...[theirs, ours].map((value) => `${value.toFixed(value < 100 ? digits : 0)}${unit}`),
    (ours / theirs).toFixed(2),
  ];
  for (const [what, measure] of COSTS) {
    const results = [];
    for (const { ours, theirs } of ways)
      results.push(await loads.inTurns({ ours: () => measure(ours), theirs: () => measure(theirs) }, ROUNDS));
    row(what, ...results.flatMap((result) => cells(result, " µs")));
  }
  const ofIdle = (key) => ways.map(({ ours, theirs }) => ({ ours: ours.idle[key], theirs: theirs.idle[key] }));
  row("memory of an idle client", ...ofIdle("kilobytes").flatMap((result) => cells(result, " KB")));
  row("descriptors of a client", ...ofIdle("descriptors").flatMap((result) => cells(result, "", 0)));
  const calls = await loads.inTurns({ plain: () => cpuOf(ways[0].ours), tls: () => cpuOf(ways[1].ours) }, ROUNDS);
  console.log(`\nA call with TLS costs ${(calls.tls / calls.plain).toFixed(2)} plain ones.`);
  for (const target of ways.flatMap(({ ours, theirs }) => [ours, theirs]))
    for (const socket of [target.speaker, ...target.hearers]) socket.destroy();
}

Run.start()
  .then((run) => main(run).finally(() => run.stop()))
  .catch((e) => {
    console.error(e);
    process.exit(1);
  });
