// The permissions of exposed functions fail closed: for guests, for stray arguments, and between two releases.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { once } = require("node:events");
const http = require("node:http");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { WebSocket } = require("ws");
const { ROOT, Run, eventually } = require("../harness");
const { awaitTypes } = require("../support/descriptions");
const { post } = require("../support/http_client");

const exec = promisify(execFile);
const NODES = "nodes: [svc@127.0.0.1, strict@127.0.0.1], module: Club";
const settings = (channel) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
  - path: /socket
    auth: [{type: param, param: user}, {type: none}]
    channels:
      - {topic: usual}
      - {topic: open, require_verified_user_id: false}
      - {topic: trusting, override_user_id: false}
      - {topic: members, require_user: true}
      - {topic: open_to_members, require_user: true, require_verified_user_id: false}
      - {topic: staff, roles: [staff]}
      - {topic: open_to_staff, roles: [staff], require_verified_user_id: false}
services: [{service: club, ${NODES}, function: get_config}, {service: hand, ${NODES}, function: by_hand}]
functions: [{match: club/bounded, max_running_per_node: 2}]
http_api: {path: /api, channel: ${channel}}
mcp: {path: /mcp, channel: ${channel}, functions: ["club/*"]}
`;
let run, usual, open;

// A connection for each call could exceed limits.connects_per_s_per_address on a fast machine.
const agent = new http.Agent({ keepAlive: true });
const byHttp = (gateway, name, args = {}) => post(gateway, `/api/${name}`, args, { authorization: null }, { agent });
const byMcp = (gateway, method, params) =>
  post(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method, params }, { authorization: null, accept: "application/json" });

// Resolves with the result or the code of a guest's call.
async function byChannel(gateway, topic, name, more = {}) {
  const [service, request_type] = name.split("/");
  const socket = new WebSocket(`ws://127.0.0.1:${gateway.port}/socket/websocket?vsn=2.0.0`);
  const frames = [];
  await once(socket.on("message", (text) => frames.push(JSON.parse(text))), "open");
  socket.send(JSON.stringify(["1", "1", topic, "phx_join", {}]));
  const request = { service, request_type, request_id: "r", ...more };
  socket.send(JSON.stringify(["1", "2", topic, "phoenix_gen_api", request]));
  const [, , , , response] = await eventually(() => frames.find((frame) => frame[3] === "phoenix_gen_api"), name);
  socket.close();
  return response.code ?? response.result;
}

before(async () => {
  run = await Run.start();
  await exec("elixirc", ["-pa", `${ROOT}/build/service`, "-o", run.dir, `${ROOT}/tests/data/exposed/club.ex`]);
  await Promise.all(["svc", "strict"].map((name) => run.beam(name, { flags: `-pa ${run.dir}` })));
  usual = await run.gateway(settings("usual"), { name: "usual" });
  open = await run.gateway(settings("open"), { name: "open" });
});
after(() => run?.stop());

it("lets a guest call a function for anyone, and name no user (F-261)", async () => {
  assert.equal((await byHttp(usual, "club/log_in")).json, "guest");
  for (const topic of ["usual", "trusting"])
    assert.equal(await byChannel(usual, topic, "club/log_in", { user_id: "ada" }), "guest");
});

it("tells a guest of no other function, and keeps the challenge of MCP (F-261)", async () => {
  for (const name of ["club/me", "club/unbanned", "club/follow", "club/nothing", "hand/log_in", "hand/unbanned"]) {
    assert.equal((await byHttp(usual, name, "no JSON")).status, 401, name);
    assert.equal(await byChannel(usual, "trusting", name, { user_id: "ada" }), "unauthenticated", name);
  }
  assert.equal((await byMcp(usual, "tools/list")).status, 401);
});

for (const [channel, refusal] of [["members", 401], ["open_to_members", 401], ["staff", 401], ["open_to_staff", 403]])
  it(`keeps a guest out of HTTP and MCP, if the guest could not join their channel: ${channel}`, async (t) => {
    const gateway = await run.gateway(settings(channel), { name: channel });
    t.after(() => gateway.stop());
    assert.equal((await byHttp(gateway, "club/log_in")).status, refusal);
    assert.equal((await byMcp(gateway, "tools/call", { name: "club_log_in" })).status, refusal);
    assert.equal((await byHttp(gateway, "club/log_in?user=ada")).status, channel.endsWith("staff") ? 403 : 200);
  });

it("asks a guest to log in, whatever a callback would say (F-262)", async () => {
  for (const name of ["unbanned", "me", "staff", "follow", "judged_async"]) {
    const { status, headers } = await byHttp(open, `club/${name}`);
    assert.deepEqual([name, status, headers["www-authenticate"]], [name, 401, "Bearer"]);
    assert.equal(await byChannel(open, "open", `club/${name}`), "unauthenticated");
  }
  assert.match((await byMcp(open, "tools/call", { name: "club_unbanned" })).text, /Authentication required/);
  await awaitTypes(open);
  const { tools } = (await byMcp(open, "tools/list")).json.result;
  assert.deepEqual(tools.map(({ name }) => name), ["club_log_in"]);
  assert.equal((await byHttp(open, "club/unbanned?user=ada")).json, true);
  assert.equal((await byHttp(open, "club/unbanned?user=banned")).status, 403);
});

it("refuses the arguments of a function that has none (F-263)", async () => {
  const { status, json } = await byHttp(usual, "club/me?user=ada", { only: 3 });
  assert.deepEqual([status, Object.keys(json.details ?? {})], [400, ["only"]]);
  for (const [args, answer] of [[{ only: 3 }, "invalid_argument"], [[3], "invalid_argument"], [null, "guest"]])
    assert.equal(await byChannel(usual, "open", "club/log_in", { args }), answer);
});

it("changes nothing for hand-written FunConfigs", async () => {
  assert.equal(await byChannel(usual, "usual", "hand/log_in"), "unauthenticated");
  assert.equal(await byChannel(usual, "open", "hand/unbanned"), true);
  assert.equal(await byChannel(usual, "open", "hand/me"), "permission_denied");
  assert.equal((await byHttp(usual, "hand/me?user=ada", { only: 3 })).json, "ada");
});

for (const name of ["judged", "judged_async", "bounded", "hooked", "changed"]) {
  it(`runs ${name} only on the node that has permitted it (F-260)`, async () => {
    const answers = new Set();
    async function client(_, user) {
      for (let i = 0; i < 10 || answers.size < 2; i++) {
        assert.ok(i < 1000, "only one node is asked");
        const { json } = await byHttp(usual, `club/${name}?user=u${user}`);
        answers.add(json.code ?? json);
      }
    }
    await Promise.all(Array.from({ length: 10 }, client));
    assert.deepEqual([...answers].sort(), ["permission_denied", "svc@127.0.0.1"]);
  });
}
