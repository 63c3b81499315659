// Large results are converted on another thread (W-070): others are served meanwhile, and each way of calling gets what
// it gets for a small result.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, config, eventually } = require("../harness");
const { open, post, read } = require("../support/http_client");
const { PollConn } = require("../support/poller");

const CODE = String.raw`
defprotocol Jason.Encoder do
  def encode(value)
end
defmodule Jason do
  def encode!(value), do: IO.iodata_to_binary(Jason.Encoder.encode(value))
end
defmodule Large.User do
  defstruct [:id, :secret]
end
defimpl Jason.Encoder, for: List do
  def encode(list), do: ["[", list |> Enum.map(&Jason.Encoder.encode/1) |> Enum.intersperse(","), "]"]
end
defimpl Jason.Encoder, for: Large.User do
  def encode(user), do: ~s({"id":#{user.id}})
end
defmodule Large do
  def rows(n), do: for(i <- 1..n, do: %{id: i, name: "é \"#{i}\""})
  def slow(n), do: List.duplicate(1.2345678901234567e300, n)
  def users(n), do: %{at: ~D[2024-01-02], users: for(i <- 1..n, do: %Large.User{id: i, secret: "hunter2"})}
  def tuple(n), do: rows(n) ++ [{1}]
  def escapes(n), do: String.duplicate(<<1>>, n)
  def seen(_request, _config, response), do: %{response | result: tl(response.result)}
  def feed(n, %{stream_pid: pid}) do
    spawn(fn ->
      for count <- [n + 1, 1, n + 2, n + 3, 2], do: send(pid, {:result, rows(count)})
      send(pid, {:last_result, rows(n + 4)})
    end)
    {:ok, rows(n)}
  end
end
fun = fn name, f, more -> TestService.Supporter.fun(name, f, [{"n", :num}], [mfa: {Large, f, []}] ++ more) end
TestService.Supporter.extra([
  fun.("later", :rows, response_type: :async),
  fun.("hooked", :rows, after_execute: {Large, :seen}),
  fun.("feed", :feed, response_type: :stream, request_info: true, timeout: 60_000)
  | for(f <- [:rows, :slow, :users, :tuple, :escapes], do: fun.("#{f}", f, timeout: 60_000))
])
TestService.Supporter.set_version("large")`;

const MORE_SOCKETS = `\
  - {path: /toon, serializer: toon, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}
  - {path: /open, auth: [{type: none}], channels: [{topic: "api:*", require_verified_user_id: false}]}
`;
const SETTINGS = `${config()
  .replace("    user_id_param: user_id\n", "$&    compress: true\n")
  .replace("in_order: false", "in_order: true")
  .replace("\nservices:", `${MORE_SOCKETS}$&`)}
http_api: {path: /api, socket: /open}
mcp: {path: /mcp, socket: /open, functions: ["user_service/rows", "user_service/feed"]}
requests: {max_result_bytes: 20000000}
`;
const N = 12000; // So many rows are a term of more than 256 KiB.
const SLOW = 100000; // So many large floats take some tenths of a second.
const FEED = [N, N + 1, 1, N + 2, N + 3, 2, N + 4];
const WAIT = 60000;

const rows = (n) => Array.from({ length: n }, (_, i) => ({ id: i + 1, name: `é "${i + 1}"` }));
const request = (type, n, id = "r") => ({ service: "user_service", request_type: type, request_id: id, args: { n } });
const send = (conn, type, n, id = "r") => conn.send(["1", id, "api:lobby", "api", request(type, n, id)]);
const http = (path, body, headers) => post(gateway, path, body, { authorization: null, ...headers });
const kept = (at = gateway) => at.metric("requests_kept_bytes");
const joined = async (user, options, at = gateway) =>
  (await Conn.open(at, `user_id=${user}&vsn=2.0.0`, options)).join();
const held = {};
let run, svc, gateway, conn;

// Starts a gateway whose conversions wait until release(), since a busy machine would let a test miss them otherwise.
// Its only other thread is stuck writing the snapshot of a push into a pipe that is full.
async function startHeld(name) {
  const file = `${run.dir}/${name}.snapshot`;
  const pipe = `${file}.tmp`;
  execFileSync("mkfifo", [pipe]);
  const fd = fs.openSync(pipe, fs.constants.O_RDWR | fs.constants.O_NONBLOCK);
  fs.writeSync(fd, Buffer.alloc(1 << 20));
  const options = { name, env: { UV_THREADPOOL_SIZE: "1" } };
  const at = (held[name] = await run.gateway(`${SETTINGS}push: {snapshot_file: ${file}}\n`, options));
  at.release = () => {
    at.release = () => {};
    fs.unlinkSync(pipe);
    fs.closeSync(fd);
  };
  const offer = 'TestPusher.config("other", "1", [TestPusher.fun("other", "f", :plain)])';
  assert.equal(await svc.run(`TestPusher.push(:"${at.node}", ${offer})`), "{:ok, :accepted}");
  const fds = `/proc/${at.process.pid}/fd`;
  const isPipe = (n) => fs.readlinkSync(`${fds}/${n}`) === fs.realpathSync(pipe);
  await eventually(() => fs.readdirSync(fds).some(isPipe), "the thread is stuck");
}

async function frames(from, count) {
  const got = [];
  while (got.length < count) got.push(JSON.parse(await from.inbox.take(WAIT)));
  return got;
}

// Returns a client whose result has come from its node and waits in the gateway.
async function converting(at, user) {
  const client = await joined(user, {}, at);
  const before = await kept(at);
  send(client, "slow", SLOW);
  await eventually(async () => (await kept(at)) > before + SLOW * 9, "the result in the gateway", WAIT);
  return client;
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run(CODE, WAIT);
  [gateway] = await Promise.all([run.gateway(SETTINGS), ...["answers", "forgets", "stops"].map(startHeld)]);
  conn = await joined("u1");
  await eventually(async () => (await conn.call("rows", { n: 1 })).push.success);
});
after(() => {
  for (const at of Object.values(held)) at.release();
  return run?.stop();
});

it("answers another client between the arrival of a large result and its delivery", async () => {
  const at = held.answers;
  const clients = [await converting(at, "a"), await converting(at, "b"), await converting(at, "c")];
  const other = await joined("u1", {}, at);
  assert.deepEqual((await other.call("rows", { n: 1 })).push.result, rows(1));
  assert.ok((await kept(at)) > 3 * SLOW * 9);
  at.release();
  for (const client of clients) {
    const [push, reply] = await frames(client, 2);
    assert.deepEqual([push[4].result, reply[3]], [Array(SLOW).fill(1.2345678901234567e300), "phx_reply"]);
  }
  assert.equal(await kept(at), 0);
});

it("keeps the order of a channel's replies", async () => {
  send(conn, "rows", N, "a");
  send(conn, "rows", 1, "b");
  const got = await frames(conn, 4);
  assert.deepEqual([got[0][4].result, got[1][1], got[2][4].result, got[3][1]], [rows(N), "a", rows(1), "b"]);
});

for (const [way, open] of Object.entries({
  "a WebSocket": () => joined("u2"),
  "a WebSocket with compression": () => joined("u3", { perMessageDeflate: true }),
  "long polling": async () => (await PollConn.open(gateway, "user_id=u4&vsn=2.0.0")).join(),
}))
  it(`sends results and the chunks of a stream in their order by ${way}`, async () => {
    const client = await open();
    send(client, "later", N);
    const response = { error: null, async: false, success: true, result: rows(N), request_id: "r" };
    const push = ["1", null, "api:lobby", "api", { ...response, can_retry: false, has_more: false }];
    assert.deepEqual((await frames(client, 3))[2], push);
    send(client, "feed", N);
    const [first, ...rest] = (await frames(client, 2 + FEED.length)).slice(2).map((frame) => frame[4]);
    assert.deepEqual([first.result.result, ...rest.map((chunk) => chunk.result)], FEED.map(rows));
    assert.deepEqual(
      [first, ...rest].map((chunk) => chunk.has_more),
      FEED.map((n) => n !== N + 4),
    );
    client.terminate();
  });

it("writes the frames of protocol 1 and of TOON", async () => {
  const v1 = await Conn.open(gateway, "user_id=u5");
  v1.send({ topic: "api:lobby", event: "phx_join", payload: {}, ref: "1" });
  v1.send({ topic: "api:lobby", event: "api", payload: request("rows", N), ref: "2" });
  const [, push] = await frames(v1, 3);
  assert.deepEqual([push.topic, push.event, push.payload.result], ["api:lobby", "api", rows(N)]);

  const { encode, decode } = await import("@toon-format/toon");
  const toon = await Conn.open(gateway, "user_id=u5&vsn=2.0.0", { path: "/toon/websocket" });
  toon.send(encode(["1", "1", "api:lobby", "phx_join", {}]));
  toon.send(encode(["1", "2", "api:lobby", "api", request("rows", N)]));
  await toon.recv();
  assert.deepEqual(decode(await toon.recv(WAIT))[4].result, rows(N));
});

it("answers by HTTP and MCP", async () => {
  assert.deepEqual((await http("/api/user_service/rows", { n: N })).json, rows(N));
  const lines = (await http("/api/user_service/feed", { n: N })).text.trim().split("\n").map(JSON.parse);
  assert.deepEqual(
    lines.slice(0, FEED.length).map((line) => line.result),
    FEED.map(rows),
  );
  assert.equal((await http("/api/user_service/tuple", { n: N })).status, 500);
  const params = { name: "user-service_rows", arguments: { n: N } };
  const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params };
  const { json } = await http("/mcp", call, { accept: "application/json, text/event-stream" });
  assert.deepEqual(JSON.parse(json.result.content[0].text), rows(N));
});

it("gives MCP the large items of a stream as progress and as its result", async () => {
  const call = (meta) => ({
    jsonrpc: "2.0",
    id: 1,
    method: "tools/call",
    params: { name: "user-service_feed", arguments: { n: N }, _meta: meta },
  });
  const accept = { accept: "application/json, text/event-stream" };
  assert.deepEqual(JSON.parse((await http("/mcp", call({}), accept)).json.result.content[0].text), FEED.map(rows));
  const { text } = await http("/mcp", call({ progressToken: "p" }), accept);
  const events = [...text.matchAll(/^data: (.*)$/gm)].map((m) => JSON.parse(m[1]));
  assert.deepEqual(JSON.parse(events.pop().result.content[0].text), FEED.map(rows));
  assert.deepEqual(
    events.map(({ params }) => [params.progress, JSON.parse(params.message)]),
    FEED.map((n, i) => [i + 1, rows(n)]),
  );
});

it("lets a large item wait for a slow reader, and forgets it when the reader leaves", async () => {
  const n = 7 * N; // The items that wait stay below max_result_bytes.
  const start = () => open(gateway, "/api/user_service/feed", { n }, { authorization: null });
  const [slow, leaving] = [await start(), await start()];
  assert.deepEqual((await conn.call("rows", { n: 1 })).push.result, rows(1));
  leaving.destroy();
  const counts = (await read(slow)).text.match(/.+/g).map((line) => JSON.parse(line).result?.length ?? line);
  assert.deepEqual(counts, [n, n + 1, 1, n + 2, n + 3, 2, n + 4]);
  await eventually(async () => (await gateway.metric("api_streams")) === 0 && (await kept()) === 0, "both have ended");
});

it("repeats a large answer for its Idempotency-Key", async () => {
  const call = () => http("/api/user_service/rows", { n: 9 * N }, { "idempotency-key": "large" });
  const [first, second] = [await call(), await call()];
  assert.deepEqual([first.json, second.json], [rows(9 * N), rows(9 * N)]);
  assert.equal(second.headers["idempotent-replayed"], "true");
});

it("passes large answers to polls that come through another gateway (L-058)", async () => {
  const [at, through] = [gateway, [held.answers]];
  held.answers.release();
  await through[0].waitLine(/found another gateway.*beamgate@/);
  const client = await (await PollConn.open(at, "user_id=u6&vsn=2.0.0", { through })).join();
  for (const n of [9 * N, 1, 2 * N]) {
    send(client, "rows", n);
    assert.deepEqual((await frames(client, 2))[0][4].result, rows(n));
  }
  client.terminate();
});

it("has the node encode structs, and shows the result to the after hook", async () => {
  const users = rows(N).map(({ id }) => ({ id }));
  assert.deepEqual((await conn.call("users", { n: N }, {}, WAIT)).push.result, { at: "2024-01-02", users });
  assert.deepEqual((await conn.call("hooked", { n: N }, {}, WAIT)).push.result, rows(N).slice(1));
});

it("answers with an error what is no JSON or too large, and logs why", async () => {
  assert.equal((await conn.call("tuple", { n: N }, {}, WAIT)).push.error, "Internal Server Error");
  await gateway.waitLine(new RegExp(`cannot encode a tuple as JSON at result\\[${N}\\]`));
  assert.equal((await conn.call("escapes", { n: 3400000 }, {}, WAIT)).push.error, "Result too large");
  await gateway.waitLine(/larger than requests.max_result_bytes/);
  assert.equal(await kept(), 0);
});

it("forgets the result of a client that leaves", async () => {
  const at = held.forgets;
  (await converting(at, "leaves")).terminate();
  await eventually(async () => (await at.metric("client_connected")) === 0, "it has left");
  at.release();
  await eventually(async () => (await kept(at)) === 0, "the memory");
  const other = await joined("u1", {}, at);
  assert.deepEqual((await other.call("rows", { n: N }, {}, WAIT)).push.result, rows(N));
});

it("delivers a result across a reload and a drain, and stops beside a conversion that nobody waits for", async () => {
  const at = held.stops;
  const [stays, leaves] = [await converting(at, "stays"), await converting(at, "leaves")];
  at.process.kill("SIGHUP");
  await at.waitLine(/configuration reloaded/);
  const stopped = at.stop(WAIT);
  await at.waitLine(/closing clients/);
  at.release();
  assert.equal((await frames(stays, 2))[0][4].result.length, SLOW);
  leaves.terminate();
  await stopped;
});
