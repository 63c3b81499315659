// A pushed service through the life of its nodes: all members of a fleet know the nodes that one is told of, and a new
// member serves what the running ones do (W-2601, W-2653). Member b has two workers. Each FunConfig names only its own
// node, so a single call shows which release serves; functions/offers.test.js has calls that are spread.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, config, ctl, eventually, httpGet, sleep } = require("../harness");

const CLOSED = '[check_permission: {:role, ["admin"]}]';
const PULLED = "[module: Offering, function: :get_config, args: [:supported]]";
// A node has one second to connect, before another one's push takes over.
const LATE_MS = 400;
const SETTLED_MS = 1300;
// A node that repeats its push sooner makes no change (W-2601).
const REPEAT_MS = 500;
let run, svc, a, b;

const rarePulls = () => config().replace("interval_ms: 1000", "interval_ms: 600000");
const start = (name, more = "") =>
  run.gateway(
    `${rarePulls()}${more}
${name === "single" ? "" : "fleet: shop"}
control: {socket: ${run.dir}/${name}.sock}
push: {allow: [{service: "*", nodes: ["svc@*", "n*@*"]}]}
http_api: {path: /api}\n`,
    { name },
  );
const functions = (service, more = "[]") =>
  `for(i <- 1..2, do: TestPusher.fun(:${service}, "f#{i}", :echo, [{"msg", :string}], ${more}))`;
const push = (node, gateway, service, version, more = "[]", fields = "[]") =>
  node.run(`TestPusher.push(:"${gateway.node}",
    TestPusher.config(:${service}, "${version}", ${functions(service, more)}, ${fields}))`);
const library = (node, module, fn, args) =>
  svc.run(`:rpc.call(:"${node}", PhoenixGenApi.${module}, :${fn}, [${args}])`);
const supports = (node, service, more) =>
  node.run(`Offering.set(:supported, nil,
    for(config <- ${functions(service, more)}, do: {config.request_type, Enum.to_list(Map.from_struct(config))}))`);

async function statusOf(gateway, name) {
  const options = { method: "POST", headers: { "content-type": "application/json" }, body: '{"msg":"m"}' };
  return (await httpGet(gateway.port, `/api/${name}?user_id=ann`, options)).status;
}

async function allAnswer(name, status, gateways = [a, b]) {
  for (const gateway of gateways)
    await eventually(async () => (await statusOf(gateway, name)) === status, `${gateway.name}: ${status} for ${name}`);
}

// Changes arrive in their order, so all members have the earlier ones when they have a later push.
let marks = 0;
async function allHaveHeard() {
  await push(svc, a, `mark${++marks}`, 1);
  await allAnswer(`mark${marks}/f1`, 200);
}

async function firstAnswerOfNewMember(name, more) {
  const member = await start("c", more);
  const status = await statusOf(member, name);
  await member.stop();
  return status;
}

// Other nodes of the harness never finish their start.
async function startedNode(name, flags = "") {
  const node = await run.beam(name, { main: "System.no_halt(true); spawn(&TestNode.main/0)", flags: `+S 1 ${flags}` });
  await eventually(async () => (await node.run(":init.get_status()")) === "{:started, :started}", "its start");
  return node;
}

async function startInTurn(...names) {
  const nodes = [];
  for (const name of names) nodes.push(await startedNode(name));
  return nodes;
}

function crash(node) {
  node.stopping = true;
  return node.kill("SIGKILL");
}

const linked = (node, gateway) =>
  eventually(async () => (await node.run(`:"${gateway.node}" in Node.list(:connected)`)) === "true", "the link");

before(async () => {
  run = await Run.start();
  svc = await startedNode("svc");
  a = await start("a");
  b = await start("b", "workers: 2");
});
after(() => run?.stop());

it("serves through a rolling restart of nodes that keep their names and their version", async () => {
  const nodes = await startInTurn("n1", "n2");
  for (const node of nodes) await push(node, a, "same", 1);
  for (const i of [0, 1, 0]) {
    await allHaveHeard();
    await linked(nodes[1 - i], b);
    await crash(nodes[i]);
    await allAnswer("same/f1", 200);
    [nodes[i]] = await Promise.all([run.beam(nodes[i].name), sleep(REPEAT_MS)]);
    assert.match(await push(nodes[i], a, "same", 1), /:skipped/);
  }
  await Promise.all(nodes.map(crash));
});

it("keeps a node whose link comes later than that of the next one to push", async () => {
  const slow = await startedNode("n3");
  await slow.run(`Node.set_cookie(:"${b.node}", :later)`);
  const quick = await startedNode("n4");
  for (const node of [slow, quick]) await push(node, a, "links", 1);
  await allAnswer("links/f1", 200);
  await slow.run(`Node.set_cookie(:"${b.node}", Node.get_cookie()); Node.connect(:"${b.node}")`);
  await crash(quick);
  await allAnswer("links/f1", 200);
  await crash(slow);
});

it("gives a new member the node that has outlasted 25 later ones, also after an enabling", async () => {
  const first = await startedNode("n5");
  await push(first, a, "churn", 1);
  await library(a.node, "ConfigDb", "disable", '"churn", "f2"');
  for (const node of [first, svc]) await push(node, a, "churn", 2);
  await crash(first);
  // One VM takes the 25 names in turn.
  await svc.run(
    `{:ok, peer, _} = :peer.start(%{connection: :standard_io,
      args: Enum.map(~w(+S 1 +sbwt none -connect_all false), &to_charlist/1)})
    for i <- 1..25, name = :"n_pod#{i}@127.0.0.1" do
      {:ok, _} = :peer.call(peer, :net_kernel, :start, [[name, :longnames]], 60_000)
      config = TestPusher.config(:churn, "2", ${functions("churn", "[nodes: [name]]")}, nodes: [name])
      {:ok, :skipped, _} =
        :peer.call(peer, :rpc, :call, [:"${a.node}", PhoenixGenApi.ConfigReceiver, :push, [config, []]])
      :ok = :peer.call(peer, :net_kernel, :stop, [], 60_000)
    end
    :peer.stop(peer)`,
    120000,
  );
  await allAnswer("churn/f1", 200);
  for (const more of ["", "workers: 2"]) assert.equal(await firstAnswerOfNewMember("churn/f1", more), 200, more);
  await library(a.node, "ConfigDb", "enable", '"churn", "f2"');
  await allAnswer("churn/f2", 200);
  await library(a.node, "ConfigReceiver", "delete_pushed_service", ":churn"); // Its nodes would be dialled for good.
});

it("gives a new member no version that was withdrawn without a push", async () => {
  await push(svc, a, "silent", 1, CLOSED);
  const canary = await startedNode("n6");
  await push(canary, a, "silent", 2);
  await allAnswer("silent/f1", 200);
  await crash(canary);
  await allAnswer("silent/f1", 403);
  const again = await startedNode("n6");
  for (const node of [a.node, b.node, "b-w2@127.0.0.1"]) await again.run(`Node.connect(:"${node}")`);
  assert.equal(await firstAnswerOfNewMember("silent/f1"), 403);
  await crash(again);
});

it("keeps a function that was changed by rpc since the push on a new member", async () => {
  await push(svc, a, "updated", 1);
  await library(a.node, "ConfigDb", "update", `hd(${functions("updated", CLOSED)})`);
  await allAnswer("updated/f1", 403);
  assert.equal(await firstAnswerOfNewMember("updated/f1"), 403);
});

it("gives a new member at once the version that serves after a failed canary, with its changes by rpc", async () => {
  const canary = await startedNode("n9");
  await push(svc, a, "failed", 1);
  await push(canary, a, "failed", 2, CLOSED);
  await allAnswer("failed/f2", 403);
  await crash(canary);
  await allAnswer("failed/f2", 200);
  await library(a.node, "ConfigDb", "update", `hd(${functions("failed", CLOSED)})`);
  const member = await start("c");
  assert.equal(await statusOf(member, "failed/f2"), 200);
  await sleep(SETTLED_MS);
  assert.equal(await statusOf(member, "failed/f1"), 403);
  await member.stop();
});

// The link of a node that is stopped comes up when the node continues.
async function whileStopped(node, action) {
  node.process.kill("SIGSTOP");
  const [result] = await Promise.all([action(), sleep(LATE_MS).then(() => node.process.kill("SIGCONT"))]);
  await sleep(SETTLED_MS);
  return result;
}

it("keeps a change by rpc on a new member whose link to the first node comes last", async () => {
  const first = await startedNode("n10");
  for (const node of [first, svc]) await push(node, a, "order", 1);
  await library(a.node, "ConfigDb", "update", `hd(${functions("order", CLOSED)})`);
  const member = await whileStopped(first, () => start("c"));
  assert.equal(await statusOf(member, "order/f1"), 403);
  await Promise.all([member.stop(), crash(first)]);
});

// The answer at the moment when the member is ready, and the one after all its links are up.
async function answersOfNewMember(name, late, more) {
  const [member, first] = await whileStopped(late, async () => {
    const member = await start("c", more);
    return [member, await statusOf(member, name)];
  });
  await linked(late, member);
  const later = await statusOf(member, name);
  await member.stop();
  return [first, later];
}

it("gives a new member the release that the running ones serve, whichever link is late (W-2655)", async () => {
  const [older, newer] = await startInTurn("n11", "n12");
  for (const [node, version, more] of [[older, 1, "[]"], [newer, 2, CLOSED]]) {
    await supports(node, "mixed", more);
    await push(node, a, "mixed", version, more, PULLED);
  }
  await allHaveHeard();
  for (const member of [a, b]) await ctl(member, "pull", "mixed");
  const status = await statusOf(a, "mixed/f1");
  assert.ok([200, 403].includes(status), `${status}`);
  for (const [late, more] of [[older], [newer], [newer, "workers: 2"]])
    assert.equal((await answersOfNewMember("mixed/f1", late, more))[1], status, late.name);
  await Promise.all([crash(older), crash(newer)]);
});

// A node and a gateway cannot connect while they disagree about the cookie.
const cut = (node, gateway) =>
  node.run(`Node.set_cookie(:"${gateway.node}", :later); Node.disconnect(:"${gateway.node}")`);
const heal = (node, gateway) =>
  node.run(`Node.set_cookie(:"${gateway.node}", Node.get_cookie()); Node.connect(:"${gateway.node}")`);
const lossesOf = (gateway, node) => gateway.lines.filter((line) => /link down/.test(line) && line.includes(node.node));

it("pulls from an outdated node that returns, once the last pusher is gone (W-2655)", async () => {
  const [kept, undone, wrong] = await startInTurn("n34", "n35", "n36");
  const single = await start("single");
  for (const [node, version, more] of [[kept, 1, CLOSED], [wrong, 2, "[]"], [undone, 1, CLOSED]]) {
    await supports(node, "undone", more);
    await push(node, single, "undone", version, more, PULLED);
  }
  await cut(kept, single);
  await eventually(() => lossesOf(single, kept).length > 0, "the loss");
  await crash(undone);
  await allAnswer("undone/f1", 200, [single]);
  await heal(kept, single);
  await allAnswer("undone/f1", 403, [single]);
  await Promise.all([single.stop(), crash(kept), crash(wrong)]);
});

it("goes back to a node that has started, when a pusher hangs in its start for 30 s (W-2655)", async () => {
  const main = "spawn(&TestNode.main/0); Process.sleep(:infinity)";
  const hanging = await run.beam("n41", { main }); // The node that has run longest serves first (S-205).
  const older = await startedNode("n40");
  const gateway = await run.gateway(`${config()}http_api: {path: /api}\n`, { name: "often" });
  for (const [node, version, more] of [[older, 1, CLOSED], [hanging, 2, "[]"]]) {
    await supports(node, "hung", more);
    assert.equal(await push(node, gateway, "hung", version, more, PULLED), "{:ok, :accepted}");
    await gateway.waitLine(new RegExp(`functions pulled.*service="hung" node="${node.node}"`));
  }
  await allAnswer("hung/f1", 200, [gateway]);
  await allAnswer("hung/f1", 403, [gateway]);
  await Promise.all([gateway.stop(), crash(older), crash(hanging)]);
});

it("pulls from a node that has started, when the whole fleet and the first node restart (N-0491)", async () => {
  const text = `${rarePulls()}fleet: whole\nhttp_api: {path: /api}\npush: {snapshot_file: ${run.dir}/whole.pushed}\n`;
  const [first, started] = [await run.beam("n16"), await startedNode("n17")];
  let gateway = await run.gateway(text, { name: "whole" });
  for (const [node, more] of [[first, "[]"], [started, CLOSED]]) {
    await supports(node, "whole", more);
    await push(node, gateway, "whole", 1, "[]", PULLED);
  }
  assert.match(await first.run(":init.get_status()"), /:starting/);
  await gateway.stop();
  gateway = await whileStopped(started, () => run.gateway(text, { name: "whole" }));
  await linked(started, gateway);
  await allAnswer("whole/f1", 403, [gateway]);
  await Promise.all([gateway.stop(), crash(first), crash(started)]);
});

it("gives a new member no withdrawn version while only it is connected to the node that has returned", async () => {
  await push(svc, a, "returned", 1, CLOSED);
  const canary = await startedNode("n18");
  await push(canary, a, "returned", 2);
  await allAnswer("returned/f1", 200);
  for (const node of [b.node, "b-w2@127.0.0.1"]) await linked(canary, { node });
  await crash(canary);
  await allAnswer("returned/f1", 403);
  const flags = ["a", "b", "b-w2"].map((name) => `-setcookie ${name}@127.0.0.1 later`).join(" ");
  const again = await run.beam("n18", { flags });
  await again.run(`spawn(fn -> for _ <- 1..1000, do: {Node.connect(:"c@127.0.0.1"), Process.sleep(20)} end)`);
  for (const late of [svc, again])
    assert.deepEqual(await answersOfNewMember("returned/f1", late), [403, 403], late.name);
  await crash(again);
});

it("forgets a stopped node at the next version, without a fleet and on a new member", async () => {
  const text = `${config()}control: {socket: ${run.dir}/alone.sock}\npush: {snapshot_file: ${run.dir}/alone.pushed}\n`;
  const alone = await run.gateway(text, { name: "alone" });
  const older = await startedNode("n13");
  for (const gateway of [a, alone]) {
    await push(older, gateway, "forgets", 1);
    await push(svc, gateway, "forgets", 2);
  }
  await allHaveHeard();
  await older.kill("SIGTERM");
  for (const gateway of [a, alone]) {
    await eventually(() => lossesOf(gateway, older).length > 0, "the loss");
    await push(svc, gateway, "forgets", 3);
  }
  await allHaveHeard();
  await alone.stop();
  for (const gateway of [await run.gateway(text, { name: "alone" }), await start("c")]) {
    const served = () => library(gateway.node, "ConfigReceiver", "verify", ':forgets, "3"');
    await eventually(async () => !(await ctl(gateway, "nodes")).out.includes("n13@"), `${gateway.name} forgets it`);
    assert.equal(await served(), "{:ok, :matched}");
    await gateway.stop();
  }
});

it("lets no old push open what a pull has closed since (W-2654)", async () => {
  await supports(svc, "pulled", CLOSED);
  await push(svc, a, "pulled", 1, "[]", PULLED);
  await library(a.node, "ConfigDb", "disable", '"pulled", "f2"');
  await push(svc, a, "pulled", 2, "[]", PULLED);
  await allHaveHeard();
  for (const member of [a, b]) await ctl(member, "pull", "pulled");
  await allAnswer("pulled/f1", 403);
  await library(a.node, "ConfigDb", "enable", '"pulled", "f2"');
  await allHaveHeard();
  assert.deepEqual([await statusOf(a, "pulled/f1"), await statusOf(b, "pulled/f1")], [403, 403]);
  for (const more of ["", "workers: 2"]) assert.equal(await firstAnswerOfNewMember("pulled/f1", more), 403, more);
});

it("lets no old push serve when another node takes over, also without a fleet", async () => {
  const single = await start("single");
  const first = await startedNode("n7");
  for (const node of [first, svc]) {
    await supports(node, "taken", CLOSED);
    await push(node, single, "taken", 1, "[]", PULLED);
  }
  await ctl(single, "pull", "taken");
  await allAnswer("taken/f1", 403, [single]);
  await crash(first);
  await eventually(() => lossesOf(single, first).length > 0, "the loss");
  assert.equal(await statusOf(single, "taken/f1"), 403);
  await single.stop();
});

it("takes a push that names the gateway which is told on all members and workers (K-033)", async () => {
  for (const [version, told] of [a, b].entries()) {
    assert.equal(await push(svc, told, "named", version, CLOSED, `[nodes: [:"${told.node}"]]`), "{:ok, :accepted}");
    for (const node of [a.node, b.node, "b-w2@127.0.0.1"]) {
      const verify = () => library(node, "ConfigReceiver", "verify", `:named, "${version}"`);
      await eventually(async () => (await verify()) === "{:ok, :matched}", `${node} has version ${version}`);
    }
  }
  assert.equal(await firstAnswerOfNewMember("named/f1"), 403);
});

it("takes a later push on a member that has refused the first, and copies nothing from it until then", async () => {
  const strict = await run.gateway(`${config()}fleet: strict\nhttp_api: {path: /api}
push: {allow: [{service: "*", nodes: ["svc@*"]}]}\n`, { name: "strict" });
  const lenient = () => run.gateway(`${config()}fleet: strict\nhttp_api: {path: /api}
push: {snapshot_file: ${run.dir}/lenient.pushed}\n`, { name: "lenient" });
  let told = await lenient();
  const first = await startedNode("n8");
  await push(svc, told, "rules", 1);
  await push(first, told, "rules", 2, CLOSED);
  await strict.waitLine(/push refused.*push_not_allowed/);
  await told.stop();
  told = await lenient();
  assert.deepEqual([await statusOf(told, "rules/f1"), await statusOf(strict, "rules/f1")], [403, 200]);
  assert.match(await push(svc, told, "rules", 2, CLOSED), /:skipped/);
  await allAnswer("rules/f1", 403, [strict]);
  await Promise.all([strict.stop(), told.stop()]);
});
