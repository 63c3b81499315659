// A guest's message past the limits gets a clear refusal by each transport while everything watches, and the next call
// succeeds. In a dry run it is served like any other.
// @all-watchers
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const { once } = require("node:events");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { Run, eventually } = require("../harness");
const { post } = require("../support/http_client");
const { Poller } = require("../support/poller");
const { speakToon } = require("../support/toon_conn");

const CHANNELS = 'channels: [{topic: "api:*", event: api, require_verified_user_id: false}]';
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
  - {path: /socket, auth: [{type: none}], ${CHANNELS}}
  - {path: /toon, serializer: toon, auth: [{type: none}], ${CHANNELS}}
services: [{service: past, nodes: [svc@127.0.0.1], module: Past, function: get_config}]
http_api: {path: /api, socket: /socket}
mcp: {path: /mcp, socket: /socket, functions: ["past/*"]}
log: {access: true, slow_ms: 1}
`;
const SERVICE = `defmodule Past do
  def get_config do
    args = [{"v", :string}, {"more", :any}]
    guards = [checked: [permission_callback: {Past, :allows?, []}], hooked: [before_execute: {Past, :admit}]]
    config = fn {name, more} -> TestService.Supporter.fun("#{name}", nil, args, more ++ common()) end
    {:ok, Enum.map([echo: []] ++ guards, config)}
  end

  def echo(v, _more), do: {:ok, v}
  def allows?(request), do: request.args["v"] != "admin"
  def admit(request, config), do: if(allows?(request), do: {:ok, request, config}, else: {:error, :denied})
  defp common, do: [service: "past", mfa: {Past, :echo, []}, timeout: 60_000, hook_timeout: 60_000]
end`;

// Between these lie requests.max_payload_bytes, the most that is still read, and sockets[].max_frame_bytes.
const [READ, UNREAD, HUGE, NO_FRAME] = [1100000, 2100000, 5000000, 10100000];
const TOO_LARGE = /^Invalid request: Request payload exceeds maximum size of 1000000 bytes/;
const CLOSED = /close code=1009/;
const TOO_LONG = /^413$/;
const GUEST = { authorization: null };

let run, gateway;

const request = (name, args) => ({ service: "past", request_type: name, request_id: "r", args: { more: 0, ...args } });
const nested = (depth) => JSON.parse("[".repeat(depth) + "]".repeat(depth));
const outcomeOf = ({ success, result, error }) => (success ? result : error);

// Each transport resolves with a call's result, or with the text or status of its refusal.
async function byWebSocket(to, name, args, { vsn = "2.0.0", socket = "/socket", blanks = 0 } = {}) {
  const conn = await Conn.open(to, `vsn=${vsn}`, { path: `${socket}/websocket` });
  if (socket === "/toon") await speakToon(conn);
  const frame = (event, payload) =>
    conn.v1 ? { topic: "api:lobby", event, payload, ref: "1" } : ["1", "1", "api:lobby", event, payload];
  conn.send(frame("phx_join", {}));
  await conn.recv();
  const call = frame("api", request(name, args));
  conn.send(blanks ? JSON.stringify(call) + " ".repeat(blanks) : call);
  const answer = await conn.recv();
  conn.ws.terminate();
  if (answer.startsWith("(WS close")) return answer;
  return outcomeOf(conn.v1 ? JSON.parse(answer).payload : JSON.parse(answer)[4]);
}

// The gateway refuses a body by its announced length, and may close before the client has sent it.
async function announce(to, path, length, type = "application/json") {
  const headers = { "content-type": type, "content-length": length };
  const sent = http.request({ host: "127.0.0.1", port: to.port, path, method: "POST", headers, agent: false });
  sent.flushHeaders();
  const [response] = await once(sent, "response");
  sent.on("error", () => {}).destroy();
  return `${response.statusCode}`;
}

async function byPolling(to, name, args) {
  const client = await (await new Poller(to, "vsn=2.0.0").open()).join();
  try {
    const path = `/socket/longpoll?vsn=2.0.0&token=${client.token}`;
    if (args.v.length === NO_FRAME) return await announce(to, path, NO_FRAME, "application/x-ndjson");
    assert.equal(await client.send([["1", "2", "api:lobby", "api", request(name, args)]]), 200);
    const push = await eventually(async () => (await client.poll()).messages[0], "an answer");
    return outcomeOf(push[4]);
  } finally {
    client.close();
  }
}

async function byHttp(to, name, args) {
  if (args.v.length >= UNREAD) return announce(to, `/api/past/${name}`, args.v.length);
  const { status, json } = await post(to, `/api/past/${name}`, request(name, args).args, GUEST);
  return status === 200 ? json : json.message;
}

async function byMcp(to, name, args) {
  if (args.v.length >= UNREAD) return announce(to, "/mcp", args.v.length);
  const params = { name: `past_${name}`, arguments: request(name, args).args };
  const { json } = await post(to, "/mcp", { jsonrpc: "2.0", id: 1, method: "tools/call", params }, GUEST);
  return json.error?.message ?? json.result.content[0].text.replace(/^"(.*)"$/, "$1");
}

// Each has its refusals of the four sizes.
const TRANSPORTS = [
  ["WebSocket", byWebSocket, [TOO_LARGE, TOO_LARGE, TOO_LARGE, CLOSED]],
  ["WebSocket V1", (...all) => byWebSocket(...all, { vsn: "1.0.0" }), [TOO_LARGE, TOO_LARGE, TOO_LARGE, CLOSED]],
  ["TOON", (...all) => byWebSocket(...all, { socket: "/toon" }), [TOO_LARGE, TOO_LARGE, CLOSED, CLOSED]],
  ["long polling", byPolling, [TOO_LARGE, TOO_LARGE, TOO_LARGE, TOO_LONG]],
  ["HTTP", byHttp, [TOO_LARGE, TOO_LONG, TOO_LONG, TOO_LONG]],
  ["MCP", byMcp, [/Request payload exceeds maximum size/, TOO_LONG, TOO_LONG, TOO_LONG]],
];

async function start(name, dryRun = [], more = "") {
  const limits = `limits: {connects_per_s_per_address: 10000, dry_run: [${dryRun}]}\n`;
  const started = await run.gateway(SETTINGS + limits + more, { name });
  await eventually(async () => (await byMcp(started, "echo", { v: "x" })) === "x", "the tools are loaded");
  return started;
}

before(async () => {
  run = await Run.start();
  await (await run.beam("svc")).run(SERVICE);
  gateway = await start("strict");
});
after(() => run?.stop());

describe("a message that is too long is refused, and the next call succeeds (E-020)", () => {
  for (const [transport, call, refusals] of TRANSPORTS) {
    it(`by ${transport}`, async () => {
      for (const [i, size] of [READ, UNREAD, HUGE, NO_FRAME].entries()) {
        assert.match(await call(gateway, "echo", { v: "x".repeat(size) }), refusals[i], `${size} bytes`);
        assert.equal(await call(gateway, "echo", { v: "next" }), "next");
      }
    });
  }

  it("if white space follows it", async () => {
    assert.match(await byWebSocket(gateway, "echo", { v: "x" }, { blanks: UNREAD }), TOO_LARGE);
    assert.equal(await byWebSocket(gateway, "echo", { v: "next" }), "next");
    await eventually(async () => (await gateway.metric("spans_sent_total")) > 0, "the collector has spans");
  });
});

describe("in a dry run of the limits on JSON (E-5100)", () => {
  const wide = Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`k${i}`, i]));
  let lenient;
  before(async () => {
    lenient = await start("lenient", ["requests.max_depth", "requests.max_keys"], "requests: {max_keys: 20}\n");
  });

  for (const [transport, call] of TRANSPORTS) {
    it(`callbacks, hooks and functions get the same arguments by ${transport}`, async () => {
      for (const more of [nested(63), nested(64), nested(65), nested(200), [nested(100), wide], [wide, nested(100)]]) {
        assert.match(await call(lenient, "checked", { v: "admin", more }), /Permission denied/);
        assert.match(await call(lenient, "hooked", { v: "admin", more }), /denied/);
        assert.equal(await call(lenient, "checked", { v: "guest", more }), "guest");
      }
    });
  }

  it("an argument that is too deep for a hook's answer fails its call (E-5152)", async () => {
    const statusAt = async (depth) =>
      (await post(lenient, "/api/past/hooked", { v: "guest", more: nested(depth) }, GUEST)).status;
    assert.deepEqual([await statusAt(253), await statusAt(254)], [200, 500]);
  });
});
