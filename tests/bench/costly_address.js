// `make bench ONLY=costly_address`: what one address can do to others, and what its share costs honest clients.
// The control is the last release, or BASELINE. CASE=pattern chooses rows.
"use strict";
const { once } = require("node:events");
const net = require("node:net");
const { Worker, isMainThread, parentPort, workerData } = require("node:worker_threads");
const zlib = require("node:zlib");
const { Certs } = require("../e2e/certs");
const { Conn, frame } = require("../e2e/client");
const { BINARY, sleep } = require("../e2e/harness");
const costly = require("../e2e/support/costly");
const rig = require("./call_rig");

const COSTLY = "127.0.0.2";
const WATCH_MS = 3000;
const isWanted = (name) => new RegExp(process.env.CASE ?? "").test(name);

// ---- the bystander, on a thread of its own ----

async function timed(work) {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

// Tells its worst wait in ms, or null if it has lost its socket. A newcomer connects anew for each call.
async function standBy({ port, isNewcomer }) {
  const open = async () => (await Conn.open({ port })).join();
  const call = async (conn) => {
    const { push } = await conn.call("echo", { msg: "mine" }, { service: "bench_service" }, 60000);
    if (push.result !== "mine") throw new Error(`a wrong answer: ${JSON.stringify(push)}`);
  };
  const visit = async () => {
    const conn = await open();
    await call(conn);
    conn.terminate();
  };
  const own = await open();
  await call(own);
  parentPort.postMessage("ready");
  const [forMs] = await once(parentPort, "message");
  let worst = 0;
  try {
    for (const end = performance.now() + forMs; performance.now() < end; await sleep(isNewcomer ? 100 : 10))
      worst = Math.max(worst, await timed(isNewcomer ? visit : () => call(own)));
  } catch {
    worst = null;
  }
  parentPort.postMessage(worst);
  own.terminate();
}

// Resolves with a function that lets the bystander call for so long, and resolves with its result.
async function startBystander(port, isNewcomer = false) {
  const thread = new Worker(__filename, { workerData: { port, isNewcomer } });
  await once(thread, "message");
  return async (forMs) => {
    thread.postMessage(forMs);
    const [worst] = await once(thread, "message");
    await thread.terminate();
    return worst === null ? "disconnected" : `${Math.round(worst).toLocaleString("en")} ms`;
  };
}

// ---- floods ----

const heartbeat = (payload) => `[null,"1","phoenix","heartbeat",${payload}]`;
const floats = () => frame({ payload: heartbeat(`{"a":[${Array(13000).fill("1.2345678901234567e-300")}]}`) });

function toonTable() {
  const table = `t[900]{${"k".repeat(1000)}}:${"\n      1".repeat(900)}`;
  const message = frame({ payload: `[5]:\n  - null\n  - beat\n  - phoenix\n  - heartbeat\n  - ${table}` });
  return Buffer.concat(Array(7).fill(message));
}

function compressed() {
  const deflated = zlib.deflateRawSync(heartbeat(`{}${" ".repeat(9e6)}`), { finishFlush: zlib.constants.Z_SYNC_FLUSH });
  return frame({ rsv: 4, payload: deflated.subarray(0, -4) });
}

const DEFLATE = "Sec-WebSocket-Extensions: permessage-deflate\r\n";

// A row has the function that opens one connection, their number, and whether they have TLS.
const FLOODS = {
  "ordinary hellos": [costly.hello("ordinary"), 300, true],
  "hellos with P-384": [costly.hello("p384"), 300, true],
  "hellos with ffdhe8192": [costly.hello("finiteField"), 100, true],
  "hellos of 64 KB": [costly.hello("large"), 300, true],
  "2,400 key updates each": [costly.keyUpdates, 300, true],
  "a repeated header of HTTP/2": [costly.repeatedHeader, 300, true],
  "1,000 pipelined requests each": [costly.pipelinedRequests, 300, false],
  "1,000 pings each, with TLS": [costly.pings, 300, true],
  "a compressed message of 9 MB": [costly.webSocket(compressed, { path: "/compressed", headers: DEFLATE }), 60, false],
  "300 KB of floats": [costly.webSocket(floats), 30, false],
  "TOON tables with a long field name": [costly.webSocket(toonTable, { path: "/toon" }), 300, false],
};

const SOCKETS = `sockets:
  - {path: /toon, serializer: toon, channels: [{topic: "api:*"}]}
  - {path: /compressed, compress: true, channels: [{topic: "api:*"}]}
`;

// The gateway has one worker and the default limits. Only the time for a handshake is longer, for preparing a flood.
async function withGateway({ run, pair }, binary, work) {
  const edit = (text) => text
    .replace(/^limits:\n( .*\n)+/m, "workers: 1\n")
    .replace("listen:\n", "$&  http2: true\n  handshake_timeout_ms: 120000\n")
    .replace("sockets:\n", SOCKETS);
  const gateway = await rig.startBeamgate(run, pair, `costly${run.children.length}x`, edit, binary);
  gateway.mayCrash = true; // The control's parent kills its worker.
  try {
    return await work(gateway);
  } finally {
    await gateway.stop();
  }
}

// The worker is paused while the input arrives, so that it finds all of it at one moment.
function waitBesideFlood(bench, binary, [open, count, isSecure]) {
  return withGateway(bench, binary, async (gateway) => {
    const target = isSecure ? { port: gateway.securePort, ca: bench.ca } : gateway;
    const flood = await costly.openMany(open, target, COSTLY, count, () => sleep(110));
    const watch = await startBystander(gateway.port);
    const [, worker] = gateway.pids();
    process.kill(worker, "SIGSTOP");
    await Promise.race([Promise.all(flood.map(({ fire }) => fire())), sleep(1000)]);
    process.kill(worker, "SIGCONT");
    const worst = await watch(WATCH_MS);
    costly.resetAll(flood);
    return worst;
  });
}

function waitBesideRefusedConnects(bench, binary) {
  const [perMs, leadMs, forMs] = [8, 5000, 4000];
  return withGateway(bench, binary, async ({ port }) => {
    const watch = await startBystander(port, true);
    const worst = sleep(leadMs).then(() => watch(forMs));
    const began = performance.now();
    const pending = new Set();
    let made = 0;
    for (; performance.now() < began + leadMs + forMs; await sleep(1)) {
      for (const due = Math.min((performance.now() - began) * perMs, made + 200); made < due; made++) {
        const socket = net.connect({ host: "127.0.0.1", port, localAddress: COSTLY }, () => socket.resetAndDestroy());
        pending.add(socket.on("error", () => {}).on("close", () => pending.delete(socket)));
      }
    }
    for (const socket of pending) socket.destroy();
    console.log(`  ${Math.round((made * 1000) / (leadMs + forMs))} connects a second`);
    return worst;
  });
}

async function measureWaits(bench, control) {
  const rows = [];
  const add = async (name, measure) => {
    rows.push([name, await measure(BINARY), await measure(control)]);
    console.log(`  ${rows.at(-1).join("; ")}`);
  };
  for (const [name, flood] of Object.entries(FLOODS).filter(([name]) => isWanted(name)))
    await add(`${flood[1]} connections: ${name}`, (binary) => waitBesideFlood(bench, binary, flood));
  if (isWanted("refused connects"))
    await add("8,000 refused connects a second", (binary) => waitBesideRefusedConnects(bench, binary));
  if (!process.env.CASE) rig.publish(["worst wait of a call beside one address", "now", "the last release"], rows);
}

// ---- honest clients behind one address ----

const CROWDS = {
  "64 clients": ["--connections", "64"],
  "2,000 clients": ["--connections", "2000"],
  "2,000 clients with TLS": ["--connections", "2000", "--tls"],
  "2,000 clients with 8 calls each": ["--connections", "2000", "--inflight", "8"],
};

async function measureOneAddress({ run, pair, service }, control) {
  const start = (name, binary) => rig.startBeamgate(run, pair, name, undefined, binary);
  const gateways = [await start("now", BINARY), await start("before", control)];
  const rows = [];
  for (const [name, args] of Object.entries(CROWDS)) {
    const rounds = rig.inTurns(gateways, service, args);
    const ratio = (figureOf) => {
      const ratios = rounds.map(([now, before]) => figureOf(now) / figureOf(before));
      const [median, least, most] = [rig.median(ratios), Math.min(...ratios), Math.max(...ratios)];
      return `${median.toFixed(2)} (${least.toFixed(2)} to ${most.toFixed(2)})`;
    };
    rows.push([name, ratio((report) => report.per_second), ratio((report) => report.p99_us)]);
  }
  rig.publish(["all from one address, ÷ the last release", "calls a second", "p99 latency"], rows);
}

async function main(run) {
  const control = process.env.BASELINE || rig.buildRelease();
  if (!control) throw new Error("this case needs a git clone, or the last release in BASELINE");
  const certs = new Certs(run);
  const ca = certs.authority();
  const bench = { run, ca: ca.pem, pair: certs.leaf("bench", ca), service: await rig.startService(run) };
  await measureWaits(bench, control);
  if (isWanted("one address")) await measureOneAddress(bench, control);
}

if (isMainThread) rig.measure(main);
else standBy(workerData);
