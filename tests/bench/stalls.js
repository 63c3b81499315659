// `make bench ONLY=stalls`: the pushes that are lost if a node stops during a stall that outlasts its wait. Which
// moment is the worst depends on whether the node waits for its channels, so each scene is played at several moments.
// The gateway runs without and with drain.node_overlap.
// The control is this program without that wait, or BASELINE. CASE=text chooses scenes.
"use strict";
const { eventually, sleep } = require("../e2e/harness");
const { MovesRig, enlisted, writersOf } = require("../e2e/support/moves_rig");
const { measure, publish } = require("./call_rig");

const WRITERS = 40;
const RATE = 5;
const QUERY_MS = 170; // Joins take turns at a database that is hardly faster than the pace.
const STALL_MS = 7500;
const TIMEOUT_MS = 10000; // phoenix.js's default
const LEAD_MS = 5500;
const STOPS_MS = [-5000, -3000, -1000, 0, 1000, 3000, 5000, 7000]; // from the beginning of the stall

const stallHandler = (writer) => writer.push({ gate: "lock" });

function stallJoin({ client }, cleanups) {
  const channel = client.socket.channel("room:2", { gate: "lock" });
  cleanups.push(() => channel.leave(1));
  channel.join();
}

// shutdownMs: how long other applications take to stop, before the endpoint's.
const SCENES = {
  "handlers stall": { stall: stallHandler, shutdownMs: 0 },
  "joins stall": { stall: stallJoin, shutdownMs: 0 },
  "handlers stall, shutdown of 4 s": { stall: stallHandler, shutdownMs: 4000 },
  "joins stall, shutdown of 4 s": { stall: stallJoin, shutdownMs: 4000 },
};

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

async function write(writer, phaseMs, isOver) {
  for (await sleep(phaseMs); !isOver(); await sleep(1000)) writer.push();
}

// Resolves with the number of pushes that have not run.
async function countLost(rig, writer) {
  await eventually(() => writer.channel.isJoined(), "it has joined again");
  writer.push();
  await eventually(() => writer.replies.includes(writer.sent), "its last push has a reply");
  const ran = rig.ran(writer);
  if (ran.some((n, i) => n <= ran[i - 1])) throw new Error(`pushes have run twice or out of order: ${ran}`);
  return writer.sent - ran.length;
}

async function play(rig, front, { stall, shutdownMs }, stopMs) {
  const cleanups = [];
  const scope = { after: (cleanup) => cleanups.push(cleanup) };
  let isOver = false;
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(scope, { application: `, rejoin_rate: ${RATE}`, more: "", ...front });
  const kind = { timeout: TIMEOUT_MS, payload: () => ({ queries: true }) };
  await old.run("Moves.set_query_ms(0)");
  const writers = writersOf(await rig.clients(scope, gateway, Array(WRITERS).fill(kind)));
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  await next.run(`Moves.set_query_ms(${QUERY_MS})`);
  await old.run(`Moves.Late.start(${shutdownMs}); Moves.shut(:lock, ${LEAD_MS + STALL_MS})`);

  const written = writers.map((writer, i) => write(writer, (i * 1000) / WRITERS, () => isOver));
  await Promise.all([
    sleep(LEAD_MS).then(() => writers.forEach((writer) => stall(writer, cleanups))),
    sleep(LEAD_MS + stopMs).then(() => old.kill("SIGTERM")),
  ]);
  await eventually(() => writers.every(({ node }) => node === next.node), "all have moved");
  isOver = true;
  await Promise.all(written);
  const lost = await Promise.all(writers.map((writer) => countLost(rig, writer)));
  for (const cleanup of cleanups.reverse()) await cleanup();
  return sum(lost);
}

async function cellOf(front, scene) {
  const rig = await MovesRig.start();
  const lost = [];
  try {
    for (const stopMs of STOPS_MS) lost.push(await play(rig, front, scene, stopMs));
  } finally {
    await rig.run.stop();
  }
  return `${lost.join(", ")}: **${sum(lost)}**`;
}

async function main() {
  const { BASELINE, CASE = "" } = process.env;
  const control = BASELINE ? { binary: BASELINE } : { more: "drain: {node_channel_timeout_ms: 0}\n" };
  const fronts = [{}, { overlap: true }, control];
  const rowOf = async ([name, scene]) => [name, ...(await Promise.all(fronts.map((front) => cellOf(front, scene))))];
  const scenes = Object.entries(SCENES).filter(([name]) => name.includes(CASE));
  const rows = await Promise.all(scenes.map(rowOf)); // They mostly wait.
  const head = ["scene", "lost pushes at each moment, and their sum", "with overlap", "without the wait for channels"];
  if (CASE || BASELINE) console.log(rows.map((cells) => `| ${cells.join(" | ")} |`).join("\n"));
  else publish(head, rows);
}

measure(main);
