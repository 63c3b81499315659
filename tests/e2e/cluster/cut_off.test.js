// A gateway that is cut off from the nodes (N-2900), and one with the name of another (D-2901).
"use strict";
const { enterNamespaces } = require("../support/platform");

const skip = enterNamespaces();
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { ctl, eventually, sleep } = require("../harness");
const { addGateway, call, separate, startCluster } = require("../support/gateway_hosts");

let platform;

const client = async (gateway) => (await Conn.open(gateway, "user_id=u&vsn=2.0.0")).join();
const isCutOff = async (gateway) => /cut off/.test((await gateway.probe()).body) && !(await gateway.isReady());
const healthSays = (gateway, text) =>
  eventually(async () => text.test((await ctl(gateway, "health")).out.replace(/\s+/g, " ")), `health says ${text}`);
const count = (gateway, pattern) => gateway.lines.filter((line) => pattern.test(line)).length;

describe("several gateways", { skip }, () => {
  let sound, alone, workers, plain;
  before(async () => {
    platform = await startCluster();
    sound = await addGateway(platform);
    [alone, workers] = [await addGateway(platform), await addGateway(platform, { more: "defaults: 0.5\nworkers: 2" })];
    plain = await addGateway(platform, { more: "defaults: 0.4" });
    for (const gateway of [alone, workers, plain]) await gateway.waitLine(new RegExp(`link up.*@${sound.host.ipv4}"`));
  });
  after(() => platform?.stop());

  it("stay ready and keep their clients while the node is lost for all", async () => {
    const conns = await Promise.all([sound, alone, workers].map(client));
    await platform.app.freeze();
    await sleep(15000); // The verdict is due after ten seconds.
    platform.app.thaw();
    for (const conn of conns)
      await eventually(async () => (await conn.call("echo", { msg: "m" })).push.result, "a call");
    assert.deepEqual([sound, alone, workers].map((gateway) => count(gateway, /cut off/)), [0, 0, 0]);
    conns.forEach((conn) => conn.terminate());
  });

  it("are not ready while they are cut off, and send their clients away", async () => {
    const conns = await Promise.all([alone, workers, workers, plain].map(client));
    const others = [sound, workers, plain].map((gateway) => gateway.host);
    const cures = [await separate(alone.host, [platform.app.host, ...others]),
      await separate(platform.app.host, [workers.host, plain.host])];
    try {
      for (const conn of conns.slice(0, 3)) assert.equal((await conn.closed).code, 1012);
      for (const gateway of [alone, workers]) await eventually(() => isCutOff(gateway), "it is not ready");
      await assert.rejects(client(alone), /503/);
      await healthSays(alone, /cut off.*no other gateway answers/);
      await healthSays(workers, new RegExp(`cut off.*beamgate@${sound.host.ipv4} reaches`));
      assert.deepEqual([await sound.isReady(), await plain.isReady(), count(plain, /cut off/)], [true, true, 0]);
    } finally {
      conns.forEach((conn) => conn.terminate());
      for (const cure of cures) await cure();
    }
    for (const gateway of [alone, workers]) {
      await eventually(gateway.isReady, "it is ready");
      (await eventually(() => client(gateway), "it takes clients")).terminate();
      await eventually(async () => (await call(gateway.port, "echo", { msg: "m" })).status === 200, "it serves");
    }
  });

  for (const [defaults, losses] of [["0.5", 0], ["0.4", 1]])
    it(`let a newcomer with a copied name give way, with defaults: ${defaults}`, async () => {
      const name = `twin${losses}@${sound.host.ipv4}`;
      const first = await addGateway(platform, { name, more: `defaults: ${defaults}` });
      const twin = await addGateway(platform, { name, more: `defaults: ${defaults}`, wait: false });
      await healthSays(twin, /is connected to another gateway named twin/);
      assert.equal(await twin.isReady(), false);
      await eventually(async () => (await call(first.port, "echo", { msg: "m" })).status === 200, "the first serves");
      for (let i = 0; i < 40; i++) assert.equal((await call(first.port, "echo", { msg: "m" })).status, 200);
      assert.equal(count(first, new RegExp(`link down.*${platform.app.node}`)), losses);
      assert.equal(count(sound, /our name/), 0);
      first.stopping = true;
      await first.kill();
      await eventually(twin.isReady, "the twin is ready when the name is free");
      twin.stopping = true;
      await twin.kill();
    });
});
