// The examples of docs/proxies.md as they stand, before three gateways with pages and functions on hosts of their own.
// @needs network namespaces
"use strict";
const { enterNamespaces } = require("../support/platform");

const noNamespaces = enterNamespaces();
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { eventually, freePort, httpGet, sleep } = require("../harness");
const { addGateway, call, example, separate, startCluster } = require("../support/gateway_hosts");
const { lacking, startHaproxy, startNginx } = require("../support/servers");

const BALANCER_HOST = { ipv4: "10.77.0.1", via: [], device: "hub" };
const balancers = [{ name: "nginx", start: startNginx }, { name: "haproxy", start: startHaproxy }];
let platform, gateways;

// The example's line for its first server, once for each gateway.
function filled({ name, port }) {
  const servers = (line) =>
    gateways.map((g, i) => line.replace("10.0.0.5:4000", `${g.host.ipv4}:${g.port}`).replace("gw1", `gw${i}`)).join("");
  return example(name).replace(/.*10\.0\.0\.6:4000.*\n/, "").replace(/.*10\.0\.0\.5:4000.*\n/, servers)
    .replace(/(listen |bind :)80/, `$1${port}`);
}

const eachBalancer = (fn) => Promise.all(balancers.map(fn));

// Asks for a page, posts one and calls a function. Resolves with what has failed.
async function failures({ name, port }) {
  const post = { method: "POST", body: "x" };
  const answers = await Promise.all(
    [httpGet(port, "/node"), httpGet(port, "/order/a", post), call(port, "echo", { msg: "m" })]);
  return answers.filter(({ status }) => status !== 200).map(({ status, body }) => `${name}: ${status} ${body}`);
}

const assertServed = (rounds) =>
  eachBalancer(async (balancer) => {
    for (let i = 0; i < rounds; i++) assert.deepEqual(await failures(balancer), []);
  });

describe("three gateways behind a balancer", { skip: noNamespaces || lacking("nginx") || lacking("haproxy") }, () => {
  before(async () => {
    platform = await startCluster();
    gateways = [await addGateway(platform), await addGateway(platform), await addGateway(platform)];
    await eachBalancer(async (balancer) => {
      balancer.port = await freePort();
      balancer.start(platform.run, filled(balancer));
      await eventually(async () => (await httpGet(balancer.port, "/node")).status === 200, `${balancer.name} serves`);
    });
  });
  after(() => platform?.stop());

  it("leaves /ready to the application, and has its own at listen.ready_path", async () => {
    assert.equal((await gateways[0].get("/ready")).body, "my ready");
    assert.equal((await gateways[0].probe()).body, '{"status":"ready"}');
  });

  it("lets the 503 of one route or function harm no other request", async () => {
    await eachBalancer(async ({ port }) => {
      for (let i = 0; i < 6; i++) assert.equal((await httpGet(port, "/status/503")).status, 503);
      for (let i = 0; i < 6; i++) assert.equal((await call(port, "dead_node", { msg: "m" })).status, 503);
    });
    await assertServed(12);
  });

  it("passes a large upload", () =>
    eachBalancer(async ({ port }) => {
      const { body } = await httpGet(port, "/upload", { method: "POST", body: Buffer.alloc(30e6) });
      assert.match(body, /^30000000 bytes/);
    }));

  it("loses nothing when a gateway's machine vanishes", async () => {
    const [vanished, ...others] = gateways;
    const cure = await separate(vanished.host, [BALANCER_HOST, platform.app.host, ...others.map((g) => g.host)]);
    try {
      // The example of haproxy has a round of three, and nginx draws lots: 24 requests meet that gateway.
      await assertServed(8);
    } finally {
      await cure();
    }
    // The first requests may wait for the link while the gateway steps aside. Only later ones show that it is back.
    for (const what of ["its node answers", "it serves again"])
      await eventually(async () => (await failures({ port: vanished.port })).length === 0, what);
  });

  it("loses nothing when a gateway stops", async () => {
    const stopped = gateways[2].stop();
    while (!gateways[2].exit) await assertServed(1).then(() => sleep(50));
    await stopped;
    await assertServed(3);
  });
});
