// A node that cannot be reached neither holds up nor moves the keys of other nodes (E-171, S-201, S-205).
// @timed its calls must come in the five seconds for which a node is unknown
"use strict";
const assert = require("node:assert/strict");
const { afterEach, beforeEach, it } = require("node:test");
const { Run, eventually, sleep } = require("../harness");
const rig = require("../support/offering");

const KEYS = [..."abcdefghijkl"];
const GRACE_MS = 5000; // An offer outlasts its link for so long.
const ALL = rig.nodes("a b c");
const HASH = 'choose_node_mode: {:hash, "k"}';
const HAS_STARTED = "System.no_halt(true); spawn(&TestNode.main/0)";
const STILL_STARTS = "TestNode.main()";

let run;
beforeEach(async () => (run = await Run.start()));
afterEach(() => run?.stop());

// Starts a, b and c in that order, each with its release. The function `probe` shows when all are called.
async function start(releases, fields, { main = HAS_STARTED } = {}) {
  const nodes = {};
  const functions = `[f: [${fields}, timeout: 2000], probe: [nodes: ${ALL}]]`;
  for (const [name, release] of Object.entries(releases)) {
    const offer = `Offering.set_nodes("shop", ${ALL}); Offering.set("shop", "${release}", ${functions})`;
    nodes[name] = await run.beam(name, { main: `${offer}; ${main}` });
  }
  const rows = [rig.pulled("shop", "a b c")];
  const gateway = await rig.startGateway(run, "gw", { rows, more: "workers: 2" });
  await eventually(async () => /^a.* b.* c/.test(await rig.answers(gateway, "shop", "probe")), "all nodes serve");
  return { gateway, ...nodes };
}

const messagesOfKernel = (node) => node.run("Process.info(Process.whereis(:net_kernel), :messages)");
const homes = (gateway) => Promise.all(KEYS.map((k) => rig.call(gateway, "shop", "f", { k })));

// The node answers no more dials, and ends so many of its links.
const hang = (node, links) =>
  node.run(`:sys.suspend(:net_kernel)
    for {_, port} <- Enum.take(:erlang.system_info(:dist_ctrl), ${links}), do: Process.exit(port, :kill)`);

// The node hangs. Its own keys may fail, and all others must stay where they were.
async function othersKeepKeys(gateway, node) {
  const before = await homes(gateway);
  const ofOthers = (answers) => answers.filter((_, i) => !before[i].startsWith(`${node.name}/`));
  const ended = () => gateway.lines.filter((line) => line.includes(`"link down" node="${node.node}"`)).length;
  assert.match(ofOthers(before).join(" "), /^(\w\/\d ?)+$/);
  await hang(node, 2);
  await eventually(() => ended() >= 2, "both links are down");
  assert.deepEqual(ofOthers(await homes(gateway)), ofOthers(before));
}

it("a hash over a nodes function goes on when an old node hangs beside a canary", async () => {
  const { gateway, b } = await start({ a: 1, b: 1, c: 2 }, `nodes: {Offering, :nodes, ["shop"]}, ${HASH}`);
  await othersKeepKeys(gateway, b);
});

it("nodes that still start keep their keys when another hangs", async () => {
  const { gateway, c } = await start({ a: 1, b: 1, c: 1 }, `nodes: ${ALL}, ${HASH}`, { main: STILL_STARTS });
  await othersKeepKeys(gateway, c);
});

it("a spare that no list has holds up no hash", async () => {
  const { gateway, c } = await start({ a: 1, b: 1, c: 1 }, `nodes: ${rig.nodes("a b")}, ${HASH}`);
  await othersKeepKeys(gateway, c);
});

it("a node that has returned for one worker keeps its keys while the other's dial is under way", async () => {
  const { gateway, c } = await start({ a: 1, b: 1, c: 1 }, `nodes: ${ALL}, ${HASH}`);
  const before = await homes(gateway);
  const failed = () => gateway.lines.filter((line) => line.includes(`"cannot connect" node="${c.node}"`)).length;
  const workers = await c.run("Node.list(:hidden)");
  await c.run(`for worker <- ${workers}, do: {Node.set_cookie(worker, :wrong), Node.disconnect(worker)}`);
  await eventually(() => failed() >= 2, "both workers have dialled in vain");

  const late = gateway.pids()[2];
  process.kill(late, "SIGSTOP");
  try {
    await c.run(`for worker <- ${workers}, do: Node.set_cookie(worker, Node.get_cookie())`);
    await eventually(async () => (await c.run("length(Node.list(:hidden))")) === "1", "one worker is linked");
    await c.run(":sys.suspend(:net_kernel)");
  } finally {
    process.kill(late, "SIGCONT");
  }
  await eventually(async () => (await messagesOfKernel(c)).includes(":accept"), "the other worker dials");

  const after = await Promise.all([homes(gateway), homes(gateway), homes(gateway)]);
  const moved = after.flatMap((answers) => answers.filter((one, i) => one !== before[i] && one !== rig.UNAVAILABLE));
  assert.deepEqual(moved, []);
});

it("a spare that one worker has given up is not awaited again when another node reconnects", async () => {
  const { gateway, b, c } = await start({ a: 1, b: 1, c: 1 }, `nodes: ${rig.nodes("a b")}, ${HASH}`);
  const before = await homes(gateway);
  const links = () => gateway.lines.filter((line) => line.includes(`"link up" node="${b.node}"`)).length;
  await hang(c, 1);
  await gateway.waitLine(/"cannot connect" node="c@/);
  await sleep(GRACE_MS);
  await b.run("Enum.each(Node.list(:hidden), &Node.disconnect/1)");
  await eventually(() => links() >= 4, "both workers have the other node again");
  for (let round = 0; round < 3; round++) assert.deepEqual(await homes(gateway), before);
});
