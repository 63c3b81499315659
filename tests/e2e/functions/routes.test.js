// A call with a key finds its node through resets and restarts, in two workers (E-167, E-171..E-173).
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Run, ctl, eventually, freePort, httpGet } = require("../harness");
const carts = require("../support/carts");
const rig = require("../support/offering");
const { byChannel, byHttp, byMcp } = require("../support/two_releases");

let run, gateway, admin, a, b, c;
const homes = (type) => carts.homes(byHttp(gateway, false), type);

before(async () => {
  run = await Run.start();
  [a, b, c] = await Promise.all([..."abc"].map((name) => carts.startNode(run, name)));
  admin = await freePort();
  gateway = await rig.startGateway(run, "gw", { rows: carts.ROWS, more: `workers: 2\nadmin: {port: ${admin}}` });
  await carts.settles(gateway);
});
after(() => run?.stop());

it("waits for a link that was reset, by HTTP, MCP and channel", async () => {
  const put = await homes("put");
  for (const call of [byHttp(gateway, false), byMcp(gateway)]) {
    await carts.reset(gateway, a);
    assert.deepEqual(await carts.homes(call, "get"), put, call.label);
  }
  const channel = await byChannel(gateway);
  await carts.reset(gateway, a);
  assert.equal((await channel("single", "get", { k: "x" })).node, "a");
  channel.end();
  assert.doesNotMatch(gateway.log(Infinity), /stand-in/);
});

it("lists all sticky values, whatever their hashes", async () => {
  const { json } = await ctl(gateway, "--json", "sticky");
  assert.equal(new Set(json.map((row) => row.value)).size, 20);
});

it("gives a sticky value one node in all functions after its node's restart, and tells of stand-ins", async () => {
  await homes("put");
  await c.kill();
  await carts.settles(gateway, "a/1 b/1");
  await homes("get");
  await gateway.waitLine(/calls with a key go to a stand-in.*service="hash" node="c@/);
  const counted = async () => /calls_stand_in_total\S* [1-9]/.test((await httpGet(admin, "/metrics")).body);
  await eventually(counted, "the stand-ins are counted");
  c = await carts.startNode(run, "c");
  await carts.settles(gateway);
  assert.deepEqual(await homes("put"), await homes("get"));
  assert.ok(gateway.lines.filter((line) => /go to a stand-in.*service="hash"/.test(line)).length <= 2, "once a worker");
});

it("names a nodes function that hangs in health", async () => {
  await rig.push(b, [gateway], "stuck", "1", "[f: [nodes: {Offering, :hang, []}, timeout: 200]]");
  assert.equal(await rig.call(gateway, "stuck", "f"), rig.UNAVAILABLE);
  await rig.shows(gateway, "health", /nodes function Offering.hang of the service stuck hangs/);
});

it("keeps [node()] on the older node after a step of its clock", async (t) => {
  const LD_PRELOAD = "/usr/$LIB/faketime/libfaketime.so.1";
  if (spawnSync("true", { env: { LD_PRELOAD } }).stderr.length) return t.skip("needs the package libfaketime");
  const clock = path.join(run.dir, "clock");
  const env = run.env;
  fs.writeFileSync(clock, "-1h");
  run.env = { ...env, LD_PRELOAD, FAKETIME_TIMESTAMP_FILE: clock, FAKETIME_CACHE_DURATION: "1" };
  run.env.FAKETIME_DONT_FAKE_MONOTONIC = "1";
  const older = await rig.startNode(run, "older", "+C single_time_warp").finally(() => (run.env = env));
  for (const node of [older, b]) await rig.push(node, [gateway], "aged", "1", "[f: []]");
  await rig.settles(gateway, "aged", "f", "older/1");
  fs.writeFileSync(clock, "+1h");
  const hasStepped = async () => Number(await older.run("System.os_time(:millisecond)")) > Date.now();
  await eventually(hasStepped, "the node's clock steps");
  await older.run(":erlang.system_flag(:time_offset, :finalize)");
  assert.equal((await ctl(gateway, "upgrade")).code, 0);
  assert.equal(await rig.answers(gateway, "aged", "f"), "older/1");
});
