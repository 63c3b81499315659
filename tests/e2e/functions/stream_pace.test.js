// An exposed stream goes at its reader's pace, and holds little while it rests. The exports are larger than the
// backlog's limit and the kernel's buffers together, so each would fail if its producer were not held.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { LINUX_ONLY, POSIX, ROOT, Run, ctl, eventually, sleep } = require("../harness");
const { open, post, read } = require("../support/http_client");
const { PollConn, Poller } = require("../support/poller");

const BACKLOG_BYTES = 2e6;
const ROWS = { count: 1200, bytes: 20000 };
const ENDLESS = { ...ROWS, count: 1e9 };
const settings = (more = "", node = "svc") => `
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services: [{service: exports, nodes: [${node}@127.0.0.1], module: Exports, function: get_config}]
requests: {max_stream_backlog_bytes: ${BACKLOG_BYTES}}
http_api: {path: /api}
mcp: {path: /mcp, functions: ["exports/*"]}
${more}
`;
const withRequests = (options) => settings().replace(/^requests: .*$/m, `requests: {${options}}`);
const upTo = (count) => Array.from({ length: count }, (_, i) => i + 1);
const request = (type, args) =>
  ["1", "2", "api:lobby", "api", { service: "exports", request_type: type, request_id: "r", args }];
let run, svc, gateway;

async function startNode(name) {
  const node = await run.beam(name, { flags: `-pa ${run.dir}` });
  await node.run("Agent.start(fn -> :ets.new(:notes, [:named_table, :public]) end)");
  return node;
}

// Starts a stream for a client that does not read.
async function stalled(type, args, to = gateway) {
  const conn = await (await Conn.open(to, `user_id=${args.name}&vsn=2.0.0`)).join();
  conn.ws.pause();
  conn.send(request(type, args));
  return conn;
}

// The same by long polling, where no buffer of the kernel takes items. `read` is itemsOf() for this client.
async function unpolled(type, args, to = gateway) {
  const poller = await (await new Poller(to).open()).join();
  await poller.send([request(type, args)]);
  async function read(most) {
    const conn = Object.assign(new PollConn(to), { token: poller.token, through: [to] });
    conn.fetch().catch(() => conn.end());
    const outcome = await itemsOf(conn, most);
    conn.end();
    poller.close();
    return outcome;
  }
  return { poller, read };
}

// Reads until the stream ends or has brought so many items. Returns those, and its error.
async function itemsOf(conn, most = Infinity) {
  const items = [];
  conn.ws.resume?.();
  while (items.length < most) {
    const frame = await conn.inbox.take();
    if (frame.startsWith("(WS close")) return { items, error: frame };
    const [, , , event, push] = JSON.parse(frame);
    if (event !== "api" || push.result === "init") continue;
    if (!push.has_more) return { items, error: push.error };
    items.push(push.result);
  }
  return { items, error: null };
}

const noted = (name, node = svc) => node.run(`:ets.member(:notes, "${name}") && Exports.noted("${name}")`);

// Resolves once the producer has stood still between two looks.
async function stands(name, node = svc) {
  let before;
  await eventually(async () => {
    await sleep(100);
    const [earlier, now] = [before, (before = await noted(name, node))];
    return now !== "false" && now === earlier;
  }, `a pause of ${name}`);
  return Number(before);
}

function hasShortMailbox(name) {
  const length = `elem(Process.info(Process.whereis(:${name}), :message_queue_len), 1)`;
  return eventually(async () => Number(await svc.run(length)) <= 16, `a short mailbox of ${name}`);
}

function assertWhole({ items, error }, name, count = ROWS.count) {
  assert.equal(error, null);
  const got = items.map((item) => `${item.of} ${item.n} ${item.day}`);
  assert.deepEqual(got, upTo(count).map((n) => `${name} ${n} 2026-03-01`));
}

before(async () => {
  run = await Run.start();
  const source = `${ROOT}/tests/data/exposed/exports.ex`;
  await promisify(execFile)("elixirc", ["-pa", `${ROOT}/build/service`, "-o", run.dir, source]);
  svc = await startNode("svc");
  gateway = await run.gateway(settings(`control: {socket: ${run.dir}/ctl.sock}`));
});
after(() => run?.stop());

// These cases mostly wait, so they run side by side.
describe("time", { concurrency: true }, () => {
  it("a resting stream holds only its live data, and goes on (E-5504)", async () => {
    const conn = await stalled("follow", { name: "resting", is_brief: true });
    const bytes = async (process) => Number(await svc.run(`elem(Process.info(${process}, :memory), 1)`));
    await stands("resting");
    await eventually(async () => (await bytes("Process.whereis(:resting)")) < 20000, "a small heap after the start");
    await svc.run("send(:resting, :work)");
    assert.deepEqual((await itemsOf(conn, 1)).items, [{ n: 50000 }]);
    await eventually(async () => (await bytes("Process.whereis(:resting)")) < 6000, "a small heap after an item");
    await eventually(async () => (await bytes('Exports.relay("resting")')) < 2000, "a hibernated relay");
    await svc.run('Exports.publish("resting", [7], 0)');
    assert.deepEqual((await itemsOf(conn, 1)).items, [{ n: 7 }]);
    await conn.close();
    await eventually(async () => (await svc.run("Process.whereis(:resting)")) === "nil", "the producer's end");
  });

  it("the wait for the reader does not use up a stream's timeout (E-5501)", async () => {
    const conn = await stalled("timed_rows", { name: "timed", count: 12, bytes: 1e6 });
    await stands("timed");
    await sleep(3500);
    const { items, error } = await itemsOf(conn);
    assert.deepEqual(items.map((item) => item.n), upTo(12));
    assert.match(error, /^Stream timed out/);
    await conn.close();
  });

  it("a reader that stops for good is closed, and the cleanup runs (E-5503)", async () => {
    const strict = await run.gateway(settings("limits: {max_unread_ms: 1000}"), { name: "strict" });
    const conn = await stalled("rows", { name: "gone", ...ENDLESS }, strict);
    await eventually(async () => (await noted("gone cleanup")) === "true", "the cleanup");
    assert.equal(await strict.metric("client_slow_closed_total"), 1);
    assert.equal(await strict.metric("requests_kept_bytes"), 0);
    conn.terminate();
    await strict.stop();
  });
});

describe("an export waits for its reader (E-5500)", () => {
  it("by WebSocket, with workers, and holds up no other", async () => {
    const workers = await run.gateway(settings(POSIX ? "" : "workers: 2"), { name: "many" });
    const names = ["first", "second", "third"];
    const conns = await Promise.all(names.map((name) => stalled("rows", { name, ...ROWS }, workers)));
    for (const name of names) assert.ok((await stands(name)) < ROWS.count);
    for (const [i, conn] of conns.entries()) assertWhole(await itemsOf(conn), names[i]);
    await Promise.all(conns.map((conn) => conn.close()));
    await workers.stop();
  });

  it("by long polling", async () => {
    const client = await unpolled("rows", { name: "polled", count: 300, bytes: ROWS.bytes });
    assert.ok((await stands("polled")) < 300);
    assert.ok((await gateway.metric("requests_kept_bytes")) < 400000);
    assertWhole(await client.read(), "polled", 300);
  });

  it("with a backlog that is smaller than the usual credit", async () => {
    const small = await run.gateway(withRequests("max_stream_backlog_bytes: 10000"), { name: "small" });
    const client = await unpolled("rows", { name: "narrow", count: 2000, bytes: 100 }, small);
    assert.ok((await stands("narrow")) < 2000);
    assertWhole(await client.read(), "narrow", 2000);
    await small.stop();
  });

  it("in batches, each of many readers gets its own rows (E-7601)", async () => {
    const names = upTo(12).map((n) => `stranger${n}`);
    const conns = await Promise.all(names.map((name) => stalled("rows", { name, count: 2500, bytes: 10 })));
    await Promise.all(conns.map(async (conn, i) => assertWhole(await itemsOf(conn), names[i], 2500)));
    await Promise.all(conns.map((conn) => conn.close()));
  });

  it("a row may be as deep in a batch as alone, and a deeper one loses no row before it (E-7601)", async () => {
    const conn = await stalled("follow", { name: "nested", is_brief: false });
    await stands("nested");
    await svc.run('Exports.publish("nested", 1..40, 0)');
    await itemsOf(conn, 40);
    const skipped = await gateway.metric("link_malformed_total");
    await svc.run('Exports.publish_at_once("nested", [1, 1, 255, 1, 254])');
    const sound = await itemsOf(conn, 5);
    assert.deepEqual([sound.items.map((item) => item.n), sound.error], [upTo(5), null]);
    assert.equal(await gateway.metric("link_malformed_total"), skipped);
    await svc.run('Exports.publish_at_once("nested", [1, 255, 1, 256, 1])');
    const broken = await itemsOf(conn);
    assert.deepEqual([broken.items.map((item) => item.n), broken.error], [upTo(3), "Internal Server Error"]);
    assert.equal(await gateway.metric("link_malformed_total"), skipped + 1);
    await conn.close();
  });

  it("little of it lies ahead of the answer to a heartbeat (E-7602)", { skip: LINUX_ONLY }, async () => {
    const conn = await stalled("rows", { name: "ahead", ...ENDLESS });
    await stands("ahead");
    const received = await gateway.metric("client_frames_in_total");
    conn.send([null, "3", "phoenix", "heartbeat", {}]);
    await eventually(async () => (await gateway.metric("client_frames_in_total")) > received, "the heartbeat");
    conn.ws.resume();
    let bytes = 0;
    for (let frame = ""; !frame.startsWith('[null,"3"'); bytes += frame.length) frame = await conn.inbox.take();
    conn.terminate();
    assert.ok(bytes < 1.5e6, `${bytes} bytes came first`);
  });

  it("by server-sent events", async () => {
    const headers = { authorization: null, accept: "text/event-stream" };
    const response = await open(gateway, "/api/exports/rows?user_id=u", { name: "events", ...ROWS }, headers);
    assert.ok((await stands("events")) < ROWS.count);
    const { text } = await read(response);
    const items = [...text.matchAll(/^event: next\ndata: (.*)$/gm)].map(([, json]) => JSON.parse(json));
    assertWhole({ items, error: null }, "events");
    assert.match(text.slice(-100), /event: complete/);
  });

  it("with items that are larger than the credit", async () => {
    const conn = await stalled("rows", { name: "large", count: 12, bytes: 1.5e6 });
    assert.ok((await stands("large")) < 12);
    assertWhole(await itemsOf(conn), "large", 12);
    await conn.close();
  });

  it("MCP and ctl, which take all at once, get credit too", async () => {
    const args = (name) => ({ name, count: 30, bytes: ROWS.bytes });
    const headers = { authorization: null, accept: "application/json" };
    const params = { name: "exports_rows", arguments: args("tool") };
    const message = { jsonrpc: "2.0", id: 1, method: "tools/call", params };
    const { result } = (await post(gateway, "/mcp?user_id=u", message, headers)).json;
    assertWhole({ items: JSON.parse(result.content[0].text), error: null }, "tool", 30);
    await ctl(gateway, "call", "--user=u", "exports", "rows", JSON.stringify(args("operator")));
    assert.equal(await noted("operator"), "30");
  });
});

describe("with buffer_streams, an export fills the backlog first (E-7600)", () => {
  let buffering;
  const start = (type, name, count) => unpolled(type, { name, count, bytes: ROWS.bytes }, buffering);
  const hasPassed = (name, count) => eventually(async () => Number(await noted(name)) > count, `row ${count}`);

  before(async () => {
    const limits = withRequests(`max_stream_backlog_bytes: ${BACKLOG_BYTES}, max_kept_bytes: 12000000`);
    buffering = await run.gateway(limits.replace("max_kept_bytes", "buffer_streams: true, $&"), { name: "buffering" });
  });
  after(() => buffering?.stop());

  it("one that fits closes what it has opened before its client reads", async () => {
    const client = await start("rows", "fitting", 75);
    await eventually(async () => (await noted("fitting cleanup")) === "true", "the cleanup");
    assertWhole(await client.read(), "fitting", 75);
  });

  it("a large item may come when the backlog is nearly full", async () => {
    const client = await start("rows_and_file", "mixed", 60);
    await eventually(async () => (await noted("mixed cleanup")) === "true", "the last row");
    assertWhole(await client.read(), "mixed", 61);
  });

  it("several that exceed max_kept_bytes together all arrive", async () => {
    const names = upTo(5).map((n) => `sharing${n}`);
    const clients = await Promise.all(names.map((name) => start("rows", name, 130)));
    await Promise.all(names.map((name) => stands(name)));
    for (const [i, client] of clients.entries()) assertWhole(await client.read(), names[i], 130);
  });

  it("a larger one is held, and goes on as soon as there is room", async () => {
    const { poller } = await start("rows", "beyond", 1e9);
    await hasPassed("beyond", 75);
    const held = await stands("beyond");
    for (let polls = 0; polls < 3; polls++) await poller.poll();
    await hasPassed("beyond", held);
    poller.close();
  });
});

describe("a busy subscription with a slow reader (E-5502)", () => {
  it("gets all that fits the backlog", async () => {
    const poller = await (await new Poller(gateway).open()).join();
    await poller.send([request("follow", { name: "brief", is_brief: true })]);
    await stands("brief");
    await svc.run('Exports.publish("brief", 1..15_000, 1000)');
    const conn = Object.assign(new PollConn(gateway), { token: poller.token, through: [gateway] });
    await hasShortMailbox("brief");
    conn.fetch().catch(() => conn.end());
    assert.deepEqual((await itemsOf(conn, 15000)).items.map((item) => item.n), upTo(15000));
    conn.end();
    poller.close();
  });

  it("keeps only a few messages on the node, where no limit would count it", async () => {
    const poller = await (await new Poller(gateway).open()).join();
    await poller.send([request("follow", { name: "slow", is_brief: false })]);
    await stands("slow");
    await svc.run('Exports.publish("slow", 1..120, 10_000)');
    await hasShortMailbox("slow");
    poller.close();
  });

  it("ends with an error beyond the backlog, although large binaries lie outside the mailbox", async () => {
    const conn = await stalled("follow", { name: "busy", is_brief: false });
    await stands("busy");
    await svc.run('Exports.publish("busy", 1..300, 100_000)');
    await gateway.waitLine(/requests\.max_stream_backlog_bytes/);
    const { items, error } = await itemsOf(conn);
    assert.deepEqual(items.map((item) => item.n), upTo(items.length));
    assert.match(error, /^Internal Server Error/);
    await eventually(async () => (await svc.run("Process.whereis(:busy)")) === "nil", "the producer's end");
    await conn.close();
  });
});

describe("a deploy during an export (E-5503)", () => {
  const DRAIN = "drain: {delay_ms: 0, stream_timeout_ms: 200, node_stream_timeout_ms: 200}";

  function assertInterrupted({ items, error }, name) {
    assertWhole({ items, error: null }, name, items.length);
    assert.ok(items.length > 0);
    assert.match(error, /^Stream producer is gone/);
  }

  it("of the node: the rows so far arrive, and then the error", async () => {
    const old = await startNode("old");
    const front = await run.gateway(settings(DRAIN, "old"), { name: "front" });
    const conn = await stalled("rows", { name: "moved", ...ENDLESS }, front);
    const sent = await stands("moved", old);
    await old.kill("SIGTERM");
    const outcome = await itemsOf(conn);
    assertInterrupted(outcome, "moved");
    assert.ok(outcome.items.length >= sent);
    await conn.close();
    await front.stop();
  });

  it("of the gateway: the same, and the cleanup runs", async () => {
    const leaving = await run.gateway(settings(DRAIN), { name: "leaving" });
    const conn = await stalled("rows", { name: "stopped", ...ENDLESS }, leaving);
    await stands("stopped");
    const stopped = leaving.stop();
    await leaving.waitLine(/closing clients with 1012/);
    assertInterrupted(await itemsOf(conn), "stopped");
    await eventually(async () => (await noted("stopped cleanup")) === "true", "the cleanup");
    await stopped;
  });
});

