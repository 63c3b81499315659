// The bound for each node with workers, through a reload and an upgrade, and health's advice to set one.
// @all-watchers
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, beforeEach, it } = require("node:test");
const { Run, ctl, eventually } = require("../harness");
const { acknowledged, byHttp, connect, counts, send, settings, times, waitFor } = require("../support/jobs");
const { awaitStatus, startFinishedNode } = require("../support/node_questions");

const NAMES = ["svc@127.0.0.1", "svc2@127.0.0.1"];
let run, nodes;

const onBoth = (fn) => Promise.all(nodes.map(fn));
const start = async (name, more) =>
  awaitStatus(await run.gateway(settings(more).replace("[svc@127.0.0.1]", `[${NAMES}]`), { name }), nodes);
const finding = (gateway, text) =>
  eventually(async () => text.test((await ctl(gateway, "health")).out.replace(/\s+/g, " ")), `health says ${text}`);

before(async () => {
  run = await Run.start();
  nodes = await Promise.all(["svc", "svc2"].map((name) => startFinishedNode(run, name)));
  await onBoth((node) => node.run(`{:ok, _} = Jobs.start(); Jobs.set(:nodes, [${NAMES.map((name) => `:"${name}"`)}])`));
});
beforeEach(() => onBoth((node) => node.run("Jobs.reset()")));
after(() => run?.stop());

async function eachRuns(count) {
  await onBoth((node) => waitFor(node, "waiting", count));
  for (const { most } of await onBoth(counts)) assert.equal(most, count);
}

it("workers keep each node's bound and the room for sync calls (E-3101, E-3103)", async () => {
  const gateway = await start("bounded", 'functions: [{match: "jobs/*", max_running_per_node: 4}]\nworkers: 2');
  await ctl(gateway, "pull");
  const conns = await times(10, (i) => connect(gateway, `u${i}`, "api:lobby", { localAddress: `127.0.0.${i + 2}` }));
  await times(10, (i) => acknowledged(conns[i], "none", [`a${i}`, `b${i}`, `c${i}`]));
  await times(10, (i) => conns[i].close());
  await eachRuns(3);
  const answers = times(2, (i) => byHttp(gateway, "web", "sync", `s${i}`));
  await eachRuns(4);
  assert.equal((await byHttp(gateway, "web", "brief", "late")).status, 503);
  const [row] = (await ctl(gateway, "running", "--json")).json;
  assert.deepEqual([row.kind, row.running, row.max_running, row.waiting, row.refused], ["node_bound", 8, 4, 24, 1]);
  await finding(gateway, /4 of them run on a node, which is their max_running_per_node/);

  fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace("per_node: 4", "per_node: 5"));
  assert.equal((await ctl(gateway, "reload")).code, 0);
  await eachRuns(5);
  const upgraded = ctl(gateway, "upgrade");
  await gateway.waitLine(/closing clients/);
  assert.equal((await byHttp(gateway, "web", "brief", "late")).status, 503);
  await eachRuns(5);

  await nodes[0].run("Jobs.open()");
  await waitFor(nodes[0], "runs", 32 - 5);
  assert.equal((await counts(nodes[1])).runs, 5);
  await nodes[1].run("Jobs.open()");
  for (const [i, { json }] of (await answers).entries()) assert.equal(json, `s${i}`);
  assert.equal((await upgraded).code, 0);
  await gateway.stop();
});

it("one user holds half of each node's bound in all workers together, and delays nobody (E-3105)", async () => {
  const gateway = await start("shared", 'functions: [{match: "jobs/*", max_running_per_node: 8}]\nworkers: 3');
  await ctl(gateway, "pull");
  const answers = [];
  for (let i = 0; i < 20; i++) {
    answers.push(byHttp(gateway, "ann", "sync", `a${i}`));
    const arrived = ({ json: [{ running, waiting }] }) => running + waiting > i;
    await eventually(async () => arrived(await ctl(gateway, "running", "--json")), `call ${i} has arrived`);
  }
  await eachRuns(4);
  answers.push(byHttp(gateway, "bob", "sync", "b"));
  await eventually(async () => (await onBoth(counts)).some(({ most }) => most === 5), "the other user's call runs");
  await onBoth((node) => node.run("Jobs.open()"));
  for (const { status } of await Promise.all(answers)) assert.equal(status, 200);
  await gateway.stop();
});

for (const max of [2, 8])
  it(`a user's connections in two workers take turns in its share of a bound of ${max} (E-3105)`, async () => {
    const gateway = await start(`turns${max}`, `functions: [{match: "jobs/*", max_running: ${max}}]\nworkers: 2`);
    await ctl(gateway, "pull");
    const from = (i) => ({ localAddress: `127.0.0.${i + 2}` });
    const [busy, ...tabs] = await times(9, (i) => connect(gateway, "ann", "api:lobby", from(i)));
    let sent = 0;
    while (sent < 10) send(busy, "sync", `b${sent++}`);
    const waiting = async () => (await ctl(gateway, "running", "--json")).json[0]?.waiting;
    await eventually(async () => (await waiting()) === sent - max / 2, "the user holds its share");

    const served = [];
    for (const [i, tab] of tabs.entries()) {
      tab.ws.on("message", (data) => JSON.parse(data)[4].result === `t${i}` && served.push(i));
      send(tab, "sync", `t${i}`);
    }
    // The busy connection always has calls that wait, so its worker could pass each free place on to those.
    while (served.length < tabs.length && sent < 100) {
      for (const node of nodes) {
        if ((await counts(node)).waiting === 0) continue;
        await node.run("Jobs.let_one_pass()");
        send(busy, "sync", `b${sent++}`);
      }
    }
    await onBoth((node) => node.run("Jobs.open()"));
    assert.ok(sent < 100, `${served.length} of ${tabs.length} were served beside ${sent} calls of the busy one`);
    for (const conn of [busy, ...tabs]) conn.terminate();
    await gateway.stop();
  });

it("with the defaults, health recommends a bound for timeouts, and no number after an outage (E-249)", async () => {
  const gateway = await start("unbounded", "");
  let isDone = false;
  const callers = times(20, async (user) => {
    while (!isDone) await byHttp(gateway, `u${user}`, "brief", "id");
  });
  const advice = /`jobs\/brief` fail.* set functions\[\]\.max_running_per_node to twice a node's pool\. The log/;
  await finding(gateway, advice).finally(() => (isDone = true));
  await callers;
  await gateway.stop();
});

it("a bound of 0 that has no effect is a warning, and an excepted function takes no place (E-240)", async () => {
  const bound = '{match: "jobs/*", max_running_per_node: 1}';
  const gateway = await start("excepting", `functions: [${bound}, {match: jobs/brief, max_running_per_node: 0}]`);
  await gateway.waitLine(/0 has no effect, since the bound of jobs\/\* still holds; add `except: .*jobs\/brief/);
  await ctl(gateway, "pull");
  const held = times(2, (i) => byHttp(gateway, "web", "sync", `s${i}`));
  await eachRuns(1);
  assert.equal((await byHttp(gateway, "web", "brief", "refused")).status, 503);

  const config = fs.readFileSync(gateway.file, "utf8");
  fs.writeFileSync(gateway.file, config.replace('"jobs/*", max', '"jobs/*", except: jobs/brief, max'));
  assert.doesNotMatch((await ctl(gateway, "reload")).out, /no effect/);
  const excepted = times(6, (i) => byHttp(gateway, "web", "brief", `b${i}`));
  const started = async () => (await onBoth(counts)).reduce((sum, { runs }) => sum + runs, 0);
  await eventually(async () => (await started()) === 8, "the excepted calls run");
  assert.match((await ctl(gateway, "running")).out, /jobs\/\* except jobs\/brief/);
  await onBoth((node) => node.run("Jobs.open()"));
  await Promise.all([held, excepted]);
  await gateway.stop();
});
