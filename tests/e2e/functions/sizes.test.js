// Whatever way a size makes the gateway take, a client gets what it gets for a small one. The sizes are drawn around
// each threshold for which tests/data/thresholds.txt names this file.
// @again
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const http2 = require("node:http2");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { tlsListener } = require("../certs");
const { Conn } = require("../client");
const { POSIX, ROOT, Run, ctl, eventually } = require("../harness");
const { post, read } = require("../support/http_client");
const { PollConn } = require("../support/poller");
const sized = require("../support/sized_values");
const { threshold } = require("../support/thresholds");

const { assertSame, drawUnit, forSizes, textOf } = sized;
const BYTES = sized.thresholdsOf("sizes", "Bytes");
const COUNTS = sized.thresholdsOf("sizes", "Counts");
const HISTORY = 100;

// Only rates and bounds on what a client holds are raised.
const settings = (more) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@, http2: true, gzip: true}
sockets:
  - path: /socket
    user_id_param: user_id
    compress: true
    long_poll_ms: 15000
    timeout_ms: 600000
    channels:
      - {topic: "api:*", event: api, in_order: false, functions: ["sized/*", "many/*", "raw/*"]}
      - {topic: "news:*", broadcasts: true, require_user: true, history: {size: ${HISTORY}}}
      - {topic: "chat:*", event: api, relay: {group: "{topic_rest}", create: public}}
services: [{service: sized, nodes: [svc@127.0.0.1], module: Sized, function: get_config}]
functions: [{match: sized/text, read_only: true}]
pubsub: {names: [MyApp.PubSub]}
http_api: {path: /api}
mcp: {path: /mcp, functions: ["sized/*", "many/*"]}
requests: {max_in_flight_per_client: 10000}
limits: {messages_per_s: 1000000, bytes_per_s: 1000000000, bytes_per_s_per_address: 1000000000, joins_per_s: 10000}
${more}`;

let run, svc, gateway, other, secure, session;
let serial = 0;

/* ---- ways to reach the gateway ---- */

// A client of channels, which sorts what arrives by its topic.
class Client {
  constructor(conn) {
    this.conn = conn;
  }

  // A topic of null stands for any.
  async next(topic, wanted) {
    for (;;) {
      const [, ref, its, event, payload] = JSON.parse(await this.conn.inbox.take());
      assert.ok(event !== "phx_error", `${its} has ended`);
      if ((topic ?? its) === its && wanted(event, payload)) return { ref, payload };
    }
  }

  async join(topic, params = {}) {
    this.conn.send(["1", "join", topic, "phx_join", params]);
    const { payload } = await this.next(topic, (event) => event === "phx_reply");
    assert.equal(payload.status, "ok", JSON.stringify(payload));
    return payload.response;
  }

  async leave(topic) {
    this.conn.send(["1", "leave", topic, "phx_leave", {}]);
    await this.next(topic, (event) => event === "phx_close");
  }

  send(request_type, args, { service = "sized", topic = "api:lobby" } = {}) {
    const request_id = `r${serial++}`;
    this.conn.send(["1", request_id, topic, "api", { service, request_type, request_id, args }]);
    return request_id;
  }

  async answer(wanted = () => true) {
    const { payload } = await this.next("api:lobby", (event, push) => event === "api" && wanted(push));
    assert.ok(payload.success, payload.error);
    return payload;
  }

  // Sends all at once, and returns their results.
  async callAll(calls) {
    const ids = calls.map(([type, args]) => this.send(type, args));
    const results = new Map();
    while (results.size < ids.length) {
      const { request_id, result } = await this.answer(({ async, error }) => error || !async);
      results.set(request_id, result);
    }
    return ids.map((id) => results.get(id));
  }

  call = async (type, args) => (await this.callAll([[type, args]]))[0];

  async stream(type, args, to) {
    const items = [];
    this.send(type, args, to);
    assert.equal((await this.answer()).result, "init");
    for (let chunk; (chunk = await this.answer()).has_more; ) items.push(chunk.result);
    return items;
  }
}

const QUERY = "user_id=u1&vsn=2.0.0";
const OPENERS = {
  WebSocket: (query) => Conn.open(gateway, query),
  "WebSocket with TLS": (query) => Conn.open(secure, query),
  "compressed WebSocket": (query) => Conn.open(gateway, query, { perMessageDeflate: { threshold: 0 } }),
  "compressed WebSocket with TLS": (query) => Conn.open(secure, query, { perMessageDeflate: { threshold: 0 } }),
  "long polling": (query) => PollConn.open(gateway, query),
  "long polling through another gateway": (query) => PollConn.open(gateway, query, { through: [other] }),
};
const channels = {};

function postByHttp2(path, body) {
  const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/json" });
  stream.end(JSON.stringify(body));
  return new Promise((resolve, reject) =>
    stream.on("error", reject).on("response", (headers) => {
      resolve(read(Object.assign(stream, { headers, statusCode: headers[":status"] })));
    }));
}

const postByHttp1 = (path, body, headers) => post(gateway, path, body, { authorization: null, ...headers });

function byHttp(ask) {
  const answer = async (type, args) => {
    const { status, text } = await ask(`/api/sized/${type}?${QUERY}`, args);
    assert.equal(status, 200, text);
    return text;
  };
  const lines = (text) => text.trim().split("\n").map((line) => JSON.parse(line));
  return {
    call: async (type, args) => JSON.parse(await answer(type, args)),
    stream: async (type, args) => lines(await answer(type, args)).map(({ result }) => result),
  };
}

const mcp = async (method, params) =>
  (await postByHttp1(`/mcp?${QUERY}`, { jsonrpc: "2.0", id: 1, method, params })).json.result;

async function callByMcp(type, args) {
  const { isError, content } = await mcp("tools/call", { name: `sized_${type}`, arguments: args });
  assert.ok(!isError, content[0].text);
  return /^[[{]/.test(content[0].text) ? JSON.parse(content[0].text) : content[0].text;
}

// Returns the answer that was kept for the key.
async function callTwice(type, args) {
  const headers = { "idempotency-key": `k${serial++}` };
  const { call } = byHttp((path, body) => postByHttp1(path, body, headers));
  await call(type, args);
  return call(type, args);
}

const callers = {
  "HTTP/1.1": byHttp(postByHttp1),
  "HTTP/1.1 with gzip": byHttp((path, body) => postByHttp1(path, body, { "accept-encoding": "gzip" })),
  "HTTP/2 with TLS": byHttp(postByHttp2),
  "a repeated Idempotency-Key": { ...byHttp(postByHttp1), call: callTwice },
  MCP: { call: callByMcp, stream: callByMcp },
};

before(async () => {
  run = await Run.start();
  const source = `${ROOT}/tests/data/exposed/sized.ex`;
  await promisify(execFile)("elixirc", ["-pa", `${ROOT}/build/service`, "-o", run.dir, source]);
  svc = await run.beam("svc", { flags: `-pa ${run.dir}` });
  await svc.run("Application.put_env(:phoenix, :json_library, Sized.Json); Logger.configure(level: :warning)");
  await svc.run("TestPubSub.start()");
  secure = await tlsListener(run);
  gateway = await run.gateway(settings(secure.settings + (POSIX ? "" : "workers: 2")));
  other = await run.gateway(settings("workers: 0"), { name: "other" });
  const members = "length(TestPubSub.members(MyApp.PubSub.Adapter))";
  await eventually(async () => (await svc.run(members)) === (POSIX ? "3" : "4"), "the gateways hear broadcasts");
  session = http2.connect(`https://127.0.0.1:${secure.port}`, { ca: secure.ca });
  for (const [name, open] of Object.entries(OPENERS)) {
    const join = async () => (channels[name] = new Client(await open(QUERY))).join("api:lobby");
    await eventually(join, `a client has joined by ${name}`); // The gateways have to find each other.
    callers[name] = channels[name];
  }
});
after(async () => {
  for (const { conn } of Object.values(channels)) conn.terminate();
  session?.destroy();
  if (gateway) await ctl(gateway, "disconnect", "--user=u1"); // A stop would wait for the sessions of long polling.
  await run?.stop();
});

it("each row of the lists has its constants in the sources, and its tests", () => {
  const files = ["unit", "e2e", "mix"].flatMap((kind) => fs.readdirSync(`${ROOT}/tests/${kind}`, { recursive: true }));
  const names = new Set(files.map((file) => file.replace(/.*\//, "").replace(/\..*/, "")));
  for (const { values, tests } of ["Bytes", "Counts"].flatMap(sized.rowsUnder)) {
    assert.ok(values.length > 0);
    assert.deepEqual(tests.filter((test) => !names.has(test)), []);
  }
});

/* ---- bytes ---- */

const upTo = (most) => BYTES.filter((size) => size < most);
const forBytes = (ways, sizes, check) =>
  forSizes(ways, sized.bytesAround, sizes, (way, bytes, r) => check(way, { unit: drawUnit(r), bytes }, r));
const plain = ({ unit, bytes }) => textOf(unit, bytes);
const md5 = (text) => crypto.createHash("md5").update(text).digest("hex");

// Waits for the next broadcasts of the topic, and returns their texts and the last position.
async function hear(client, topic, count) {
  const heard = [];
  while (heard.length < count) heard.push(await client.next(topic, (event) => event === "news"));
  return { texts: heard.map(({ payload }) => payload.text), position: heard.at(-1).ref };
}

const broadcastOf = (topic, text) =>
  `%{__struct__: Phoenix.Socket.Broadcast, topic: "${topic}", event: "news", payload: %{text: ${text}}}`;

const broadcast = (topic, unit, sizes) =>
  svc.run(`for n <- [${sizes}] do
    TestPubSub.broadcast("${topic}", "news", %{text: Sized.text(${JSON.stringify(unit)}, n)})
  end`);

describe("whatever its bytes, the client gets the whole of", () => {
  it("a result", () =>
    forBytes(callers, BYTES, async (way, args) => assertSame(await way.call("text", args), plain(args))));

  it("a result beyond all thresholds, by every way", async () => {
    for (const [name, way] of Object.entries(callers))
      await forSizes({ [name]: way }, (_, size) => [size + 100000], BYTES.slice(-1), async (_, bytes, r) => {
        const args = { unit: drawUnit(r), bytes };
        assertSame(await way.call("text", args), plain(args));
      });
  });

  it("a result by GET, whose ETag depends on its last byte", () =>
    forBytes({ GET: null }, BYTES, async (_, { unit, bytes }) => {
      const get = (n) => {
        const path = `/api/sized/text?user_id=u1&unit=${encodeURIComponent(unit)}&bytes=${n}`;
        return post(gateway, path, "", { authorization: null, "accept-encoding": "gzip" }, { method: "GET" });
      };
      const [first, again, longer] = await Promise.all([bytes, bytes, bytes + 1].map(get));
      assertSame(first.json, textOf(unit, bytes));
      assert.deepEqual([again, longer].map(({ headers }) => headers.etag === first.headers.etag), [true, false]);
      assert.ok(bytes < 2000 || first.size < bytes / 2, "it was compressed");
    }));

  // So much fills the kernel's buffers, and the gateway's queue has to be written in parts.
  it("results and broadcasts that have waited for their reader", async () => {
    for (const [name, client] of Object.entries(channels).filter(([, { conn }]) => conn.ws.pause))
      await forSizes({ [name]: client }, (_, count) => [count], [30], async (_, count, r) => {
        const [topic, unit] = [`news:${serial++}`, drawUnit(r)];
        const sizes = Array.from({ length: 2 * count }, () => r.pick(upTo(600000)));
        await client.join(topic);
        client.conn.ws.pause();
        await broadcast(topic, unit, sizes.slice(count));
        for (const bytes of sizes.slice(0, count)) client.send("text", { unit, bytes });
        await channels["long polling"].call("text", { unit, bytes: 1 });
        client.conn.ws.resume();
        const frames = [];
        while (frames.length < sizes.length) frames.push(await client.next(null, (event) => event !== "phx_reply"));
        const texts = sizes.map((bytes) => textOf(unit, bytes));
        assertSame(frames.flatMap(({ payload }) => payload.text ?? []), texts.slice(count));
        assertSame(frames.flatMap(({ payload }) => payload.result ?? []).sort(), texts.slice(0, count).sort());
        await client.leave(topic);
      });
  });

  it("a result that an after hook has changed", () =>
    forBytes(callers, BYTES, async (way, args) => assertSame(await way.call("hooked", args), [plain(args)])));

  it("a struct, as its encoder shows it", () =>
    forBytes(callers, BYTES, async (way, args) => assertSame(await way.call("row", args), { n: plain(args) })));

  it("the digest of an argument, also after an acknowledgement", () =>
    forBytes(callers, upTo(900000), async (way, args) => {
      const text = plain(args);
      for (const type of ["digest", "later"]) assert.equal(await way.call(type, { text }), md5(text));
    }));

  it("a stream, in order", () =>
    forBytes(callers, BYTES, async (way, { unit, bytes }) => {
      const sizes = [1, bytes, 2, Math.ceil(bytes / 2), Math.floor(bytes / 2), 3];
      assertSame(await way.stream("texts", { unit, sizes }), sizes.map((n) => textOf(unit, n)));
    }));

  it("broadcasts, in order", () =>
    forBytes(channels, upTo(900000), async (client, { unit, bytes }) => {
      const [topic, sizes] = [`news:${serial++}`, [1, bytes, 2]];
      await client.join(topic);
      await broadcast(topic, unit, sizes);
      assertSame((await hear(client, topic, sizes.length)).texts, sizes.map((n) => textOf(unit, n)));
      await client.leave(topic);
    }));

  it("a relayed message", () =>
    forBytes(channels, upTo(400000), async (client, args) => {
      const topic = `chat:${serial++}`;
      await client.join(topic);
      client.send("relay_msg", { group_id: topic.slice(5), message: plain(args) }, { service: "relay", topic });
      const { payload } = await client.next(topic, (_, { result, error }) => error || result?.from_user_id);
      assertSame(payload.error ?? payload.result.message, plain(args));
      await client.leave(topic);
    }));

  // Below the small thresholds, every size is tried, so one of them meets the threshold exactly.
  it("each of many calls at once", () =>
    forSizes(channels, (_, size) => [size], upTo(5000), async (client, size, r) => {
      const unit = drawUnit(r);
      const all = Array.from({ length: sized.HEAD_BYTES }, (_, i) => ({ unit, bytes: size + 1 - i }));
      const calls = all.flatMap((args) => [["text", args], ["digest", { text: plain(args) }]]);
      assertSame(await client.callAll(calls), all.flatMap((args) => [plain(args), md5(plain(args))]));
    }));
});

/* ---- counts ---- */

const forCounts = (ways, most, check) =>
  forSizes(ways, (_, count) => sized.countsAround(count), COUNTS.filter((count) => count <= most), check);
const numbers = (count) => Array.from({ length: count }, (_, i) => ({ n: i + 1 }));

// Returns which of the numbers are structs: none, all, the last, or those from a drawn one on.
const drawStructs = (r, count) => ({ count, from: r.pick([count + 1, 1, count, 1 + r.below(count)]), to: count });

describe("whatever their number, the client gets", () => {
  it("the answers to calls at once", () =>
    forCounts(channels, Infinity, async (client, count, r) => {
      const calls = numbers(count).map(({ n }) => [r.pick(["text", "row"]), { unit: `${n}`, bytes: r.below(100) }]);
      const results = calls.map(([type, args]) => (type === "row" ? { n: plain(args) } : plain(args)));
      assertSame(await client.callAll(calls), results);
    }));

  it("the structs of a result", () =>
    forCounts(callers, Infinity, async (way, count, r) => {
      for (const args of [{ count, from: 1, to: count }, drawStructs(r, count)])
        assertSame(await way.call("numbers", args), numbers(count));
    }));

  it("the items of a stream, with structs after plain ones", () =>
    forCounts(callers, Infinity, async (way, count, r) => {
      for (const args of [{ count: count + 40, from: count, to: count + r.below(3) }, drawStructs(r, count)])
        assertSame(await way.stream("items", args), numbers(args.count));
    }));

  it("the structs of a hand-written stream", async () => {
    const rows = `TestPusher.fun("raw", "rows", :rows, [{"count", :num}, {"bytes", :num}],
      mfa: {Sized, :rows, []}, response_type: :stream, request_info: true, timeout: 120_000)`;
    const push = `TestPusher.push(:"${gateway.node}", TestPusher.config("raw", "1.0.0", [${rows}]), timeout: 60_000)`;
    assert.equal(await svc.run(push), "{:ok, :accepted}");
    await forCounts(channels, Infinity, async (client, count) => {
      for (const bytes of [5, 300]) {
        const [, ...items] = await client.stream("rows", { count: count + 20, bytes }, { service: "raw" });
        assertSame(items, numbers(count + 20).map(({ n }) => ({ n: textOf(`${n} `, bytes) })));
      }
    });
  });

  it("the levels above a struct", () =>
    forCounts(callers, 64, async (way, depth) => {
      const nested = JSON.parse(`${"[".repeat(depth)}{"n":0}${"]".repeat(depth)}`);
      assertSame(await way.call("nested", { depth }), nested);
    }));

  it("the keys of an argument, of which the first of two wins", () =>
    forCounts({ "HTTP/1.1": callers["HTTP/1.1"] }, Infinity, async (way, count, r) => {
      const members = numbers(count).map(({ n }) => `"k${n}":${n}`);
      const again = `"k${1 + r.below(count)}":0,"k${count}":0`;
      const result = await way.call("same", `{"value":{${members},"inner":{${members},${again}},${again}}}`);
      assert.deepEqual(result, JSON.parse(`{${members},"inner":{${members}}}`));
    }));

  it("broadcasts with structs among plain ones, in order", () =>
    forCounts(channels, 256, async (client, count, r) => {
      const topic = `news:${serial++}`;
      await client.join(topic);
      await svc.run(`for row <- Sized.numbers(${count + 4}, ${1 + r.below(3)}, ${count + 2}),
        do: TestPubSub.send_all("${topic}", ${broadcastOf(topic, "row")}, Phoenix.Channel.Server)`);
      assertSame((await hear(client, topic, count + 4)).texts, numbers(count + 4));
      await client.leave(topic);
    }));

  it("the broadcasts that it has missed", () =>
    forCounts(channels, HISTORY - 2, async (client, count, r) => {
      const [topic, unit] = [`news:${serial++}`, drawUnit(r)];
      const { position } = await client.join(topic, { recover: "" });
      const sizes = numbers(count).map(({ n }) => n + r.pick([0, 0, 5000]));
      await broadcast(topic, unit, sizes);
      await hear(client, topic, count);
      assert.equal((await client.join(topic, { recover: position })).recovered, true); // without a leave
      assertSame((await hear(client, topic, count)).texts, sizes.map((n) => textOf(unit, n)));
      await client.leave(topic);
    }));

  it("missed broadcasts of which a few fill a turn", async () => {
    const [client, topic] = [Object.values(channels)[0], `news:${serial++}`];
    const { position } = await client.join(topic, { recover: "" });
    const sizes = numbers(5).map(({ n }) => threshold("recovery.c", "BYTES_AT_ONCE") / 2 + n);
    await broadcast(topic, "abc", sizes);
    await hear(client, topic, sizes.length);
    assert.equal((await client.join(topic, { recover: position })).recovered, true);
    assertSame((await hear(client, topic, sizes.length)).texts, sizes.map((n) => textOf("abc", n)));
    await client.leave(topic);
  });

  // Pushes so many functions with those arguments, and expects each as a tool. Returns the number of pages.
  async function listsAsTools(ask, count, args) {
    const functions = `for n <- 1..${count}, do: TestPusher.fun("many", "f#{n}", :plain, ${args})`;
    const config = `TestPusher.config("many", "1.0.${serial++}", (${functions}))`;
    const push = `TestPusher.push(:"${gateway.node}", ${config}, timeout: 60_000)`;
    assert.equal(await svc.run(push), "{:ok, :accepted}");
    const pages = [];
    let cursor;
    do {
      const page = await ask("tools/list", { cursor });
      pages.push(page.tools.map(({ name }) => name).filter((name) => name.startsWith("many_")));
      cursor = page.nextCursor;
    } while (cursor);
    assertSame(pages.flat().sort(), numbers(count).map(({ n }) => `many_f${n}`).sort());
    return pages.length;
  }

  it("the functions that a service pushes, as tools", () =>
    forCounts({ MCP: mcp }, Infinity, (ask, count) => listsAsTools(ask, count, "[]")));

  it("tools of which a few fill a page", async () => {
    const args = '(for n <- 1..200, do: {String.pad_leading("#{n}", 200, "a"), :string})';
    const count = Math.ceil(threshold("mcp_tools.c", "PAGE_BYTES") / (200 * 200)) + 1;
    assert.ok((await listsAsTools(mcp, count, args)) > 1);
  });
});
