// Whatever way a size makes the gateway take, an application's frames and pages arrive whole. The sizes are drawn
// around each threshold for which tests/data/thresholds.txt names this file. The nodes speak TLS here.
// @again
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Certs, distFlags } = require("../certs");
const { Conn } = require("../client");
const { ROOT } = require("../harness");
const { post } = require("../support/http_client");
const pages = require("../support/pages_rig");
const { PollConn } = require("../support/poller");
const { assertSame, bytesAround, drawUnit, forSizes, textOf, thresholdsOf } = require("../support/sized_values");
const { threshold } = require("../support/thresholds");

const BYTES = thresholdsOf("hosted_sizes", "Bytes");
const SETTINGS = `listen: {port: @PORT@, gzip: true}
applications:
  - {nodes: [pages@127.0.0.1], endpoint: Pages.Endpoint, hosts: [pages.test], pages: true, pages_plain: true,
     asset_cache: true}
  - {nodes: [app@127.0.0.1], endpoint: App.Endpoint}
limits: {bytes_per_s: 1000000000, bytes_per_s_per_address: 1000000000}
`;

let run, node, gateway;
let serial = 0;

before(async () => {
  run = await pages.startRun();
  const certs = new Certs(run);
  const ca = certs.authority();
  const pair = certs.leaf("node", ca, { names: "DNS:127.0.0.1,IP:127.0.0.1" });
  const flags = distFlags(run, "node", pair, ca);
  node = await pages.startNode(run, "pages", flags);
  await run.beam("app", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()`, flags });
  const tls = `, tls_certificate: ${pair.crt}, tls_key: ${pair.key}, tls_ca: ${ca.crt}`;
  gateway = await pages.startGateway(run, SETTINGS, { node: tls });
  for (const line of [/ready for pages/, /ready for clients.*app@/]) await gateway.waitLine(line, 120000);
});
after(() => run?.stop());

const forTexts = (ways, check) =>
  forSizes(ways, bytesAround, BYTES, (way, bytes, r) => check(way, textOf(drawUnit(r), bytes)));

const TRANSPORTS = {
  WebSocket: () => Conn.open(gateway, "vsn=2.0.0"),
  "long polling": () => PollConn.open(gateway, "vsn=2.0.0"),
};

async function payloadOf(conn, wanted) {
  for (;;) {
    const [, , , event, payload] = JSON.parse(await conn.inbox.take());
    if (event === wanted) return payload;
  }
}

// Only a frame that several clients get is shared.
it("a channel's reply, and a broadcast to several clients", () =>
  forTexts(TRANSPORTS, async (open, text) => {
    const topic = `room:${serial++}`;
    const conns = await Promise.all([open, TRANSPORTS.WebSocket, TRANSPORTS.WebSocket].map((each) => each()));
    try {
      for (const conn of conns) conn.send(["1", "1", topic, "phx_join", {}]);
      for (const conn of conns) assert.equal((await payloadOf(conn, "phx_reply")).status, "ok");
      conns[0].send(["1", "2", topic, "echo", { text }]);
      assertSame((await payloadOf(conns[0], "phx_reply")).response, { text });
      const texts = ["before", text, "after"];
      for (const each of texts) conns[0].send(["1", "3", topic, "shout", { text: each }]);
      for (const conn of conns) for (const each of texts) assertSame(await payloadOf(conn, "shout"), { text: each });
    } finally {
      for (const conn of conns) conn.terminate();
    }
  }));

it("more different broadcasts than a node remembers, and the first ones again", async () => {
  const topic = `room:${serial++}`;
  const conns = await Promise.all([TRANSPORTS.WebSocket(), TRANSPORTS.WebSocket()]);
  const known = threshold("beamgate_host.erl", "KNOWN_FRAMES");
  try {
    for (const conn of conns) conn.send(["1", "1", topic, "phx_join", {}]);
    for (const conn of conns) assert.equal((await payloadOf(conn, "phx_reply")).status, "ok");
    for (let i = 0; i < known + 5; i++) {
      const shout = { text: `${i % (known + 1)}` };
      conns[i % 2].send(["1", "3", topic, "shout", shout]);
      for (const conn of conns) assertSame(await payloadOf(conn, "shout"), shout);
    }
  } finally {
    for (const conn of conns) conn.terminate();
  }
});

const ask = (headers) => (method, path, body = "") =>
  post(gateway, path, body, { host: "pages.test", authorization: null, ...headers }, { method });
const ENCODINGS = { plain: ask({}), gzip: ask({ "accept-encoding": "gzip" }) };

it("a file, and an upload", () =>
  forTexts(ENCODINGS, async (request, text) => {
    const name = `sized${serial++}.txt`;
    fs.writeFileSync(`${run.dir}/${name}`, text);
    assertSame((await request("GET", `/file/${name}`)).text, text);
    const md5 = crypto.createHash("md5").update(text).digest("hex");
    assert.equal((await request("POST", "/upload", text)).text, `${Buffer.byteLength(text)} bytes, MD5 ${md5}`);
  }));

it("an asset, from its node and from the cache", () =>
  forTexts(ENCODINGS, async (request, text) => {
    const name = `app-${`${serial++}`.padStart(32, "a")}.js`;
    const headers = '[{"cache-control", "public, max-age=31536000, immutable"}, {"content-type", "text/javascript"}]';
    fs.writeFileSync(`${run.dir}/asset`, text);
    await node.run(`Pages.Routes.offer("${name}", ${headers}, File.read!("asset"))`);
    const hits = await gateway.gauge("asset_cache_hits_total");
    for (let i = 0; i < 4; i++) assertSame((await request("GET", `/assets/${name}?vsn=d`)).text, text);
    assert.ok((await gateway.gauge("asset_cache_hits_total")) > hits, "the cache has answered");
  }));
