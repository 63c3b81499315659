// What the connection layer promises: large heads, chunked bodies, the idle time, and TLS output beside pongs.
// @portable
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const path = require("node:path");
const tls = require("node:tls");
const { after, before, describe, it } = require("node:test");
const { WebSocket } = require("ws");
const { BINARY, LINUX_ONLY, ROOT, Run, atLast, eventually, freePort, within } = require("../harness");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { Poller } = require("../support/poller");

const NODE = 'node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}\n';
const CONNECT = `defmodule Sizes, do: def(connect(_, info), do:
  if(Enum.sum(for {"x-big" <> _, value} <- info.x_headers, do: byte_size(value)) == 40 * 9900,
    do: {:ok, %{user_id: "ann"}}, else: :error))`.replaceAll("\n", "");
let run, gateway, svc, ca, pair, port;

const secure = (at) => `listeners: [{port: ${at}, tls_certificate: ${pair.crt}, tls_key: ${pair.key}}]\n`;
const soon = (promise, what) => within(atLast(10000), promise, what);

before(async () => {
  run = await Run.start();
  const certs = new Certs(run);
  ca = certs.authority();
  pair = certs.leaf("live", ca);
  port = await freePort();
  svc = await run.beam("svc");
  await svc.run(`${CONNECT}; TestPubSub.start()`);
  const settings = `${NODE}${secure(port)}listen: {port: @PORT@, keep_alive_ms: 1000}
pubsub: {names: [MyApp.PubSub], nodes: [svc@127.0.0.1], max_broadcast_bytes: 262144}
limits: {max_buffered_bytes: 64000000}
sockets:
  - {path: /own, channels: [{topic: "api:*"}, {topic: "news:*", broadcasts: true}]}
  - path: /remote
    auth: [{type: remote, module: Sizes, function: connect, nodes: [svc@127.0.0.1]}]
    channels: [{topic: "api:*"}]
`;
  // The system's openssl.cnf may narrow the groups of the key exchange.
  gateway = await run.gateway(settings, { env: { OPENSSL_CONF: "/dev/null" } });
  await gateway.waitLine(/is a member of PubSub/);
});
after(() => run?.stop());

async function openSecure(at = port) {
  const ws = new WebSocket(`wss://localhost:${at}/own/websocket?vsn=2.0.0`, { ca: ca.pem, perMessageDeflate: false });
  const conn = new Conn(ws);
  await soon(once(ws, "open"), "wss");
  return conn;
}

describe("a head as large as Bandit takes", () => {
  const headers = { cookie: `a=${"c".repeat(9900)}`, "user-agent": "u".repeat(9900) };
  for (let i = 0; i < 40; i++) headers[`x-big-${i}`] = "v".repeat(9900);

  async function joins(server, socket, topic) {
    const conn = await Conn.open(server, "user=ann&vsn=2.0.0", { path: `${socket}/websocket`, headers });
    conn.send(["1", "1", topic, "phx_join", {}]);
    assert.equal((await conn.recvJson())[4].status, "ok");
    await conn.close();
  }

  it("reaches the gateway's own socket", () => joins(gateway, "/own", "api:lobby"));

  it("reaches a connect function whole", () => joins(gateway, "/remote", "api:lobby"));

  it("reaches a hosted application", async () => {
    const standin = JSON.stringify(path.join(ROOT, "tests", "hosted", "standin.exs"));
    await run.beam("app", { main: `Code.require_file(${standin}); TestNode.main()` });
    const settings = `${NODE}listen: {port: @PORT@}
applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint}]\n`;
    await joins(await run.gateway(settings, { name: "host" }), "/socket", "room:lobby");
  });
});

describe("HTTP", () => {
  it("long polling takes a POST in chunks (L-014)", async (t) => {
    const client = new Poller(gateway, "vsn=2.0.0", "/own/longpoll");
    client.agent = new http.Agent(); // This gateway may close a kept connection just when it is used again.
    t.after(() => client.close());
    await client.open();
    client.headers = { "transfer-encoding": "chunked" };
    assert.equal(await client.send([["1", "1", "api:lobby", "phx_join", { text: "x".repeat(200000) }]]), 200);
    client.headers = {};
    assert.equal((await client.poll()).messages[0][4].status, "ok");
  });

  it("has TCP keepalive, which finds a client that has vanished from a quiet stream", async (t) => {
    const socket = net.connect(gateway.port, "127.0.0.1");
    t.after(() => socket.destroy());
    await once(socket, "connect");
    const hex = (port) => `[0-9A-F]+:${port.toString(16).toUpperCase().padStart(4, "0")}`;
    const withKeepaliveTimer = new RegExp(`${hex(gateway.port)} ${hex(socket.localPort)} 01 \\S+ 02:`);
    const sockets = () => ["tcp", "tcp6"].map((table) => `/proc/net/${table}`).filter(fs.existsSync);
    const hasTimer = (file) => withKeepaliveTimer.test(fs.readFileSync(file, "utf8"));
    await eventually(() => sockets().some(hasTimer), "the timer");
  });

  it("an idle connection ends after listen.keep_alive_ms", async () => {
    const socket = net.connect(gateway.port, "127.0.0.1");
    const began = Date.now();
    socket.write("OPTIONS /own/longpoll HTTP/1.1\r\nHost: x\r\n\r\n");
    const [answer] = await soon(once(socket, "data"), "the answer");
    assert.doesNotMatch(`${answer}`, /connection: close/);
    await within(40000, once(socket, "close"), "the end");
    assert.ok(Date.now() - began >= 900);
  });
});

describe("large reads (W-044)", () => {
  const skip = /-san\b/.test(BINARY) && "sanitizers need unlimited address space: make e2e T=connections";

  it("reserve address space only where that is not limited", { skip: skip || LINUX_ONLY }, async () => {
    const settings = `${NODE}listen: {port: @PORT@}\nsockets: [{path: /socket, channels: [{topic: a}]}]\n`;
    const files = ["prlimit", "--nofile=4000:4000"];
    const free = await run.gateway(settings, { name: "free", via: files });
    const capped = await run.gateway(settings, { name: "capped", via: [...files, `--as=${2 ** 33}`] });
    for (const server of [free, capped]) {
      const conn = await Conn.open(server);
      conn.send([null, "1", "phoenix", "heartbeat", { data: "x".repeat(500000) }]);
      assert.equal((await conn.recvJson())[4].status, "ok");
      await conn.close();
    }
    const mappings = (server) => fs.readFileSync(`/proc/${server.process.pid}/smaps`, "utf8");
    const reserves = (server) => /^VmFlags:.* nr .*dd/m.test(mappings(server));
    const overcommits = fs.readFileSync("/proc/sys/vm/overcommit_memory", "utf8").trim() !== "2";
    assert.deepEqual([reserves(free), reserves(capped)], [overcommits, false]);
  });
});

describe("TLS", () => {
  it("pongs and shared frames come whole and in order to a client that lags", async () => {
    const [COUNT, BYTES] = [60, 200000];
    const conn = await (await openSecure()).join("news:1");
    let [pings, lastPong] = [0, null];
    conn.ws.on("pong", (data) => (lastPong = `${data}`));
    const ping = () => conn.ws.ping(`${++pings}`.padEnd(125));
    const timer = setInterval(ping, 10).unref();
    conn.ws.pause();
    const payload = `%{n: n, text: String.duplicate("x", ${BYTES})}`;
    await svc.run(`for n <- 1..${COUNT}, do: (TestPubSub.broadcast("news:1", "e", ${payload}); Process.sleep(5)); :ok`);
    await eventually(async () => (await gateway.metric("client_buffered_bytes")) > BYTES, "frames wait");
    conn.ws.resume();
    for (let n = 1; n <= COUNT; n++) {
      const got = (await conn.recvJson())[4];
      assert.deepEqual([got.n, got.text.length], [n, BYTES]);
      ping();
    }
    // Only so many pongs wait for a client that lags, so the pings go on until a later one is answered.
    const sent = pings;
    assert.ok(lastPong !== null);
    await eventually(() => Number(lastPong) > sent, "a later ping is answered");
    clearInterval(timer);
    conn.ws.close(1000);
    assert.equal((await soon(once(conn.ws, "close"), "the close"))[0], 1000);
  });

  it("every group of OpenSSL's default list is taken", async () => {
    for (const ecdhCurve of ["X25519", "P-256", "X448", "P-521", "P-384"]) {
      const socket = tls.connect({ host: "localhost", port, ca: ca.pem, ecdhCurve, minVersion: "TLSv1.3" });
      await soon(once(socket, "secureConnect"), ecdhCurve);
      assert.equal(socket.getProtocol(), "TLSv1.3");
      socket.destroy();
    }
  });

  it("a client takes one descriptor, so as many fit as plain ones", async () => {
    const at = await freePort();
    const settings = `${NODE}${secure(at)}listen: {port: @PORT@}
limits: {connects_per_s_per_address: 100000}
sockets: [{path: /own, channels: [{topic: "api:*"}]}]\n`;
    const few = await run.gateway(settings, { name: "few", via: ["prlimit", "--nofile=400:400"] });
    const descriptors = () => fs.readdirSync(`/proc/${few.process.pid}/fd`).length;
    const [held, idle] = [[], descriptors()];
    while (held.length < 190) held.push(await openSecure(at));
    assert.ok(descriptors() <= idle + 190, `${descriptors() - idle} descriptors`);
    await assert.rejects(async () => {
      while (held.length <= 200) held.push(await Conn.open(few, "vsn=2.0.0", { path: "/own/websocket" }));
    }, /503/);
    assert.equal(held.length, 200);
    for (const conn of held) conn.terminate();
    await eventually(async () => (await few.metric("client_connected")) === 0, "all are gone");
  });
});
