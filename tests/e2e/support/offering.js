// The nodes of tests/support/elixir/offering.ex, their gateways, and callers that say who has answered by which list.
"use strict";
const assert = require("node:assert/strict");
const { ctl, eventually, httpGet, withRequests } = require("../harness");
const rig = require("./two_releases");

const UNAVAILABLE = "unavailable";
const CLOSED = 'check_permission: {:role, ["admin"]}';
const INVALID = 'check_permission: {:role, "admin"}';

// A list of nodes in Elixir, from names such as "a b".
const nodes = (names) => `~w(${names.replace(/\S+/g, "$&@127.0.0.1")})a`;

const startNode = (run, name, flags = "") => rig.startShop(run, name, 1, flags);

const pulled = (service, names) => ({
  service,
  nodes: names.split(" ").map((name) => `${name}@127.0.0.1`),
  module: "Offering",
  function: "get_config",
  args: [service],
  required: false,
});

async function startGateway(run, name, { rows = [], more = "", peer, borrows, ...options } = {}) {
  const usual = `${rig.settings(run, name, rows)}functions: [{match: "*/read", read_only: true}]\n${more}\n`;
  const text = borrows ? withRequests(usual, "borrow_configs: true") : usual;
  return run.gateway(peer ? text.replace("node: {", `$&gateways: [${peer.node}], `) : text, { name, ...options });
}

const set = (node, service, label, functions) => node.run(`Offering.set("${service}", "${label}", ${functions})`);

// Resolves with the answers of the gateways, as Elixir prints them.
const push = (node, gateways, service, label, functions, { listed = "[node()]", how = "push", version = label } = {}) =>
  node.run(
    `Offering.set("${service}", "${label}", ${functions}); for gateway <- ~w(${gateways.map((g) => g.node).join(" ")})a,
    do: Offering.${how}(gateway, "${service}", "${version}", ${listed})`.replace(/\n/g, " "),
  );

const STATUSES = { 403: "denied", 404: "unknown", 503: UNAVAILABLE };

// Resolves with "node/label", or with why there is none. Each call has a connection of its own, for any worker.
async function call({ port }, service, type, args = { k: "x" }) {
  const isGet = typeof args === "string";
  const path = `/api/${service}/${type}?user_id=ann${isGet ? `&${args}` : ""}`;
  const headers = { "content-type": "application/json" };
  const response = await httpGet(port, path, isGet ? {} : { method: "POST", headers, body: JSON.stringify(args) });
  const body = JSON.parse(response.body);
  return body.node ? `${body.node}/${body.label}` : (STATUSES[response.status] ?? JSON.stringify(body));
}

// Resolves with the distinct answers to some calls, in order and with blanks between.
async function answers(gateway, service, type, args, count = 12) {
  const seen = new Set();
  for (let i = 0; i < count; i++) seen.add(await call(gateway, service, type, args));
  return [...seen].sort().join(" ");
}

// Waits until those are just the expected ones.
const settles = (gateway, service, type, expected, args) =>
  eventually(async () => {
    assert.equal(await answers(gateway, service, type, args), expected);
    return true;
  }, `${gateway.name}, ${service}/${type}`);

// Waits until a command's output has the pattern.
const shows = (gateway, command, pattern) =>
  eventually(async () => {
    assert.match((await ctl(gateway, command)).out.replace(/\s+/g, " "), pattern);
    return true;
  }, `${command} of ${gateway.name}`);

// Resolves with what `ctl call` prints.
async function toldBy(gateway, service, type) {
  const { out, err } = await ctl(gateway, "call", service, type, '{"k":"x"}');
  return (out + err).replace(/\s+/g, " ");
}

module.exports = {
  CLOSED,
  INVALID,
  UNAVAILABLE,
  answers,
  call,
  nodes,
  pulled,
  push,
  set,
  settles,
  shows,
  startGateway,
  startNode,
  toldBy,
};
