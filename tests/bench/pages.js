// `make bench ONLY=pages` measures the pages of a real Phoenix application behind beamgate, behind nginx and, if it is
// installed, behind Caddy. `make phoenix` builds the application, and h2load makes the load. ROUNDS=5 sets the rounds,
// BROWSERS=10000 the open pages, and PART=page runs only the parts that match. BEAMGATE_RELEASE names the program
// of an earlier release, which is measured too. PUBLISH=1 rewrites the rows beside nginx in the manual.
"use strict";
const assert = require("node:assert/strict");
const { execFile, spawn } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const tls = require("node:tls");
const { promisify } = require("node:util");
const { Certs } = require("../e2e/certs");
const { Conn } = require("../e2e/client");
const { Child, ROOT, Run, eventually, freePort, httpGet, sleep } = require("../e2e/harness");
const { server, startNginx, startServer } = require("../e2e/support/servers");
const { Browsers, many, visit } = require("./browsers");
const { reportCost } = require("./costs");
const { ASSETS, firstVisit, writeAssets } = require("./first_visit");

const ROUNDS = Number(process.env.ROUNDS || 5);
const FILES = Number(/open files\s+(\d+)/.exec(fs.readFileSync("/proc/self/limits", "utf8"))[1]);
const BROWSERS = Number(process.env.BROWSERS || 10000);
// nginx takes three descriptors for a page, so it runs once for each group of browsers that fits the limit.
const GROUPS = Math.ceil((3 * BROWSERS) / (FILES - 3000));
const PART = new RegExp(process.env.PART || "");
const SHARE = process.env.QUICK ? 0.1 : 1; // of the requests of a round
const QUIET = "+sbwt none +sbwtdcpu none +sbwtdio none"; // Busy waiting would count as work.
const PAGE = "/about?as=ann";
const FILE_MB = 20;
const HIBERNATED_MS = 17000; // A LiveView hibernates after 15 s.
const IDLE_MS = 3000; // The gateway gives some memory back after 2 s.
const KEEP_S = 3600; // Each front keeps an idle connection until its client ends it.
const RELEASE = process.env.BEAMGATE_RELEASE;
const OTHERS = ["nginx", "caddy"].filter(server);

const median = (numbers) => numbers.sort((a, b) => a - b)[numbers.length >> 1];
const verdict = (value, budget) => `${value.toFixed(2)} (budget ${budget}${value > budget ? ": MISSED" : ""})`;
const proc = (child, file) => fs.readFileSync(`/proc/${child.process.pid}/${file}`, "utf8");
const resident = (child) => 1024 * Number(/VmRSS:\s+(\d+)/.exec(proc(child, "status"))[1]);

function cpuUs(child) {
  const threads = fs.readdirSync(`/proc/${child.process.pid}/task`);
  return threads.reduce((sum, id) => sum + parseInt(proc(child, `task/${id}/schedstat`)) / 1000, 0);
}

// ---- the application and its fronts ----

const startBeamgate = ({ run, pair }, port, secure, binary) =>
  run.gateway(
    `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: ${port}, http2_idle_ms: ${KEEP_S * 1000}}
listeners: [{port: ${secure}, tls_certificate: ${pair.crt}, tls_key: ${pair.key}}]
applications: [{nodes: [app@127.0.0.1], endpoint: DemoWeb.Endpoint, pages: true, asset_cache: true}]
limits: {connects_per_s_per_address: 1000000, max_connections_per_address: 100000, max_connections_per_user: 100000,
  messages_per_s: 10000000}
`,
    { wait: false, name: `beamgate${port}`, binary },
  );

// Each front has a plain port, and one with TLS and HTTP/2. None buffers a body or writes an access log. nginx serves
// assets from disk.
const FRONTS = {
  beamgate: startBeamgate,
  release: (world, port, secure) => startBeamgate(world, port, secure, RELEASE),
  nginx: ({ run, pair, own }, port, secure) =>
    startNginx(
      run,
      `events { worker_connections ${Math.min(FILES, 4 * BROWSERS + 3000)}; }
http { upstream app { server 127.0.0.1:${own.port}; keepalive 64; keepalive_requests 1000000; }
  map $http_upgrade $connection_upgrade { default upgrade; "" ""; }
  server { listen 127.0.0.1:${port}; listen 127.0.0.1:${secure} ssl http2; ssl_protocols TLSv1.3;
    ssl_certificate ${pair.crt}; ssl_certificate_key ${pair.key}; keepalive_requests 1000000; client_max_body_size 0;
    proxy_http_version 1.1; proxy_set_header Host $host; proxy_set_header X-Forwarded-For $remote_addr;
    proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header Upgrade $http_upgrade;
    proxy_set_header Connection $connection_upgrade; proxy_buffering off; proxy_request_buffering off;
    proxy_read_timeout 600s; keepalive_timeout ${KEEP_S}s;
    location /assets { root ${run.dir}; gzip_static on; sendfile on; expires 1y; }
    location /live { proxy_pass http://app; }
    location / { proxy_pass http://app; proxy_buffer_size 64k; proxy_buffers 4 64k; client_body_buffer_size 64k; } } }`,
    ),
  caddy({ run, pair, own }, port, secure) {
    const file = path.join(run.dir, "Caddyfile");
    const common = `bind 127.0.0.1\nreverse_proxy 127.0.0.1:${own.port} {\ntransport http {\ncompression off\n}\n}`;
    const global = `admin off\nauto_https off\nstorage file_system ${run.dir}/caddy`;
    fs.writeFileSync(
      file,
      `{\n${global}\nservers {\nprotocols h1 h2\n}\n}\nhttp://:${port} {\n${common}\n}
https://:${secure} {\ntls ${pair.crt} ${pair.key}\n${common}\n}\n`,
    );
    return startServer(run, "caddy", ["run", "--adapter", "caddyfile", "--config", file]);
  },
};

const serves = (port) =>
  eventually(async () => (await httpGet(port, PAGE).catch(() => ({}))).status === 200, `a page on port ${port}`);

async function startFront(world, name) {
  const [port, secure] = [await freePort(), await freePort()];
  const child = await FRONTS[name](world, port, secure);
  await serves(port).catch((e) => assert.fail(`${name}: ${e.message}\n${child.log()}`));
  return { name, child, port, secure };
}

// Runs the work with a fresh node and fresh fronts. The node gets the further variables.
async function withWorld(names, work, variables = {}) {
  const run = await Run.start();
  try {
    const certs = new Certs(run);
    const [ca, port, file] = [certs.authority(), await freePort(), path.join(run.dir, "large")];
    fs.writeFileSync(file, Buffer.alloc(FILE_MB * 1e6, "x"));
    const [pair, secure] = [certs.leaf("live", ca), await freePort()];
    writeAssets(run.dir);
    const env = { ...run.env, PORT: `${port}`, CHECK_ORIGIN: "false", LOG_LEVEL: "warning", LARGE_FILE: file };
    Object.assign(env, { TLS_PORT: `${secure}`, TLS_CERT: pair.crt, TLS_KEY: pair.key }, variables);
    env.ASSETS_DIR = path.join(run.dir, "assets");
    const node = ["--name", "app@127.0.0.1", "--erl", `-start_epmd false +Q 200000 ${QUIET}`];
    const mix = ["-S", "mix", "run", "--no-deps-check", "--no-compile", "--no-halt"];
    const cwd = path.join(ROOT, "tests/hosted/phoenix_app");
    const app = run.add(new Child("app", "elixir", [...node, ...mix], { env, cwd }));
    const other = await run.beam("other", { flags: QUIET });
    const call = (mfa) => other.run(`:erpc.call(:"app@127.0.0.1", ${mfa})`, 60000);
    const world = { run, app, call, file, ca: ca.pem, pair, own: { port, secure }, fronts: [] };
    await serves(port);
    for (const name of names) world.fronts.push(await startFront(world, name));
    return await work(world);
  } finally {
    await run.stop();
  }
}

// ---- CPU ----

const PAGES = { target: PAGE, requests: 1500, clients: 10, units: 1, budgets: { nginx: 1.2, caddy: 0.3 } };
const BYTES = { target: "/large", requests: 10, clients: 1, units: FILE_MB, budgets: { nginx: 1.4, caddy: 1.15 } };
const SCRIPT = `${ASSETS[0]}?vsn=d`;
const ASSET = { target: SCRIPT, requests: 3000, clients: 10, units: 1, gzip: true, budgets: { nginx: 1 } };
const CASES = [
  { what: "a page", ...PAGES, withNode: true },
  { what: "a small page", ...PAGES, target: "/token", requests: 3000, withNode: true },
  { what: "a page with TLS", ...PAGES, secure: true },
  { what: "a page by HTTP/2", ...PAGES, secure: true, http2: true },
  { what: "an asset", ...ASSET },
  { what: "an asset, TLS", ...ASSET, secure: true },
  { what: "a downloaded MB", ...BYTES, budgets: { ...BYTES.budgets, nginx: 1.3 } },
  { what: "a downloaded MB by HTTP/2", ...BYTES, secure: true, http2: true },
  { what: "an uploaded MB", ...BYTES, uploads: true },
  { what: "an uploaded MB by HTTP/2", ...BYTES, uploads: true, secure: true, http2: true },
];

const used = (world, to) => [to.child ? cpuUs(to.child) : 0, cpuUs(world.app)];

// Returns the microseconds that the front and the node take for each unit.
async function cost(world, to, { target, requests, clients, units, secure, http2, uploads, gzip }, share = SHARE) {
  const count = Math.max(clients, Math.round(requests * share));
  const url = secure ? `https://127.0.0.1:${to.secure}${target}` : `http://127.0.0.1:${to.port}${target}`;
  const options = [...(http2 ? [] : ["--h1"]), ...(uploads ? ["-d", world.file] : [])];
  if (gzip) options.push("-H", "accept-encoding: gzip");
  const before = used(world, to);
  const { stdout } = await promisify(execFile)("h2load", ["-n", `${count}`, "-c", `${clients}`, ...options, url]);
  const [front, node] = used(world, to).map((us, i) => (us - before[i]) / count / units);
  assert.match(stdout, new RegExp(`status codes: ${count} 2xx`), `${to.name} ${url}`);
  assert.match(stdout, http2 ? /protocol: h2/ : /protocol: http\/1.1/);
  return { front, node };
}

// Lets the targets take turns, after a short round that warms them up. Returns a function that gives the median of what
// its argument picks from a round, and has the `rounds`.
async function inTurns(targets, measure) {
  const rounds = [];
  for (const to of targets) await measure(to, SHARE / 10);
  while (rounds.length < ROUNDS) {
    rounds.push({});
    for (const to of targets) rounds.at(-1)[to.name] = await measure(to, SHARE);
  }
  return Object.assign((pick) => median(rounds.map(pick)), { rounds });
}

const both = ({ front, node }) => front + node;

const besideNginx = (what, rounds, pick, unit) =>
  reportCost(what, "nginx", rounds.map((round) => [pick(round.beamgate), pick(round.nginx)]), null, unit);

async function cpu(world) {
  for (const each of CASES.filter(({ what }) => PART.test(what))) {
    const others = OTHERS.filter((name) => each.budgets[name]);
    const names = ["beamgate", ...others, ...(each.withNode ? ["release"] : [])];
    const fronts = world.fronts.filter(({ name }) => names.includes(name));
    const targets = [...fronts, ...(each.withNode ? [{ name: "own", ...world.own }] : [])];
    const of = await inTurns(targets, (to, share) => cost(world, to, each, share));
    const times = fronts.map(({ name }) => `${name} ${of((r) => r[name].front).toFixed(0)} us`);
    const ratio = (name) => of((r) => r.beamgate.front / r[name].front);
    console.log(`  ${each.what}: ${times.join(", ")}`);
    console.log(`    ${others.map((name) => `to ${name} ${verdict(ratio(name), each.budgets[name])}`).join(", ")}`);
    if (each.target !== SCRIPT) besideNginx(`the proxy's CPU for ${each.what}`, of.rounds, ({ front }) => front, "µs");
    if (!each.withNode) continue;
    besideNginx(`CPU for ${each.what}`, of.rounds, both, "µs");
    const [onNode, toRelease] = [(r) => r.beamgate.node / r.own.node, (r) => both(r.beamgate) / both(r.release)];
    console.log(`    on the node ${of((r) => r.beamgate.node).toFixed(0)} us, to own ${verdict(of(onNode), 1.35)}`);
    if (RELEASE) console.log(`    with the node, to the earlier release ${verdict(of(toRelease), 1.15)}`);
  }
}

// Eight clients push to one of the application's own channels, each as soon as it has its reply.
async function costOfReply(world, to, bytes, count) {
  const join = async () => (await Conn.open(to, "vsn=2.0.0")).join("lobby");
  const conns = await Promise.all(Array.from({ length: 8 }, join));
  const before = used(world, to);
  let left = count;
  await Promise.all(conns.map(async (conn) => {
    while (left-- > 0) {
      conn.send(["1", "2", "lobby", "text", { bytes }]);
      assert.equal((await conn.recvJson(30000))[4].response.text.length, bytes);
    }
  }));
  const [front, node] = used(world, to).map((us, i) => (us - before[i]) / count);
  for (const conn of conns) conn.terminate();
  return { front, node };
}

async function hostedReplies(world) {
  const targets = world.fronts.filter(({ name }) => ["beamgate", "nginx"].includes(name));
  for (const [size, bytes, count] of [["160 bytes", 160, 5000], ["100 KB", 100000, 1000]]) {
    const what = `CPU for a channel's reply of ${size}`;
    if (!PART.test(what)) continue;
    const { rounds } = await inTurns(targets, (to, share) => costOfReply(world, to, bytes, Math.ceil(count * share)));
    besideNginx(what, rounds, both, "µs");
  }
}

const VISITS = [
  { what: "a first visit", budgets: { nginx: 0.9, own: 0.9 } },
  { what: "a first visit, TLS", secure: true, budgets: { nginx: 0.65, own: 0.7 } },
];

// Ten visitors come at a time. Front and node count together.
async function visits(world) {
  const context = tls.createSecureContext({ ca: world.ca });
  const fronts = world.fronts.filter(({ name }) => ["beamgate", "nginx", "release"].includes(name));
  const targets = [...fronts, { name: "own", ...world.own }];
  for (const { what, secure, budgets } of VISITS.filter((each) => PART.test(each.what))) {
    const of = await inTurns(targets, async (to, share) => {
      const [count, before] = [Math.ceil(10 * share), used(world, to)];
      await many(10, async () => {
        for (let i = 0; i < count; i++) await (secure ? firstVisit(to.secure, context) : firstVisit(to.port));
      });
      const [front, node] = used(world, to).map((us, i) => (us - before[i]) / count / 10);
      return { front, node };
    });
    const ms = (name, part) => (of((r) => r[name][part]) / 1000).toFixed(1);
    const ratio = (name) => of((r) => both(r.beamgate) / both(r[name]));
    const times = targets.map(({ name }) => `${name} ${ms(name, "front")} + ${ms(name, "node")} ms`);
    const verdicts = targets.slice(1).map(({ name }) => `to ${name} ${verdict(ratio(name), budgets[name] ?? 1)}`);
    console.log(`  ${what}, front + node: ${times.join(", ")}\n    ${verdicts.join(", ")}`);
  }
}

// ---- channels beside transfers ----

// Four downloads take 200 Mbit/s in all.
async function roundTripMs({ port }) {
  const urls = Array.from({ length: 9 }, () => `http://127.0.0.1:${port}/large`);
  const args = ["-s", "--noproxy", "*", "--limit-rate", "6250000", ...urls];
  const transfers = Array.from({ length: 4 }, () => spawn("curl", args, { stdio: "ignore" }));
  const conn = await Conn.open({ port }, "vsn=2.0.0");
  const times = [];
  try {
    conn.send(["1", "1", "lobby", "phx_join", {}]);
    await conn.recvJson(30000);
    for (; times.length < 200 * SHARE; await sleep(5)) {
      const began = performance.now();
      conn.send(["1", "2", "lobby", "echo", {}]);
      await conn.recvJson(30000);
      times.push(performance.now() - began);
    }
  } finally {
    conn.terminate();
    for (const transfer of transfers) transfer.kill();
  }
  return median(times);
}

async function roundTrip({ own, fronts: [gateway] }) {
  const [direct, ours] = [await roundTripMs(own), await roundTripMs(gateway)];
  console.log(`  a round trip beside four transfers: own ${direct.toFixed(2)} ms, beamgate ${ours.toFixed(2)} ms`);
  console.log(`    to own ${verdict(ours / direct, 2)}`);
}

// ---- memory ----

const kb = (bytes) => `${(bytes / 1000).toFixed(1)} KB`;
const within = (bytes, budget) => `${kb(bytes)} (budget ${kb(budget)}${bytes > budget ? ": MISSED" : ""})`;

async function idleConnections({ ca, fronts }) {
  const context = tls.createSecureContext({ ca });
  const count = 1000 * SHARE;
  const bytes = {};
  for (const { name, child, secure } of fronts) {
    const first = await many(25, () => visit(context, secure, PAGE));
    await sleep(IDLE_MS);
    const before = resident(child);
    const sockets = await many(count, () => visit(context, secure, PAGE));
    await sleep(IDLE_MS);
    bytes[name] = (resident(child) - before) / count;
    for (const socket of [...first, ...sockets]) socket.destroy();
  }
  const others = fronts.slice(1).map(({ name }) => `${name} ${kb(bytes[name])}`);
  console.log(`  an idle HTTP/2 connection: beamgate ${within(bytes.beamgate, 28000)}, ${others.join(", ")}`);
  besideNginx("the proxy's memory for an idle HTTP/2 connection", [bytes], (each) => each / 1000, "KB");
  if (bytes.caddy) console.log(`    to caddy ${verdict(bytes.beamgate / bytes.caddy, 1)}`);
}

// Returns what an open page adds to the node's memory in use and to the fronts' resident memory: while its HTTP/2
// connection is kept, and when that has ended. The groups of browsers take the fronts in turn.
async function openPages({ ca, call, fronts }) {
  const page = await httpGet(fronts[0].port, PAGE);
  const ports = Array.from({ length: GROUPS }, (_, i) => fronts[i % fronts.length].secure);
  const groups = ports.map((port) => new Browsers(ca, port, PAGE, page));
  const inFronts = () => fronts.reduce((sum, { child }) => sum + resident(child), 0);
  const memory = async () => [Number(await call(":erlang, :memory, [:total]")), inFronts()];
  const each = Math.floor(BROWSERS / GROUPS);
  try {
    for (const group of groups) await group.open(1); // The first makes the node load code.
    const before = await memory();
    const atRest = async (when, connections) => {
      await sleep(HIBERNATED_MS);
      const [node, front] = (await memory()).map((bytes, i) => (bytes - before[i]) / (each * GROUPS));
      for (const group of groups) assert.equal(await group.open(0), connections, "HTTP/2 connections are open");
      console.log(`    ${fronts[0].name}, HTTP/2 ${when}: node ${kb(node)} + ${kb(front)} = ${kb(node + front)}`);
      return { node, front };
    };
    for (const group of groups) await group.open(each);
    const kept = await atRest("kept", each + 1);
    for (const group of groups) await group.endConnections();
    return { kept, ended: await atRest("ended", 0) };
  } finally {
    for (const group of groups) group.close();
  }
}

async function liveViews() {
  const behind = (names) => withWorld(names, openPages, { HIBERNATE_AFTER: "5000" });
  console.log(`  each of ${BROWSERS} idle LiveViews with TLS, with a Bandit that hibernates:`);
  const ours = await behind(["beamgate"]);
  if (RELEASE) await behind(["release"]);
  const theirs = await behind(Array(GROUPS).fill("nginx"));
  const ratio = (when) => both(ours[when]) / both(theirs[when]);
  console.log(`    beamgate alone, HTTP/2 ended: ${within(ours.ended.front, 20000)}`);
  console.log(`    together, to nginx: ended ${verdict(ratio("ended"), 0.4)}, kept ${verdict(ratio("kept"), 0.75)}`);
  const rounds = [{ beamgate: ours, nginx: theirs }], what = "memory of an idle LiveView with TLS";
  besideNginx(`${what}, while its page's HTTP/2 connection lasts`, rounds, ({ kept }) => both(kept) / 1000, "KB");
  besideNginx(`${what}, after that connection`, rounds, ({ ended }) => both(ended) / 1000, "KB");
}

async function main() {
  console.log(`pages: beside ${OTHERS.join(" and ")}, on ${os.cpus().length} processors (CPU: medians of ${ROUNDS})`);
  await withWorld(["beamgate", ...OTHERS, ...(RELEASE ? ["release"] : [])], async (world) => {
    if (PART.test("an idle connection")) await idleConnections(world); // First, while the heaps are small.
    await cpu(world);
    await hostedReplies(world);
    await visits(world);
    if (PART.test("a round trip")) await roundTrip(world);
  });
  if (PART.test("LiveViews")) await liveViews();
}

main().catch((e) => {
  console.error(e);
  process.exit(1);
});
