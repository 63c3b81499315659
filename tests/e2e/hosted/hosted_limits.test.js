// What the gateway refuses to an application's clients is named in the log, the console and health (O-2500).
"use strict";
const assert = require("node:assert/strict");
const http2 = require("node:http2");
const net = require("node:net");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { ROOT, ctl, eventually, httpGet } = require("../harness");
const { startGateway, startNode, startRun } = require("../support/pages_rig");
const { ask } = require("../../hosted/table/page_rows");

const MIB = 1 << 20;
const QUICK = "bytes_per_s: 1000000000, bytes_per_s_per_address: 1000000000";
let run, app;

const open = (gateway, query = "", localAddress = "127.0.0.2") =>
  Conn.open(gateway, `vsn=2.0.0&${query}`, { localAddress });
const findings = async (gateway) => (await ctl(gateway, "health")).out.replace(/\s+/g, " ");

async function start(name, more, node) {
  const config = `listen: {port: @PORT@}\napplications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint}]\n${more}\n`;
  const gateway = await startGateway(run, config, { name, node });
  await gateway.waitLine(/ready for clients/);
  return gateway;
}

// Resolves with the line of the log. A limit that the own port has too gives no warning.
async function isNamed(gateway, setting, { warns = true } = {}) {
  const has = (line) => line.includes(`limit="${setting}" dry_run=false`);
  await eventually(() => gateway.lines.some(has), `the log names ${setting}`);
  assert.ok((await gateway.admin("/failures.json")).body.includes(`${setting} is reached`), "the console names it");
  const isFound = async () => (await findings(gateway)).includes(`The limit "${setting}" has refused`);
  if (warns) await eventually(isFound, `health names ${setting}`);
  else assert.equal(await isFound(), false, `health leaves out ${setting}`);
  return gateway.lines.find(has);
}

// Returns the code with which a binary message of that size is refused, or "taken".
async function send(gateway, bytes, { from, fragments = 1 } = {}) {
  const conn = await open(gateway, "", from);
  const message = Buffer.concat([Buffer.from([0, 1, 1, 1, 1]), Buffer.from("11te"), Buffer.alloc(bytes)]);
  const size = Math.ceil(message.length / fragments);
  for (let at = 0; at < message.length; at += size)
    conn.ws.send(message.subarray(at, at + size), { fin: at + size >= message.length });
  const answer = await conn.inbox.take();
  conn.terminate();
  return /unmatched topic/.test(answer) ? "taken" : Number(/code=(\d+)/.exec(answer)[1]);
}

before(async () => {
  run = await startRun();
  app = await run.beam("app", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });
});
after(() => run?.stop());

describe("sockets that share an id", () => {
  async function guests(gateway, count) {
    const all = [];
    for (let i = 1; i <= count; i++) all.push(await open(gateway, "user=a-token", `127.0.1.${i}`).catch((e) => e));
    all.forEach((conn) => conn.terminate?.());
    assert.deepEqual(all.filter((conn) => conn instanceof Error && conn.status !== 429), []);
    return all.filter((conn) => conn.status === 429).length;
  }

  for (const workers of [1, 2])
    it(`can be limited, which is named at the first refusal, with ${workers} workers (H-030)`, async () => {
      const limit = "limits: {max_connections_per_user: 100}";
      const gateway = await start(`set${workers}`, `${limit}\n${workers > 1 ? `workers: ${workers}` : ""}`);
      if (workers > 1) await gateway.waitLine(/all workers are ready/);
      assert.equal(await guests(gateway, 101), 1);
      assert.match(await isNamed(gateway, "limits.max_connections_per_user"), /peer="127.0.1.101" subject="user:\*"/);
      assert.match(await findings(gateway), /warning.* has refused 1 client \(429\), the last for "user:\*".* id\/1/);
      assert.equal(gateway.count(/a-token/), 0);
      await gateway.stop();
    });

  it("are not limited by default", async () => {
    const free = await start("free", "");
    assert.equal(await guests(free, 130), 0);
    await free.stop();
  });
});

it("a reply above node.max_packet_bytes fails its join, and is named", async () => {
  const gateway = await start("packet", "", ", max_packet_bytes: 1000000");
  const conn = await open(gateway);
  conn.send(["1", "1", "room:notebook", "phx_join", { cells: "x".repeat(600000) }]);
  assert.equal((await conn.closed).code, 1011);
  assert.match(await isNamed(gateway, "node.max_packet_bytes"), /peer="127.0.0.2" subject="\/socket"/);
  const listed = Object.values(JSON.parse((await gateway.admin("/failures.json")).body)).flat();
  assert.match(listed.find((row) => row.class === "join").reason, /node\.max_packet_bytes/);
  await app.waitLine(/whose node\.max_packet_bytes/);
  await gateway.stop();
});

describe("the size of a client's message (A-087)", () => {
  const shown = async (gateway) => (await ctl(gateway, "sockets", "--json")).json[0].max_frame_bytes;

  it("has the default of today's Bandit, and is an error if it hits most clients", async () => {
    const gateway = await start("today", `limits: {${QUICK}}`);
    assert.deepEqual([await send(gateway, 7e6), await send(gateway, 9e6)], ["taken", 1009]);
    assert.match(await isNamed(gateway, "max_frame_size", { warns: false }), /peer="127.0.0.2"/);
    assert.equal(await send(gateway, 9e6, { fragments: 3 }), 1009);
    await isNamed(gateway, "max_fragmented_message_size", { warns: false });
    assert.equal(await shown(gateway), 8e6);
    for (let i = 1; i <= 14; i++) assert.equal(await send(gateway, 9e6, { from: `127.0.2.${i}` }), 1009);
    assert.match(await findings(gateway), /error.* "max_frame_size" has refused 15 clients .* most of them/);
    await gateway.stop();
  });

  it("has a ceiling of 32 MiB beside a Bandit without a limit", async (t) => {
    await app.run(':application.load({:application, :bandit, vsn: ~c"1.10.4"})');
    t.after(() => app.run(":application.unload(:bandit)"));
    const gateway = await start("earlier", `limits: {${QUICK}}`);
    assert.deepEqual([await send(gateway, 12e6), await send(gateway, 12e6, { fragments: 3 })], ["taken", "taken"]);
    assert.equal(await send(gateway, 33 * MIB), 1009);
    await isNamed(gateway, "32 MiB for a socket without max_frame_size");
    assert.equal(await shown(gateway), 32 * MIB);
    await gateway.stop();
  });
});

it("the body of a poll is named by Phoenix's limit", async () => {
  const gateway = await start("poll", "");
  const { token } = JSON.parse((await httpGet(gateway.port, "/socket/longpoll?vsn=2.0.0")).body);
  const post = { method: "POST", headers: { "content-length": 9e6 }, body: "[" };
  assert.equal((await ask(gateway.port, `/socket/longpoll?vsn=2.0.0&token=${token}`, post)).status, 413);
  await isNamed(gateway, "Phoenix's 8,000,000 bytes for the body of a poll", { warns: false });
  await gateway.stop();
});

it("the requests of a long-polling session are named", async () => {
  const gateway = await start("polls", "");
  const { token } = JSON.parse((await httpGet(gateway.port, "/socket/longpoll?vsn=2.0.0")).body);
  const join = JSON.stringify(["1", "1", "room:slow", "phx_join", { gate: "polls" }]);
  const post = () => ask(gateway.port, `/socket/longpoll?vsn=2.0.0&token=${token}`, { method: "POST", body: join });
  await app.run("App.Gate.shut(:polls)");
  const all = Array.from({ length: 17 }, post);
  assert.equal((await Promise.race(all)).status, 503);
  await app.run("App.Gate.open(:polls)");
  await Promise.all(all);
  await isNamed(gateway, "16 requests of a long-polling session");
  await gateway.stop();
});

it("the limits of pages are named", async () => {
  await startNode(run, "pages");
  const config = `listen: {port: @PORT@, handshake_timeout_ms: 2000, http2: true}
applications: [{nodes: [pages@127.0.0.1], endpoint: Pages.Endpoint, pages: true}]\n`;
  const gateway = await startGateway(run, config, { name: "front" });
  await gateway.waitLine(/ready for pages/);
  const slow = net.connect(gateway.port, "127.0.0.1").on("error", () => {});
  slow.write("GET / HTTP/1.1\r\n");
  for (const [setting, status, target, headers] of [
    ["10,000 bytes for a URL", 414, `/${"x".repeat(11000)}`],
    ["listen.max_headers", 431, "/", Object.fromEntries(Array.from({ length: 110 }, (_, i) => [`x-${i}`, "1"]))],
    ["96 KiB for a header", 431, "/", { cookie: "x".repeat(100000) }],
    ["256 KiB for the headers of a page", 502, "/header/300000"],
  ]) {
    assert.equal((await ask(gateway.port, target, { headers })).status, status);
    await isNamed(gateway, setting, { warns: status === 502 });
  }
  const session = http2.connect(`http://127.0.0.1:${gateway.port}`).on("error", () => {});
  for (let i = 0; i < 2000 && !session.closed && !session.destroyed; i++) {
    const stream = session.request({ ":method": "POST", ":path": "/upload" }).on("error", () => {});
    stream.write("x", () => stream.close(http2.constants.NGHTTP2_CANCEL));
    await new Promise((resolve) => stream.on("close", resolve));
  }
  session.destroy();
  await isNamed(gateway, "200 cancelled requests of an HTTP/2 connection");
  await isNamed(gateway, "listen.handshake_timeout_ms", { warns: false });
  assert.doesNotMatch(await findings(gateway), /for a URL|max_headers|for a header"/);
  slow.destroy();
  await gateway.stop();
});
