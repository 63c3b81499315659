// A call with a key finds its node while gateways start, in a fleet, and through an upgrade (E-167, E-171).
// @timed its calls must come in the five seconds for which a node is awaited
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { BINARY, Run, ctl, eventually, sleep } = require("../harness");
const carts = require("../support/carts");
const rig = require("../support/offering");
const { RELEASE } = require("../support/releases");
const { byHttp } = require("../support/two_releases");

const rows = carts.ROWS;
let run, a, b, c, put;
const homes = (gateway, type = "get") => carts.homes(byHttp(gateway, false), type);

// A gateway is not ready until its first dial of a frozen node has failed (N-8950), but it takes calls before that.
async function startDialling(name, options) {
  const gateway = await rig.startGateway(run, name, { ...options, wait: false });
  await gateway.waitLine(/listening for clients/);
  const isDialling = async () => /still connecting to nodes/.test((await gateway.get("/ready")).body);
  await eventually(isDialling, "only the frozen node is missing");
  return gateway;
}

before(async () => {
  run = await Run.start();
  [a, b, c] = await Promise.all([..."abc"].map((name) => carts.startNode(run, name)));
  const gateway = await rig.startGateway(run, "first", { rows });
  await carts.settles(gateway);
  put = await homes(gateway, "put");
  await gateway.stop();
});
after(() => run?.stop());

for (const [name, more] of Object.entries({ alone: "", workers: "workers: 2" }))
  it(`waits for a node whose handshake is slow: ${name}`, async () => {
    await a.freeze();
    const gateway = await startDialling(name, { rows, more });
    const got = homes(gateway);
    await sleep(500);
    a.thaw();
    assert.deepEqual(await got, put);
    await gateway.stop();
  });

it("waits for the nodes that a push lists, and that have yet to push", async () => {
  const gateway = await rig.startGateway(run, "pushed");
  const listed = rig.nodes("a b c");
  async function pushAll(node) {
    for (const each of carts.SERVICES) await rig.push(node, [gateway], each, "1", carts.functionsOf(each), { listed });
  }
  await pushAll(c);
  const got = homes(gateway);
  await sleep(500);
  for (const node of [b, a]) await pushAll(node);
  assert.deepEqual(await got, put);
  await gateway.stop();
});

it("waits for the pushers that its snapshot names", async () => {
  let gateway = await rig.startGateway(run, "restored");
  for (const node of [a, b, c])
    for (const each of carts.SERVICES) await rig.push(node, [gateway], each, "1", carts.functionsOf(each));
  const before = await homes(gateway);
  for (const slow of [a, b, c]) {
    await gateway.stop();
    await slow.freeze();
    gateway = await startDialling("restored");
    const got = homes(gateway);
    await sleep(500);
    slow.thaw();
    assert.deepEqual(await got, before, slow.name);
  }
  await gateway.stop();
});

it("misses no cart in an upgrade from the last release, or a rollback", { skip: RELEASE.skip }, async () => {
  const binary = path.join(run.dir, "beamgate");
  function install(program) {
    fs.rmSync(binary, { force: true });
    fs.copyFileSync(program, binary);
  }
  install(RELEASE.program);
  const gateway = await rig.startGateway(run, "upgraded", { rows, more: "workers: 2", binary });
  await carts.settles(gateway);
  install(BINARY);
  let upgrade;
  const ended = ctl(gateway, "upgrade").then((result) => (upgrade = result));
  while (!upgrade) assert.deepEqual(await homes(gateway), put);
  assert.equal((await ended).code, 0);
  install(RELEASE.program);
  assert.equal((await ctl(gateway, "upgrade")).code, 0);
  await carts.settles(gateway);
  assert.deepEqual(await homes(gateway), put);
  await gateway.stop();
});

it("members of a fleet agree although one has seen the values without a node, and others warn", async () => {
  await c.kill();
  const one = await rig.startGateway(run, "one", { rows, more: "fleet: shop" });
  await carts.settles(one, "a/1 b/1");
  await homes(one);
  c = await carts.startNode(run, "c");
  const two = await rig.startGateway(run, "two", { rows, more: "fleet: shop", peer: one });
  const stranger = await rig.startGateway(run, "stranger", { rows, peer: one });
  for (const gateway of [one, two, stranger]) await carts.settles(gateway);
  for (const gateway of [one, two, stranger]) assert.deepEqual(await homes(gateway), put, gateway.name);
  await stranger.waitLine(/another gateway may give a sticky value another node.*max_sticky/);
  assert.doesNotMatch(one.log(Infinity), /another gateway may give/);
});
