// `make bench ONLY=phoenix` measures what the clients of a real Phoenix application cost on its own endpoint, and what
// they cost with beamgate in front. `make phoenix` builds the application. Where there are two processors or more, the
// clients have the first one. ROUNDS=5 sets the rounds, and PART=echo runs only the rows that match.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { promisify } = require("node:util");
const { Conn } = require("../e2e/client");
const { Child, ROOT, Run, freePort, sleep } = require("../e2e/harness");

const APP = path.join(ROOT, "tests", "hosted", "phoenix_app");
const LOADGEN = path.join(path.dirname(process.env.BEAMGATE), "bench", "loadgen");
const ROUNDS = Number(process.env.ROUNDS || 5);
const PART = new RegExp(process.env.PART || "");
const CPUS = os.cpus().length;
const on = (processors) => (CPUS > 1 ? ["taskset", "-c", processors] : []);
const SERVERS = on(`1-${CPUS - 1}`);
const QUIET = "+sbwt none +sbwtdcpu none +sbwtdio none"; // Busy waiting would count as work.
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
applications: [{nodes: [app@127.0.0.1], endpoint: DemoWeb.Endpoint}]
pubsub: {names: [Demo.PubSub]}
sockets:
  - {path: /functions, check_origin: "false", channels: [{topic: "room:*", event: api, broadcasts: true}]}
limits:
  {connects_per_s_per_address: 1000000, max_connections_per_address: 100000, joins_per_s: 1000000,
   messages_per_s: 1000000}\n`;
const TEXT = "The quick brown fox jumps over the lazy dog";
// The gateway keeps a client's request for the day that it loses its node, so its size counts.
const BROWSER = {
  "User-Agent": "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/130.0.0.0 Safari/537.36",
  Origin: "http://localhost",
  "Accept-Encoding": "gzip, deflate, br, zstd",
  "Accept-Language": "en-US,en;q=0.9",
  Cookie: `preferences=${"c".repeat(200)}`,
};
const HEAP = `[{:instance, _, usage}] =
  :erpc.call(:"beamgate@127.0.0.1", :observer_backend, :sys_info, [])[:alloc_info][:malloc]
[{:size, bytes, _, _}] = usage[:mbcs][:blocks][:malloc]
bytes`;
const IDLE_CLIENTS = 2000;
const HIBERNATED_MS = 17000; // Phoenix lets a channel hibernate after 15 s.
const HEARERS = 1000;
const LARGE_BYTES = 3000;

const median = (numbers) => numbers.sort((a, b) => a - b)[numbers.length >> 1];
const kb = (bytes) => `${(bytes / 1000).toFixed(1)} KB`;

function verdict(value, budget, show = (n) => n.toFixed(2)) {
  return budget ? `${show(value)} (budget ${show(budget)}${value > budget ? ": MISSED" : ""})` : show(value);
}

async function start(run) {
  const gateway = await run.gateway(SETTINGS, { wait: false, via: SERVERS });
  const port = await freePort();
  const mix = ["-S", "mix", "run", "--no-deps-check", "--no-compile", "--no-halt"];
  const env = { ...run.env, PORT: `${port}`, CHECK_ORIGIN: "false", LOG_LEVEL: "warning" };
  const [program, ...rest] = [...SERVERS, "elixir", "--name", "app@127.0.0.1", "--erl", `-start_epmd false ${QUIET}`];
  const app = run.add(new Child("app", program, [...rest, ...mix], { env, cwd: APP }));
  await gateway.waitLine(/ready for clients.*app@/, 60000);
  const other = await run.beam("other", { flags: QUIET });
  const call = (node, mfa) => other.run(`:erpc.call(:"${node}@127.0.0.1", ${mfa})`, 60000);
  const evaluate = (code) => call("app", `Code, :eval_string, [${JSON.stringify(code)}]`);
  // The gateway's erlang:memory is its resident size, which hides what fits into the free parts of its heap.
  const memory = async () => [Number(await call("app", ":erlang, :memory, [:total]")), Number(await other.run(HEAP))];
  return { gateway, app, own: { port }, evaluate, memory };
}

// ---- memory, and bytes on the link ----

async function connect(to, count, topicOf) {
  const conns = [];
  const one = async (i) => {
    const conn = await Conn.open(to, "vsn=2.0.0", { headers: BROWSER });
    conn.send(["1", "1", topicOf(i), "phx_join", {}]);
    assert.equal((await conn.recvJson(30000))[4].status, "ok");
    return conn;
  };
  while (conns.length < count)
    conns.push(...(await Promise.all(Array.from({ length: Math.min(50, count) }, (_, i) => one(conns.length + i)))));
  return conns;
}

// Returns the bytes in use for each idle client, on the node and in the gateway. No garbage collection is forced.
async function idleBytes({ memory }, to) {
  (await connect(to, 1, () => "room:idle"))[0].terminate(); // The first client makes the node load code.
  await sleep(500);
  const before = await memory();
  const conns = await connect(to, IDLE_CLIENTS, () => "room:idle");
  await sleep(HIBERNATED_MS);
  const after = await memory();
  return { conns, bytes: after.map((bytes, i) => (bytes - before[i]) / IDLE_CLIENTS) };
}

// The first clients stay while the second are measured, since a node takes its time to free what they had.
async function idle(world) {
  const ours = await idleBytes(world, world.gateway);
  const own = await idleBytes(world, world.own);
  for (const conn of [...ours.conns, ...own.conns]) conn.terminate();
  const [node, gateway] = ours.bytes;
  console.log(`  an idle client's memory in use: own ${kb(own.bytes[0])}; node ${kb(node)}, gateway ${kb(gateway)}`);
  console.log(`    together ${verdict((node + gateway) / own.bytes[0], 0.3)}`);
}

// The gateway is stopped while the node sends, so that it has the frames of all clients in one turn of its loop. A copy
// for each would then raise the peak of its resident memory by all their bytes.
async function largeBroadcast({ gateway, evaluate }) {
  const proc = `/proc/${gateway.process.pid}`;
  const peak = () => 1024 * Number(/VmHWM:\s+(\d+)/.exec(fs.readFileSync(`${proc}/status`, "utf8"))[1]);
  const conns = await connect(gateway, HEARERS, () => "room:large");
  const linkBefore = await gateway.metric("link_bytes_in_total");
  const peakBefore = peak();
  gateway.process.kill("SIGSTOP");
  try {
    await evaluate(`DemoWeb.Endpoint.broadcast("room:large", "msg", %{text: String.duplicate("x", ${LARGE_BYTES})})`);
    await sleep(500);
  } finally {
    gateway.process.kill("SIGCONT");
  }
  for (const conn of conns) assert.equal((await conn.recvJson(30000))[4].text.length, LARGE_BYTES);
  const grown = peak() - peakBefore;
  const link = (await gateway.metric("link_bytes_in_total")) - linkBefore;
  for (const conn of conns) conn.terminate();
  console.log(`  a large broadcast, ${kb(LARGE_BYTES)} to 1,000 clients: on the link ${verdict(link, 100000, kb)}`);
  console.log(`    the gateway's peak grows by ${kb(grown)}; a copy for each would be ${kb(HEARERS * LARGE_BYTES)}`);
}

// ---- CPU ----

const hear = (n) => ["--mode", "hear", "--connections", `${n}`, "--topic", "room:news"];
const join = (n) => ["--mode", "join", "--connections", `${n}`, "--topic", "room:1"];
const ECHO = ["--mode", "reply", "--connections", "32", "--topic", "lobby", "--event", "echo"];
const PAYLOAD = ["--payload-template", `{"request_id":"r$ID","text":"${TEXT}"}`];

// With a rhythm, the application broadcasts so many messages in a row and then pauses for so many milliseconds.
const CASES = [
  { what: "an echo, 32 busy clients", load: [...ECHO, ...PAYLOAD], budgets: { node: 0.75, together: 0.9 } },
  { what: "a broadcast, for each of 1,000 clients", load: hear(1000), rhythm: [1, 100], budgets: { node: 0.75 } },
  { what: "connecting and joining, 64 clients at a time", load: join(64) },
  { what: "connecting and joining, 500 at a time", load: join(500) },
  ...[
    ["a broadcast on a topic of the gateway, for each of 1,000", 1000, [1, 50]],
    ["the same topic, ten in a row", 1000, [10, 500]],
    ["the same topic, for each of 9,500", 9500, [1, 500]],
  ].map(([what, n, rhythm]) => ({ what, load: hear(n), rhythm, socket: "/functions", budgets: { gateway: 0.25 } })),
];

// Returns the microseconds that the node and the gateway take for each thing that the clients do.
async function cost({ gateway, app }, to, socket, load) {
  const [program, ...rest] = [...on("0"), LOADGEN, "--json", "--seconds", "2", "--setup", "120", ...load];
  const where = ["--port", `${to.port}`, "--path", `${socket}/websocket?vsn=2.0.0`];
  const pids = ["--pid", `gateway=${gateway.process.pid}`, "--pid", `node=${app.process.pid}`];
  const result = JSON.parse((await promisify(execFile)(program, [...rest, ...where, ...pids])).stdout);
  return { node: result.node.us_per_request, gateway: result.gateway.us_per_request };
}

async function cpu(world) {
  const says = (rhythm) => world.evaluate(`:persistent_term.put(:says, {${rhythm}})`);
  await says([0, 100]);
  await world.evaluate(`spawn(fn -> for _ <- Stream.cycle([1]) do
    {in_row, pause} = :persistent_term.get(:says)
    for n <- 1..in_row//1, do: DemoWeb.Endpoint.broadcast("room:news", "msg", %{text: "${TEXT}", n: n})
    Process.sleep(pause)
  end end)`);
  for (const { what, load, rhythm = [0, 100], socket = "/socket", budgets = {} } of CASES) {
    if (!PART.test(what)) continue;
    await says(rhythm);
    const rounds = [];
    while (rounds.length < ROUNDS) {
      const own = (await cost(world, world.own, "/socket", load)).node;
      const ours = await cost(world, world.gateway, socket, load);
      rounds.push({ own, ...ours, together: ours.node + ours.gateway });
    }
    const us = (key) => `${median(rounds.map((round) => round[key])).toFixed(1)} us`;
    const ratio = (key) => `${key} ${verdict(median(rounds.map((round) => round[key] / round.own)), budgets[key])}`;
    console.log(`  ${what}: own ${us("own")}; node ${us("node")}, gateway ${us("gateway")}`);
    console.log(`    ${(budgets.gateway ? ["gateway"] : ["together", "node"]).map(ratio).join(", ")}`);
  }
}

(async () => {
  const run = await Run.start();
  try {
    const world = await start(run);
    console.log(`phoenix: behind beamgate, as ratios to the application's own endpoint (CPU: medians of ${ROUNDS})`);
    if (PART.test("a large broadcast")) await largeBroadcast(world); // It is first, while the gateway's peak is low.
    if (PART.test("an idle client")) await idle(world);
    await cpu(world);
  } finally {
    await run.stop();
  }
})().catch((e) => {
  console.error(e);
  process.exit(1);
});
