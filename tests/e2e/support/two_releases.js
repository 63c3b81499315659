// The services of tests/support/elixir/two_releases.ex: their nodes and gateways, callers, and the right answers.
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const { Conn } = require("../client");
const { ctl, eventually } = require("../harness");

const SERVICES = ["pulled", "pushed", "both"].flatMap((delivery) =>
  ["own", "list", "connected", "asked"].map((nodes) => `${delivery}_${nodes}`),
);
const isPulled = (service) => service.startsWith("pulled");

// What each release answers when Ann asks about Bob.
const ANSWERS = {
  transfer: ["ann to bob", "ann to bob"],
  get: ["bob", "bob"],
  list: ["bob", "bob"],
  report: ["bob", "denied"],
  profile: ["refused", "denied"],
  note: ["bob", "bob"],
  old: ["bob", "unknown"],
  new: ["unknown", "bob"],
};
const TYPES = Object.keys(ANSWERS);
const argsOf = (type) => (type === "transfer" ? { from: "ann", to: "bob" } : { id: "bob" });

// An answer is {node, release, value}. One that the gateway makes has only the value.
// For half a minute after a function's last node has gone, its callers are told to try again.
function isOfRelease(release, type, answer) {
  const expected = ANSWERS[type][release - 1];
  if (expected === "unknown" && /temporarily unavailable|not been loaded yet/.test(answer.value)) return true;
  return answer.value === expected && (answer.release ?? release) === release;
}
const isRight = (type, answer) => [1, 2].some((release) => isOfRelease(release, type, answer));

function refusal(error) {
  const text = JSON.stringify(error);
  if (/Permission denied/.test(text)) return { value: "denied" };
  return { value: /unsupported function|unknown tool/i.test(text) ? "unknown" : text };
}

// ---- callers, which take a service and a request type, and resolve with an answer ----

async function byChannel(gateway) {
  const conn = await (await Conn.open(gateway, "user_id=ann&vsn=2.0.0")).join();
  async function call(service, type, args = argsOf(type), more = {}) {
    const { push } = await conn.call(type, args, { service, ...more });
    return push.success ? push.result : refusal(push.error);
  }
  return Object.assign(call, { label: `${gateway.name} by channel`, end: () => conn.terminate() });
}

const kept = new http.Agent({ keepAlive: true, timeout: 2000 });

async function post({ port }, path, body, agent) {
  const headers = { "content-type": "application/json" };
  const options = { host: "127.0.0.1", port, path: `${path}?user_id=ann`, method: "POST", headers, agent };
  const response = await new Promise((resolve, reject) =>
    http.request(options, resolve).on("error", reject).end(JSON.stringify(body)),
  );
  return JSON.parse(Buffer.concat(await response.toArray()));
}

function byHttp(gateway, agent = kept) {
  async function call(service, type, args = argsOf(type)) {
    const body = await post(gateway, `/api/${service}/${type}`, args, agent);
    return body.node ? body : refusal(body);
  }
  return Object.assign(call, { label: `${gateway.name} by HTTP` });
}

function byMcp(gateway) {
  async function call(service, type, args = argsOf(type)) {
    const params = { name: `${service.replaceAll("_", "-")}_${type}`, arguments: args };
    const body = await post(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method: "tools/call", params }, kept);
    return body.error || body.result.isError ? refusal(body) : JSON.parse(body.result.content[0].text);
  }
  return Object.assign(call, { label: `${gateway.name} by MCP` });
}

// Resolves with a caller for each process of the gateway.
async function channelsToAll(gateway) {
  const callers = [await byChannel(gateway)];
  const hasAll = async () => {
    callers.push(await byChannel(gateway));
    return (await ctl(gateway, "--json", "workers")).json.every((worker) => worker.connections > 0);
  };
  if (gateway.pids().length > 1) await eventually(hasAll, "each worker has a client");
  return callers;
}

// ---- nodes and gateways ----

// The list puts first a node that the tests start second. It also makes the gateway dial the nodes of the pattern.
function serviceRow(service, nodes) {
  nodes ??= /own|list/.test(service) ? [2, 1, 3].map((n) => `shop${n}@127.0.0.1`) : ["shop*@*"];
  const version = /list|asked/.test(service) && { version_module: "TwoReleases", version_function: "version" };
  return { service, nodes, module: "TwoReleases", function: "get_config", args: [service], ...version };
}

const settings = (run, name, rows = SERVICES.filter(isPulled).map((service) => serviceRow(service))) =>
  `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1, reconnect_max_ms: 500}
listen: {address: 127.0.0.1, port: @PORT@}
control: {socket: ${run.dir}/${name}.sock}
sockets: [{path: /socket, user_id_param: user_id, timeout_ms: 3600000,
  channels: [{topic: "api:*", event: api, in_order: false}]}]
services: ${JSON.stringify(rows)}
push: {snapshot_file: ${run.dir}/${name}.pushed}
limits: {messages_per_s: 100000, connects_per_s_per_address: 100000}
http_api: {path: /api}
mcp: {path: /mcp, functions: ["*/*"]}
`;

// The command line returns, so that the node says that it has started, as a release does.
async function startShop(run, name, release, flags = "") {
  const main = "spawn(&TestNode.main/0); System.no_halt(true)";
  const node = await run.beam(name, { main, flags: `+S 1 -env SHOP_RELEASE ${release} ${flags}` });
  return Object.assign(node, { release });
}

async function pushTo(gateways, node, services = SERVICES.filter((service) => !isPulled(service))) {
  const refused = await node.run(`for gateway <- ~w(${gateways.map((gateway) => gateway.node).join(" ")})a,
    service <- ~w(${services.join(" ")}), answer = TwoReleases.push(gateway, service), elem(answer, 0) != :ok,
    do: {gateway, service, answer}`);
  assert.equal(refused, "[]");
}

// Fails unless these functions answer as the release does.
async function assertRelease(release, call, service, types = TYPES) {
  for (const type of types) {
    const answer = await call(service, type);
    assert.ok(isOfRelease(release, type, answer), `${call.label}, ${service}/${type}: ${JSON.stringify(answer)}`);
  }
  return true;
}

module.exports = {
  SERVICES,
  TYPES,
  assertRelease,
  byChannel,
  byHttp,
  byMcp,
  channelsToAll,
  isPulled,
  isRight,
  pushTo,
  serviceRow,
  settings,
  startShop,
};
