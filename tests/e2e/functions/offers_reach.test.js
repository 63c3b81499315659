// Which nodes a push reaches with and without borrowing, and what the operator is told of that (S-202, S-208, S-209).
// Each case has a service of its own.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, ctl, eventually } = require("../harness");
const rig = require("../support/offering");

const { CLOSED, answers, nodes, settles } = rig;
const BOTH = `nodes: ${nodes("a b")}`;
const ANY = "nodes: {Node, :list, []}";
const FOR_BOTH = { listed: nodes("a b") };
let run, a, b, script, borrowing, own;

before(async () => {
  run = await Run.start();
  [a, b, script, borrowing, own] = await Promise.all([
    rig.startNode(run, "a"),
    rig.startNode(run, "b"),
    rig.startNode(run, "script", "-hidden"),
    rig.startGateway(run, "borrowing", { borrows: true }),
    rig.startGateway(run, "own"),
  ]);
});
after(() => run?.stop());

const rowOf = async (gateway, command, service) =>
  (await ctl(gateway, "--json", command)).json.find((row) => row.service === service);

async function bothPush(gateways, service, fields, label = "1") {
  for (const node of [a, b]) await rig.push(node, gateways, service, label, `[f: [${fields}]]`, FOR_BOTH);
}

async function assertUnreached(gateway, service, node, sender) {
  const words = `${node}@\\S+ keeps its own FunConfigs and permissions of ${service}, although ${sender}@`;
  await gateway.waitLine(new RegExp(`a push has not reached a node.*${words}`));
  await rig.shows(gateway, "health", new RegExp(`${words}.*borrow_configs`));
  assert.notEqual((await ctl(gateway, "health", "--strict")).code, 0);
}

it("keeps the permission that a node has pushed for the one that had pushed for it", async () => {
  const [c, gateways] = [await rig.startNode(run, "c"), [borrowing]];
  const push = (node, version, more) =>
    rig.push(node, gateways, "role", "1", `[f: [nodes: ${nodes("a c")}, ${more}]]`, { listed: nodes("a"), version });
  for (const round of ["1", "2"]) {
    await push(a, `open${round}`, "");
    await push(c, `closed${round}`, CLOSED);
    for (const one of gateways) assert.equal(await answers(one, "role", "f"), "denied", one.name);
  }
  await c.kill("SIGTERM");
  for (const one of gateways) {
    await eventually(async () => (await rowOf(one, "services", "role")).ready_nodes.length === 1, "c has gone");
    assert.equal(await answers(one, "role", "f"), "denied", one.name);
  }
});

it("lets no node open a function by starting with an older release", async () => {
  const e = await rig.startNode(run, "e");
  const both = `nodes: ${nodes("a e")}`;
  const closedBy = {
    permission: `f: [${both}, ${CLOSED}]`,
    hook: `f: [${both}, before_execute: {Map, :get}]`,
    disabling: `f: [${both}, disabled: true]`,
    removal: `g: [${both}]`,
    wrapper: `f: [${both}, mfa: {String, :upcase, []}]`,
  };
  for (const [service, closed] of Object.entries(closedBy)) {
    await rig.push(a, [borrowing], service, "1", `[${closed}]`, { listed: nodes("a"), version: "2" });
    await rig.push(e, [borrowing], service, "1", `[f: [${both}]]`, { listed: nodes("a") });
  }
  await e.kill("SIGTERM");
  for (const service of Object.keys(closedBy)) {
    const ready = async () => (await rowOf(borrowing, "services", service)).ready_nodes;
    await eventually(async () => !(await ready()).includes(e.node), "e has gone");
    assert.doesNotMatch(await answers(borrowing, service, "f"), /a\/1/, service);
  }
  assert.equal(await answers(borrowing, "permission", "f"), "denied");
  await borrowing.waitLine(/first push does not replace another node's FunConfigs.*service="permission"/);
});

it("calls another node for {Node, :list, []} when the pulled one has stopped, with borrowing", async () => {
  const d = await rig.startNode(run, "d");
  await rig.set(d, "any", "1", `[f: [${ANY}]]`);
  const gateway = await rig.startGateway(run, "puller", { borrows: true, rows: [rig.pulled("any", "d")] });
  await a.run(`Node.connect(:"${gateway.node}")`);
  await settles(gateway, "any", "f", "d/1");
  await d.kill("SIGTERM");
  await settles(gateway, "any", "f", "a/1");
});

it("finds no trouble with a deploy script, and lists the nodes that depend on it", async () => {
  await bothPush([borrowing], "scripted", BOTH);
  const before = await rowOf(borrowing, "services", "scripted");
  await rig.push(script, [borrowing], "scripted", "2", `[f: [${BOTH}]]`, FOR_BOTH);
  await settles(borrowing, "scripted", "f", "a/2 b/2");
  const { troubles, borrowers } = await rowOf(borrowing, "services", "scripted");
  assert.deepEqual(troubles, []);
  assert.deepEqual([before.borrowers, borrowers], [[], ["a@127.0.0.1", "b@127.0.0.1"]]);
});

it("names the node that a change has not reached, and shows each permission", async () => {
  await bothPush([own], "changed", BOTH);
  await rig.push(a, [own], "changed", "2", `[f: [${BOTH}, ${CLOSED}]]`, FOR_BOTH);
  await settles(own, "changed", "f", "b/1 denied");
  const permission = async () => (await rowOf(own, "flows", "changed")).permission;
  assert.equal(await permission(), "role admin on a@127.0.0.1; not checked on b@127.0.0.1");
  await assertUnreached(own, "changed", "b", "a");
  assert.equal((await rowOf(own, "services", "changed")).ready_nodes.length, 2);
  await bothPush([own], "changed", `${BOTH}, ${CLOSED}`, "2");
  assert.equal(await permission(), "role admin");
  await rig.shows(own, "health", /^(?!.*permissions of changed)/);
});

it("takes a node's first push for a deploy, which is no trouble", async () => {
  await rig.push(a, [own], "deployed", "1", `[f: [${ANY}]]`, FOR_BOTH);
  await rig.push(b, [own], "deployed", "2", `[f: [${ANY}, ${CLOSED}]]`, FOR_BOTH);
  assert.deepEqual((await rowOf(own, "services", "deployed")).troubles, []);
});

it("names the nodes that lose a lent permission when borrowing is turned off", async () => {
  const earlier = await rig.startGateway(run, "adopts", { borrows: true });
  for (const [service, sender] of Object.entries({ by_node: a, by_script: script })) {
    await bothPush([earlier], service, BOTH);
    await rig.push(sender, [earlier], service, "2", `[f: [${BOTH}, ${CLOSED}]]`, FOR_BOTH);
    assert.equal(await answers(earlier, service, "f"), "denied");
  }
  await earlier.stop();
  const later = await rig.startGateway(run, "adopts");
  await assertUnreached(later, "by_node", "b", "a");
  await assertUnreached(later, "by_script", "b", "script");
});

it("names the nodes that a script has not reached, also after its end", async () => {
  await bothPush([own], "ended", ANY);
  await rig.push(script, [own], "ended", "2", `[f: [${ANY}, ${CLOSED}]]`, FOR_BOTH);
  await script.kill("SIGTERM");
  await settles(own, "ended", "f", "a/1 b/1");
  for (const node of ["a", "b"]) await assertUnreached(own, "ended", node, "script");
});
