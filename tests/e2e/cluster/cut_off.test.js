// A gateway that is cut off from the nodes (N-2900), and one with the name of another (D-2901).
// @needs network namespaces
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
  let sound, alone, workers;
  before(async () => {
    platform = await startCluster();
    sound = await addGateway(platform);
    [alone, workers] = [await addGateway(platform), await addGateway(platform, { more: "workers: 2" })];
    for (const gateway of [alone, workers]) await gateway.waitLine(new RegExp(`link up.*@${sound.host.ipv4}"`));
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
    const conns = await Promise.all([alone, workers, workers].map(client));
    const others = [sound, workers].map((gateway) => gateway.host);
    const cures = [await separate(alone.host, [platform.app.host, ...others]),
      await separate(platform.app.host, [workers.host])];
    try {
      for (const conn of conns) assert.equal((await conn.closed).code, 1012);
      for (const gateway of [alone, workers]) await eventually(() => isCutOff(gateway), "it is not ready");
      await assert.rejects(client(alone), /503/);
      assert.match((await alone.get("/order/a", { method: "POST", body: "x" })).body, /cannot reach the application/);
      assert.equal(JSON.parse((await call(alone.port, "echo", { msg: "m" })).body).can_retry, true);
      await healthSays(alone, /cut off.*no other gateway answers/);
      await healthSays(workers, new RegExp(`cut off.*beamgate@${sound.host.ipv4} reaches`));
      assert.equal(await sound.isReady(), true);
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

  const end = (gateway) => Object.assign(gateway, { stopping: true }).kill();
  const serves = async (gateway) => (await call(gateway.port, "echo", { msg: "m" })).status === 200;

  it("let a newcomer with a copied name wait, and do no harm", async () => {
    const name = `twin@${sound.host.ipv4}`;
    const first = await addGateway(platform, { name });
    const twin = await addGateway(platform, { name, wait: false });
    await healthSays(twin, /is connected to another gateway named twin/);
    assert.equal(await twin.isReady(), false);
    await eventually(() => client(twin).then((conn) => conn.terminate(), ({ status }) => status === 503), "a refusal");
    for (let i = 0; i < 40; i++) assert.ok(await serves(first));
    assert.deepEqual([count(first, /link down.*myapp@/), count(sound, /our name/)], [0, 0]);
    await end(first);
    await eventually(twin.isReady, "the twin is ready when the name is free");
    await end(twin);
  });

  it("let such a newcomer wait if it dials only gateways", async () => {
    const start = async () => {
      const host = await platform.host();
      const gateway = await platform.gateway(host, `listen: {address: "@IP@", port: @PORT@, ready_path: /ready}
node: {name: "pushed@${sound.host.ipv4}", cookie_file: "@COOKIE_FILE@", gateways: [beamgate@${sound.host.ipv4}]}
control: {socket: ${platform.run.dir}/${host.name}.sock}
push: {allow: [{service: "*", nodes: ["myapp@*"]}]}
sockets: [{path: /socket, channels: [{topic: "api:*", event: api}]}]\n`, { name: host.name, wait: false });
      await gateway.waitLine(/link up|cannot connect/);
      return gateway;
    };
    const [first, twin] = [await start(), await start()];
    await healthSays(twin, /is connected to another gateway named pushed/);
    assert.deepEqual([(await first.get("/ready")).status, (await twin.get("/ready")).status], [200, 503]);
    await Promise.all([first, twin].map(end));
  });

  it("leave the name to one of two twins that have each got a node", async () => {
    const second = await platform.node("kubernetes");
    const more = `discovery: {nodes: [${second.node}]}`;
    const settings = { name: `tie@${sound.host.ipv4}`, more };
    const hosts = [await platform.host(), await platform.host()];
    const cures = [await separate(hosts[0], [second.host]), await separate(hosts[1], [platform.app.host])];
    const twins = await Promise.all(hosts.map((host) => addGateway(platform, { ...settings, host, wait: false })));
    await Promise.all(twins.map((twin) => twin.waitLine(/link up.*myapp@/)));
    for (const cure of cures) await cure();
    const [winner, loser] = second.node < platform.app.node ? [twins[1], twins[0]] : twins;
    await eventually(() => count(winner, /link up.*myapp@/) >= 2, "the twin with the first node has both");
    for (const { host } of [sound, alone, workers])
      await eventually(() => count(winner, new RegExp(`link up.*beamgate@${host.ipv4}"`)), "it has the gateways too");
    await eventually(async () => (await winner.isReady()) && !(await loser.isReady()), "only that twin is ready");
    await eventually(() => serves(winner), "it serves");
    assert.deepEqual([await winner.isReady(), await loser.isReady()], [true, false]);
    await Promise.all(twins.map(end));
  });

  // The order in which the winner dials is by lot, so several pairs try it.
  it("leave the name to the twin with the first node, also if an older one has two nodes", async () => {
    const nodes = [platform.app, await platform.node("kubernetes"), await platform.node("kubernetes")];
    const more = `discovery: {nodes: [${nodes[1].node}, ${nodes[2].node}]}`;
    const [first, ...others] = nodes.sort((x, y) => (x.node < y.node ? -1 : 1)).map((node) => node.host);
    const start = async (name, unreached) => {
      const host = await platform.host();
      const cure = await separate(host, unreached);
      const twin = await addGateway(platform, { name, more, host, wait: false });
      await eventually(() => count(twin, /link up.*myapp@/) === 3 - unreached.length, "it has its nodes");
      return Object.assign(twin, { cure });
    };
    const names = [1, 2, 3].map((n) => `trio${n}@${sound.host.ipv4}`);
    const losers = await Promise.all(names.map((name) => start(name, [first])));
    await sleep(1500); // Their links are to be old enough for the tie before those of the winners are.
    const winners = await Promise.all(names.map((name) => start(name, others)));
    for (const twin of [...losers, ...winners]) await twin.cure();
    for (const winner of winners) {
      await eventually(() => count(winner, /link up.*myapp@/) >= 3, "the twin with the first node has all");
      await eventually(() => serves(winner), "it serves");
    }
    for (const loser of losers) assert.equal(await loser.isReady(), false);
    assert.deepEqual(winners.map((winner) => count(winner, /link down.*myapp@/)), [0, 0, 0]);
    await Promise.all([...losers, ...winners].map(end));
  });
});
