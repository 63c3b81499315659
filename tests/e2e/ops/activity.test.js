// What the admin port keeps for the console: the figures and the last failures of all workers (O-161).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { tlsListener } = require("../certs");
const { Conn } = require("../client");
const { ROOT, Run, eventually, httpGet, sleep } = require("../harness");
const { startGateway } = require("../support/pages_rig");
const rig = require("../support/workers_rig");

const SECRET = "hunter2";
const MORE = 'http_api: {path: /api}\nmcp: {path: /mcp, functions: ["*/add"]}\n';
let run, gateway, conns;

const read = async (name) => JSON.parse((await httpGet(gateway.adminPort, `/${name}.json`)).body);
const post = (path, body, id) =>
  httpGet(gateway.port, `${path}?user_id=u1`, {
    method: "POST",
    headers: { "content-type": "application/json", accept: "application/json, text/event-stream", "x-request-id": id },
    body: typeof body === "string" ? body : JSON.stringify(body),
  });
const tool = (name, args, id) =>
  post("/mcp", { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name, arguments: args } }, id);

// A case that counts calls this to get a gateway without a past.
async function startAnew() {
  await gateway?.stop();
  const expiring = await tlsListener(run, { days: 3, age: 87 });
  gateway = await rig.startWorkers(run, 2, { more: MORE + expiring.settings });
  conns = [];
  await eventually(async () => {
    conns.push(await (await Conn.open(gateway)).join());
    return (await gateway.whole()).every((worker) => worker.connections > 0);
  }, "both workers have clients");
}

// Returns the ids of 210 refused calls, which follow two that fail.
async function failAndRefuse() {
  for (const conn of [conns[0], conns.at(-1)]) await conn.call("fail_raise", {});
  const ids = Array.from({ length: 210 }, (_, i) => `r${i}`);
  for (const [i, request_id] of ids.entries()) await conns[i % conns.length].call("add", {}, { request_id });
  return ids;
}

before(async () => {
  run = await Run.start();
  await run.beam("svc");
  await startAnew();
});
after(() => run?.stop());

it("failures and refusals by channel, HTTP and MCP are kept without their values", async () => {
  await conns[0].call("add", { a: 1, b: SECRET }, { request_id: "channel" });
  await conns[0].call("add", { a: 1, b: 2, [SECRET]: 3 }, { request_id: "extra" });
  await conns[0].call("nothing", { a: SECRET }, { request_id: "unknown" });
  await conns[0].call("fail_raise", {}, { request_id: "raised" });
  await post("/api/user_service/fail_raise", {}, "http");
  await post("/api/user_service/add", `{"a": ${SECRET}}`, "body");
  await tool("user-service_add", { a: SECRET }, "mcp");
  await tool("nothing", { a: SECRET }, "tool");
  const { failed, refused } = await read("failures");
  const cells = (f) => [f.request_id, f.class, f.service, f.function, f.node];
  assert.deepEqual(failed.map(cells), [
    ["http", "internal", "user_service", "fail_raise", "svc@127.0.0.1"],
    ["raised", "internal", "user_service", "fail_raise", "svc@127.0.0.1"],
  ]);
  assert.deepEqual(refused.map(cells), [
    ["tool", "invalid_argument", "", "nothing", ""],
    ["mcp", "invalid_request", "user_service", "add", ""],
    ["body", "invalid_argument", "", "/api/user_service/add", ""],
    ["unknown", "invalid_request", "user_service", "nothing", ""],
    ["extra", "invalid_request", "user_service", "add", ""],
    ["channel", "invalid_request", "user_service", "add", ""],
  ]);
  assert.equal(refused.at(-1).reason, 'invalid argument type for "b"');
  assert.match(failed[1].reason, /RuntimeError/);
  assert.doesNotMatch(JSON.stringify([failed, refused]), new RegExp(`${SECRET}|boom`));
  assert.ok(Math.abs(failed[0].at_ms - Date.now()) < 600000);
});

it("the last 100 refusals of all workers are kept in order, and push out no failure", async () => {
  await startAnew();
  const ids = await failAndRefuse();
  const { failed, refused } = await read("failures");
  assert.deepEqual(refused.map((f) => f.request_id), ids.reverse().slice(0, 100));
  assert.equal(failed.length, 2);
});

it("one function's refusals leave those of another in the list", async () => {
  await startAnew();
  await conns[0].call("echo", {}, { request_id: "other" });
  const ids = await failAndRefuse();
  const { refused } = await read("failures");
  assert.deepEqual(refused.map((f) => f.request_id), [...ids.reverse().slice(0, 99), "other"]);
});

it("the figures add up all workers, and they and the failures outlast an upgrade without findings", async () => {
  await startAnew();
  await failAndRefuse();
  // A new worker knows its certificate at once, and the service's mistakes only when its node has answered.
  const ofService = ["refused_config", "missing_hook"];
  const found = async () => (await read("findings")).map(({ check }) => check);
  const ownFindings = async () => (await found()).filter((check) => !ofService.includes(check));
  for (const conn of conns) await conn.call("add", { a: 1, b: 2 });
  const latest = async () => sleep(200).then(async () => (await read("history")).samples.at(-1));
  await eventually(async () => (await latest())?.clients === conns.length, "all clients are counted");
  for (const conn of conns) await conn.call("add", { a: 1, b: 2 }).then(() => conn.close());
  let upgraded;
  const upgrade = gateway.json("upgrade").finally(() => (upgraded = true));
  while (!upgraded) assert.deepEqual(await sleep(20).then(ownFindings), ["certificate"]);
  await upgrade;
  await eventually(async () => `${await found()}` === `${ofService},certificate`, "each finding is there once");
  await eventually(async () => (await latest())?.clients === 0, "the last step has ended");
  const { samples, step_s } = await read("history");
  const total = (key) => samples.reduce((sum, sample) => sum + (sample?.[key] ?? 0), 0);
  // Each client has connected, joined and called twice.
  assert.deepEqual(["requests", "refusals", "failures"].map(total), [212 + 4 * conns.length, 210, 2]);
  assert.ok(total("mean_us") > 0 && total("p99_us") > 0);
  assert.deepEqual([samples.length * step_s, samples[0]], [15 * 60, null]);
  assert.equal((await read("failures")).failed.length, 2);
});

it("refused connects and joins are listed, also those of an application", async () => {
  await run.beam("app", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });
  const both = await startGateway(
    run,
    `listen: {port: @PORT@}
sockets: [{path: /own, auth: [{type: param, param: user}], channels: [{topic: "user:{user_id}"}]}]
applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint}]\n`,
    { name: "both" },
  );
  await both.waitLine(/ready for clients/);
  const open = (path, query, more) => Conn.open(both, `vsn=2.0.0&${query}`, { path: `${path}/websocket`, ...more });
  await assert.rejects(open("/own", "user=ann", { origin: "https://other.test" }), { status: 403 });
  await assert.rejects(open("/own", `token=${SECRET}`), { status: 403 });
  await assert.rejects(open("/socket", `reject=${SECRET}`), { status: 403 });
  for (const [path, topic] of [["/own", "user:bob"], ["/own", "nothing"], ["/socket", "room:deny"]]) {
    const conn = await open(path, "user=ann");
    conn.send(["1", "1", topic, "phx_join", { key: SECRET }]);
    assert.equal((await conn.recvJson())[4].status, "error");
    conn.terminate();
  }
  const { refused } = JSON.parse((await both.admin("/failures.json")).body);
  const rows = refused.reverse().map((f) => `${f.class} ${f.function}: ${f.reason}`);
  assert.match(rows.shift(), /^origin \/own: https:\/\/other.test: .*sockets\[\].origins/);
  assert.deepEqual(rows, [
    "authentication /own: no token (see param)",
    "connect /socket: the application has answered with status 403; its log says why",
    "join user:bob: unauthorized",
    "join nothing: unmatched topic",
    "join room:deny: the application answers unauthorized",
  ]);
});

it("an MCP client's GET for an event stream is counted, but not listed as a refusal", async () => {
  const alone = await startGateway(
    run,
    `listen: {port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*"}]}]\n${MORE}`,
    { name: "alone" },
  );
  const get = (path, accept, id) => httpGet(alone.port, path, { headers: { accept, "x-request-id": id } });
  const { status, headers, body } = await get("/mcp", "text/event-stream", "routine");
  assert.deepEqual([status, headers.allow, JSON.parse(body).message], [405, "POST, OPTIONS", "use POST"]);
  await get("/mcp", "text/html", "browser");
  await get("/api/user_service/add", "text/event-stream", "function");
  const { refused } = JSON.parse((await alone.admin("/failures.json")).body);
  assert.deepEqual(refused.map((f) => f.request_id), ["function", "browser"]);
  assert.equal(await alone.metric("api_refused_total"), 3);
});

it("the port for clients serves none of it", async () => {
  for (const page of ["/failures.json", "/history.json", "/findings.json", "/nodes.json", "/live.js"])
    assert.equal((await gateway.get(page)).status, 404, page);
});
