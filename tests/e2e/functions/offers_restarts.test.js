// What a node is called by after nodes and gateways have stopped, restarted or hung (S-200..S-208). A gateway borrows
// FunConfigs or not, and runs alone or as a member with workers that only hears of pushes from its fleet.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, afterEach, before, it } = require("node:test");
const { BINARY, Run, ctl, eventually, linesOf, sleep } = require("../harness");
const { byMcp } = require("../support/two_releases");
const rig = require("../support/offering");

const { CLOSED, UNAVAILABLE, answers, call, nodes, settles } = rig;
const BOTH = `nodes: ${nodes("a b")}`;
const GRACE_MS = 6000;
const running = {};
let run, started = [], names = 0;

before(async () => {
  run = await Run.start();
});
after(() => run?.stop());
afterEach(async () => {
  await Promise.all(started.map((gateway) => gateway.stop()));
  started = [];
});

async function start(name, flags) {
  await stop(name, "SIGKILL");
  return (running[name] = await rig.startNode(run, name, flags));
}

async function stop(name, signal = "SIGTERM") {
  await running[name]?.kill(signal);
  delete running[name];
}

const up = async (name) => running[name] ?? start(name);

// Resolves with a and b, of which a has run longer. `running` has its keys in the order of the starts.
async function olderAndYounger() {
  const a = await up("a");
  const isYounger = Object.keys(running).indexOf("b") > Object.keys(running).indexOf("a");
  return [a, isYounger ? running.b : await start("b")];
}

const [OWN, BORROWS] = [false, true];

async function gateway(borrows, options = {}, name = `gw${++names}`) {
  const one = await rig.startGateway(run, name, { borrows, ...options });
  started.push(one);
  return one;
}

// Resolves with the gateways to push to, and all to ask.
async function fleets(...kinds) {
  const [told, all] = [[], []];
  for (const borrows of kinds) {
    const fleet = `fleet: f${++names}`;
    told.push(await gateway(borrows, { more: fleet }));
    all.push(told.at(-1), await gateway(borrows, { more: `${fleet}\nworkers: 2`, peer: told.at(-1) }));
  }
  return [told, all];
}

async function allSettle(gateways, ...what) {
  for (const one of gateways) await settles(one, ...what);
}

it("follows the specification's timeline of offers", async () => {
  const [a, b] = [await up("a"), await up("b")];
  const one = await gateway(OWN);
  const push = (node, version, more = "") => rig.push(node, [one], "story", version, `[f: [${BOTH}, ${more}]]`);
  const gets = (expected) => settles(one, "story", "f", expected);
  await push(a, "1");
  await gets("a/1");
  assert.match(await push(b, "1"), /skipped/);
  await gets("a/1 b/1");
  await start("b");
  await gets("a/1");
  await push(running.b, "2", CLOSED);
  await gets("a/1 denied");
  assert.match(await push(running.b, "3", rig.INVALID), /error/);
  await gets("a/1");
  await push(running.b, "4", CLOSED);
  await stop("a");
  await gets("denied");
});

it("follows the specification's timeline of loans", async () => {
  const [a, b] = [await up("a"), await up("b")];
  const one = await gateway(OWN, { more: "requests: {borrow_configs: true}" });
  const push = (node, version) => rig.push(node, [one], "lent", version, `[f: [${BOTH}]]`, { listed: nodes("a b") });
  const gets = (expected) => settles(one, "lent", "f", expected);
  for (const node of [a, b]) await push(node, "1");
  await gets("a/1 b/1");
  await push(a, "2");
  await gets("a/2 b/2");
  await push(await start("b"), "3");
  await gets("a/2 b/3");
  await push(await start("script", "-hidden"), "4");
  await stop("script");
  await gets("a/4 b/4");
});

it("with borrowing, calls the only node of a function after it has restarted without a push", async () => {
  const one = await gateway(BORROWS);
  await rig.push(await up("a"), [one], "once", "1", "[f: []]");
  await settles(one, "once", "f", "a/1");
  await stop("a");
  // This node stays in its command line, as a script does, and so never says that it has started.
  running.a = await run.beam("a");
  await settles(one, "once", "f", "a/1");
  await stop("a");
});

it("keeps a function that names one node on that node, through a change at run time", async () => {
  const [a, b] = [await up("a"), await up("b")];
  const rows = [rig.pulled("pulled", "a b")];
  const shards = `[eu: [nodes: ${nodes("a")}], us: [nodes: ${nodes("b")}], own: []]`;
  for (const node of [a, b]) await rig.set(node, "pulled", "1", shards);
  const [told, all] = await fleets(BORROWS);
  const puller = await gateway(BORROWS, { rows, more: "workers: 2" });
  for (const node of [a, b]) await rig.push(node, told, "shards", "1", shards);
  await rig.push(a, told, "shards", "2", shards, { listed: nodes("a b") });
  await allSettle(all, "shards", "us", "b/2");
  await rig.set(b, "pulled", "1", ":fails");
  await rig.set(a, "pulled", "2", shards);
  const isLent = async () => (await ctl(puller, "pull")) && (await answers(puller, "pulled", "us")) === "b/2";
  await eventually(isLent, "b follows a");
  assert.equal((await ctl(puller, "upgrade")).code, 0);
  await stop("a");
  await allSettle(all, "shards", "own", "b/2");
  await settles(puller, "pulled", "own", "b/2");
  for (const one of all) assert.equal(await answers(one, "shards", "eu", undefined, 2), UNAVAILABLE);
  assert.equal(await answers(puller, "pulled", "eu", undefined, 2), UNAVAILABLE);
});

it("lets a standby take over although its PushConfig lists only the primary", async () => {
  const [a, b] = [await up("a"), await up("b")];
  const [told, all] = await fleets(OWN);
  for (const node of [a, b]) await rig.push(node, told, "standby", "1", "[f: []]", { listed: nodes("a") });
  await allSettle(all, "standby", "f", "a/1");
  await stop("a");
  await allSettle(all, "standby", "f", "b/1");
});

it("gives a node no calls before it has pushed in this start, and names it", async () => {
  const [a, b] = [await up("a"), await up("b")];
  const first = await gateway(OWN, {}, "late");
  for (const node of [a, b]) await rig.push(node, [first], "late", "1", `[f: [${BOTH}]]`);
  await started.pop().stop();
  await start("b");
  const second = await gateway(OWN, {}, "late");
  await sleep(GRACE_MS);
  assert.equal(await answers(second, "late", "f"), "a/1");
  await second.waitLine(/gets no calls for lack of its own FunConfigs.*node="b@.*Let it push/);
  for (const command of ["services", "health"])
    await rig.shows(second, command, /b@\S+ gets no calls of late, because it has offered no .*borrow_configs/);
  await rig.push(running.b, [second], "late", "2", `[f: [${BOTH}]]`);
  await settles(second, "late", "f", "a/1 b/2");
  await rig.shows(second, "health", /^(?!.*gets no calls)/);
});

it("gives a successor with a new name no calls before its push, and says that nobody offers the service", async () => {
  const all = "nodes: {Node, :list, []}";
  const functions = `[f: [${all}], hooked: [${all}, before_execute: {Offering, :route}]]`;
  const [a, successor] = [await up("a"), await up("c")];
  const one = await gateway(OWN);
  await rig.push(a, [one], "renamed", "1", functions);
  await settles(one, "renamed", "f", "a/1");
  await successor.run(`Node.connect(:"${one.node}")`);
  await stop("a");
  await sleep(GRACE_MS);
  for (const command of ["health", "services"])
    await rig.shows(one, command, /No running node has offered the service renamed\. .*let it push/);
  assert.equal(await answers(one, "renamed", "f"), UNAVAILABLE);
  const reason = /no running node has offered the service.*push/;
  for (const type of ["f", "hooked"]) assert.match(await rig.toldBy(one, "renamed", type), reason);
  await one.waitLine(reason);
  await rig.push(successor, [one], "renamed", "2", functions);
  await settles(one, "renamed", "f", "c/2");
  for (const command of ["health", "services"]) await rig.shows(one, command, /^(?!.*No running node)/);
});

// Runs the manual's check for a deploy script, and returns whether it has passed.
function isReady(one, service, node) {
  const check = linesOf("docs/rolling-deploys.md", "beamgate ctl --json services")
    .replace("beamgate ctl", `${BINARY} ctl -s ${run.dir}/${one.name}.sock`)
    .replace("shop@10.0.0.7", node.node)
    .replace('"shop"', `"${service}"`);
  const { status, stderr } = spawnSync("sh", ["-c", check], { encoding: "utf8" });
  assert.equal(stderr, "");
  return status === 0;
}

it("tells a deploy script when the new node gets calls", async () => {
  const functions = "[f: [nodes: {Node, :list, []}]]";
  const [a, b] = [await up("a"), await up("b")];
  await rig.set(a, "asked", "1", functions);
  const one = await gateway(OWN, { rows: [rig.pulled("asked", "a b")], more: "workers: 2" });
  await rig.push(a, [one], "told", "1", functions);
  await one.waitLine(/link up.*node="b@/);
  for (const service of ["asked", "told"]) {
    await eventually(() => isReady(one, service, a), `a is ready for ${service}`);
    assert.ok(!isReady(one, service, b), `b has not offered ${service}`);
  }
  await rig.push(b, [one], "told", "2", `[f: [${rig.INVALID}], g: []]`);
  await settles(one, "told", "g", "b/2");
  assert.ok(!isReady(one, "told", b), "a FunConfig of b was refused");
  await rig.push(a, [one], "listed", "1", `[f: [nodes: ${nodes("a c")}]]`);
  await rig.push(b, [one], "listed", "1", `[f: [nodes: ${nodes("a c")}]]`);
  await settles(one, "listed", "f", "a/1");
  assert.ok(!isReady(one, "listed", b), "no FunConfig names b");
  await rig.push(b, [one], "told", "3", functions);
  await rig.set(b, "asked", "3", functions);
  await ctl(one, "pull");
  for (const service of ["asked", "told"]) await eventually(() => isReady(one, service, b), `b has ${service}`);
  await stop("a");
  for (const service of ["asked", "told"]) {
    assert.equal(await answers(one, service, "f"), "b/3");
    assert.ok(!isReady(one, service, a), "a has stopped");
  }
});

it("calls a restarted node by no earlier FunConfig than the refused one of its answer", async () => {
  await rig.set(await up("a"), "slipped", "1", "[f: [], g: []]");
  const one = await gateway(BORROWS, { rows: [rig.pulled("slipped", "a")] });
  await settles(one, "slipped", "f", "a/1");
  await rig.set(await start("a"), "slipped", "2", `[f: [${rig.INVALID}], g: []]`);
  const isPulled = async () => (await ctl(one, "pull")) && (await answers(one, "slipped", "g")) === "a/2";
  await eventually(isPulled, "the new answer serves");
  assert.match(await answers(one, "slipped", "f"), /^(unknown|unavailable)$/);
});

it("takes back an old node that has restarted beside a canary once it pushes with force", async () => {
  const functions = "[f: [nodes: {Node, :list, []}]]";
  const one = await gateway(OWN);
  const text = fs.readFileSync(one.file, "utf8");
  fs.writeFileSync(one.file, text.replace("push: {", "push: {reject_downgrades: true, "));
  assert.equal((await ctl(one, "reload")).code, 0);
  await rig.push(await up("a"), [one], "older", "1.0.0", functions);
  await rig.push(await up("c"), [one], "older", "2.0.0", functions);
  const a = await start("a");
  assert.match(await rig.push(a, [one], "older", "1.0.0", functions), /error/);
  await settles(one, "older", "f", "c/2.0.0");
  await rig.shows(one, "health", /a@\S+ gets no calls of older, because its push was refused/);
  await rig.push(a, [one], "older", "1.0.0", functions, { how: "force" });
  await settles(one, "older", "f", "a/1.0.0 c/2.0.0");
});

it("gives a node whose supporter fails no calls, however long that takes, and names it", async () => {
  await rig.set(await up("a"), "broken", "1", `[f: [${BOTH}]]`);
  await up("b");
  const options = { rows: [rig.pulled("broken", "a b")], more: "pull: {interval_ms: 1000}" };
  const [own, borrowing] = [await gateway(OWN, options), await gateway(BORROWS, options)];
  await settles(borrowing, "broken", "f", "a/1 b/1");
  assert.equal(await answers(own, "broken", "f"), "a/1");
  await rig.shows(own, "health", /b@\S+ gets no calls of broken, because its supporter has failed/);
  await rig.shows(borrowing, "health", /b@\S+ has offered no FunConfigs of broken.*requests.borrow_configs/);
});

it("names a node that a canary's push has reached, with borrowing", async () => {
  const [a, b, c] = [await up("a"), await up("b"), await up("c")];
  const borrowing = await gateway(BORROWS);
  for (const node of [a, b]) await rig.push(node, [borrowing], "reached", "1", `[f: [${BOTH}]]`);
  await rig.push(c, [borrowing], "reached", "2", `[f: [${BOTH}]]`);
  await settles(borrowing, "reached", "f", "a/2 b/2");
  await rig.shows(borrowing, "health", /a@\S+ is called by the FunConfigs of reached that c@.*borrow_configs/);
  await started.pop().stop();
  await settles(await gateway(OWN, {}, borrowing.name), "reached", "f", "a/1 b/1");
});

it("ends a node's offer on all members when all its FunConfigs are refused", async () => {
  const [a, b] = [await up("a"), await up("b")];
  const [told, all] = await fleets(BORROWS);
  for (const node of [a, b]) await rig.push(node, told, "slip", "1", `[f: [${BOTH}]]`);
  await allSettle(all, "slip", "f", "a/1 b/1");
  const slip = `[f: [${BOTH}, version: nil, ${rig.INVALID}]]`;
  assert.match(await rig.push(b, told, "slip", "2", slip), /validation_failed/);
  await allSettle(all, "slip", "f", "a/1");
  assert.equal((await ctl(all[1], "upgrade")).code, 0);
  assert.equal(await answers(all[1], "slip", "f"), "a/1");
  await rig.push(a, told, "part", "1", "[f: [], g: []]");
  await rig.push(a, told, "part", "1", `[f: [], g: [version: nil, ${rig.INVALID}]]`, { version: "2" });
  await settles(all[1], "part", "g", "unknown");
  assert.equal((await ctl(all[1], "upgrade")).code, 0);
  assert.deepEqual([await answers(all[1], "part", "f"), await answers(all[1], "part", "g")], ["a/1", "unknown"]);
});

it("sends {Node, :list, []} to no other node while the service has none, unless nodes may borrow", async () => {
  const [a, c] = [await up("a"), await up("c")];
  const functions = "[f: [nodes: {Node, :list, []}]]";
  await rig.set(a, "pulled_all", "1", functions);
  const rows = [rig.pulled("pulled_all", "a")];
  const [own, borrowing] = [await gateway(OWN, { rows }), await gateway(BORROWS, { rows })];
  await rig.push(a, [own, borrowing], "pushed_all", "1", functions);
  for (const { node } of [own, borrowing]) await c.run(`Node.connect(:"${node}")`);
  await allSettle([own, borrowing], "pulled_all", "f", "a/1");
  await stop("a");
  await sleep(GRACE_MS);
  for (const service of ["pulled_all", "pushed_all"]) {
    assert.equal(await answers(own, service, "f"), UNAVAILABLE);
    assert.equal(await answers(borrowing, service, "f"), "c/1");
  }
});

it("tells the callers of a function whose only node has stopped to try again", async () => {
  await rig.set(await up("a"), "parts", "1", "[browse: []]");
  await rig.set(await up("b"), "parts", "1", "[export: []]");
  const rows = [rig.pulled("parts", "a b")];
  const both = [await gateway(BORROWS, { rows }), await gateway(OWN, { rows })];
  await allSettle(both, "parts", "export", "b/1");
  await stop("b");
  await sleep(1000);
  for (const one of both) {
    assert.equal(await call(one, "parts", "export"), UNAVAILABLE);
    assert.match((await byMcp(one)("parts", "export", { k: "x" })).value, /not been loaded yet/);
  }
  await eventually(async () => (await call(both[0], "parts", "export")) === "unknown", "half a minute has passed");
  await allSettle(both, "parts", "export", "unknown");
});

it("does not ask a hung canary for the nodes", async () => {
  const all = [await up("a"), await up("b"), await start("c")];
  const one = await gateway(OWN);
  for (const [i, node] of all.entries()) {
    await node.run(`Offering.set_nodes("hung", ${nodes("a b c")})`);
    await rig.push(node, [one], "hung", i < 2 ? "1" : "2", '[f: [nodes: {Offering, :nodes, ["hung"]}, timeout: 1000]]');
  }
  await running.c.freeze();
  try {
    assert.match(await call(one, "hung", "f", { k: "x" }), /^[ab]\/1$|timed out/i);
    await settles(one, "hung", "f", "a/1 b/1");
  } finally {
    await stop("c", "SIGKILL");
  }
});

it("leaves [node()] with a node that answers calls but not the question for its status", async () => {
  const [a, b] = await olderAndYounger();
  const one = await gateway(OWN);
  for (const node of [a, b]) await rig.push(node, [one], "busy", "1", "[f: []]");
  await settles(one, "busy", "f", "a/1");
  await a.run(":sys.suspend(:rex)");
  for (const end = Date.now() + 8000; Date.now() < end; await sleep(200))
    assert.equal(await call(one, "busy", "f"), "a/1");
  await one.waitLine(/another node takes the calls of \[node\(\)\].*node="b@.*from="a@.*sent nothing for 5 s/);
  assert.equal(await call(one, "busy", "f"), "b/1");
  const from = one.lines.length;
  await a.run(":sys.resume(:rex)");
  await one.waitLine(/another node takes the calls of \[node\(\)\].*node="a@.*from="b@/, undefined, from);
});

it("lets no earlier permission return after a second script", async () => {
  const [a, b] = [await up("a"), await up("b")];
  const [told, all] = await fleets(BORROWS);
  const script = await start("script", "-hidden");
  const asked = '{Offering, :nodes, ["scripts"]}';
  for (const node of [a, b, script]) await node.run(`Offering.set_nodes("scripts", ${nodes("a b")})`);
  await rig.push(script, told, "asked", "1", `[f: [nodes: ${asked}]]`, { listed: nodes("a b") });
  await rig.push(script, told, "asked", "2", `[f: [nodes: ${asked}, ${CLOSED}]]`, { listed: asked });
  await rig.push(a, told, "moved", "1", "[f: []]");
  await rig.push(script, told, "moved", "2", `[f: [${BOTH}, ${CLOSED}]]`, { listed: nodes("a b") });
  await rig.push(script, told, "moved", "3", `[f: [nodes: ${nodes("b")}, ${CLOSED}]]`, { listed: nodes("b") });
  await stop("script");
  await sleep(GRACE_MS);
  await started.shift().stop();
  for (const one of [all[1], await gateway(BORROWS, {}, told[0].name)])
    for (const service of ["asked", "moved"]) assert.equal(await answers(one, service, "f"), "denied", service);
});

it("lets no node take over that a reload has taken out of push.allow", async () => {
  const [a, b] = await olderAndYounger();
  const one = await gateway(BORROWS);
  for (const node of [a, b]) await rig.push(node, [one], "allowed", "1", "[f: []]");
  await settles(one, "allowed", "f", "a/1");
  const text = fs.readFileSync(one.file, "utf8");
  fs.writeFileSync(one.file, text.replace("push: {", 'push: {allow: [{service: "*", nodes: ["a@*"]}], '));
  assert.equal((await ctl(one, "reload")).code, 0);
  await stop("a");
  assert.equal(await answers(one, "allowed", "f", undefined, 2), UNAVAILABLE);
});

it("leaves no unfinished snapshot behind when it cannot be written", async () => {
  fs.mkdirSync(`${run.dir}/blocked.pushed/in_the_way`, { recursive: true });
  const one = await gateway(OWN, {}, "blocked");
  await rig.push(await up("b"), [one], "saved", "1", "[f: []]");
  await one.waitLine(/pushed functions not written/);
  assert.deepEqual(fs.readdirSync(run.dir).filter((name) => /pushed\.tmp/.test(name)), []);
});

it("lists the nodes that borrow, and names the services that an upgrade without borrowing has lost", async () => {
  const one = await gateway(BORROWS, { more: "workers: 2" });
  const [a, script] = [await up("a"), await rig.startNode(run, "pushing_script", "-hidden")];
  const push = (node, service) => rig.push(node, [one], service, "1", `[f: [${BOTH}]]`, { listed: nodes("a") });
  const borrowers = async () => (await ctl(one, "--json", "services")).json.map((row) => `${row.borrowers}`);
  await stop("b");
  await push(script, "lent");
  await script.kill("SIGTERM");
  await settles(one, "lent", "f", "a/1");
  const before = await borrowers();
  await rig.push(a, [one], "sound", "1", "[f: []]");
  fs.writeFileSync(one.file, fs.readFileSync(one.file, "utf8").replace("borrow_configs: true", ""));
  const { code, err } = await ctl(one, "upgrade");
  const named = [...err.matchAll(/the service (\w+) has no ready node after the upgrade.*push/g)].map((m) => m[1]);
  assert.deepEqual([code, named], [0, ["lent"]]);
  assert.deepEqual(before, ["a@127.0.0.1"]);
  assert.equal((await ctl(one, "upgrade")).err, "", "the next one loses nothing");
  await push(a, "lent");
  await settles(one, "lent", "f", "a/1");
});
