// What a front does besides passing pages on: ACME challenges, large heads, uploads side by side, and an orderly stop.
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const http2 = require("node:http2");
const net = require("node:net");
const path = require("node:path");
const tls = require("node:tls");
const { after, before, it } = require("node:test");
const { Certs } = require("../certs");
const { TIMED, atLast, eventually, freePort, within } = require("../harness");
const { release, startGateway, startNode, startRun, waiting } = require("../support/pages_rig");

const CHALLENGES = "/.well-known/acme-challenge";
const APPLICATION = "applications: [{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: true, wait_ms: 120000}]";
const SOCKET = 'sockets: [{path: /socket, auth: [{type: none}], channels: [{topic: "api:*"}]}]';
let run, node, ca, pair;

async function start(t, name, { listen = "", more = "" } = {}) {
  const securePort = await freePort();
  const ports = `listen: {port: @PORT@, http2: true${listen}}\nlisteners: [{port: ${securePort}, ${pair}}]`;
  const config = `${ports}\n${APPLICATION}\nhttp_api: {path: /api}\n${SOCKET}\n${more}`;
  const gateway = await startGateway(run, config, { name });
  t.after(() => Object.assign(gateway, { stopping: true }).kill());
  await eventually(async () => (await gateway.admin("/ready")).status === 200, "the gateway is ready");
  return Object.assign(gateway, { securePort });
}

function connect(t, gateway) {
  const options = { maxSendHeaderBlockLength: 2e6, maxSessionMemory: 100 };
  const session = http2.connect(`http://127.0.0.1:${gateway.port}`, options);
  t.after(() => session.destroy());
  return session.on("error", () => {}); // The session's streams report errors too.
}

async function status(session, target, headers = {}, body = undefined) {
  const stream = session.request({ ":method": body ? "POST" : "GET", ":path": target, ...headers }).resume();
  if (body) stream.end(body);
  return (await within(atLast(0), once(stream, "response"), target))[0][":status"];
}

// Resolves with the status and the Connection header of a POST.
const post = (gateway, agent, target) =>
  new Promise((resolve, reject) => {
    const answered = (r) => r.resume().on("end", () => resolve([r.statusCode, r.headers.connection]));
    const options = { host: "127.0.0.1", port: gateway.port, path: target, method: "POST", agent };
    http.request(options, answered).on("error", reject).end("{}");
  });

before(async () => {
  run = await startRun();
  const certs = new Certs(run);
  ca = certs.authority();
  const leaf = certs.leaf("live", ca);
  pair = `tls_certificate: ${leaf.crt}, tls_key: ${leaf.key}`;
  node = await startNode(run, "app");
});

after(() => run?.stop());

it("answers ACME challenges from their folder, each with its own file, and serves nothing else", async (t) => {
  const [root, folder] = [path.join(run.dir, "acme"), path.join(run.dir, "acme", CHALLENGES)];
  fs.mkdirSync(root);
  const gateway = await start(t, "acme", { listen: `, acme_webroot: ${root}`, more: "workers: 2" });
  fs.mkdirSync(path.join(folder, "folder"), { recursive: true });
  const tokens = Array.from({ length: 20 }, (_, i) => `a-Z_${i}`);
  for (const name of [...tokens, "a.txt", "folder/x", "../other"])
    fs.writeFileSync(path.join(folder, name), `${name}.key`);
  fs.writeFileSync(path.join(folder, "large"), "x".repeat(1025));
  fs.symlinkSync(path.join(folder, "../other"), path.join(folder, "link"));
  execFileSync("mkfifo", [path.join(folder, "pipe")]);
  const get = (name, options) => gateway.get(`${CHALLENGES}/${name}`, options);
  const answers = await Promise.all(tokens.map((token) => get(token)));
  assert.deepEqual(
    answers.map((answer) => `${answer.status} ${answer.body}`),
    tokens.map((token) => `200 ${token}.key`),
  );
  const others = ["", "none", "a.txt", "folder", "folder/x", "../other", "..%2fother", "link", "pipe", "large"];
  for (const name of [...others, "x".repeat(256)]) {
    const answer = await get(name);
    assert.deepEqual([answer.status, answer.body], [404, ""], name);
  }
  assert.equal((await get(tokens[0], { method: "PUT" })).status, 405);
  assert.equal((await gateway.get("/.well-known/other")).body, "no such page");
  await gateway.waitLine(/an ACME challenge cannot be read.*acme-challenge\/none/);
  assert.equal((await gateway.ctl("upgrade")).code, 0);
  assert.equal(await status(connect(t, gateway), `${CHALLENGES}/${tokens[0]}`), 200);
});

it("heads by HTTP/2 have the limits of HTTP/1.1, and get 431 beyond them", async (t) => {
  const gateway = await start(t, "heads");
  const session = connect(t, gateway);
  const headers = (count, bytes) =>
    Object.fromEntries(Array.from({ length: count }, (_, i) => [`x${i}`, "~".repeat(bytes)]));
  const own = "/socket/longpoll?vsn=2.0.0";
  const cookie = Array.from({ length: 14 }, (_, i) => `c${i}=${"v".repeat(3500)}`);
  assert.equal(await status(session, own, { cookie }), 200);
  assert.equal(await status(session, own, headers(40, 5000)), 200);
  assert.equal(await status(session, own, headers(60, 10000)), 431);
  assert.equal(await status(session, own, { cookie: [...cookie, ...cookie, ...cookie] }), 431);
  assert.equal(await status(session, "/text"), 200);
});

it("uploads that wait hold up no other on their HTTP/2 connection", async (t) => {
  const gateway = await start(t, "uploads", { more: "limits: {bytes_per_s_per_address: 1000000000}" });
  const session = connect(t, gateway);
  const body = Buffer.alloc(20e6);
  const paused = Array.from({ length: 4 }, () => session.request({ ":method": "POST", ":path": "/wait/uploads" }));
  for (const stream of paused) stream.on("error", () => {}).end(body);
  await waiting(node, "uploads", 4);
  let sent = -1;
  await eventually(async () => {
    const before = sent;
    await status(session, "/text");
    return (sent = session.socket.bytesWritten) - before < 1000;
  }, "the uploads stand still");
  assert.equal(await status(session, "/upload", {}, body.subarray(0, 3e6)), 200);
  await release(node, "uploads");
});

it("ALPN accepts http/1.0", async (t) => {
  const gateway = await start(t, "alpn");
  const options = { host: "127.0.0.1", servername: "localhost", ca: ca.pem, ALPNProtocols: ["http/1.0"] };
  const socket = tls.connect({ ...options, port: gateway.securePort });
  socket.write("GET /text HTTP/1.0\r\nhost: h\r\n\r\n");
  assert.match(Buffer.concat(await socket.toArray()).toString(), /^HTTP\/1.0 200/);
});

for (const workers of [1, 2])
  it(`kept connections are sent away from the first 503 of /ready, with ${workers} worker(s)`, async (t) => {
    const gateway = await start(t, `drain${workers}`, { more: `workers: ${workers}\ndrain: {delay_ms: 600000}` });
    const agent = new http.Agent({ keepAlive: true });
    t.after(() => agent.destroy());
    const closes = async () => {
      const answers = [await post(gateway, agent, "/order/drain"), await post(gateway, agent, "/api/no/such")];
      return answers.map(([, connection]) => connection === "close");
    };
    assert.deepEqual(await closes(), [false, false]);
    assert.equal((await gateway.ctl("drain")).code, 0);
    assert.equal((await gateway.admin("/ready")).status, 503);
    assert.deepEqual(await closes(), [true, true]);
    const session = connect(t, gateway);
    assert.equal((await Promise.all([status(session, "/text"), once(session, "goaway")]))[0], 200);
    assert.equal((await gateway.ctl("undrain")).code, 0);
    assert.deepEqual(await closes(), [false, false]);
  });

// A connection counts as busy only for a second after its last answer.
if (TIMED) it("a stop without a delay resets no request of a busy connection", async (t) => {
  const gateway = await start(t, "stop");
  const outcomes = new Set();
  const served = new Set();
  const client = async () => {
    const agent = new http.Agent({ keepAlive: true });
    for (let connection; connection !== "close"; served.add(agent)) {
      const answer = await post(gateway, agent, "/order/stop").catch((error) => [error.code, "close"]);
      outcomes.add(answer[0]);
      connection = answer[1];
    }
  };
  const clients = Promise.all(Array.from({ length: 30 }, client));
  await eventually(() => served.size === 30, "the clients are busy");
  await Promise.all([gateway.stop(), clients]);
  assert.deepEqual([...outcomes], [200]);
});

it("connections that have sent nothing do not hold up a stop", async (t) => {
  const more = "drain: {timeout_ms: 600000}";
  const gateway = await start(t, "silent", { listen: ", handshake_timeout_ms: 600000", more });
  const secure = { host: "127.0.0.1", servername: "localhost", ca: ca.pem, port: gateway.securePort };
  const sockets = [gateway.port, gateway.securePort].map((port) => net.connect(port, "127.0.0.1"));
  sockets.push(tls.connect(secure));
  for (const socket of sockets) socket.on("error", () => {}).resume();
  await once(sockets[2], "secureConnect");
  assert.equal((await gateway.get("/text")).status, 200);
  await gateway.stop();
});
