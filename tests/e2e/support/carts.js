// Services that keep carts by a key in each way, and where their calls land. The nodes are those of offering.js.
"use strict";
const assert = require("node:assert/strict");
const { eventually } = require("../harness");
const rig = require("./offering");

const LISTED = `nodes: ${rig.nodes("a b c")}`;
const CONNECTED = "nodes: {Node, :list, []}";
const WAYS = {
  hash: `${LISTED}, choose_node_mode: {:hash, "k"}`,
  hash_connected: `${CONNECTED}, choose_node_mode: {:hash, "k"}`,
  sticky: `${LISTED}, choose_node_mode: {:sticky, "k"}`,
  sticky_connected: `${CONNECTED}, choose_node_mode: {:sticky, "k"}`,
  single: "nodes: [node()]",
};
const SERVICES = Object.keys(WAYS);
const ROWS = SERVICES.map((service) => rig.pulled(service, "a b c"));
const KEYS = [..."abcdefghij"];

const functionsOf = (service) => `[put: [${WAYS[service]}], get: [${WAYS[service]}], probe: [${CONNECTED}]]`;

async function startNode(run, name, flags) {
  const node = await rig.startNode(run, name, flags);
  for (const service of SERVICES) await rig.set(node, service, "1", functionsOf(service));
  return node;
}

async function settles(gateway, expected = "a/1 b/1 c/1") {
  for (const service of SERVICES) await rig.settles(gateway, service, "probe", expected);
}

// Resolves with the nodes of all carts for each service. call is a caller of two_releases.js. All calls leave at once.
async function homes(call, type) {
  const nodeOf = (service, k) => call(service, type, { k }).then((answer) => answer.node ?? answer.value);
  const ofService = async (service) => [service, (await Promise.all(KEYS.map((k) => nodeOf(service, k)))).join("")];
  return Object.fromEntries(await Promise.all(SERVICES.map(ofService)));
}

// The node ends its links to the gateway's processes, and keeps running.
async function reset(gateway, node, links = gateway.pids().length - 1 || 1) {
  const ended = () => gateway.lines.filter((line) => line.includes(`"link down" node="${node.node}"`)).length;
  const linked = `Enum.filter(Node.list(:hidden), &String.starts_with?("#{&1}", "${gateway.name}"))`;
  await eventually(async () => Number(await node.run(`length(${linked})`)) >= links, "all links are up");
  const before = ended();
  assert.equal(await node.run(`Enum.each(${linked}, &Node.disconnect/1)`), ":ok");
  await eventually(() => ended() >= before + links, "the links are down");
}

module.exports = { ROWS, SERVICES, functionsOf, homes, reset, settles, startNode };
