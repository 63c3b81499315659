// `make bench ONLY=soak_memory`: the gateways' memory at rest after MINUTES=30 of the soak's traffic, divided by
// that after a third of the time. Only the soak's frequent events happen, since the rare ones replace processes.
"use strict";
const assert = require("node:assert/strict");
const { sleep } = require("../e2e/harness");
const { random } = require("../e2e/support/attack");
const { Client, live } = require("../e2e/support/soak/soak");
const { Events } = require("../e2e/support/soak/soak_events");
const { visitApplication } = require("../e2e/support/soak/soak_hosted");
const { callByHttp } = require("../e2e/support/soak/soak_http");
const { World } = require("../e2e/support/soak/soak_world");
const { visitAsStrangers } = require("../e2e/support/strangers");

const MINUTES = Number(process.env.MINUTES || 30);
const SEED = Number(process.env.SEED || 1);
const REST_MS = 20000;
const BUDGET = 1.1;

let randoms = 0;
const newRandom = () => random(SEED * 1000 + randoms++);

// Returns the kilobytes of each gateway, with its workers, when the traffic has ended and all clients have left.
async function restingAfter(world, minutes) {
  const { ledger, gateways } = world;
  const end = Date.now() + minutes * 60000;
  const over = () => Date.now() > end;
  const hosted = { frames: 0, moved: 0, closed: 0 };
  const clients = Array.from({ length: 12 }, (_, i) => new Client(ledger, newRandom(), `u${i >> 1}`));
  world.events = new Events(world, over);
  await Promise.all([
    ...clients.map((client) => live(client, gateways, over, 600).then(() => client.leave())),
    ...[0, 1, 2].map((i) => callByHttp(ledger, newRandom(), `u${i}`, over)),
    ...[0, 1, 2].map((i) => visitApplication(ledger, hosted, i, newRandom(), over)),
    ...gateways.map(async (gateway, i) => {
      const { answers, wrong } = await visitAsStrangers(gateway.port, SEED + i, 4, over, 2000);
      assert.ok(answers > 2 * wrong.length, `${wrong.length} of ${answers} pages have failed`);
    }),
    world.events.runFrequent(newRandom),
  ]);
  await sleep(REST_MS);
  assert.deepEqual(world.aborts(), []);
  return gateways.map((gateway) => gateway.rss());
}

async function main() {
  const world = new World(SEED);
  try {
    await world.start();
    const early = await restingAfter(world, MINUTES / 3);
    const late = await restingAfter(world, (2 * MINUTES) / 3);
    console.log(`soak_memory: at rest after ${(MINUTES / 3).toFixed(1)} and ${MINUTES} minutes; ${world.ledger}`);
    for (const [i, { name }] of world.gateways.entries()) {
      const [sizes, ratio] = [[early, late].map((all) => (all[i] / 1024).toFixed(1)), late[i] / early[i]];
      const verdict = `${ratio.toFixed(2)} (budget ${BUDGET}${ratio > BUDGET ? ": MISSED" : ""})`;
      console.log(`  ${name}: ${sizes.join(" and ")} MB, ${verdict}`);
    }
  } finally {
    world.hasEnded = true;
    await world.kill();
    await world.stop();
  }
}

main().catch((e) => {
  console.error(e);
  process.exit(1);
});
