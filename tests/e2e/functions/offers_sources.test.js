// FunConfigs that do not come from a visible node at its start: changes at run time, pushes for other nodes, an
// imported gateway, and hidden nodes. Each case asks a lone gateway and a fleet, both with requests.borrow_configs.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Run, ctl, eventually, freePort } = require("../harness");
const rig = require("../support/two_releases");

const SHOPS = '[:"shop1@127.0.0.1", :"shop2@127.0.0.1"]';
const TOLD = "lone@127.0.0.1 told@127.0.0.1";
const CLOSE = 'Enum.map(&%{&1 | check_permission: {:arg, "id"}})';
const on = (nodes) => `Enum.map(&%{&1 | nodes: ${nodes}})`;
const ROWS = [
  rig.serviceRow("twice_connected", ["shop1@127.0.0.1", "shop2@127.0.0.1", "canary*@*"]),
  { ...rig.serviceRow("stored_own", ["shop1@127.0.0.1", "shop2@127.0.0.1"]), module: "Stored" },
  rig.serviceRow("imported_list", ["hidden@127.0.0.1"]),
  rig.serviceRow("named_own", ["hid*@*"]),
  rig.serviceRow("dialling_own", ["dialling*@*"]),
  rig.serviceRow("dialling_connected", ["dialling*@*"]),
];
const BORROWS = "requests: {borrow_configs: true}";
const FLEET = `fleet: shop\n${BORROWS}`;
const MORE = { lone: BORROWS, told: FLEET, member: `${FLEET}\nworkers: 2` };
const gateways = {};
let run, shops;

async function startGateway(name) {
  gateways[name]?.callers.forEach((call) => call.end());
  await gateways[name]?.stop();
  const rows = ROWS.map((row) => ({ ...row, required: false }));
  const text = `${rig.settings(run, name, rows)}pull: {interval_ms: 1000}\n${MORE[name]}\n`;
  gateways[name] = await run.gateway(text, { name });
  gateways[name].callers = await rig.channelsToAll(gateways[name]);
}

const callers = () => Object.values(gateways).flatMap((gateway) => gateway.callers ?? []);

// Waits until twenty calls in a row give just these nodes or refusals, through each process.
async function answers(service, expected, from = callers()) {
  for (const call of from)
    await eventually(async () => {
      const seen = new Set();
      for (let i = 0; i < 20; i++) seen.add(await call(service, "where").then(({ node, value }) => node ?? value));
      assert.equal([...seen].sort().join(" "), expected);
      return true;
    }, `${call.label}, ${service}`);
}

async function push(node, service, version, edit = "Enum.to_list()", nodes = SHOPS, to = TOLD) {
  const told = await node.run(`functions = TwoReleases.get_config("${service}") |> elem(1) |> ${edit}
    config = TestPusher.config("${service}", "${version}", functions, nodes: ${nodes})
    for gateway <- ~w(${to})a, uniq: true, do: elem(TestPusher.push(gateway, config), 0)`);
  assert.equal(told, "[:ok]");
}

before(async () => {
  run = await Run.start();
  shops = await Promise.all(["shop1", "shop2"].map((name) => rig.startShop(run, name, 1)));
  await rig.startShop(run, "hidden", 1, "-hidden");
  for (const shop of shops)
    await shop.run(`defmodule Stored do
      def get_config(service) do
        functions = for f <- elem(TwoReleases.get_config(service), 1), do: %{f | nodes: ${SHOPS}}
        if File.exists?("fails_#{node()}"), do: raise("no database")
        {:ok, if(File.exists?("closed"), do: functions |> ${CLOSE}, else: functions)}
      end
    end`);
  await Promise.all(Object.keys(MORE).map(startGateway));
});
after(() => {
  callers().forEach((call) => call.end());
  return run?.stop();
});

it("applies one node's push at run time to the nodes that it names", async () => {
  for (const shop of shops) await push(shop, "changed_list", "1");
  await answers("changed_list", "shop1 shop2");
  await push(shops[1], "changed_list", "2", CLOSE);
  await answers("changed_list", "denied");
  await push(shops[0], "changed_list", "3");
  await answers("changed_list", "shop1 shop2");
});

it("moves the calls to a node that names only itself at run time (S-202, S-205)", async () => {
  for (const service of ["drained_list", "leader_own"]) {
    for (const shop of shops) await push(shop, service, "1");
    await push(shops[1], service, "2", on("[node()]"));
    await answers(service, "shop2");
  }
  await push(shops[0], "leader_own", "3");
  await answers("leader_own", "shop1");
});

it("applies a push at run time whatever versions the nodes have had (S-202)", async () => {
  for (const [i, shop] of shops.entries()) await push(shop, "stamped_list", `t${i}`);
  await push(shops[0], "stamped_list", "t2", CLOSE);
  await answers("stamped_list", "denied");
});

it("calls a node without an offer by the FunConfig that names it (S-209)", async () => {
  const green = await rig.startShop(run, "green", 2, "-hidden");
  await push(shops[0], "green_list", "1", on(SHOPS));
  await push(green, "green_list", "2", on('[node(), :"blue@127.0.0.1"]'), "[node()]");
  const seen = new Set();
  for (let i = 0; seen.size < 3; i++) {
    const answer = await gateways.told.callers[0]("green_list", "transfer");
    assert.ok(i < 5000 && rig.isRight("transfer", answer), JSON.stringify(answer));
    seen.add(answer.node);
  }
  await green.kill("SIGTERM");
});

it("leaves the other nodes their offers at a canary's first push (S-202)", async () => {
  const all = `[:"late@127.0.0.1" | ${SHOPS}]`;
  const script = await rig.startShop(run, "seed", 1, "-hidden");
  await push(script, "seeded_asked", "1", CLOSE, all);
  const canary = await rig.startShop(run, "late", 1, "-hidden");
  await startGateway("member");
  for (const service of ["seeded_asked", "marked_own"]) await push(canary, service, "2", undefined, all);
  await answers("marked_own", "late");
  await Promise.all([script, canary].map((node) => node.kill("SIGTERM")));
  await answers("seeded_asked", "denied");
});

it("retries on another release when a lone canary fails (S-206)", async () => {
  const retried = "Enum.map(&%{&1 | retry: {:all_nodes, 1}})";
  await push(shops[0], "retried_list", "1", retried);
  await push(shops[1], "retried_list", "2", `${retried} |> Enum.map(&%{&1 | mfa: {TwoReleases, :new, []}})`);
  await answers("retried_list", "shop1", gateways.told.callers);
});

// Resolves with the node of each of twelve keys, at a new gateway that has met the nodes in this order.
async function hashedBy(name, order, nodes, more = "") {
  const hashed = `Enum.map(&%{&1 | choose_node_mode: {:hash, "id"}, nodes: ${nodes}})`;
  const gateway = await run.gateway(rig.settings(run, name, []) + more, { name });
  for (const shop of order) await push(shop, "hashed_connected", "1", hashed, SHOPS, gateway.node);
  const where = async (id) => (await rig.byHttp(gateway)("hashed_connected", "where", { id })).node;
  let map;
  await eventually(async () => {
    const former = map;
    map = await Promise.all([..."abcdefghijkl"].map(where));
    return map.every(Boolean) && new Set(map).size === 2 && `${map}` === `${former}`;
  }, "both nodes serve");
  await gateway.stop();
  return map;
}

it("sends a key to one node whatever the order of links, and keeps the order of code nodes (S-206)", async () => {
  const map = await hashedBy("forth", shops, "{Node, :list, []}");
  assert.deepEqual(await hashedBy("back", [...shops].reverse(), "{Node, :list, []}"), map);
  const code = await hashedBy("code", shops, ":local", "requests: {code_nodes: [shop2@127.0.0.1, shop1@127.0.0.1]}");
  assert.deepEqual(code, map.map((node) => (node === "shop1" ? "shop2" : "shop1")));
});

it("runs a large queued call after its FunConfig has changed (S-206)", async () => {
  const port = await freePort();
  const metrics = async () => (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  const text = `${rig.settings(run, "queue", [])}requests: {async_limit: 1, queue_timeout_ms: 60000}
admin: {port: ${port}}\n`;
  const gateway = await run.gateway(text, { name: "queue" });
  await shops[0].run(`defmodule Held do
    def run(id, info) do
      if File.exists?("free"), do: TwoReleases.where(id, info), else: (Process.sleep(20); run(id, info))
    end
  end`);
  const held = (ms) => `Enum.map(&%{&1 | response_type: :async, mfa: {Held, :run, []}, timeout: ${ms}})`;
  await push(shops[0], "queued_own", "1", held(60000), "[node()]", gateway.node);
  const calls = [1, 2].map(() => rig.byHttp(gateway)("queued_own", "where", { id: "x".repeat(2000) }));
  await eventually(async () => /requests_in_flight 2$/m.test(await metrics()), "both calls have come");
  await push(shops[0], "queued_own", "2", held(61000), "[node()]", gateway.node);
  await shops[0].run('File.touch!("free")');
  for (const answer of await Promise.all(calls)) assert.equal(answer.node, "shop1", gateway.log());
  await gateway.stop();
});

it("ends the push of a canary that was pulled too (S-201)", async () => {
  const canary = await rig.startShop(run, "canary", 2, "-hidden");
  const both = [gateways.lone, gateways.told];
  await rig.pushTo(both, canary, ["twice_connected"]);
  for (const gateway of both) await gateway.waitLine(/functions pulled.*twice_connected.*canary@/);
  await canary.kill("SIGTERM");
  for (const { callers } of both)
    await eventually(() => rig.assertRelease(1, callers[0], "twice_connected"), "the canary's functions have gone");
});

it("keeps a deploy script's push when the script has ended, also through a restart (S-203)", async () => {
  for (const shop of shops) await push(shop, "replaced_list", "1");
  const script = await rig.startShop(run, "script", 1, "-hidden");
  await push(script, "replaced_list", "2", CLOSE);
  for (const shop of shops) await push(shop, "unnamed_list", "1");
  await push(script, "unnamed_list", "2", CLOSE, `[node() | ${SHOPS}]`);
  await gateways.told.waitLine(/replaces their own functions.*unnamed_list/);
  for (const service of ["script_list", "script_asked", "copied_list"]) await push(script, service, "1");
  await push(shops[0], "copied_list", "2", CLOSE);
  await script.kill("SIGTERM");
  for (const restarted of [[], ["lone", "member"]]) {
    await Promise.all(restarted.map(startGateway));
    for (const service of ["script_list", "script_asked"]) await answers(service, "shop1 shop2");
    for (const service of ["replaced_list", "unnamed_list", "copied_list"]) await answers(service, "denied");
  }
});

it("calls the nodes that an imported gateway names, which offer nothing themselves", () =>
  answers("imported_list", "shop1 shop2"));

it("follows a supporter whose answer comes from a database", async () => {
  await answers("stored_own", "shop1 shop2");
  await shops[0].run('File.touch!("closed")');
  await answers("stored_own", "denied");
  await shops[0].run('File.rm!("closed")');
  await answers("stored_own", "shop1 shop2");
});

it("lets a node whose supporter fails follow the others of its release (S-202)", async () => {
  await shops[1].run('File.touch!("fails_#{node()}"); File.touch!("closed")');
  await answers("stored_own", "denied");
  await shops[1].run('File.rm!("closed"); File.rm!("fails_#{node()}")');
  await answers("stored_own", "shop1 shop2");
});

it("serves from a hidden node that is named or has pushed (N-059)", async () => {
  await answers("named_own", "hidden");
  const node = await rig.startShop(run, "dialling", 1, "-hidden");
  await node.run('for gateway <- ~w(lone@127.0.0.1 told@127.0.0.1)a, do: Node.connect(gateway)');
  await gateways.told.waitLine(/taken for a visitor.*dialling@/);
  await eventually(async () => /dialling@\S+ is hidden/.test((await ctl(gateways.told, "health")).out), "the finding");
  await answers("dialling_own", '"Service temporarily unavailable"', gateways.told.callers);
  await rig.pushTo([gateways.lone, gateways.told], node, ["pushed_own"]);
  for (const service of ["pushed_own", "dialling_own"]) await answers(service, "dialling");
});

it("takes a hidden node into the patterns of services and applications once discovery finds it (N-059)", async () => {
  const text = `${rig.settings(run, "finder", [rig.serviceRow("found_own", ["found*@*"])])}
applications: [{nodes: ["found*@*"], endpoint: App.Endpoint}]\n`;
  const finder = await run.gateway(text, { name: "finder", wait: false });
  const node = await rig.startShop(run, "found", 1, "-hidden");
  await eventually(async () => (await node.run(`Node.connect(:"${finder.node}")`)) === "true", "the link");
  await finder.waitLine(/taken for a visitor/);
  const members = async () => (await ctl(finder, "--json", "applications")).json.map((row) => row.node);
  assert.deepEqual(await members(), []);
  fs.appendFileSync(finder.file, "discovery: {dns: [localhost]}\n");
  await ctl(finder, "reload");
  await answers("found_own", "found", [rig.byHttp(finder)]);
  assert.deepEqual(await members(), [node.node]);
});

it("has each node push that verifies first", async () => {
  const verify = (shop, { node }) => shop.run(`TestPusher.verify(:"${node}", "verified_own", "1.0.0")`);
  await rig.pushTo([gateways.lone, gateways.told], shops[0], ["verified_own"]);
  assert.equal(await verify(shops[0], gateways.told), "{:ok, :matched}");
  assert.equal(await verify(shops[1], gateways.told), "{:error, :not_found}");
});
