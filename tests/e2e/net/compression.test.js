// permessage-deflate (W-018 to W-022) with the ws package, with raw frames, and in browsers. FIREFOX=firefox-esr adds
// that browser.
// @portable
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const zlib = require("node:zlib");
const { after, before, describe, it } = require("node:test");
const { tlsListener } = require("../certs");
const { Conn, RawConn, connect, frame } = require("../client");
const { Child, Run, atLast, config, eventually, freePort, within } = require("../harness");
const { CHROMIUM, needsBrowser } = require("../support/browser");

const AGREED = "permessage-deflate; server_no_context_takeover; client_no_context_takeover";
const SOCKETS = `  - {path: /plain, user_id_param: user_id, channels: [{topic: "api:*"}]}
  - {path: /small, user_id_param: user_id, compress: true, max_frame_bytes: 100000, channels: [{topic: "api:*"}]}
`;
const CHANNELS = `    compress: true
    check_origin: false
    channels:
      - {topic: "news:*", broadcasts: true}
      - {topic: "chat:*", relay: {group: all, create: public}}
`;
const MORE = `pubsub: {names: [MyApp.PubSub], nodes: [svc@127.0.0.1], max_broadcast_bytes: 4000000}
security: {admin_actions: [relay]}\n`;
const RSV1 = 4;
const declines = spawnSync("pkg-config", ["--exists", "libwebsockets >= 4.4"]).status === 0;
const COMPRESSES = { skip: declines && "needs a build with libwebsockets 4.1 to 4.3 (W-020)" };
let run, svc, gateway, secure, target;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run("TestPubSub.start()");
  const text = config().replace("    channels:\n", CHANNELS).replace("\nservices:", `${SOCKETS}$&`);
  secure = await tlsListener(run);
  gateway = await run.gateway(text + MORE + secure.settings);
  await gateway.waitLine(/is a member of PubSub/);
});
after(() => run?.stop());

// Describes the cases twice, since libwebsockets reads only the frames of plain clients.
function describeBoth(name, cases) {
  for (const hasTls of [false, true])
    describe(hasTls ? `${name}, with TLS` : name, COMPRESSES, () => {
      before(() => (target = hasTls ? secure : gateway));
      cases(hasTls);
    });
}

let users = 0;
const open = (options) =>
  Conn.open(target, `user_id=u${users++}&vsn=2.0.0`, { perMessageDeflate: { threshold: 0 }, ...options });
const prose = (bytes) => Array.from({ length: bytes / 8 }, (_, i) => `w${i % 977} `.padEnd(8, "-")).join("");
const beat = (data) => JSON.stringify([null, "1", "phoenix", "heartbeat", { data }]);
const deflated = (text) => zlib.deflateRawSync(text, { finishFlush: zlib.constants.Z_SYNC_FLUSH }).subarray(0, -4);
const bytesRead = (conn) => conn.ws._socket.bytesRead;

// Returns a raw connection; its property agreed is the answer to the offers.
async function offer(offers = ["permessage-deflate"], socket = "/socket") {
  const raw = new RawConn(connect(target));
  raw.socket.write(
    `GET ${socket}/websocket?user_id=u${users++}&vsn=2.0.0 HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\n` +
      "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n" +
      `${offers.map((one) => `Sec-WebSocket-Extensions: ${one}\r\n`).join("")}\r\n`,
  );
  const { text } = await raw.recv();
  assert.match(text, /^HTTP\/1.1 101/);
  raw.agreed = /^Sec-WebSocket-Extensions: (.*)$/im.exec(text)?.[1];
  return raw;
}

describeBoth("an offer of compression (W-018)", () => {
  for (const [offers, wanted, socket] of [
    [["permessage-deflate; client_max_window_bits"], AGREED],
    [["permessage-deflate; server_max_window_bits=15"], `${AGREED}; server_max_window_bits=15`],
    [["permessage-deflate; server_max_window_bits=10"], undefined],
    [["x-other", "permessage-deflate; server_max_window_bits=10, permessage-deflate"], AGREED],
    [[], undefined],
    [["permessage-deflate"], undefined, "/plain"],
  ])
    it(`${JSON.stringify(offers)} at ${socket || "/socket"} is ${wanted ? "accepted" : "declined"}`, async () => {
      const raw = await offer(offers, socket);
      assert.equal(raw.agreed, wanted);
      raw.send({ rsv: RSV1, payload: deflated(beat("x")) });
      const answer = await raw.recv();
      assert.deepEqual([answer.kind, answer.code], wanted ? ["text", undefined] : ["close", 1002]);
      raw.destroy();
    });
});

describeBoth("with the ws package", () => {
  it("calls of every size come back whole, and long ones are smaller on the wire (W-021)", async () => {
    const conn = await (await open()).join();
    for (const bytes of [8, 600, 3000]) {
      const msg = prose(bytes);
      assert.equal((await conn.call("echo", { msg })).push.result, msg);
    }
    for (const n of [3000, 65300, 65536, 200000, 5000000]) {
      const before = bytesRead(conn);
      assert.ok((await conn.call("big", { n })).push.result === "x".repeat(n), `${n} bytes`);
      assert.ok(bytesRead(conn) - before < n / 2, `${n} bytes were not compressed`);
    }
    await conn.close();
  });

  it("a broadcast reaches clients with and without compression alike (W-022)", async () => {
    const conns = [await open(), await open({ perMessageDeflate: false }), await open()];
    for (const conn of conns) await conn.join("news:1");
    const texts = ['"short"', 'String.duplicate("ab", 1000)', 'Enum.join(1..400_000, " ")'];
    for (const text of [...texts, "Base.encode64(:rand.bytes(200_000))"]) {
      await svc.run(`TestPubSub.broadcast("news:1", "e", %{text: ${text}})`);
      const [first, plain, third] = await Promise.all(conns.map((conn) => conn.recv(10000)));
      assert.equal(JSON.parse(plain)[3], "e");
      assert.ok(first === plain && third === plain, text);
    }
    assert.ok(bytesRead(conns[0]) < bytesRead(conns[1]) / 2);
    await eventually(async () => (await gateway.metric("client_buffered_bytes")) === 0, "nothing is kept");
    for (const conn of conns) await conn.close();
  });

  it("a push that begins differently for each client is compressed too (W-022)", async () => {
    const conns = [await open(), await open()];
    for (const [i, conn] of conns.entries()) {
      conn.send([`j${i}`, "1", `chat:${i}`, "phx_join", {}]);
      await conn.fence();
    }
    await svc.run(`:rpc.call(:"${gateway.node}", Beamgate, :relay, ["all", "x", String.duplicate("hello ", 2000)])`);
    for (const [i, conn] of conns.entries()) {
      const push = await conn.recvJson();
      assert.deepEqual([push[0], push[2]], [`j${i}`, `chat:${i}`]);
      assert.ok(JSON.stringify(push[4]).includes("hello ".repeat(2000)));
      assert.ok(bytesRead(conn) < 2000);
      await conn.close();
    }
  });

  it("inflated bytes count against the rate (W-021)", async () => {
    const conn = await open();
    const from = Date.now();
    for (let i = 0; i < 4; i++) {
      conn.send(beat("x".repeat(4 * 1024 * 1024))); // The default is 4 MiB a second, with a burst of twice that.
      assert.equal((await conn.recvJson(20000))[4].status, "ok");
    }
    assert.ok(Date.now() - from > 1500, "it was slowed down");
    await conn.close();
  });
});

describeBoth("compressed frames", (hasTls) => {
  const whole = deflated(beat(crypto.randomBytes(3000).toString("hex")));
  const [head, rest] = [whole.subarray(0, 1500), whole.subarray(1500)];
  const begun = { rsv: RSV1, fin: 0, payload: head };

  it("in fragments of two clients do not mix, and a ping may come between", async () => {
    const raws = [await offer(), await offer()];
    for (const raw of raws) {
      raw.send(begun);
      raw.send({ op: 9, payload: "p" });
      assert.equal((await raw.recv()).kind, "pong");
    }
    for (const raw of raws) {
      raw.send({ op: 0, fin: 0, payload: rest });
      raw.send({ op: 0, payload: "" });
      raw.send({ payload: beat("plain") });
      for (let i = 0; i < 2; i++) assert.match((await raw.recv()).text, /"ok"/);
      raw.destroy();
    }
  });

  it("of a bomb are refused with 1009 before all of them have come (W-019)", async () => {
    const raw = await offer(undefined, "/small");
    const bomb = frame({ rsv: RSV1, payload: deflated(Buffer.alloc(50000000, " ")) });
    raw.socket.write(bomb.subarray(0, 500));
    assert.equal((await raw.recv()).code, 1009);
    raw.destroy();
  });

  // Each empty block has no content, and counts as 256 bytes.
  const behindEmptyBlocks = (count) =>
    Buffer.concat([Buffer.alloc(5 * count, Buffer.from([0, 0, 0, 255, 255])), deflated(beat(""))]);

  it("with many empty blocks count against the rate (W-021)", async () => {
    const raw = await offer();
    const from = Date.now();
    for (let i = 0; i < 12; i++) {
      raw.send({ rsv: RSV1, payload: behindEmptyBlocks(4000) }); // 240 KB, which count as 12 MB
      assert.equal((await raw.recv()).kind, "text");
    }
    assert.ok(Date.now() - from > 500, "it was slowed down");
    raw.destroy();
  });

  function acrossFinalBlock() {
    const first = Buffer.from(" ".repeat(40) + "\t".repeat(40));
    const flushed = { dictionary: first, finishFlush: zlib.constants.Z_SYNC_FLUSH };
    return Buffer.concat([zlib.deflateRawSync(first), zlib.deflateRawSync(first + beat(""), flushed).subarray(0, -4)]);
  }

  for (const [what, frames, code, socket] of [
    ["that inflate to the limit", [{ rsv: RSV1, payload: deflated(beat("").padEnd(100000)) }], undefined, "/small"],
    ["that inflate to a byte more", [{ rsv: RSV1, payload: deflated(beat("").padEnd(100001)) }], 1009, "/small"],
    ["with a final block", [{ rsv: RSV1, payload: Buffer.concat([zlib.deflateRawSync(beat("")), Buffer.alloc(1)]) }]],
    ["with a block that refers to text before a final one", [{ rsv: RSV1, payload: acrossFinalBlock() }]],
    ["with 88,000 empty blocks", [{ rsv: RSV1, payload: behindEmptyBlocks(88000) }], 1007],
    ["with invalid data", [{ rsv: RSV1, payload: Buffer.alloc(20, 0xff) }], 1007],
    // This stored block promises 100 bytes. A block with codes, cut anywhere, may happen to end with the appended tail.
    ["that end too early", [{ rsv: RSV1, payload: Buffer.from([0, 100, 0, 155, 255, 91]) }], 1007],
    // libwebsockets does not show a missing mask, nor a ping (P-077).
    ["without a mask", [{ rsv: RSV1, masked: false, payload: deflated(beat("")) }], hasTls ? 1002 : undefined],
    ["with RSV2", [{ rsv: RSV1 | 2, payload: whole }], 1002],
    ["with RSV1 on a continuation", [begun, { op: 0, rsv: RSV1, payload: rest }], 1002],
    ["with RSV1 only on a continuation", [{ fin: 0, payload: "[" }, { op: 0, rsv: RSV1, payload: whole }], 1002],
    ["with RSV1 on a ping", [{ op: 9, rsv: RSV1, payload: "p" }, { payload: beat("") }], hasTls ? 1002 : undefined],
    ["with RSV1 on a pong", [{ op: 10, rsv: RSV1, payload: "p" }], 1002],
    ["with RSV1 on a close", [{ op: 8, rsv: RSV1, payload: Buffer.from([3, 232]) }], 1002],
  ])
    it(`${what} ${code ? `close with ${code}` : "are answered"} (W-019, W-021)`, async () => {
      const raw = await offer(undefined, socket);
      raw.socket.write(Buffer.concat(frames.map(frame)));
      let answer = await raw.recv();
      if (answer.kind === "pong") answer = await raw.recv();
      assert.deepEqual([answer.kind, answer.code], [code ? "close" : "text", code]);
      raw.destroy();
    });
});

// Runs in the browser, and reports what was agreed and whether each message came back whole.
async function visit(url) {
  const ws = new WebSocket(url);
  const next = (topic) =>
    new Promise((resolve, reject) => {
      ws.onmessage = (e) => e.data.includes(topic) && resolve(e.data);
      ws.onclose = (e) => reject(new Error(`closed with ${e.code}`));
    });
  const ask = (message, wanted) => (ws.send(JSON.stringify(message)), next(wanted));
  await new Promise((resolve) => (ws.onopen = resolve));
  const whole = [];
  await ask(["1", "1", "api:lobby", "phx_join", {}], "phx_reply");
  for (const count of [1, 400, 400]) {
    const msg = Array.from({ length: count }, (_, i) => `é${i}`).join(" ");
    const request = { service: "user_service", request_type: "echo", request_id: "r", args: { msg } };
    whole.push((await ask(["1", "2", "api:lobby", "api", request], '"result"')).includes(msg));
  }
  const big = { service: "user_service", request_type: "big", request_id: "b", args: { n: 300000 } };
  whole.push(JSON.parse(await ask(["1", "2", "api:lobby", "api", big], '"result"'))[4].result === "x".repeat(300000));
  await ask([null, "long", "phoenix", "heartbeat", { data: Array.from({ length: 60000 }, (_, i) => i) }], '"long"');
  await ask(["3", "3", "chat:browser", "phx_join", {}], '"3","3"');
  const pushed = next("hello");
  await fetch("/push");
  whole.push((await pushed).includes("hello ".repeat(2000)));
  return { agreed: ws.extensions, whole };
}

async function inBrowser(program, args) {
  const url = `${gateway.url}/websocket?vsn=2.0.0&user_id=browser`;
  const page = `<meta charset="utf-8"><script>(${visit})("${url}").catch(String)
    .then((result) => fetch("/done?" + encodeURIComponent(JSON.stringify(result))))</script>`;
  const relay = `:rpc.call(:"${gateway.node}", Beamgate, :relay, ["all", "x", String.duplicate("hello ", 2000)])`;
  const server = http.createServer();
  const reported = new Promise((resolve) =>
    server.on("request", (request, response) => {
      if (request.url === "/push") svc.run(relay);
      if (request.url.startsWith("/done?")) resolve(JSON.parse(decodeURIComponent(request.url.slice(6))));
      response.setHeader("Content-Type", "text/html").end(page);
    }),
  );
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = `http://127.0.0.1:${server.address().port}/`;
  const browser = run.add(new Child(program, program, [...args, address], { env: run.env }));
  try {
    const { agreed, whole } = await within(atLast(90000), reported, () => `the browser's report\n${browser.log()}`);
    assert.match(agreed, /^permessage-deflate/);
    assert.deepEqual(whole, [true, true, true, true, true]);
  } finally {
    await browser.kill("SIGTERM");
    server.closeAllConnections();
    server.close();
  }
}

describe("a browser sends and receives compressed messages", COMPRESSES, () => {
  it("Chromium", needsBrowser, () => {
    const flags = "--headless --no-sandbox --disable-gpu --disable-background-networking --disable-component-update";
    const local = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1";
    const more = [local, "--remote-debugging-port=0", `--user-data-dir=${path.join(run.dir, "chromium")}`];
    return inBrowser(CHROMIUM, [...flags.split(" "), ...more]);
  });

  const skip = !process.env.FIREFOX && "needs Firefox: FIREFOX=firefox-esr make e2e T=compression";
  it("Firefox", { skip }, async () => {
    const profile = fs.mkdtempSync(path.join(run.dir, "firefox"));
    // Everything but loopback goes to a proxy that does not exist, so the browser calls nobody.
    const [host, port] = ["127.0.0.1", await freePort()];
    const prefs = { type: 1, http: host, http_port: port, ssl: host, ssl_port: port, failover_direct: false };
    const lines = Object.entries(prefs).map(([k, v]) => `user_pref("network.proxy.${k}", ${JSON.stringify(v)});\n`);
    fs.writeFileSync(path.join(profile, "user.js"), lines.join(""));
    return inBrowser(process.env.FIREFOX, ["--headless", "--no-remote", "--profile", profile]);
  });
});
