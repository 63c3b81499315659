// Two old nodes and a canary whose FunConfigs differ in what decides before a node is chosen (S-205, S-206). No node
// stops here: each case has a service of its own.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, atLast, ctl, eventually, sleep, within } = require("../harness");
const { byMcp } = require("../support/two_releases");
const rig = require("../support/offering");

const { answers, call, nodes, settles } = rig;
const ALL = `nodes: ${nodes("a b c")}`;
const KEYS = [..."abcdefghijklmnopqrstuvwx"];
let run, gateway, a, b, c;

before(async () => {
  run = await Run.start();
  a = await rig.startNode(run, "a");
  b = await rig.startNode(run, "b");
  for (const node of [a, b]) await rig.set(node, "versions", "1", "[put: [], get: []]");
  const rows = [rig.pulled("versions", "a b c")];
  [c, gateway] = await Promise.all([rig.startNode(run, "c"), rig.startGateway(run, "gw", { rows })]);
});
after(() => run?.stop());

async function pushOld(service, functions) {
  for (const node of [a, b]) await rig.push(node, [gateway], service, "1", functions);
}
const pushCanary = (service, functions) => rig.push(c, [gateway], service, "2", functions);

async function deploy(service, old, canary) {
  await pushOld(service, old);
  await pushCanary(service, canary);
}

async function homes(service, type, key = "k") {
  const found = [];
  for (const value of KEYS) found.push(await call(gateway, service, type, { [key]: value }));
  return found;
}

it("reads a query by the FunConfig of the node that gets the call", async () => {
  const read = (types) => `[read: [${ALL}, arg_types: ${types}]]`;
  await deploy("renamed", read('%{"limit" => :num}'), read('%{"per_page" => :num}'));
  await settles(gateway, "renamed", "read", "a/1 b/1", "limit=5");
  await settles(gateway, "renamed", "read", "c/2", "per_page=5");
  await deploy("retyped", read('%{"id" => :string}'), read('%{"id" => :num}'));
  await settles(gateway, "retyped", "read", "a/1 b/1 c/2", "id=7");
  await deploy("listed", read('%{"id" => :list_string}'), read('%{"id" => :string}'));
  await settles(gateway, "listed", "read", "a/1 b/1", "id=7&id=8");
});

it("reads MCP's nulls and the user's own argument likewise", async () => {
  const limited = `[f: [${ALL}, arg_types: %{"limit" => [type: :num, default_value: 3]}]]`;
  await deploy("nulls", limited, `[f: [${ALL}, arg_types: %{"page" => [type: :num, default_value: 1]}]]`);
  for (let i = 0; i < 6; i++)
    assert.deepEqual((await byMcp(gateway)("nulls", "f", { limit: null })).args, { limit: 3 });
  const own = `[f: [${ALL}, arg_types: %{"k" => :string, "user_id" => :string}, check_permission: {:arg, "user_id"}]]`;
  await deploy("filled", own, `[f: [${ALL}]]`);
  await settles(gateway, "filled", "f", "a/1 b/1 c/2");
});

it("leaves the keys with the release that has run longest if the canary chooses otherwise", async () => {
  const byKey = (key, where) =>
    `[f: [${where}, choose_node_mode: {:hash, "${key}"}, arg_types: %{"${key}" => :string}]]`;
  for (const [name, where] of Object.entries({ list: ALL, connected: "nodes: {Node, :list, []}" })) {
    for (const [change, canary] of Object.entries({ key: byKey("id", where), mode: `[f: [${where}]]` })) {
      const service = `${name}_${change}`;
      await pushOld(service, byKey("k", where));
      await eventually(async () => new Set(await homes(service, "f")).size === 2, "both nodes have keys");
      const before = await homes(service, "f");
      await pushCanary(service, canary);
      assert.deepEqual(await homes(service, "f"), before, service);
    }
    assert.deepEqual([...new Set(await homes(`${name}_key`, "f", "id"))], ["c/2"]);
  }
});

it("leaves [node()] with its node beside a canary that spreads its calls", async () => {
  await deploy("spread", "[f: []]", "[f: [nodes: {Node, :list, []}]]");
  assert.equal(await answers(gateway, "spread", "f"), "a/1");
});

it("leaves the old nodes their list beside a canary whose nodes function names only itself", async () => {
  await c.run('Offering.set_nodes("selfish", [node()])');
  await deploy("selfish", `[f: [nodes: ${nodes("a b")}]]`, '[f: [nodes: {Offering, :nodes, ["selfish"]}]]');
  await settles(gateway, "selfish", "f", "a/1 b/1 c/2");
});

it("disables a function only on the nodes that say so, and on all if the operator does", async () => {
  await deploy("closed", `[f: [${ALL}]]`, `[f: [${ALL}, disabled: true]]`);
  await settles(gateway, "closed", "f", "a/1 b/1");
  await a.run(`:rpc.call(:"${gateway.node}", PhoenixGenApi.ConfigDb, :disable, ["closed", "f"])`);
  assert.doesNotMatch(await answers(gateway, "closed", "f"), /\/[12]/);
});

it("joins the lists of two versions", async () => {
  await deploy("joined", `[f: [nodes: ${nodes("a b")}]]`, `[f: [nodes: ${nodes("b c")}, version: "1.1.0"]]`);
  await settles(gateway, "joined", "f", "a/1 b/1 c/2");
});

it("asks each release for its nodes, and joins the answers", async () => {
  for (const node of [a, b]) await node.run(`Offering.set_nodes("lonely", ${nodes("a b")})`);
  await c.run('Offering.set_nodes("lonely", [node()])');
  const asked = '[f: [nodes: {Offering, :nodes, ["lonely"]}]]';
  await deploy("lonely", asked, asked);
  await settles(gateway, "lonely", "f", "a/1 b/1 c/2");
});

it("calls the node that a hook names by that node's FunConfig", async () => {
  const routed = `[f: [${ALL}, before_execute: {Offering, :route}]]`;
  await deploy("routed", routed, routed);
  for (const [k, expected] of Object.entries({ a: "a/1", b: "b/1", c: "c/2" }))
    assert.equal(await answers(gateway, "routed", "f", { k }), expected);
});

it("keeps all functions of [node()] on one node when a canary raises the version of one", async () => {
  await rig.set(c, "versions", "2", '[put: [version: "1.1.0"], get: []]');
  await ctl(gateway, "pull");
  await rig.shows(gateway, "services", /release A on a@\S+ b@\S+ with its own get put, ?release B on c@/);
  for (const type of ["put", "get"]) assert.equal(await answers(gateway, "versions", type), "a/1");
});

it("gives a sticky value one node in all functions, also after a node is added", async () => {
  for (const [service, where] of Object.entries({ sticky_list: ALL, sticky_all: "nodes: {Node, :list, []}" })) {
    const sticky = `[${where}, choose_node_mode: {:sticky, "k"}]`;
    const functions = `[put: ${sticky}, get: ${sticky}, probe: [${where}]]`;
    await pushOld(service, functions);
    await settles(gateway, service, "probe", "a/1 b/1");
    const put = await homes(service, "put");
    await rig.push(c, [gateway], service, "1", functions);
    await settles(gateway, service, "probe", "a/1 b/1 c/1");
    assert.deepEqual(await homes(service, "get"), put);
  }
});

it("gives a sticky value the same node whichever function with another list has had it first", async () => {
  const sticky = (where) => `[${where}, choose_node_mode: {:sticky, "k"}]`;
  const functions = `[put: ${sticky(ALL)}, search: ${sticky(`nodes: ${nodes("a b")}`)}, probe: [${ALL}]]`;
  for (const service of ["searched", "fresh"]) {
    for (const node of [a, b, c]) await rig.push(node, [gateway], service, "1", functions);
    await settles(gateway, service, "probe", "a/1 b/1 c/1");
  }
  await homes("searched", "search");
  assert.deepEqual(await homes("searched", "put"), await homes("fresh", "put"));
});

it("gives a key one node in all functions when a canary raises the version of one", async () => {
  const hashed = (where, more = "") => `[nodes: ${nodes(where)}, choose_node_mode: {:hash, "k"}${more}]`;
  const old = `[put: ${hashed("a b")}, get: ${hashed("a b")}]`;
  await deploy("raised", old, `[put: ${hashed("c a b", ', version: "1.1.0"')}, get: ${hashed("c a b")}]`);
  await rig.push(a, [gateway], "raised", "1", old);
  assert.deepEqual(await homes("raised", "put"), await homes("raised", "get"));
});

it("does not wait for a canary whose nodes function hangs", async () => {
  const asked = (mfa) => `[f: [nodes: ${mfa}, timeout: 300_000]]`;
  for (const node of [a, b]) await node.run(`Offering.set_nodes("stuck", ${nodes("a b")})`);
  await deploy("stuck", asked('{Offering, :nodes, ["stuck"]}'), asked("{Offering, :hang, []}"));
  await within(atLast(0), settles(gateway, "stuck", "f", "a/1 b/1"), "the old nodes answer");
});

it("keeps sticky values on the old nodes while their nodes function is slower than the canary's", async () => {
  const functions = '[f: [nodes: {Offering, :nodes, ["slow"]}, choose_node_mode: {:sticky, "k"}]]';
  for (const node of [a, b]) await node.run(`Offering.set_nodes("slow", ${nodes("a b")})`);
  await c.run(`Offering.set_nodes("slow", ${nodes("c")})`);
  await pushOld("slow", functions);
  const before = await homes("slow", "f");
  for (const node of [a, b]) await node.run('Offering.set_nodes("slow", :hang)');
  await pushCanary("slow", functions);
  assert.deepEqual(await homes("slow", "f"), before);
});

it("does not wait for old nodes whose nodes function hangs, if the function has no key", async () => {
  const asked = (mfa) => `[f: [nodes: ${mfa}, timeout: 300_000]]`;
  await c.run(`Offering.set_nodes("mended", ${nodes("c")})`);
  await deploy("mended", asked("{Offering, :hang, []}"), asked('{Offering, :nodes, ["mended"]}'));
  await within(atLast(0), settles(gateway, "mended", "f", "c/2"), "the canary answers");
});

it("waits only once for an old node whose nodes function hangs, if the function has a key", async () => {
  const sticky = 'nodes: {Offering, :nodes, ["once"]}, choose_node_mode: {:sticky, "k"}';
  const functions = `[brief: [${sticky}, timeout: 1500], patient: [${sticky}, timeout: 300_000]]`;
  await a.run('Offering.set_nodes("once", :hang)');
  await c.run(`Offering.set_nodes("once", ${nodes("c")})`);
  await rig.push(a, [gateway], "once", "1", functions);
  await pushCanary("once", functions);
  await eventually(async () => (await call(gateway, "once", "brief", { k: "x" })) === "c/2", "the canary answers");
  assert.equal(await within(atLast(0), call(gateway, "once", "patient", { k: "x" }), "the canary answers"), "c/2");
});

it("waits for the old nodes' first answer, however quick the canary's nodes function is", async () => {
  const functions = '[f: [nodes: {Offering, :nodes, ["late"]}, choose_node_mode: {:sticky, "k"}]]';
  for (const node of [a, b]) await node.run(`Offering.set_nodes("late", {:after, 900, ${nodes("a b")}})`);
  await c.run(`Offering.set_nodes("late", ${nodes("c")})`);
  await deploy("late", functions, functions);
  const found = await Promise.all(KEYS.map((k) => call(gateway, "late", "f", { k })));
  assert.deepEqual([...new Set(found)].sort(), ["a/1", "b/1", "c/2"]);
});

const LISTS_A_GONE_NODE = `[f: [nodes: ${nodes("gone")}]]`;

for (const [service, beside] of Object.entries({ again: "", again_listed: ", also beside a release with a list" }))
  it(`uses no list of an earlier deploy if the canary returns while a call asks for its nodes${beside}`, async () => {
    const functions = `[f: [nodes: {Offering, :nodes, ["${service}"]}]]`;
    for (const node of [a, c]) await node.run(`Offering.set_nodes("${service}", ${nodes("gone")})`);
    if (beside) await rig.push(b, [gateway], service, "0", LISTS_A_GONE_NODE);
    await rig.push(a, [gateway], service, "1", functions);
    await pushCanary(service, functions);
    assert.equal(await call(gateway, service, "f"), rig.UNAVAILABLE);
    await rig.push(c, [gateway], service, "1", functions);
    await a.run(`Offering.set_nodes("${service}", {:held, ${nodes("a")}})`);
    const answer = call(gateway, service, "f");
    await eventually(async () => (await a.run("Process.whereis(:held_nodes) != nil")) === "true", "the call asks");
    await pushCanary(service, functions);
    await a.run("send(:held_nodes, :go)");
    assert.equal(await answer, "a/1");
  });

const askedFor = (service) => `[f: [nodes: {Offering, :nodes, ["${service}"]}, timeout: 300_000]]`;
const hold = (node, service, names) => node.run(`Offering.set_nodes("${service}", {:held, ${nodes(names)}})`);
const isHeld = async (node) => (await node.run("Process.whereis(:held_nodes) != nil")) === "true";

async function letGo(node) {
  await node.run("send(:held_nodes, :go)");
  await eventually(async () => !(await isHeld(node)), "the nodes function has answered");
}

for (const [version, change] of [["1", "goes back to the old release"], ["3", "is replaced"]])
  it(`asks the releases that there are now if the canary ${change} while a call asks for its nodes`, async () => {
    const service = `changed${version}`;
    await rig.push(b, [gateway], service, "0", LISTS_A_GONE_NODE);
    await hold(a, service, "gone");
    await hold(c, service, "gone");
    await rig.push(a, [gateway], service, "1", askedFor(service));
    await pushCanary(service, askedFor(service));
    const answer = call(gateway, service, "f");
    await eventually(async () => (await isHeld(a)) && isHeld(c), "the call asks");
    for (const node of [a, c]) await node.run(`Offering.set_nodes("${service}", ${nodes("c")})`);
    await rig.push(c, [gateway], service, version, askedFor(service));
    for (const node of [a, c]) await letGo(node);
    assert.equal(await answer, `c/${version}`);
  });

it("does not wait for what later calls ask the nodes functions (E-9505)", async () => {
  await rig.push(b, [gateway], "later", "0", LISTS_A_GONE_NODE);
  await hold(a, "later", "gone");
  await hold(c, "later", "gone");
  await rig.push(a, [gateway], "later", "1", askedFor("later"));
  await pushCanary("later", askedFor("later"));
  const first = call(gateway, "later", "f");
  await eventually(async () => (await isHeld(a)) && isHeld(c), "the first call asks");
  await letGo(a);
  await hold(a, "later", "a");
  const later = [];
  await eventually(() => later.push(call(gateway, "later", "f")) && isHeld(a), "a later call asks again");
  await letGo(c);
  try {
    assert.equal(await within(atLast(0), first, "the first call's answer"), rig.UNAVAILABLE);
  } finally {
    await letGo(a);
  }
  assert.deepEqual([...new Set(await Promise.all(later))], ["a/1"]);
});

it("goes on beside a nodes function that hangs, although a later call asks the other release again", async () => {
  await a.run('Offering.set_nodes("renewed", :hang)');
  await hold(c, "renewed", "c");
  await rig.push(a, [gateway], "renewed", "1", askedFor("renewed"));
  await pushCanary("renewed", askedFor("renewed"));
  const first = call(gateway, "renewed", "f");
  await eventually(() => isHeld(c), "the first call asks");
  await rig.push(b, [gateway], "renewed", "1", askedFor("renewed")); // So the canary's answer expires at once.
  await letGo(c);
  await hold(c, "renewed", "c");
  const later = [];
  await eventually(() => later.push(call(gateway, "renewed", "f")) && isHeld(c), "a later call asks again");
  try {
    assert.equal(await within(atLast(0), first, "the first call's answer"), "c/2");
  } finally {
    await letGo(c);
  }
  assert.deepEqual([...new Set(await Promise.all(later))], ["c/2"]);
});

it("asks again if a slow answer that an earlier call has asked for names no node that is up (E-9505)", async () => {
  await rig.push(b, [gateway], "rejoined", "0", LISTS_A_GONE_NODE);
  await hold(a, "rejoined", "gone");
  await rig.push(a, [gateway], "rejoined", "1", askedFor("rejoined"));
  const earlier = call(gateway, "rejoined", "f");
  await eventually(() => isHeld(a), "the earlier call asks");
  await a.run(`Offering.set_nodes("rejoined", ${nodes("a")})`);
  const later = call(gateway, "rejoined", "f");
  await sleep(1100); // An answer is slow after half a second.
  await letGo(a);
  assert.deepEqual(await Promise.all([earlier, later]), [rig.UNAVAILABLE, "a/1"]);
});

it("waits for a slow nodes function if the other release has no node that is up", async () => {
  await a.run(`Offering.set_nodes("only", {:after, 900, ${nodes("a")}})`);
  await rig.push(b, [gateway], "only", "0", LISTS_A_GONE_NODE);
  await rig.push(a, [gateway], "only", "1", '[f: [nodes: {Offering, :nodes, ["only"]}]]');
  assert.equal(await call(gateway, "only", "f"), "a/1");
});

it("waits for the old node's first answer although a function without a key has timed out on it", async () => {
  const asked = 'nodes: {Offering, :nodes, ["shared"]}';
  const functions = `[brief: [${asked}, timeout: 200], keyed: [${asked}, choose_node_mode: {:hash, "k"}]]`;
  await a.run(`Offering.set_nodes("shared", {:after, 1200, ${nodes("a")}})`);
  await c.run(`Offering.set_nodes("shared", ${nodes("c")})`);
  await rig.push(a, [gateway], "shared", "1", functions);
  await pushCanary("shared", functions);
  await call(gateway, "shared", "brief");
  const found = await Promise.all(KEYS.map((k) => call(gateway, "shared", "keyed", { k })));
  assert.deepEqual([...new Set(found)].sort(), ["a/1", "c/2"]);
});

it("gives [node()] back to its node once all have pushed a change", async () => {
  for (const node of [a, b, c]) await rig.push(node, [gateway], "changed", "1", "[f: []]");
  for (const node of [b, c, a]) await rig.push(node, [gateway], "changed", "2", "[f: []]");
  assert.equal(await answers(gateway, "changed", "f"), "a/2");
  for (const node of [c, a, b]) await rig.push(node, [gateway], "changed", "3", "[f: []]");
  assert.equal(await answers(gateway, "changed", "f"), "a/3");
});

it("lets no other FunConfig of the same list stand in for a refused one", async () => {
  for (const [service, version] of Object.entries({ twice: "1.0.0", higher: "2.0.0" })) {
    await pushOld(service, `[f: [${ALL}], f: [${ALL}, version: "${version}", ${rig.INVALID}], g: [${ALL}]]`);
    assert.match(await answers(gateway, service, "f", undefined, 2), /^(unknown|unavailable)$/, service);
  }
});

it("closes only the functions that a refused push would have changed", async () => {
  await rig.push(a, [gateway], "slip", "1", "[f: [], g: []]");
  const slips = `[f: [], g: [${rig.CLOSED}], h: [version: nil, timeout: -1]]`;
  assert.match(await rig.push(a, [gateway], "slip", "1", slips, { version: "2" }), /validation_failed/);
  assert.equal(await answers(gateway, "slip", "f"), "a/1");
  assert.match(await answers(gateway, "slip", "g"), /^(unknown|unavailable)$/);
  await rig.shows(gateway, "services", /a@\S+ gets no calls of the functions of slip that its refused push/);
  assert.match(await rig.toldBy(gateway, "slip", "g"), /a@\S+ gets no calls .* its refused push .*push again/);
  assert.match(await rig.toldBy(gateway, "slip", "typo"), /unsupported function: [^@]*ctl flows/);
  await rig.push(a, [gateway], "slip", "1", "[f: [], g: []]");
  assert.equal(await answers(gateway, "slip", "g"), "a/1");
});

it("shows a service whose first push was refused", async () => {
  assert.match(await rig.push(a, [gateway], "stillborn", "1", `[f: [${rig.INVALID}]]`), /all_invalid/);
  await rig.shows(gateway, "services", /stillborn pushed 0 .*a@\S+ gets no calls of stillborn, because its push was/);
  assert.match(await rig.push(a, [gateway], "stillborn", "1", "[f: []]"), /accepted/);
  await rig.shows(gateway, "services", /^(?!.*calls of stillborn).*stillborn pushed 1 /);
});

it("names a node that lacks a function for which only it is named", async () => {
  await rig.push(b, [gateway], "lacking", "1", "[g: []]");
  await rig.push(a, [gateway], "lacking", "2", `[f: [nodes: ${nodes("b")}, retry: 1], g: []]`);
  await rig.shows(gateway, "services", /b@\S+ gets no calls of lacking\/f, .*requests.borrow_configs/);
  assert.match(await rig.toldBy(gateway, "lacking", "f"), /have not offered it since they started.*borrow_configs/);
});

it("gives the old nodes nothing of a canary that its own lists leave out, and says so", async () => {
  const where = `nodes: ${nodes("a b")}`;
  await deploy("outside", `[f: [${where}, ${rig.CLOSED}], g: [${where}]]`, `[f: [${where}], g: [${where}]]`);
  assert.equal(await answers(gateway, "outside", "f"), "denied");
  await settles(gateway, "outside", "g", "a/1 b/1");
  await gateway.waitLine(/describe only other nodes.*service="outside" node="c@.*requests.borrow_configs/);
  await rig.shows(gateway, "services", /c@\S+ has offered FunConfigs of outside that name only other nodes/);
});

it("never calls a node by an earlier FunConfig than its refused one", async () => {
  await pushOld("refused", `[f: [${ALL}], g: [${ALL}]]`);
  await rig.push(a, [gateway], "refused", "2", `[f: [${ALL}, ${rig.INVALID}], g: [${ALL}]]`);
  await settles(gateway, "refused", "f", "b/1");
  assert.match(await rig.push(b, [gateway], "refused", "3", `[f: [${ALL}, ${rig.INVALID}]]`), /all_invalid/);
  assert.match(await answers(gateway, "refused", "f"), /^(unknown|unavailable)$/);
  assert.equal(await answers(gateway, "refused", "g"), "a/2");
  await rig.shows(gateway, "services", /a@\S+ gets no calls of refused\/f.* b@\S+ gets no calls of refused, because/);
  await rig.push(b, [gateway], "refused", "2", `[f: [${ALL}], g: [${ALL}]]`);
  await settles(gateway, "refused", "f", "b/2");
});

it("tells the operator's own call why a named node gets none", async () => {
  await rig.push(a, [gateway], "described", "1", `[f: [nodes: ${nodes("b")}]]`);
  assert.equal(await answers(gateway, "described", "f"), rig.UNAVAILABLE);
  assert.match(await rig.toldBy(gateway, "described", "f"), /have not offered it since they started.*borrow_configs/);
});

it("brings pushed functions back after ConfigDb.clear, also by a push of the same version", async () => {
  await rig.push(a, [gateway], "cleared", "1", "[f: []]");
  await a.run(`:rpc.call(:"${gateway.node}", PhoenixGenApi.ConfigDb, :clear, [])`);
  assert.equal(await call(gateway, "cleared", "f"), "unknown");
  assert.match(await rig.push(a, [gateway], "cleared", "1", "[f: []]"), /skipped/);
  assert.equal(await call(gateway, "cleared", "f"), "a/1");
});

// Last, since it replaces the gateway.
it("gives a value one node on two gateways without records, although a node was added", async () => {
  const more = "requests: {max_sticky: 0}";
  gateway = await rig.startGateway(run, "one", { more });
  const other = await rig.startGateway(run, "other", { peer: gateway, more });
  await gateway.waitLine(/link up.*other@/);
  const sticky = '[nodes: {Node, :list, []}, choose_node_mode: {:sticky, "k"}]';
  const functions = `[put: ${sticky}, get: ${sticky}, search: ${sticky}, probe: [nodes: {Node, :list, []}]]`;
  for (const node of [a, b]) await rig.push(node, [gateway, other], "two", "1", functions);
  await settles(gateway, "two", "probe", "a/1 b/1");
  await homes("two", "search");
  await rig.push(c, [gateway, other], "two", "1", functions);
  for (const each of [gateway, other]) await settles(each, "two", "probe", "a/1 b/1 c/1");
  const put = await homes("two", "put");
  assert.deepEqual(await Promise.all(KEYS.map((k) => call(other, "two", "get", { k }))), put);
});
