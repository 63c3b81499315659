// Sockets with `serializer: toon`, against the reference implementation from npm. SEED and ROUNDS choose the values.
// @again with a fresh seed
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { Conn, Inbox } = require("../client");
const { Run, config } = require("../harness");
const { post } = require("../support/http_client");
const { values } = require("../support/toon_values");

const GATEWAY = ':"beamgate@127.0.0.1"';
const SOCKET = `  - path: /toon
    serializer: toon
    user_id_param: user_id
    channels:
      - {topic: "api:*", event: api, broadcasts: true}
      - {topic: "club:*", event: api}
      - {topic: "chat:*", event: chat, relay: {group: "{topic_rest}", create: public}}
`;
const PRESENCE = 'presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["club:*"], fetch: false}]\n';
const MCP = `mcp: {path: /mcp, socket: /socket, functions: ["toon/*"], text: toon}
limits: {connects_per_s_per_address: 10000}\n`;
let run, svc, gateway, toon;

const open = (query = "user_id=ann&vsn=2.0.0") => Conn.open(gateway, query, { path: "/toon/websocket" });
const request = (type, args) => ({ service: "toon", request_type: type, request_id: "r", args });

async function joined() {
  const conn = await open();
  conn.send(toon.encode(["1", "1", "api:lobby", "phx_join", {}]));
  assert.equal(toon.decode(await conn.recv())[4].status, "ok");
  return conn;
}

before(async () => {
  toon = await import("@toon-format/toon");
  run = await Run.start();
  svc = await run.beam("svc");
  const text = config().replace("event: api", "$&\n        broadcasts: true").replace("\nservices:", `${SOCKET}$&`);
  gateway = await run.gateway(text + PRESENCE + MCP);
  const same = 'TestPusher.fun("toon", "same", :arg, [{"v", [type: :any, allow_nil?: true]}])';
  await svc.run(`TestPusher.push(${GATEWAY}, TestPusher.config("toon", "1", [${same}]))`);
});
after(() => run?.stop());

it("MCP's texts are those of the reference, byte for byte", async () => {
  const next = values(Number(process.env.SEED || 1));
  for (let i = 0; i < Number(process.env.ROUNDS || 600) / 10; i++) {
    const v = [...Array.from({ length: 10 }, () => ({ v: next() })), 1];
    const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name: "toon_same", arguments: { v } } };
    const { json } = await post(gateway, "/mcp?user_id=ann", call, { authorization: null });
    assert.equal(json.result.content[0].text, toon.encode(v));
  }
});

describe("TOON frames", () => {
  // libraries.test.js has ToonEx itself read them.
  it("have only forms that ToonEx 1.1 reads (P-3500)", async () => {
    const conn = await joined();
    for (const [v, expected] of [
      [[], "result[0]:"],
      [[{ a: 1 }, { a: 2 }], "result[2]{a}:\n  1\n  2"],
      [[{ a: { b: 1 } }], "result[1]:\n  - a:\n      b: 1"],
      [{ x: { a: 1 }, y: { a: 2 } }, "result:\n  x:\n    a: 1\n  y:\n    a: 2"],
      [[{ comments: [], id: 1 }], "result[1]:\n  - comments[0]: \n    id: 1"],
      [[{ "en-US": [1] }], "result[1]:\n  - en-US[1]: 1"],
      [[{ "10:30": [{ a: 1 }] }], 'result[1]:\n  - "10:30"[1]{a}:\n      1'],
      ["\u001b", 'result: "\u001b"'],
    ]) {
      conn.send(toon.encode(["1", "2", "api:lobby", "api", request("same", { v })]));
      assert.equal(/^result.*(\n .*)*/m.exec((await conn.recv()).replace(/^ {4}/gm, ""))[0], expected);
      await conn.recv();
    }
    await conn.close();
  });

  it("agree with the reference in both directions, with every delimiter", async () => {
    const conn = await joined();
    const next = values(Number(process.env.SEED || 1));
    for (let i = 0; i < Number(process.env.ROUNDS || 600); i++) {
      const v = next();
      const sent = toon.encode(["1", "2", "api:lobby", "api", request("same", { v })], { delimiter: ",|\t"[i % 3] });
      conn.send(sent);
      const text = await conn.recv();
      assert.ok(text.startsWith("[5]:"), `${text} for\n${sent}`);
      assert.deepEqual(toon.decode(text)[4].result, v, sent);
      assert.equal(toon.decode(await conn.recv())[4].status, "ok");
    }
    await conn.close();
  });

  it("keep long integers, and may have comments and CRLF", async () => {
    const conn = await joined();
    const frame = toon.encode(["1", "2", "api:lobby", "api", request("same", { v: 7 })]);
    const numbers = frame.replace("v: 7", "v[2]: 123456789012345678901234567890,2.50e2");
    conn.send(`# a comment\n${numbers}\n`.replaceAll("\n", "\r\n"));
    assert.match(await conn.recv(), /result\[2\]: 123456789012345678901234567890,250\n/);
    await conn.close();
  });

  it("may have a row that begins with #, as ToonEx writes it", async () => {
    const conn = await joined();
    const v = [{ color: "#fff", id: 1 }];
    conn.send(toon.encode(["1", "2", "api:lobby", "api", request("same", { v })]).replace('"#fff"', "#fff"));
    assert.deepEqual(toon.decode(await conn.recv())[4].result, v);
    await conn.close();
  });

  it("may have an object that is indented too far, as ToonEx writes it within two lists (P-3500)", async () => {
    const conn = await joined();
    const v = [{ items: [{ product: { id: 1, kind: "a" }, count: 2 }, 3] }, 4]; // Mixed lists are no tables.
    const frame = toon.encode(["1", "2", "api:lobby", "api", request("same", { v })]);
    conn.send(frame.replace(/^ +(id|kind):/gm, "  $&"));
    assert.deepEqual(toon.decode(await conn.recv())[4].result, v);
    await conn.close();
  });

  it("close the socket when they are malformed or too large", async () => {
    const payload = (text) => `[5]:\n  - "1"\n  - "2"\n  - "api:lobby"\n  - api\n  - ${text}`;
    const nested = Array.from({ length: 600 }, (_, i) => `${"  ".repeat(i + 3)}a:`).join("\n");
    for (const [text, code] of [
      ['["1","2","api:lobby","api",{}]', 1011],
      [payload("a[2]: 1"), 1011],
      [payload("a[2]{x}:\n      1"), 1011],
      [payload("a[2]{x}:\n      1\n      x: 2"), 1011],
      [payload("a[1]{x}:\n      1,2"), 1011],
      [payload('a: "open'), 1011],
      [payload('a: "\\ud800"'), 1011],
      [payload("a:\n       b: 1"), 1011],
      [payload("a: 1\n  - sixth"), 1011],
      [payload(`a:\n${nested}`), 1011],
      [payload(`a[50000]{${"k".repeat(10000)}}:${"\n      1".repeat(50000)}`), 1009],
    ]) {
      const conn = await joined();
      conn.send(text);
      assert.match(await conn.recv(), new RegExp(`close code=${code}`), text.slice(0, 200));
    }
  });

  it("are refused for V1 and by long polling", async () => {
    await assert.rejects(open("user_id=ann&vsn=1.0.0"), { status: 403 });
    await gateway.waitLine(/a TOON socket needs vsn=2.0.0/);
    assert.equal((await gateway.get("/toon/longpoll?vsn=2.0.0&user_id=ann")).status, 404);
  });
});

describe("phoenix.js with a TOON serializer", () => {
  let socket;
  before(() => {
    socket = new Socket(`ws://127.0.0.1:${gateway.port}/toon`, {
      transport: WebSocket,
      params: { user_id: "ann" },
      encode: (m, done) => done(toon.encode([m.join_ref, m.ref, m.topic, m.event, m.payload])),
      decode: (text, done) => {
        const [join_ref, ref, topic, event, payload] = toon.decode(text);
        done({ join_ref, ref, topic, event, payload });
      },
    });
    socket.connect();
  });
  after(() => socket.disconnect());

  async function join(topic, event) {
    const channel = socket.channel(topic, {});
    const inbox = new Inbox();
    channel.on(event, (payload) => inbox.put(payload));
    await new Promise((resolve, reject) => channel.join().receive("ok", resolve).receive("error", reject));
    return { channel, inbox };
  }

  it("receives a stream", async () => {
    const { channel, inbox } = await join("api:stream", "api");
    channel.push("api", { ...request("stream", { n: 2 }), service: "user_service" });
    const results = [];
    while (results.length < 5) results.push((await inbox.take()).result);
    assert.deepEqual(results.slice(2), [{ chunk: 1 }, { chunk: 2 }, { done: true, total: 2 }]);
  });

  it("receives a broadcast that a JSON client receives too", async () => {
    const { inbox } = await join("api:news", "news");
    const plain = await (await Conn.open(gateway)).join("api:news");
    const rows = { rows: Array.from({ length: 500 }, (_, i) => ({ id: i + 1 })) };
    const payload = "%{rows: for(i <- 1..500, do: %{id: i})}";
    await svc.run(`:rpc.call(${GATEWAY}, Beamgate, :broadcast, ["api:news", "news", ${payload}])`);
    assert.deepEqual(await inbox.take(), rows);
    assert.deepEqual((await plain.recvJson())[4], rows);
    await plain.close();
  });

  it("sees presence", async () => {
    const { inbox } = await join("club:1", "presence_diff");
    assert.deepEqual(Object.keys((await inbox.take()).joins), ["ann"]);
  });

  it("relays a message that is large enough to be shared", async () => {
    const { channel, inbox } = await join("chat:1", "chat");
    const message = "x".repeat(5000);
    channel.push("chat", { ...request("relay_msg", { group_id: "1", message }), service: "relay" });
    assert.ok([await inbox.take(), await inbox.take()].some(({ result }) => result.message === message));
  });
});
