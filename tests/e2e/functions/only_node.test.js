// The soak's restart of a service's only node, on gateways with the default settings (E-9510, E-216).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { POSIX, Run } = require("../harness");
const { random } = require("../support/attack");
const { Ledger } = require("../support/soak/soak_ledger");
const { Boots } = require("../support/soak/soak_nodes");
const { restartSingleNode } = require("../support/soak/soak_single");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "*", event: api, functions: ["single/*"]}]}]
services: [{service: single, nodes: [single@127.0.0.1], module: SoakSingle, function: get_config}]
`;

const world = {
  nodes: {},
  startNode: async (name, duringBoot) => (world.nodes[name] = await world.boots.start(name, duringBoot)),
};

async function startGateway(name, more) {
  const gateway = await world.run.gateway(SETTINGS + more, { name });
  const socket = { path: "/socket" };
  return Object.assign(gateway, { tls: gateway, settings: { sockets: [socket, socket], requests: {} } });
}

before(async () => {
  world.run = await Run.start();
  world.ledger = new Ledger(world.run.dir);
  world.boots = new Boots(world.run);
  await world.startNode("single");
  world.gateways = [await startGateway("alone", "")];
  if (!POSIX) world.gateways.push(await startGateway("many", "workers: 2\n"));
});
after(() => world.run?.stop());

it("while a service's only node stops and boots, a call is refused first, or runs when the node is ready", async () => {
  assert.ok(await restartSingleNode(world, random(Number(process.env.SEED || 1))));
  assert.deepEqual([...world.ledger.violations, ...world.ledger.surplusRuns()], []);
});
