// By default, a channel's writes keep their order, and no failure of an exposed function passes for a success.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { LINUX_ONLY, ROOT, Run, eventually, sleep } = require("../harness");

const SLOW_MS = 200;
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
services: [{service: sheet, nodes: [sheet@127.0.0.1], module: Sheet, function: get_config}]
sockets:
  - {path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}
  - {path: /unordered, user_id_param: user_id, channels: [{topic: "api:*", event: api, in_order: false}]}
log: {slow_ms: ${SLOW_MS}}
${LINUX_ONLY ? "" : "workers: 2"}
`;

let run, node, gateway;

// Returns a function that calls without waiting for earlier calls. It resolves with the last push and the reply.
async function openChannel(t) {
  const conn = await (await Conn.open(gateway)).join();
  const [pushes, replies] = [new Map(), new Map()];
  t.after(() => conn.close());
  conn.ws.on("message", (text) => {
    const [, ref, , event, payload] = JSON.parse(text);
    if (event === "api") pushes.set(payload.request_id, payload);
    else replies.get(ref)({ ...pushes.get(ref), status: payload.status });
  });
  return (request_type, args) =>
    new Promise((resolve) => {
      const id = `r${replies.size}`;
      replies.set(id, resolve);
      conn.send(["1", id, "api:lobby", "api", { service: "sheet", request_type, request_id: id, args }]);
    });
}

// The table comes first, since a call that has waited runs as soon as the module can be found. For the same reason the
// module does not lie in the node's working directory, which is in the code path from the start.
async function startNode() {
  node = await run.beam("sheet");
  await node.run(`Agent.start(fn -> :ets.new(Sheet, [:named_table, :public]) end); Code.prepend_path("ebin")`);
}

before(async () => {
  run = await Run.start();
  const compile = ["-pa", `${ROOT}/build/service`, "-o", `${run.dir}/ebin`, `${ROOT}/tests/data/exposed/sheet.ex`];
  await promisify(execFile)("elixirc", ["--warnings-as-errors", ...compile]);
  await startNode();
  gateway = await run.gateway(SETTINGS);
});
after(() => run?.stop());

async function openReady(t) {
  const call = await openChannel(t);
  await eventually(async () => (await call("row", { ms: 0 })).success, "the service is pulled");
  return call;
}

it("a none call that waits for its @spec runs although its client leaves (E-8651)", { timeout: 60000 }, async (t) => {
  await gateway.waitLine(/msg="ready"/);
  const conn = await (await Conn.open(gateway)).join();
  const args = { review: { stars: 2 } };
  conn.send(["1", "2", "api:lobby", "api", { service: "sheet", request_type: "rate", request_id: "r", args }]);
  await conn.close();
  const call = await openReady(t);
  await eventually(async () => (await call("read", { cell: "stars" })).result === 2, "the review is stored");
});

it("the newest save wins, and a read sees it (E-8650)", { timeout: 60000 }, async (t) => {
  const call = await openReady(t);
  const saves = [60, 30, 0].map((ms, value) => call("save", { cell: "a", value, ms }));
  const read = call("read", { cell: "a" });
  await Promise.all(saves);
  assert.deepEqual([(await read).result, (await call("read", { cell: "a" })).result], [2, 2]);
});

it("live rows pass a slow write, and the log tells why a read has waited (E-8650)", { timeout: 60000 }, async (t) => {
  const call = await openReady(t);
  const [write, read] = [call("save_at_gate", { cell: "b", value: 7 }), call("read", { cell: "b" })];
  const rows = await Promise.all(Array.from({ length: 30 }, () => call("row", { ms: 10 })));
  assert.ok(rows.every((row) => row.result === 10));
  await sleep(SLOW_MS);
  await node.run("Sheet.open_gate()");
  assert.deepEqual([(await write).success, (await read).result], [true, 7]);
  await gateway.waitLine(/slow request.*request_type="read".*waited_for=in_order.*mark it read_only/, 60000, 0);
});

it("a slow read holds up no write (E-8650)", { timeout: 60000 }, async (t) => {
  const call = await openReady(t);
  const read = call("read_at_gate", { cell: "c" });
  assert.ok((await call("save", { cell: "d", value: 1, ms: 0 })).success);
  await node.run("Sheet.open_gate()");
  assert.ok((await read).success);
});

it("a none call with a wrong argument is refused (E-8651)", { timeout: 60000 }, async (t) => {
  const call = await openReady(t);
  const refused = await call("note", { text: "x".repeat(3001) });
  assert.deepEqual([refused.status, refused.code], ["error", "invalid_argument"]);
  assert.deepEqual(await call("note", { text: "x".repeat(3000) }), { status: "ok" });
  await eventually(async () => (await call("read", { cell: "note" })).result === 3000, "the note is stored");
});

it("a none call that does not fit its @spec is refused (E-8651)", { timeout: 60000 }, async (t) => {
  const call = await openReady(t);
  for (const review of [{ stars: 9 }, {}, { stars: 1, more: 1 }]) {
    const refused = await call("rate", { review });
    assert.deepEqual([refused.status, refused.code], ["error", "invalid_argument"], JSON.stringify(review));
  }
  assert.deepEqual(await call("rate", { review: { stars: 5 } }), { status: "ok" });
  await eventually(async () => (await call("read", { cell: "stars" })).result === 5, "the review is stored");
});

it("so is one with a date that only its node can judge (E-8651)", { timeout: 60000 }, async (t) => {
  const call = await openReady(t);
  const refused = await call("plan", { task: { due: "2026-02-30" } });
  assert.deepEqual(
    [refused.status, refused.code, Object.keys(refused.details ?? {})],
    ["error", "invalid_argument", ["task", "task.due"]],
  );
  assert.deepEqual(await call("plan", { task: { due: "2026-02-28" } }), { status: "ok" });
  await eventually(async () => (await call("read", { cell: "day" })).result === 28, "the task is stored");
});

it("a bare :error, and a result whose after hook fails, are errors (F-8651, E-8652)", { timeout: 60000 }, async (t) => {
  const call = await openReady(t);
  assert.equal((await call("read", { cell: "empty" })).code, "internal");
  assert.deepEqual((await call("staff", { as_list: false })).result, { name: "Ada" });
  const unmasked = await call("staff", { as_list: true });
  assert.deepEqual([unmasked.code, unmasked.result], ["internal", null]);
});

it("without any order, a none call runs although its client leaves during the check (E-8651)", async (t) => {
  const call = await openReady(t);
  const conn = await (await Conn.open(gateway, undefined, { path: "/unordered/websocket" })).join();
  const args = { task: { due: "2026-03-07" } };
  await node.freeze();
  conn.send(["1", "2", "api:lobby", "api", { service: "sheet", request_type: "plan", request_id: "r", args }]);
  await conn.close().finally(() => node.thaw());
  await eventually(async () => (await call("read", { cell: "day" })).result === 7, "the task is stored");
});

it("a none call that no node can check outlasts that node's restart (E-8651)", async (t) => {
  const call = await openReady(t);
  await node.kill();
  await eventually(async () => !(await call("row", { ms: 0 })).success, "the node is gone");
  assert.equal((await call("note", { text: 1 })).code, "invalid_argument");
  assert.deepEqual(await call("plan", { task: { due: "2026-03-09" } }), { status: "ok" });
  await startNode();
  await eventually(async () => (await call("read", { cell: "day" })).result === 9, "the task is stored");
});
