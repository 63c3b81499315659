// A FLAME runner gets no call and moves no key (N-7601). Like a real one, it has FLAME_PARENT in its environment.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { LINUX_ONLY, Run, eventually } = require("../harness");
const pods = require("../support/pods");

const { API, SERVICE, callsGoTo, namesOf, nodesOfKeys, workersOf } = pods;
let run, a, b;
let podCount = 0;

const startPod = (options) => pods.startPod(run, ++podCount, options);

before(async () => {
  run = await Run.start();
  a = await startPod();
  b = await startPod();
  await pods.connect(b, a);
});
after(() => run?.stop());

// Each case has its own runner, and kills it. If a runner left its nodes one by one and lived on, OTP's `global` could
// disconnect those from each other, to prevent overlapping partitions.
async function startRunner(t) {
  const runner = await startPod({ env: { FLAME_PARENT: "parent" } });
  t.after(() => runner.kill());
  return runner;
}

// The gateway finds the runner through its parent, as it finds any node.
async function start(t, more = "", options = {}) {
  const discovery = `nodes: ["${a.node}"], interval_ms: 200`;
  const gateway = await pods.startGateway(run, `${API}\n${SERVICE}\n${more}`, { discovery, ...options });
  t.after(() => gateway.stop());
  await pods.hasPulled(gateway, [a, b]);
  await callsGoTo(gateway, [a, b]);
  return gateway;
}

const join = (node) => pods.connect(node, a);
const linkUp = (node) => new RegExp(`link up.*node="${node.node}"`);

for (const [what, more, workers] of [
  ["one process", "", undefined],
  ["two workers", "workers: 2", ["worker=1", "worker=2"]],
  ["borrowed FunConfigs", "requests: {borrow_configs: true}", undefined],
]) {
  it(`a runner gets no call and moves no key, with ${what}`, { skip: workers && LINUX_ONLY }, async (t) => {
    const runner = await startRunner(t);
    const gateway = await start(t, more);
    await pods.hasPulled(gateway, [a, b], workers);
    const homes = await nodesOfKeys(gateway, "hashed");
    let hasJoined = false;
    const joining = join(runner)
      .then(() => pods.hasPulled(gateway, [runner], workers))
      .finally(() => (hasJoined = true));
    do assert.deepEqual(await nodesOfKeys(gateway, "hashed"), homes);
    while (!hasJoined);
    await joining;
    assert.deepEqual(await nodesOfKeys(gateway, "hashed"), homes);
    assert.deepEqual(await workersOf(gateway), namesOf([a, b]));
    await gateway.waitLine(new RegExp(`level=info.*is a FLAME runner.*node="${runner.node}"`));
    assert.deepEqual(await pods.findings(gateway), []);
  });
}

const BORROWS = "requests: {borrow_configs: true}";

it("a node that has not said yet whether it is a runner moves no key", async (t) => {
  const runner = await startRunner(t);
  const gateway = await start(t, BORROWS);
  const homes = await nodesOfKeys(gateway, "hashed");
  await runner.run(":sys.suspend(:rex)");
  await join(runner);
  await gateway.waitLine(linkUp(runner));
  const meanwhile = await nodesOfKeys(gateway, "hashed").finally(() => runner.run(":sys.resume(:rex)"));
  assert.deepEqual(meanwhile, homes);
});

it("a node that is known to be no runner keeps its place while it hangs after a lost link", async (t) => {
  const gateway = await start(t, BORROWS);
  const c = await startPod();
  t.after(() => c.kill());
  await join(c);
  await callsGoTo(gateway, [a, b, c]);
  const homes = await nodesOfKeys(gateway, "hashed");
  const from = gateway.lines.length;
  await c.run(`:sys.suspend(:rex); Node.disconnect(:"${gateway.node}")`);
  await gateway.waitLine(linkUp(c), undefined, from);
  const ofOthers = (nodes) => nodes.filter((_, i) => homes[i] !== c.node);
  assert.deepEqual(ofOthers(await nodesOfKeys(gateway, "hashed")), ofOthers(homes));
});

it("with avoid_runners: false, a runner is a node like any other", async (t) => {
  const runner = await startRunner(t);
  const gateway = await start(t, "", { discovery: `nodes: ["${a.node}"], interval_ms: 200, avoid_runners: false` });
  await join(runner);
  await callsGoTo(gateway, [a, b, runner]);
});

it("a runner whose exact name is listed gets calls", async (t) => {
  const runner = await startRunner(t);
  const service = SERVICE.replace('"pod*@*"', `"pod*@*", "${runner.node}"`);
  const gateway = await pods.startGateway(run, `${API}\n${service}`);
  t.after(() => gateway.stop());
  await eventually(async () => (await workersOf(gateway)).includes(runner.node), "it gets calls");
});
