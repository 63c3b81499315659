// A FLAME runner gets no call and moves no key (N-7601). Like a real one, it has FLAME_PARENT in its environment.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { LINUX_ONLY, Run, eventually } = require("../harness");
const pods = require("../support/pods");

const { API, SERVICE, callsGoTo, namesOf, nodesOfKeys, workersOf } = pods;
let run, a, b, runner;

before(async () => {
  run = await Run.start();
  a = await pods.startPod(run, 1);
  [b, runner] = await Promise.all([pods.startPod(run, 2), pods.startPod(run, 3, { env: { FLAME_PARENT: "parent" } })]);
  await pods.connect(b, a);
});
after(() => run?.stop());

async function leave() {
  await runner.run("Enum.each(Node.list(:connected), &Node.disconnect/1)");
}

// The gateway finds the runner through its parent, as it finds any node.
async function start(t, more = "", options = {}) {
  const discovery = `nodes: ["${a.node}"], interval_ms: 200`;
  const gateway = await pods.startGateway(run, `${API}\n${SERVICE}\n${more}`, { discovery, ...options });
  t.after(() => gateway.stop().then(leave));
  await pods.hasPulled(gateway, [a, b]);
  await callsGoTo(gateway, [a, b]);
  return gateway;
}

const join = () => runner.run(`Node.connect(:"${a.node}")`);

for (const [what, more, workers] of [
  ["one process", "", undefined],
  ["two workers", "workers: 2", ["worker=1", "worker=2"]],
  ["borrowed FunConfigs", "requests: {borrow_configs: true}", undefined],
]) {
  it(`a runner gets no call and moves no key, with ${what}`, { skip: workers && LINUX_ONLY }, async (t) => {
    const gateway = await start(t, more);
    await pods.hasPulled(gateway, [a, b], workers);
    const homes = await nodesOfKeys(gateway, "hashed");
    let hasJoined = false;
    const joining = join().then(() => pods.hasPulled(gateway, [runner], workers)).finally(() => (hasJoined = true));
    do assert.deepEqual(await nodesOfKeys(gateway, "hashed"), homes);
    while (!hasJoined);
    await joining;
    assert.deepEqual(await nodesOfKeys(gateway, "hashed"), homes);
    assert.deepEqual(await workersOf(gateway), namesOf([a, b]));
    await gateway.waitLine(/level=info.*is a FLAME runner.*node="pod3@/);
    assert.deepEqual(await pods.findings(gateway), []);
  });
}

it("a node that has not said yet whether it is a runner moves no key", async (t) => {
  const gateway = await start(t, "requests: {per_node_configs: false}");
  const homes = await nodesOfKeys(gateway, "hashed");
  await runner.run(":sys.suspend(:rex)");
  await join();
  await gateway.waitLine(/link up.*node="pod3@/);
  const meanwhile = await nodesOfKeys(gateway, "hashed").finally(() => runner.run(":sys.resume(:rex)"));
  assert.deepEqual(meanwhile, homes);
});

it("a node that is known to be no runner keeps its place while it hangs after a lost link", async (t) => {
  const gateway = await start(t, "requests: {per_node_configs: false}");
  const c = await pods.startPod(run, 4);
  t.after(() => c.kill());
  await pods.connect(c, a);
  await callsGoTo(gateway, [a, b, c]);
  const homes = await nodesOfKeys(gateway, "hashed");
  const from = gateway.lines.length;
  await c.run(`:sys.suspend(:rex); Node.disconnect(:"${gateway.node}")`);
  await gateway.waitLine(/link up.*node="pod4@/, undefined, from);
  const ofOthers = (nodes) => nodes.filter((_, i) => homes[i] !== c.node);
  assert.deepEqual(ofOthers(await nodesOfKeys(gateway, "hashed")), ofOthers(homes));
});

it("with `defaults: 1.2` a runner is a node like any other", async (t) => {
  const gateway = await start(t, "", { defaults: "1.2" });
  await join();
  await callsGoTo(gateway, [a, b, runner]);
});

it("a runner whose exact name is listed gets calls", async (t) => {
  const service = SERVICE.replace('"pod*@*"', `"pod*@*", "${runner.node}"`);
  const gateway = await pods.startGateway(run, `${API}\n${service}`);
  t.after(() => gateway.stop());
  await eventually(async () => (await workersOf(gateway)).includes(runner.node), "it gets calls");
});
