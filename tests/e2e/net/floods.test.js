// A fast sender that waits for replies is slowed down and kept; one that pushes on is closed (P-089).
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, atLast, within } = require("../harness");
const { tlsListener } = require("../certs");
const { Conn, RawConn, frame } = require("../client");

const MESSAGES_PER_S = 30;
const BYTES_PER_S = 300000;
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]
limits: {messages_per_s: ${MESSAGES_PER_S}, bytes_per_s: ${BYTES_PER_S}, flood_ms: 1000}\n`;
const targets = {};
let run;

before(async () => {
  run = await Run.start();
  targets.TLS = await tlsListener(run);
  targets.plain = await run.gateway(SETTINGS + targets.TLS.settings);
});
after(() => run?.stop());

const beat = (bytes) => JSON.stringify([null, "1", "phoenix", "heartbeat", { data: "x".repeat(bytes) }]);

const overBoth = (rows) => rows.flatMap((row) => ["plain", "TLS"].map((way) => [way, ...row]));

describe("a client above its rates", { concurrency: true }, () => {
  for (const [way, what, sizes, underWay] of overBoth([
    ["uploads a file", [64000], 1],
    ["uploads 20 files and reports its progress", [64000, 50], 20],
    ["uploads 20 files in small chunks", [4000], 20],
    ["sends one small request after the other", [10], 1],
    ["has 100 small requests under way", [10], 100],
  ]))
    it(`is slowed down and kept when it ${what} (${way})`, async () => {
      const conn = await Conn.open(targets[way]);
      const mean = sizes.reduce((a, b) => a + b) / sizes.length;
      const count = Math.ceil(6 * Math.min(MESSAGES_PER_S, BYTES_PER_S / mean)); // a burst of 2 s, and 4 s more
      const from = Date.now();
      for (let sent = 0, answered = 0; answered < count; answered++) {
        for (; sent < count && sent - answered < underWay; sent++) conn.send(beat(sizes[sent % sizes.length]));
        assert.equal((await conn.recvJson())[4].status, "ok");
      }
      assert.ok(Date.now() - from > 3000, "it was slowed down");
      await conn.close();
    });

  for (const [way, what, repeated, first] of overBoth([
    ["small messages", { payload: beat(10) }],
    ["messages of 300 bytes", { payload: beat(300) }],
    ["pongs", { op: 10, payload: "x".repeat(60) }],
    ["empty pongs", { op: 10 }],
    ["fragments of one byte", { op: 0, fin: 0, payload: " " }, { fin: 0, payload: "[" }],
  ]))
    it(`is closed with 1008 when it floods with ${what} (${way})`, async (t) => {
      const conn = await RawConn.open(targets[way]);
      t.after(() => conn.destroy());
      if (first) conn.send(first);
      const one = frame(repeated);
      conn.socket.write(Buffer.alloc(one.length * Math.floor(8e6 / one.length), one));
      const closed = async () => {
        for (;;) {
          const got = await conn.recv();
          if (got.kind.includes("close")) return got.code;
        }
      };
      assert.equal(await within(atLast(10000), closed(), "the close"), 1008);
    });
});

// Otherwise each new connection could send that much for nothing.
it("a megabyte of pings or empty pongs counts against the rate, though libwebsockets hides them (W-044)", async () => {
  const settings = SETTINGS.replace(/limits: .*/, "limits: {bytes_per_s: 450000}");
  const gateway = await run.gateway(settings, { name: "bytes" });
  for (const op of [9, 10]) {
    const counted = await gateway.metric("limit_bytes_total");
    const conn = await RawConn.open(gateway);
    conn.socket.write(Buffer.concat([Buffer.alloc(1200000, frame({ op })), frame({ payload: beat(10) })]));
    while ((await conn.recv()).kind === "pong");
    conn.destroy();
    assert.ok((await gateway.metric("limit_bytes_total")) > counted, `opcode ${op}`);
  }
});
