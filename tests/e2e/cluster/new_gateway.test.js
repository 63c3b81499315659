// With default settings, a new gateway gives work to the right nodes from its first call on (N-043, N-7600, N-8950).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { LINUX_ONLY, Run } = require("../harness");
const pods = require("../support/pods");

const SETTINGS = `${pods.API}\n${pods.SERVICE}`;
let run, a, b, shell;

before(async () => {
  run = await Run.start();
  [a, b, shell] = await Promise.all([1, 2, 3].map((n) => pods.startPod(run, n, { flags: n === 3 ? "-hidden" : "" })));
  await pods.connect(b, a);
});
after(() => run?.stop());

async function start(t, options, more = "") {
  const gateway = await pods.startGateway(run, SETTINGS + more, options);
  t.after(() => gateway.stop());
  return gateway;
}

async function freeze(t, pod) {
  await pod.freeze();
  t.after(() => pod.thaw());
}

// The pods share an epmd but listen on their own addresses, so DNS leads only to those that it lists.
const sources = {
  DNS: () => ({ listed: [a, b] }),
  "a seed": () => ({ discovery: `nodes: ["${a.node}"]` }),
};
for (const [source, workers] of [["DNS", 0], ["a seed", 2]]) {
  it(`/ready awaits a slow node that ${source} lists`, { skip: workers > 0 && LINUX_ONLY }, async (t) => {
    await freeze(t, b);
    const options = { ...sources[source](), node: "handshake_timeout_s: 600" };
    const gateway = await start(t, options, `\nworkers: ${workers}`);
    await pods.hasPulled(gateway, [a], workers ? ["worker=1", "worker=2"] : [""]);
    const { status, body } = await gateway.get("/ready");
    assert.equal(status, 503);
    assert.match(body, /still connecting to nodes/);
    b.thaw();
    await gateway.ready();
    const lineOf = (pattern) => gateway.lines.findIndex((line) => pattern.test(line));
    const linkUp = lineOf(/link up.*node="?pod2@/);
    assert.ok(linkUp >= 0 && linkUp < lineOf(/msg="?ready"? /), gateway.log());
  });
}

it("a node that never answers holds /ready back only for the handshake's timeout", async (t) => {
  await freeze(t, b);
  const gateway = await start(t, { listed: [a, b], node: "handshake_timeout_s: 2" });
  await gateway.ready();
  assert.deepEqual(await pods.workersOf(gateway), [a.node]);
});

it("a seed's visitor gets no calls", async (t) => {
  const seed = await start(t, { listed: [a, b] }, "\nworkers: 0");
  await seed.ready();
  await pods.connect(shell, seed);
  const gateway = await start(t, { discovery: `nodes: ["${seed.node}"]` });
  await gateway.ready();
  await pods.callsGoTo(gateway, [a, b]);
  assert.ok(!gateway.lines.some((line) => line.includes(shell.node)), gateway.log());
});

it("in Kubernetes a pod that DNS holds back gets no calls, unless the option is off", async (t) => {
  const kubernetes = { KUBERNETES_SERVICE_HOST: "127.0.0.1" };
  for (const [env, discovery, working] of [
    [kubernetes, "", [a]],
    [kubernetes, "prefer_listed: false", [a, b]],
    [{}, "", [a, b]],
  ]) {
    const gateway = await start(t, { listed: [a], env, discovery });
    await pods.hasPulled(gateway, [a, b]);
    await pods.callsGoTo(gateway, working);
  }
});
