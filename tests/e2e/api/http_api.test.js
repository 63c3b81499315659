// The HTTP API (docs/http.md) with a real node. gen_api.test.js compares its results with those of a channel.
// @quick
// @portable
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const net = require("node:net");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { LINUX_ONLY, Run, ctl, eventually, freePort } = require("../harness");
const { bearer, jwt, open, post, read, settings } = require("../support/http_client");
const manual = require("../support/manual");

const LIMIT = "key: user_id, max_requests: 2, window_ms: 600000";
const LIMITS = `rate_limiter:
  api_limits: [{service: web, request_type: limited, ${LIMIT}}, {service: web, request_type: limited_after, ${LIMIT}}]
limits: {connects_per_s_per_address: 10000, max_buffered_bytes: 1000000}`;
const JSON_TYPE = "application/json; charset=utf-8";
const EVENTS = { accept: "text/event-stream" };

let run, svc, gateway;
let gateways = 0;

const another = (more) => run.gateway(settings(more), { name: `other${++gateways}` });
const call = (name, ...more) => post(gateway, `/api/${name}`, ...more);
const as = (user, claims) => bearer(jwt(user, claims));
const runs = async (id) => Number(await svc.run(`HttpService.runs("${id}")`));
const hasRun = (id) => eventually(async () => (await runs(id)) > 0, `${id} is noted`);
const lines = (text) => text.trim().split("\n").map((line) => JSON.parse(line));

// The status and the code must be a row of the manual's table.
function assertError(answer, status, message) {
  assert.equal(answer.status, status, answer.text);
  assert.ok(manual.read("http.md").includes(`| ${status} | \`${answer.json.code}\` |`), answer.text);
  assert.match(answer.json.message, message);
  assert.equal(answer.headers["content-type"], JSON_TYPE);
  assert.equal(answer.json.request_id, answer.headers["x-request-id"]);
  assert.equal("retry-after" in answer.headers, answer.json.can_retry);
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  const traces = `opentelemetry: {endpoint: "http://127.0.0.1:${await freePort()}"}`;
  const sections = manual.block("http.md", "yaml");
  gateway = await run.gateway(settings(`${sections}${LIMITS}\n${traces}`));
});
after(() => run?.stop());

describe("the manual", () => {
  const shell = async (text) => {
    const line = manual.fill(manual.block("http.md", "sh", text), { 4000: gateway.port });
    const env = { ...process.env, TOKEN: jwt("u1"), no_proxy: "127.0.0.1" };
    return (await promisify(execFile)("sh", ["-c", line], { env })).stdout;
  };

  it("calls a function with curl", async () => {
    assert.deepEqual(JSON.parse(await shell("Bearer")), JSON.parse(manual.block("http.md", "json", "email")));
  });

  it("shows an error", async () => {
    const answer = await call("demo/nothing", {}, { "x-request-id": "r1" });
    assert.deepEqual(answer.json, JSON.parse(manual.block("http.md", "json", "not_found")));
  });
});

describe("calls", () => {
  for (const [name, body, headers, status, message] of [
    ["kinds/type_num", { v: "x" }, {}, 400, /"v"/],
    ["kinds/async_typed", { v: "x" }, { prefer: "respond-async" }, 400, /"v"/],
    ["kinds/stream_typed", { id: "x", words: 1 }, EVENTS, 400, /"words"/],
    ["web/table", "[]", {}, 400, /must be a JSON object/],
    ["web/table", '{"a":1} x', {}, 400, /not acceptable JSON.*byte 8/],
    ["web/table", `{"a":${"[".repeat(600)}${"]".repeat(600)}}`, {}, 400, /not acceptable JSON/],
    ["web/table", Buffer.from("\ufeff{}", "utf16le"), {}, 400, /it is UTF-16; send it as UTF-8/],
    ["web/table", Buffer.from("\ufeff{}", "utf16le").swap16(), {}, 400, /it is UTF-16/],
    ["web/table", Buffer.from("{}", "utf16le"), {}, 400, /UTF-16/],
    ["web/table", {}, { "connect-timeout-ms": "0" }, 400, /Connect-Timeout-Ms/],
    ["web/table?version=1.0.0", {}, { "api-version": "2.0.0" }, 400, /Api-Version/],
    ["web/flood", {}, { "idempotency-key": "k" }, 400, /stream/],
    ["web/table", {}, { authorization: null }, 401, /^Authentication required$/],
    ["web/table", {}, as("u1", { exp: 1 }), 401, /^Authentication required$/],
    ["kinds/may_role", { v: 1 }, {}, 403, /^Permission denied$/],
    ["kinds/after_denied", { v: 1 }, {}, 403, /^Permission denied$/],
    ["kinds/may_arg", { v: "u2" }, {}, 403, /^Permission denied$/],
    ["kinds/before_reject", { v: 1 }, {}, 403, /^hook rejected/],
    ["kinds/v_off", {}, { "api-version": "1.0.0" }, 404, /^disabled function/],
    ["web", {}, {}, 404, /SERVICE\/FUNCTION/],
    ["web/table/more", {}, {}, 404, /SERVICE\/FUNCTION/],
    ["web/%ff", {}, {}, 404, /SERVICE\/FUNCTION/],
    ["web/%22%0d%0a", {}, {}, 404, /^unsupported function: "\r\n /],
    ["web/table", "{}", { "content-type": "text/plain" }, 415, /application\/json/],
    ["kinds/sync", { v: "raise" }, {}, 500, /^Internal Server Error$/],
    ["kinds/sync", { v: "pid" }, {}, 500, /^Internal Server Error$/],
    ["kinds/stream_error", {}, EVENTS, 500, /^Internal Server Error$/],
    ["kinds/nodes_dead", {}, {}, 503, /^Service temporarily unavailable$/],
    ["kinds/slow_short", { v: 5000 }, {}, 504, /^Call timed out$/],
    ["web/count", { id: "late", ms: 50000 }, { "connect-timeout-ms": "50" }, 504, /Connect-Timeout-Ms/],
  ])
    it(`answers ${name} with ${status} ${message}`, async () => {
      assertError(await call(name, body, headers), status, message);
    });

  it("names the charset of a result, as a controller does", async () => {
    const answer = await call("web/text", { bytes: 3 });
    assert.deepEqual([answer.status, answer.headers["content-type"]], [200, JSON_TYPE]);
  });

  it("logs why a result cannot be sent", async () => {
    const small = await another("http_api: {path: /api}\nrequests: {max_result_bytes: 2000}");
    assertError(await post(small, "/api/kinds/sync", { v: "pid" }), 500, /^Internal Server Error$/);
    assert.match(await small.waitLine(/result cannot be sent.*sync/), /cannot encode a pid as JSON/);
    assertError(await post(small, "/api/web/text", { bytes: 3000 }), 500, /^Result too large$/);
    assert.match(await small.waitLine(/result cannot be sent.*text/), /larger than requests.max_result_bytes/);
    await small.stop();
  });

  it("takes only POST", async () => {
    const answer = await call("web/table", "", {}, { method: "GET" });
    assertError(answer, 405, /POST/);
    assert.equal(answer.headers.allow, "POST, OPTIONS");
  });

  it("needs no body, and decodes names", async () => {
    const answer = await call(`web/a+b${encodeURIComponent(" é/?")}`, "", { "content-type": null });
    assert.deepEqual(answer.json, [{ id: 1 }, { id: 2 }]);
  });

  it("chooses versions by header and by parameter", async () => {
    assert.equal((await call("kinds/v_many", {}, { "api-version": "2.0.0" })).json, "2.0.0");
    assert.equal((await call("kinds/v_many?version=1.0.0")).json, "1.0.0");
  });

  it("takes roles from the token, and fills in the user's own argument", async () => {
    assert.equal((await call("kinds/may_role", { v: 1 }, as("u1", { roles: ["a", "admin"] }))).json, "1");
    for (const body of ["", "{ }", { v: "u1" }]) assert.equal((await call("kinds/may_arg", body)).json, '"u1"');
    assert.match((await call("kinds/may_arg_map", { v: {} })).json, /"id" => "u1"/);
  });

  it("remembers a verified token with its roles, but only for a moment", async () => {
    const token = as("u3", { roles: ["admin"], exp: Math.floor(Date.now() / 1000) + 3600 });
    for (let i = 0; i < 3; i++) assert.equal((await call("kinds/may_role", { v: 1 }, token)).status, 200);
    assert.equal((await call("web/info?token=wrong", {}, token)).status, 401);
    const brief = () => as("u3", { exp: Math.floor(Date.now() / 1000) + 2 });
    const accepted = async (t) => (await call("web/info", {}, t)).status === 200 && t;
    const expiring = await eventually(() => accepted(brief()), "the token is accepted");
    await eventually(async () => !(await accepted(expiring)), "the token expires although it is in use");
  });

  it("tells the function the user, the request's id and the trace", async () => {
    const trace = "0af7651916cd43dd8448eb211c80319c";
    const traceparent = `00-${trace}-b7ad6b7169203331-01`;
    const known = as("u1");
    await call("web/info", {}, known);
    const { json } = await call("web/info", {}, { ...known, "x-request-id": "r9", traceparent });
    assert.deepEqual([json.user_id, json.request_id, json.traceparent.split("-")[1]], ["u1", "r9", trace]);
    assert.match((await call("web/info", {}, { "x-request-id": 'a"b' })).json.request_id, /^[0-9a-f]{32}$/);
  });

  it("waits for an async function, unless it is told not to; the work goes on after a 202", async () => {
    assert.equal((await call("web/count_async", { id: "a1", ms: 10 })).json, 1);
    assert.equal((await call("web/count_async", { id: "a2", ms: 300 }, { prefer: "respond-async" })).status, 202);
    assert.equal((await call("web/count_none", { id: "a3", ms: 300 })).status, 202);
    await Promise.all(["a2", "a3"].map(hasRun));
  });

  it("shares the rate limit counters with channels", async () => {
    const conn = await (await Conn.open(gateway, `token=${jwt("u1")}&vsn=2.0.0`)).join();
    const byChannel = async () => (await conn.call("limited", {}, { service: "web" })).push;
    assert.equal((await byChannel()).success, true);
    assert.equal((await call("web/limited")).status, 200);
    const refused = await call("web/limited");
    assertError(refused, 429, new RegExp(`retry after ${refused.headers["retry-after"]} seconds`));
    assert.match((await byChannel()).error, /^Rate limit exceeded/);
    assert.equal((await call("web/limited", {}, as("u2"))).status, 200);
    conn.terminate();
  });

  it("keeps the status of a failure that an after hook has seen", async () => {
    for (const status of [200, 200, 429]) assert.equal((await call("web/limited_after")).status, status);
  });

  it("reads chunked bodies, answers Expect, and keeps the order of pipelined requests", async () => {
    const socket = net.connect(gateway.port, "127.0.0.1").setEncoding("utf8");
    const head = (name) => `POST /api/${name} HTTP/1.1\r\nhost: x\r\ncontent-type: application/json\r\n`;
    const token = `authorization: Bearer ${jwt("u1")}\r\n`;
    socket.write(`${head("demo/slow")}${token}transfer-encoding: chunked\r\nexpect: 100-continue\r\n\r\n`);
    assert.match((await once(socket, "data"))[0], /^HTTP\/1.1 100 /);
    const second = `${head("demo/echo")}${token}connection: close\r\ncontent-length: 11\r\n\r\n{"msg":"b"}`;
    socket.write(`4\r\n{"ms\r\n5\r\n":50}\r\n0\r\n\r\n${second}`);
    assert.match((await socket.toArray()).join(""), /^HTTP\/1.1 200 [^]*\{"slept":50\}HTTP\/1.1 200 [^]*"b"$/);
  });

  it("refuses a host or a chunk that a proxy in front could read otherwise", async () => {
    const statusOf = async (host, extension) => {
      const socket = net.connect(gateway.port, "127.0.0.1").setEncoding("utf8");
      const head = `POST /api/demo/echo HTTP/1.1\r\nhost: ${host}\r\nauthorization: Bearer ${jwt("u1")}\r\n`;
      const form = "content-type: application/json\r\ntransfer-encoding: chunked\r\nconnection: close\r\n";
      socket.write(`${head}${form}\r\nb${extension}\r\n{"msg":"b"}\r\n0\r\n\r\n`);
      return Number((await socket.toArray()).join("").split(" ")[1]);
    };
    assert.equal(await statusOf("[::1]:80", ';a="b"'), 200);
    for (const host of ["[::1]80", "a.test/x@b"]) assert.equal(await statusOf(host, ""), 400, host);
    assert.equal(await statusOf("a.test", ';a="b'), 400);
  });

  it("refuses a body that is too long before it is sent", async () => {
    assert.equal((await call("web/table", "", { "content-length": 3000000 })).status, 413);
  });

  it("lets a client that first sends all of such a body read its 413", async () => {
    const body = "x".repeat(20e6), socket = net.connect(gateway.port, "127.0.0.1").pause();
    const head = `POST /api/web/table HTTP/1.1\r\nhost: a\r\nauthorization: ${as("u").authorization}\r\n`;
    socket.end(`${head}content-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
    await once(socket, "finish");
    assert.match((await socket.toArray()).join(""), /^HTTP\/1\.1 413 /);
  });
});

describe("CORS", () => {
  const origin = "https://shop.example";

  it("answers a preflight without credentials", async () => {
    const asks = { origin, authorization: null, "access-control-request-headers": "authorization,content-type" };
    const { status, headers } = await call("web/table", "", asks, { method: "OPTIONS" });
    assert.deepEqual([status, headers["access-control-allow-origin"]], [204, origin]);
    assert.equal(headers["access-control-allow-headers"], "authorization,content-type");
  });

  it("lets the page read results, errors and streams", async () => {
    for (const name of ["web/table", "web/nothing", "kinds/stream_early"])
      assert.equal((await call(name, {}, { origin })).headers["access-control-allow-origin"], origin);
  });

  it("runs nothing for another Origin", async () => {
    const answer = await call("web/count", { id: "foreign", ms: 0 }, { origin: "https://other.example" });
    assertError(answer, 403, /Origin/);
    assert.equal(answer.headers["access-control-allow-origin"], undefined);
    assert.equal(await runs("foreign"), 0);
  });
});

describe("streams", () => {
  const quiet = (id) => ({ id, n: 0, bytes: 0 });

  it("end with their error, in both forms", async () => {
    const args = { id: "s", words: [{ chunk: "a\nb" }, { error: "no" }] };
    const error = { code: "internal", message: "Internal Server Error", request_id: "r", can_retry: false };
    const ndjson = await call("kinds/stream", args, { "x-request-id": "r" });
    assert.equal(ndjson.headers["content-type"], "application/x-ndjson; charset=utf-8");
    assert.deepEqual(lines(ndjson.text), [{ result: "begun" }, { result: "a\nb" }, { error }]);
    const { text } = await call("kinds/stream", args, { "x-request-id": "r", ...EVENTS });
    assert.ok(text.endsWith(`data: "a\\nb"\n\nevent: error\ndata: ${JSON.stringify(error)}\n\n`), text);
  });

  it("stop when the response is closed", async () => {
    const response = await open(gateway, "/api/web/flood", quiet("closed"), EVENTS);
    assert.deepEqual([await gateway.metric("api_streams"), await runs("closed")], [1, 0]);
    response.destroy();
    await hasRun("closed");
    assert.equal(await gateway.metric("api_streams"), 0);
  });

  it("stop at the deadline", async () => {
    const response = await open(gateway, "/api/web/flood", quiet("deadline"), { "connect-timeout-ms": 1000 });
    assert.match((await read(response)).text, /deadline_exceeded/);
  });

  for (const [way, disconnect] of Object.entries({
    rpc: (user) => svc.run(`:rpc.call(:"${gateway.node}", Beamgate, :disconnect, ["users:${user}"])`),
    "ctl --user": (user) => ctl(gateway, "disconnect", `--user=${user}`),
  }))
    it(`stop when their user is disconnected by ${way}`, async () => {
      const response = await open(gateway, "/api/web/flood", quiet("thrown"), as("u7"));
      for (const other of ["u77", "u"]) await disconnect(other);
      assert.equal(await gateway.metric("api_streams"), 1);
      await disconnect("u7");
      assert.equal(lines((await read(response)).text).at(-1).error.code, "unauthenticated");
    });

  it("wait for a reader that is 20 MB behind, and lose nothing", async () => {
    const response = await open(gateway, "/api/web/flood", { id: "flood", n: 2000, bytes: 10000 });
    await hasRun("flood");
    await eventually(async () => (await gateway.metric("requests_kept_bytes")) > 5e6, "items wait");
    const numbers = lines((await read(response)).text).map((line) => line.result[0]);
    assert.deepEqual(numbers.slice(1), Array.from({ length: 2000 }, (_, i) => i + 1));
  });
});

describe("Idempotency-Key", () => {
  const keyed = (key, args, more) => call("web/count", args, { "idempotency-key": key, ...more });

  it("runs once for each user, and refuses another body", async () => {
    const args = { id: "k1", ms: 0 };
    assert.equal((await keyed('"one"', args)).json, 1);
    const again = await keyed("one", args);
    assert.deepEqual([again.json, again.headers["idempotent-replayed"]], [1, "true"]);
    assertError(await keyed("one", { id: "k1", ms: 1 }), 422, /another body/);
    assert.equal((await keyed("one", args, as("u2"))).json, 2);
    assert.equal((await call("web/count_async", args, { "idempotency-key": "one" })).json, 3);
  });

  it("refuses another version", async () => {
    const versioned = (version) => call("kinds/v_many", {}, { "idempotency-key": "version", "api-version": version });
    assert.equal((await versioned("1.0.0")).json, "1.0.0");
    assertError(await versioned("2.0.0"), 422, /or version/);
  });

  it("runs once for each address of a guest", { skip: LINUX_ONLY }, async (t) => {
    const free = await another("http_api: {path: /api, socket: /open}");
    t.after(() => free.stop());
    const headers = { authorization: null, "idempotency-key": "guest" };
    const from = (localAddress) => post(free, "/api/web/count", { id: "guests", ms: 0 }, headers, { localAddress });
    for (const last of [1, 2, 1, 2]) assert.equal((await from(`127.0.0.${last}`)).json, last);
  });

  it("goes on after its client has given up, and keeps the answer", async (t) => {
    const args = { id: "k2", ms: 0 };
    t.after(() => svc.thaw());
    await svc.freeze();
    assertError(await keyed("two", args, { "connect-timeout-ms": 1 }), 504, /Timeout/);
    assertError(await keyed("two", args), 409, /still running/);
    svc.thaw();
    await eventually(async () => (await keyed("two", args)).json === 1, "the stored answer");
    assert.equal(await runs("k2"), 1);
  });

  it("keeps a failure that has run, and frees the key of one that has not", async () => {
    const fails = () => call("kinds/sync", { v: "raise" }, { "idempotency-key": "three" });
    assert.deepEqual([(await fails()).status, (await fails()).headers["idempotent-replayed"]], [500, "true"]);
    assert.equal((await keyed("four", { id: 4, ms: 0 })).status, 400);
    assert.equal((await keyed("four", { id: "k4", ms: 0 })).json, 1);
  });

  it("holds whichever worker a request meets", async () => {
    const shared = await another("http_api: {path: /api}\nworkers: 2");
    const send = (id) => post(shared, "/api/web/count", { id, ms: 0 }, { "idempotency-key": id });
    await eventually(async () => (await send("k5")).status === 200, "the first answer");
    const workers = new Set(); // Generated request ids begin with a number that each process draws for itself.
    await eventually(async () => {
      const answers = await Promise.all([1, 2, 3, 4].map(() => send("k5")));
      for (const { status, headers } of answers) if (status === 200) workers.add(headers["x-request-id"].slice(0, 16));
      return workers.size === 2;
    }, "both workers have answered");
    assert.equal(await runs("k5"), 1);
  });

  it("is bounded in bytes, with a share for each user", async () => {
    const small = await another("http_api: {path: /api, idempotency_max_bytes: 65536}");
    const text = (key, bytes, user) => post(small, "/api/web/text", { bytes }, { "idempotency-key": key, ...as(user) });
    assert.equal((await text("large", 50000, "u1")).json.length, 50000);
    assertError(await text("large", 50000, "u1"), 409, /too large to keep/);
    let last;
    for (let i = 0; i < 100 && last?.status !== 429; i++) last = await text(`k${i}`, 2000, "u1");
    assertError(last, 429, /no room/);
    assert.equal((await text("k0", 2000, "u1")).headers["idempotent-replayed"], "true");
    assert.equal((await text("k0", 2000, "u2")).status, 200);
  });
});

describe("other settings", () => {
  it("asks the functions of a socket about Origin and user", async () => {
    const remote = await another("http_api: {path: /v1/api, socket: /remote}");
    const info = (token, origin = "https://shop.example") =>
      post(remote, "/v1/api/web/info", {}, { ...bearer(token), origin });
    await eventually(async () => (await info("user:ann")).status === 200, "ann is let in");
    const { json, headers } = await info("user:ann");
    assert.deepEqual([json.user_id, headers["access-control-allow-origin"]], ["ann", "https://shop.example"]);
    assert.equal((await info("user:bob", null)).json.user_id, "bob");
    assertError(await info("user:ann", "https://no.example"), 403, /Origin/);
    assertError(await info("user:ann", "https://raise.example"), 503, /unavailable/);
    assertError(await info("wrong"), 401, /Authentication/);
    assertError(await info("busy"), 429, /^come back later$/);
    assertError(await info("raise"), 503, /unavailable/);
  });

  it("applies a channel's roles, and a reloaded list of functions", async () => {
    const staff = await another("http_api: {path: /api, channel: staff, functions: [web/tab*]}");
    const admin = as("u1", { roles: ["admin"] });
    assertError(await post(staff, "/api/web/table"), 403, /^Permission denied$/);
    assert.equal((await post(staff, "/api/web/table", {}, admin)).status, 200);
    assertError(await post(staff, "/api/web/info", {}, admin), 404, /unsupported/);
    fs.writeFileSync(staff.file, fs.readFileSync(staff.file, "utf8").replace("web/tab*", "web/info"));
    staff.process.kill("SIGHUP");
    await eventually(async () => (await post(staff, "/api/web/info", {}, admin)).status === 200, "the reload");
    assertError(await post(staff, "/api/web/table", {}, admin), 404, /unsupported/);
  });

  it("counts only refused requests of a kept connection as connects", async () => {
    const strict = await another("http_api: {path: /api}");
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    const status = async (headers) => (await post(strict, "/api/web/table", {}, headers, { agent })).status;
    fs.appendFileSync(strict.file, "limits: {connects_per_s_per_address: 1}\n");
    assert.equal(await status({}), 200);
    strict.process.kill("SIGHUP");
    await strict.waitLine(/reloaded/);
    for (let i = 0; i < 30; i++) assert.equal(await status({}), 200);
    await eventually(async () => (await status(bearer("wrong"))) === 429, "guessing is slowed down");
    agent.destroy();
  });

  it("serves anonymous callers, and finishes their calls when it stops", async (t) => {
    const leaving = await another("http_api: {path: /api, socket: /open}");
    const agent = new http.Agent({ keepAlive: true });
    t.after(() => svc.thaw());
    await svc.freeze();
    const answer = post(leaving, "/api/web/count", { id: "drain", ms: 0 }, { authorization: null }, { agent });
    await eventually(async () => (await leaving.metric("requests_in_flight")) === 1, "the call is under way");
    const stopped = leaving.stop();
    await leaving.waitLine(/closing clients/);
    svc.thaw();
    await stopped;
    assert.deepEqual([(await answer).json, (await answer).headers.connection], [1, "close"]);
  });

  it("ends a stream with an error when drain.timeout_ms is over", async () => {
    const leaving = await another("http_api: {path: /api}\ndrain: {timeout_ms: 100}");
    const response = await open(leaving, "/api/web/flood", { id: "cut", n: 0, bytes: 0 });
    leaving.stopping = true;
    await leaving.kill("SIGTERM");
    assert.equal(lines((await read(response)).text).at(-1).error.code, "unavailable");
  });

  it("refuses settings that would pass a guard by, or name nothing", async () => {
    const join = 'join_module: A, join_function: b, join_nodes: ["a@b"]';
    for (const [text, message] of [
      [settings("http_api: {path: /api}").replace("event: api", join), /http_api.channel: the channel has a join/],
      [settings("http_api: {path: /api, socket: /none}"), /http_api.socket: must be/],
      [settings("http_api: {socket: /socket}"), /http_api.path: is missing/],
      [settings("mcp: {path: /mcp}"), /mcp.functions: must list/],
      [settings("mcp: {path: /mcp, functions: [get]}"), /is not SERVICE\/FUNCTION/],
    ]) {
      const checked = await run.gateway(text, { wait: false, args: ["--check"] });
      checked.stopping = true;
      assert.notEqual((await checked.exited).code, 0);
      assert.match(checked.lines.join("\n"), message);
    }
  });
});
