// The soak's nodes that only a pattern names: two pods and a FLAME runner. DNS tells each gateway of other pods, and
// the gateway finds the rest through those (N-7600, N-7601).
"use strict";
const assert = require("node:assert/strict");
const { Conn } = require("../../client");
const { eventually } = require("../../harness");
const { addressOf, connect, distinct, startPod } = require("../pods");

const [ONE, TWO, RUNNER] = [1, 2, 3].map((number) => `pod${number}@${addressOf(number)}`);
// An address in discovery.dns is a name that never changes its answer.
const LISTED = { full: [1], left: [2], right: [1, 2] };
const KEYS = Array.from({ length: 12 }, (_, i) => `key ${i}`);

const dnsOf = (gatewayName) => (LISTED[gatewayName] ?? LISTED.right).map(addressOf);
const podService = () => ({
  service: "pods",
  nodes: ["pod*@*"],
  module: "PodService",
  function: "get_listed_config",
  args: [[ONE, TWO, RUNNER].join(" ")],
});

async function startPods(run) {
  const options = { first: "SoakService.start()", flags: "-connect_all false" };
  const environments = [{}, {}, { FLAME_PARENT: "parent" }];
  const [one, two, runner] = await Promise.all(environments.map((env, i) => startPod(run, i + 1, { ...options, env })));
  await Promise.all([connect(two, one), connect(runner, one)]);
}

async function nodesOfKeys(gateway, type) {
  const conn = await (await Conn.open(gateway)).join();
  const nodes = [];
  try {
    for (const key of KEYS) nodes.push((await conn.call(type, { key }, { service: "pods" })).push.result);
  } finally {
    conn.terminate();
  }
  return nodes;
}

function nodesThatWork({ name, settings: { discovery } }) {
  const usable = discovery.avoid_runners ? [ONE, TWO] : [ONE, TWO, RUNNER];
  const listed = LISTED[name].map((number) => [ONE, TWO][number - 1]);
  const listsAtLeastHalf = 2 * listed.length >= usable.length;
  return discovery.prefer_listed && listsAtLeastHalf ? listed : usable;
}

// A worker that has just started, or gets no CPU, may choose otherwise for a while. A wrong rule does so for good.
async function compareGateways({ gateways }) {
  await eventually(async () => {
    const [homes, ...others] = await Promise.all(gateways.map((gateway) => nodesOfKeys(gateway, "hashed")));
    assert.deepEqual(distinct(homes), [ONE, TWO]);
    for (const other of others) assert.deepEqual(other, homes);
    return true;
  }, "all gateways give each key the same node");
  for (const gateway of gateways) {
    await eventually(async () => {
      const strangers = (await nodesOfKeys(gateway, "free")).filter((node) => !nodesThatWork(gateway).includes(node));
      assert.deepEqual(strangers, []);
      return true;
    }, `${gateway.name} gives calls without a key to the nodes that its options allow`);
  }
}

module.exports = { compareGateways, dnsOf, podService, startPods };
