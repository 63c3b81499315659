// Bodies of the HTTP API and of polls (docs/http.md): gzip, strict HTTP, retries, and clients that end their input.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const { after, before, describe, it } = require("node:test");
const zlib = require("node:zlib");
const { ROOT, Run, atLast, eventually, within } = require("../harness");
const { jwt, open, post, settings } = require("../support/http_client");
const manual = require("../support/manual");
const { Poller } = require("../support/poller");

const COMMON = `mcp: {path: /mcp, functions: ["web/*"]}
limits: {connects_per_s_per_address: 10000}`;
const OPTIONS = `http_api: {path: /api, openapi: {public: true}}
functions: [{match: web/text, read_only: true}]
applications: [{nodes: [svc@127.0.0.1], endpoint: App.Endpoint}]`;
const ACCEPT = { "accept-encoding": "gzip" };
const GZIP = { "content-encoding": "gzip" };
const PAGE = { origin: "https://shop.example" };

let run, svc;
let plain; // a gateway without any option that changes an answer

const tool = (name, args) => ({ jsonrpc: "2.0", id: 1, method: "tools/call", params: { name, arguments: args } });
const pulled = (gateway) => eventually(async () => (await post(gateway, "/api/web/table")).status === 200, "a pull");

function connect(gateway, text) {
  const socket = net.connect({ host: "127.0.0.1", port: gateway.port, allowHalfOpen: true });
  socket.write(text);
  return socket;
}

// Sends a request, shuts down the sending side, and resolves with all that comes.
const sendAndEnd = async (gateway, text) =>
  Buffer.concat(await within(atLast(0), connect(gateway, text).end().toArray(), "the answer"));

function request(name, args, more = "", version = "1.1") {
  const body = JSON.stringify(args);
  const head = `POST /api/${name} HTTP/${version}\r\nhost: h\r\nauthorization: Bearer ${jwt("u1")}\r\n${more}`;
  return `${head}content-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });
  plain = await run.gateway(settings(`http_api: {path: /api}\n${COMMON}`), { name: "plain" });
  await pulled(plain);
});
after(() => run?.stop());

it("the empty blocks of a gzip body count against the address's rate (W-021)", async () => {
  const text = settings("http_api: {path: /api}\nlimits: {bytes_per_s_per_address: 100000}");
  const listen = "listen: {port: @PORT@, gzip: true}\n";
  const gateway = await run.gateway(text.replace(/^listen: .*\n/m, listen), { name: "blocks" });
  await pulled(gateway);
  const [empty, body] = [Buffer.from([0, 0, 0, 255, 255]), zlib.gzipSync("{}")];
  const padded = Buffer.concat([body.subarray(0, 10), Buffer.alloc(5 * 4000, empty), body.subarray(10)]);
  const statuses = [];
  for (const sent of [body, padded, padded]) statuses.push((await post(gateway, "/api/web/table", sent, GZIP)).status);
  assert.deepEqual([statuses[0], statuses[2]], [200, 429]);
});

describe("with the options", () => {
  let gateway;
  const call = (name, ...more) => post(gateway, `/api/${name}`, ...more);

  before(async () => {
    const listen = manual.fill(manual.block("http.md", "yaml", "gzip"), { 4000: "@PORT@" });
    const text = settings(`${OPTIONS}\n${COMMON}`).replace("/socket", "/own").replace("/open", "/api/open");
    gateway = await run.gateway(text.replace(/^listen: .*\n/m, listen));
    await pulled(gateway);
  });

  it("compresses JSON of any size for clients that accept it", async () => {
    for (const bytes of [2000, 65534, 65535, 3000000]) {
      const answer = await call("web/text", { bytes }, ACCEPT);
      assert.deepEqual([answer.json, answer.headers.vary], ["x".repeat(bytes), "accept-encoding"]);
      assert.ok(answer.size < bytes / 10, `${answer.size} bytes`);
    }
    assert.equal((await call("web/text", { bytes: 100 }, ACCEPT)).size, 102);
    assert.equal((await call("web/text", { bytes: 2000 }, { "accept-encoding": "gzip;q=0" })).size, 2002);
    const viaMcp = await post(gateway, "/mcp", tool("web_text", { bytes: 2000 }), ACCEPT);
    assert.equal(viaMcp.headers["content-encoding"], "gzip");
  });

  it("compresses for a crowd, for pipelined requests and for HTTP/1.0", async () => {
    const crowd = Array.from({ length: 20 }, (_, i) => call("web/text", { bytes: 200000 + i }, ACCEPT));
    (await Promise.all(crowd)).forEach((answer, i) => assert.equal(answer.json.length, 200000 + i));
    const one = (version) => request("web/text", { bytes: 200000 }, "accept-encoding: gzip\r\n", version);
    const all = await sendAndEnd(gateway, one("1.1") + one("1.0"));
    const second = all.subarray(all.indexOf("\r\n0\r\n\r\nHTTP/1.1 200 OK") + 7);
    assert.equal(zlib.gunzipSync(second.subarray(second.indexOf("\r\n\r\n") + 4)).length, 200002);
  });

  it("has one ETag for both forms, and compresses the OpenAPI document", async () => {
    const get = (name, headers) => call(name, "", headers, { method: "GET" });
    const { etag } = (await get("web/text?bytes=2000", {})).headers;
    const same = await get("web/text?bytes=2000", { ...ACCEPT, "if-none-match": etag });
    assert.deepEqual([same.status, same.headers.vary, same.size], [304, "accept-encoding", 0]);
    const document = await eventually(async () => {
      const answer = await get("openapi.json", ACCEPT);
      return answer.status === 200 && answer;
    }, "the document is made");
    assert.ok(document.text.length > 65536 && document.size < document.text.length / 5 && document.json.paths);
  });

  it("does not hold back a stream, and names its charset", async () => {
    const headers = { ...ACCEPT, accept: "text/event-stream" };
    const response = await open(gateway, "/api/web/flood", { id: "quiet", n: 0, bytes: 0 }, headers);
    assert.match(`${(await once(response, "data"))[0]}`, /data: "begun"/);
    assert.equal(response.headers["content-type"], "text/event-stream; charset=utf-8");
    response.destroy();
  });

  const echo = (msg) => ({ service: "demo", request_type: "echo", request_id: "r", args: { msg } });
  for (const [whose, where, topic, event, payload] of [
    ["its own", "/api/open/longpoll", "api:lobby", "phoenix_gen_api", echo],
    ["an application's", "/socket/longpoll", "room:1", "echo", (msg) => ({ msg })],
  ])
    it(`compresses the answers to ${whose} polls`, async () => {
      const poller = await eventually(() => new Poller(gateway, "vsn=2.0.0", where).open(), "the path is served");
      const poll = () => post(gateway, `${where}?vsn=2.0.0&token=${poller.token}`, "", ACCEPT, { method: "GET" });
      const msg = "<li>".repeat(700);
      assert.equal(await poller.send([["1", "1", topic, "phx_join", {}]]), 200);
      assert.match((await poll()).text, /phx_reply/);
      assert.equal(await poller.send([["1", "2", topic, event, payload(msg)]]), 200);
      const answer = await poll();
      assert.ok(answer.text.includes(msg) && answer.size < 1000, `${answer.size} bytes: ${answer.text}`);
      poller.close();
    });

  it("inflates bodies, and says what is wrong with others", async () => {
    const msg = crypto.randomBytes(1000).toString("hex");
    const body = zlib.gzipSync(JSON.stringify({ msg }));
    assert.equal((await call("demo/echo", body, GZIP)).json, msg);
    const viaMcp = await post(gateway, "/mcp", zlib.gzipSync(JSON.stringify(tool("web_text", { bytes: 1 }))), GZIP);
    assert.equal(viaMcp.json.result.isError, false);
    assert.equal((await call("demo/echo", '\ufeff{"msg":"m"}')).json, "m");
    for (const [bytes, headers, status, message] of [
      [body.subarray(0, -1), GZIP, 400, /not valid gzip/],
      [body, { ...GZIP, authorization: null }, 401, /Authentication/],
      [body, { "content-encoding": "br" }, 415, /Content-Encoding must be gzip/],
      ["// a comment\n{}", {}, 400, /such as a comment/],
    ]) {
      const answer = await call("demo/echo", bytes, headers);
      assert.equal(answer.status, status);
      assert.match(answer.json.message, message);
    }
  });

  it("refuses a body that inflates beyond the limit, without the memory for it", async () => {
    const peakKb = (pid) => Number(/VmHWM:\s+(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
    const peak = () => gateway.pids().reduce((sum, pid) => sum + peakKb(pid), 0);
    const gigabyte = Buffer.concat(Array(1000).fill(zlib.gzipSync(Buffer.alloc(1000000, " "))));
    const before = peak();
    const answer = await call("demo/echo", gigabyte, GZIP);
    assert.equal(answer.status, 413);
    assert.match(answer.json.message, /the inflated body is longer than/);
    assert.ok(peak() - before < 50000, `${peak() - before} kB more`);
  });

  it("lets a page see that its body is too long", async () => {
    const announced = await call("demo/echo", "", { ...PAGE, "content-length": 3000000 });
    assert.deepEqual([announced.status, announced.headers["access-control-allow-origin"]], [413, PAGE.origin]);
    const head = `POST /api/web/table HTTP/1.1\r\nhost: h\r\norigin: ${PAGE.origin}\r\n`;
    const chunks = `transfer-encoding: chunked\r\n\r\n2\r\n{}\r\n300000\r\n${request("web/table", {})}`;
    const answer = `${await sendAndEnd(gateway, head + chunks)}`;
    assert.match(answer, /^HTTP\/1.1 413 [^]*allow-origin[^]*connection: close[^]*is longer than[^{]*$/);
  });

  it("logs the status that a body beyond a limit has got", async () => {
    assert.equal((await call("demo/echo", "", { "content-length": 30000000 })).status, 413);
    assert.equal((await call("demo/echo", `{"a":${"[".repeat(1000)}${"]".repeat(1000)}}`)).status, 400);
    await gateway.waitLine(/limit="the size of an HTTP body" .*answer="413".*requests.max_payload_bytes/);
    await gateway.waitLine(/limit="requests.max_depth" .*answer="400"/);
    assert.doesNotMatch(gateway.log(Infinity), /answer="closed with/);
  });

  it("does not take a poll whose body is too long for an empty one", async () => {
    const poller = await new Poller(gateway, "vsn=2.0.0", "/api/open/longpoll").open();
    assert.equal((await poller.request("POST", { headers: { "content-length": 20000000 } })).status, 413);
    poller.close();
  });

  it("refuses an invalid length on any path", async () => {
    const text = "GET /health HTTP/1.1\r\nhost: h\r\ncontent-length: abc\r\n\r\n";
    assert.match(`${await sendAndEnd(gateway, text)}`, /^HTTP\/1.1 400 /);
  });

  it("knows a retry whose JSON is spelled differently", async () => {
    const key = { "idempotency-key": "spelling" };
    assert.equal((await call("web/count", '{"id":"retry","ms":0}', key)).json, 1);
    const again = await call("web/count", '{ "ms": 0, "id": "retry" }', key);
    assert.deepEqual([again.json, again.headers["idempotent-replayed"]], [1, "true"]);
    assert.equal((await call("web/count", '{"id":"retry","ms":1}', key)).status, 422);
  });
});

describe("without them", () => {
  it("compresses nothing, and takes no compressed body", async () => {
    const answer = await post(plain, "/api/web/text", { bytes: 2000 }, ACCEPT);
    assert.deepEqual([answer.size, answer.headers.vary], [2002, undefined]);
    assert.equal((await post(plain, "/api/web/table", zlib.gzipSync("{}"), GZIP)).status, 415);
  });

  it("answers a client that has shut down its sending side", async () => {
    const calls = [0, 0, 20, 20, 1200].map((ms, i) => sendAndEnd(plain, request("web/count", { id: `half${i}`, ms })));
    for (const answer of await Promise.all(calls)) assert.match(`${answer}`, /^HTTP\/1.1 200 OK\r\n[^]*\r\n\r\n1$/);
  });

  it("gives up the call of a client that has closed its socket", async () => {
    const socket = connect(plain, request("web/count", { id: "left", ms: 110000 }));
    await eventually(async () => (await plain.metric("requests_in_flight")) === 1, "the call is under way");
    socket.destroy();
    await eventually(async () => (await plain.metric("requests_in_flight")) === 0, "the call is given up");
  });

  it("does not accept wrong arguments for a none function", async () => {
    const answer = await post(plain, "/api/web/count_none", { id: "x", ms: "x" });
    assert.equal(answer.status, 400);
    assert.match(answer.json.message, /"ms"/);
    assert.equal((await post(plain, "/mcp", tool("web_count_none", { id: "x", ms: "x" }))).json.result.isError, true);
  });

  it("does not accept a request whose node is down", async () => {
    const args = { id: "x", ms: 0 };
    await svc.kill();
    await eventually(async () => (await post(plain, "/api/web/table")).status === 503, "the loss is known");
    for (const name of ["count_none", "count_async"]) {
      const headers = { prefer: "respond-async", "idempotency-key": "down" };
      const answer = await post(plain, `/api/web/${name}`, args, headers);
      assert.deepEqual([answer.status, answer.json?.can_retry], [503, true], name);
    }
    assert.equal((await post(plain, "/mcp", tool("web_count_none", args))).json.result.isError, true);
  });
});
