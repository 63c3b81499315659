// HTTP/2 with real clients: pages, polls, the HTTP API and MCP on one connection, and Chromium (U-018 to U-021).
// The gateway has two workers. tests/unit/net/test_http2.c has the limits.
// @quick
// @portable
// @posix
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const http2 = require("node:http2");
const net = require("node:net");
const path = require("node:path");
const tls = require("node:tls");
const { after, before, it } = require("node:test");
const { Certs } = require("../certs");
const { LINUX_ONLY, atLast, eventually, freePort } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { Http2Poster } = require("../support/http2_poster");
const { release, startGateway, startNode, startRun, waiting } = require("../support/pages_rig");

const JSON_TYPE = { "content-type": "application/json", accept: "application/json, text/event-stream" };
let run, gateway, node, certs, ca, live, client, ports;

const SERVICE = `sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services:
  - {service: user_service, nodes: [svc@127.0.0.1], module: TestService.Supporter,
     function: get_config, args: [user_service]}
pull: {interval_ms: 1000}
http_api: {path: /api}
mcp: {path: /mcp, functions: ["*/add"]}
`;

function connect(t, port = ports.secure, options = {}) {
  const session = http2.connect(`https://localhost:${port}`, { ca: ca.pem, host: "127.0.0.1", ...options });
  t.after(() => session.destroy());
  return session;
}

function ask(session, target, { body, ...headers } = {}) {
  const stream = session.request({ ":method": body ? "POST" : "GET", ":path": target, ...headers });
  if (body) stream.end(body);
  const pieces = [];
  let head;
  return new Promise((resolve, reject) => {
    stream.on("response", (got) => (head = got)).on("data", (piece) => pieces.push(piece));
    stream.on("error", reject).on("close", () => {
      resolve({ status: head?.[":status"], headers: head, body: Buffer.concat(pieces).toString() });
    });
  });
}

const add = (session) => ask(session, "/api/user_service/add?user_id=u1", { body: '{"a":1,"b":2}', ...JSON_TYPE });

before(async () => {
  run = await startRun();
  certs = new Certs(run);
  ca = certs.authority();
  [live, client] = [certs.leaf("live", ca), certs.leaf("client", ca)];
  ports = { secure: await freePort(), mutual: await freePort(), proxied: await freePort() };
  const pair = `tls_certificate: ${live.crt}, tls_key: ${live.key}`;
  [node] = await Promise.all([startNode(run, "app"), run.beam("svc")]);
  gateway = await startGateway(
    run,
    `workers: 2
listen: {port: @PORT@, trusted_proxies: [127.0.0.3]}
listeners:
  - {port: ${ports.secure}, ${pair}}
  - {port: ${ports.mutual}, ${pair}, tls_client_ca: ${ca.crt}}
  - {port: ${ports.proxied}, ${pair}, proxy_protocol: true}
applications: [{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: true, wait_ms: 120000}]
${SERVICE}`,
  );
  await eventually(async () => (await gateway.admin("/ready")).status === 200, "both workers are ready");
});

after(() => run?.stop());

it("a trusted proxy's connection serves a visitor while others cancel 500 pages (U-033)", async (t) => {
  const session = connect(t, ports.secure, { localAddress: "127.0.0.3" }).on("error", () => {});
  t.after(() => release(node, "cancelled"));
  for (let visitor = 1; visitor <= 10; visitor++) {
    const head = { ":method": "POST", ":path": "/wait/cancelled", "x-forwarded-for": `192.0.2.${visitor}` };
    const streams = Array.from({ length: 50 }, () => session.request(head, { endStream: true }).on("error", () => {}));
    await waiting(node, "cancelled", 50 * visitor);
    for (const stream of streams) stream.destroy(new Error("the visitor has left"));
    assert.equal((await ask(session, "/node", { "x-forwarded-for": "192.0.2.99" })).status, 200);
  }
});

it("the log says why the connection of a proxy that is not trusted ends when it cancels as many", async (t) => {
  const session = connect(t, ports.secure, { localAddress: "127.0.0.4" }).on("error", () => {});
  const isOpen = () => !session.closed && !session.destroyed;
  await once(session, "remoteSettings");
  for (let round = 0; round < 10 && isOpen(); round++) {
    const head = { ":method": "POST", ":path": "/upload" }; // The body never comes, so the streams stay open.
    const streams = Array.from({ length: 50 }, () => session.request(head).on("error", () => {}));
    for (let i = 0; i < 2 && isOpen(); i++) await new Promise((resolve) => session.ping(resolve)); // They have arrived.
    for (const stream of streams) stream.destroy(new Error("the visitor has left"));
  }
  await gateway.waitLine(/HTTP\/2 error, closing.*peer=127\.0\.0\.4.*cancelled too many.*trusted_proxies/);
});

it("the application sees the client, its scheme and all its cookies", async (t) => {
  const cookie = ["a=1", `b=${"2".repeat(9000)}`];
  const { body } = await ask(connect(t, ports.secure, { localAddress: "127.0.0.2" }), "/seen?a", { cookie });
  assert.match(body, new RegExp(`url: https://localhost:${ports.secure}/seen\\?a\nremote_ip: 127.0.0.2\n`));
  assert.ok(body.includes(`> cookie: ${cookie.join("; ")}`));
  assert.doesNotMatch(body, /transfer-encoding|content-length/);
});

it("300 assets pass the default limits on one connection", async (t) => {
  const session = connect(t);
  await once(session, "remoteSettings");
  assert.equal(session.remoteSettings.enableConnectProtocol, false);
  const answers = await Promise.all(Array.from({ length: 300 }, () => ask(session, "/text")));
  assert.deepEqual([...new Set(answers.map(({ status, body }) => `${status} ${body.length}`))], ["200 4500"]);
});

it("bodies larger than the windows pass whole in both directions", async (t) => {
  const session = connect(t);
  const body = crypto.randomBytes(5000000);
  fs.writeFileSync(path.join(run.dir, "hex"), body.toString("hex"));
  const [up, down] = await Promise.all([ask(session, "/upload", { body }), ask(session, "/file/hex")]);
  assert.equal(up.body, `5000000 bytes, MD5 ${crypto.createHash("md5").update(body).digest("hex")}`);
  assert.ok(down.body === body.toString("hex"));
});

it("HEAD, 204, 304, 103, two cookies and an early 413 arrive", async (t) => {
  const session = connect(t);
  const head = await ask(session, "/text", { ":method": "HEAD" });
  assert.deepEqual([head.headers["content-length"], head.body], ["4500", ""]);
  for (const status of [204, 304]) assert.equal((await ask(session, `/status/${status}`)).status, status);
  const [hints] = await once(session.request({ ":path": "/hints" }).resume(), "headers");
  assert.deepEqual([hints[":status"], hints.link], [103, "</app.css>; rel=preload"]);
  assert.equal((await ask(session, "/cookies")).headers["set-cookie"].length, 2);
  const upload = session.request({ ":method": "POST", ":path": "/too_large", "content-length": 5000000 });
  upload.write("abc");
  assert.equal((await once(upload, "response"))[0][":status"], 413);
});

it("a waiting poll, calls and MCP share a connection", async (t) => {
  const session = connect(t);
  const where = "/socket/longpoll?user_id=u1&vsn=2.0.0";
  const { token } = JSON.parse((await ask(session, where)).body);
  const poll = ask(session, `${where}&token=${token}`);
  const calls = await Promise.all(Array.from({ length: 50 }, () => add(session)));
  assert.deepEqual([...new Set(calls.map(({ status }) => status))], [200]);
  const params = { name: "user-service_add", arguments: { a: 20, b: 22 } };
  const body = JSON.stringify({ jsonrpc: "2.0", id: 1, method: "tools/call", params });
  assert.match((await ask(session, "/mcp?user_id=u1", { body, ...JSON_TYPE })).body, /"text":"42"/);
  const join = { body: '["1","1","api:lobby","phx_join",{}]', "content-type": "application/x-ndjson" };
  await ask(session, `${where}&token=${token}`, join);
  assert.match((await poll).body, /phx_reply/);
  assert.equal((await ask(session, "/socket/websocket?user_id=u1&vsn=2.0.0")).status, 400);
});

it("a client's certificate and the address of the PROXY protocol reach the application", async (t) => {
  const pair = { cert: fs.readFileSync(client.crt), key: fs.readFileSync(client.key) };
  const der = new crypto.X509Certificate(pair.cert).raw.toString("base64");
  assert.ok((await ask(connect(t, ports.mutual, pair), "/seen")).body.includes(`certificate: ${der}`));
  const socket = net.connect({ host: "127.0.0.1", localAddress: "127.0.0.3", port: ports.proxied });
  await new Promise((resolve) => socket.write("PROXY TCP4 192.0.2.7 127.0.0.1 4711 443\r\n", resolve));
  const createConnection = () => tls.connect({ socket, ca: ca.pem, servername: "localhost", ALPNProtocols: ["h2"] });
  assert.match((await ask(connect(t, ports.proxied, { createConnection }), "/seen")).body, /remote_ip: 192.0.2.7\n/);
});

it("a renewed certificate is offered with HTTP/2", async (t) => {
  const renewed = certs.leaf("renewed", ca);
  for (const file of ["crt", "key"]) fs.copyFileSync(renewed[file], live[file]);
  assert.equal((await gateway.ctl("reload")).code, 0);
  const session = connect(t, ports.secure, { servername: "localhost" });
  assert.equal((await ask(session, "/text")).status, 200);
  assert.deepEqual([session.alpnProtocol, session.socket.getPeerCertificate().subject.CN], ["h2", "renewed"]);
});

it("Chromium gets pages by HTTP/2 beside eight that wait, and opens its WebSocket apart", needsBrowser, async () => {
  const context = await (await launchBrowser()).newContext({ ignoreHTTPSErrors: true });
  try {
    const page = await context.newPage();
    await page.goto(`https://localhost:${ports.secure}/text`, { timeout: atLast(15000) });
    await page.evaluate('for (let i = 0; i < 8; i++) void fetch("/wait/browser", { method: "POST" })');
    await waiting(node, "browser", 8);
    const seen = await page.evaluate(`new Promise((resolve, reject) => {
      const ws = new WebSocket("wss://" + location.host + "/live/websocket");
      ws.onopen = () => ws.send("echo");
      ws.onerror = reject;
      ws.onmessage = ({ data }) => resolve([data, performance.getEntriesByType("navigation")[0].nextHopProtocol]);
    })`);
    assert.deepEqual(seen, ["echo", "h2"]);
    await release(node, "browser");
  } finally {
    await context.browser().close();
  }
});

it("an upgrade sends GOAWAY and loses no POST", { skip: LINUX_ONLY }, async (t) => {
  const statuses = new Set();
  let [poster, going, goaways] = [null, true, 0];
  t.after(() => poster.socket.destroy());
  const post = async () => {
    while (going) {
      if (!poster || poster.isGoingAway) poster = new Http2Poster(ports.secure, ca.pem, () => goaways++);
      statuses.add(await poster.post("/order/h2"));
    }
  };
  const clients = Promise.all([post(), post(), post()]);
  const { code } = await gateway.ctl("upgrade");
  await eventually(() => goaways, "GOAWAY").finally(() => (going = false));
  await clients;
  assert.deepEqual([code, ...statuses], [0, 200]);
});

it("a stop sends GOAWAY and finishes what has begun", async (t) => {
  const session = connect(t);
  const answer = ask(session, "/wait/stop", { body: "x" });
  await waiting(node, "stop");
  const stopped = gateway.stop();
  await once(session, "goaway");
  await release(node, "stop");
  assert.equal((await answer).status, 200);
  await stopped;
});

it("without pages it is an option, also without TLS", async (t) => {
  const other = await startGateway(run, `listen: {port: @PORT@, http2: true}\n${SERVICE}`, "plain");
  await eventually(async () => (await other.admin("/ready")).status === 200, "it is ready");
  const session = http2.connect(`http://127.0.0.1:${other.port}`);
  t.after(() => session.destroy());
  assert.equal((await add(session)).status, 200);
});

it("the log names the page of a port with TLS as https", async () => {
  const config = `listen: {port: @PORT@, tls_certificate: ${live.crt}, tls_key: ${live.key}}
applications: [{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: true}]
`;
  const secure = await startGateway(run, config, { name: "secure" });
  assert.match(await secure.waitLine(/ready for clients/), new RegExp(`page=https://shop.test:${secure.port}/`));
});
