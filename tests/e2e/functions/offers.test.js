// Which FunConfig serves on which node, while nodes of two releases come and go. Twelve services share three nodes:
// each way to deliver FunConfigs with each way to name nodes. Each case asks a lone gateway, one with workers and a
// fleet.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, ctl, eventually } = require("../harness");
const rig = require("../support/two_releases");

const { SERVICES, TYPES } = rig;
const OWN = SERVICES.filter((service) => service.endsWith("own"));
const SPREAD = SERVICES.filter((service) => !OWN.includes(service));
// Nodes push to `told`, and `member` hears of that.
const KINDS = { alone: "", workers: "workers: 2", told: "fleet: shop", member: "fleet: shop\nworkers: 2" };
const gateways = {};
const shops = {};
let run;

const named = (pattern) => Object.values(gateways).filter((gateway) => pattern.test(gateway.name));
const [ALL, TOLD] = [/./, /alone|workers|told/];

async function startGateway(name) {
  gateways[name]?.channels.forEach((call) => call.end());
  await gateways[name]?.stop();
  // With HTTP or MCP, a process has the nodes read their documentation after each change, which is costly.
  const settings = rig.settings(run, name).replace(/^(http_api|mcp):.*\n/gm, name === "alone" ? "$&" : "");
  const text = `${settings}${KINDS[name]}\n`;
  const gateway = await run.gateway(text, { name });
  gateway.channels = await rig.channelsToAll(gateway);
  gateway.callers = [...gateway.channels, ...(name === "alone" ? [rig.byHttp(gateway), rig.byMcp(gateway)] : [])];
  gateways[name] = gateway;
}

async function connectToAll(node) {
  const processes = run.epmdNames().filter((name) => name.split("-")[0] in KINDS);
  const code = `Enum.count(~w(${processes.join(" ")}), &Node.connect(:"#{&1}@127.0.0.1"))`;
  await eventually(async () => (await node.run(code)) === "6", "the links to all processes");
}

// Another cookie keeps the gateways out until the node has booted, which their questions would slow down.
async function start(name, release) {
  shops[name] = await rig.startShop(run, name, release, "-setcookie later");
  await shops[name].run(`Node.set_cookie(:"${run.cookie}")`);
  await connectToAll(shops[name]);
  await rig.pushTo(named(TOLD), shops[name]);
}

async function stop(name, signal = "SIGTERM") {
  await shops[name]?.kill(signal);
  delete shops[name];
}

// Starts and stops nodes until shop1 to shop3 run these releases.
async function deploy(...releases) {
  for (const [i, name] of ["shop1", "shop2", "shop3"].entries()) {
    if (shops[name]?.release === releases[i]) continue;
    await stop(name);
    if (releases[i]) await start(name, releases[i]);
  }
}

// Runs check(call, service) for each caller of these gateways.
async function each(pattern, services, check) {
  const callers = named(pattern).flatMap((gateway) => gateway.callers);
  const outcomes = await Promise.allSettled(callers.map(async (call) => {
    for (const service of services) await check(call, service);
  }));
  const failures = outcomes.filter(({ reason }) => reason).map(({ reason }) => reason.message);
  assert.ok(callers.length > 0 && failures.length === 0, failures.join("\n"));
}

const serves = (release, pattern = ALL) =>
  each(pattern, SERVICES, (call, service) =>
    eventually(() => rig.assertRelease(release, call, service, TYPES), `release ${release} serves`));

async function assertOnly(names, call, service, count = 4) {
  for (let i = 0; i < count; i++) {
    const { node, value } = await call(service, "where");
    assert.ok(names.includes(node), `${call.label}, ${service}: ${node ?? value}`);
  }
  return true;
}

const staysOn = (name, services) =>
  each(ALL, services, (call, service) => eventually(() => assertOnly([name], call, service), `${name} serves`));

const reaches = (name, pattern = ALL) =>
  each(pattern, SPREAD, (call, service) =>
    eventually(async () => (await call(service, "where")).node === name, `${call.label}, ${service} reaches ${name}`));

const assertAllRight = () =>
  each(ALL, SERVICES, async (call, service) => {
    for (const type of TYPES) {
      const answer = await call(service, type);
      assert.ok(rig.isRight(type, answer), `${call.label}, ${service}/${type}: ${JSON.stringify(answer)}`);
    }
  });

before(async () => {
  run = await Run.start();
  for (const name of ["shop1", "shop2"]) shops[name] = await rig.startShop(run, name, 1);
  for (const name of Object.keys(KINDS)) await startGateway(name);
  for (const name of ["shop2", "shop1"]) await rig.pushTo(named(TOLD), shops[name]);
  await serves(1);
});
after(() => {
  for (const gateway of named(ALL)) gateway.channels.forEach((call) => call.end());
  return run?.stop();
});

it("keeps [node()] on the first listed node, or else on the one that has run longest", async () => {
  await staysOn("shop2", ["pulled_own"]);
  await staysOn("shop1", ["pushed_own", "both_own"]);
  await stop("shop1");
  await start("shop1", 1);
  await reaches("shop1");
  await each(ALL, OWN, (call, service) => assertOnly(["shop2"], call, service));
});

it("gives a visitor no call, and takes no FunConfig from it (N-059)", async (t) => {
  const laptop = await rig.startShop(run, "shop_debug", 2, "-hidden");
  t.after(() => laptop.kill());
  await connectToAll(laptop);
  for (const gateway of named(ALL)) await ctl(gateway, "pull");
  await each(ALL, SPREAD, async (call, service) => {
    await rig.assertRelease(1, call, service, ["report", "new"]);
    await assertOnly(["shop1", "shop2"], call, service);
  });
});

it("gives a cordoned node no calls, and has the next one take over", async (t) => {
  const tell = async (command) => {
    for (const gateway of named(TOLD)) assert.equal((await ctl(gateway, command, shops.shop2.node)).err, "");
  };
  t.after(() => tell("uncordon"));
  await tell("cordon");
  for (const gateway of named(ALL))
    await eventually(async () => /shop2@\S+ is out of service/.test((await ctl(gateway, "health")).out), "health");
  await staysOn("shop1", OWN);
  await each(ALL, SPREAD, (call, service) => assertOnly(["shop1"], call, service));
  await tell("uncordon");
  await reaches("shop2");
  await staysOn("shop2", ["pulled_own"]);
});

it("has the next node take over [node()] while the first one hangs", async () => {
  const { node } = await gateways.alone.channels[0]("pushed_own", "where");
  const from = named(ALL).map((gateway) => gateway.lines.length);
  await shops[node].freeze();
  await each(ALL, OWN, (call, service) =>
    eventually(async () => (await call(service, "hasty")).node, `${call.label}, ${service} answers`),
  ).finally(() => shops[node].thaw());
  named(ALL).forEach((gateway, i) => assert.doesNotMatch(gateway.lines.slice(from[i]).join("\n"), /net_tick_timeout/));
  await staysOn(node, ["pushed_own", "both_own"]);
});

it("calls each node by its own FunConfig while a canary runs", async () => {
  await deploy(1, 1, 2);
  await assertAllRight();
  await reaches("shop3");
  await reaches("shop1");
  await assertAllRight();
  await each(ALL, SPREAD, async (call, service) => {
    await rig.assertRelease(1, call, service, ["old"]);
    await rig.assertRelease(2, call, service, ["new"]);
    const paged = await call(service, "list", { id: "bob", page: 2 });
    assert.equal(paged.node, "shop3", `${call.label}, ${service}: ${paged.value}`);
  });
  await staysOn("shop2", ["pulled_own"]);
  await staysOn("shop3", ["pushed_own"]);
});

it("gives gateways and workers that start beside a canary the same answers", async () => {
  await deploy(1, 1, 2);
  await Promise.all(named(/workers|member/).map(({ name }) => startGateway(name)));
  await assertAllRight();
  await reaches("shop3", /workers|member/);
  await staysOn("shop2", ["pulled_own"]);
});

it("opens no old permission when links break and return", async () => {
  await deploy(1, 1, 2);
  for (const name of ["shop3", "shop1"]) {
    await shops[name].run("for gateway <- Node.list(:hidden), do: {Node.disconnect(gateway), Node.connect(gateway)}");
    await assertAllRight();
    await reaches(name);
  }
  for (const gateway of named(ALL)) await ctl(gateway, "pull");
  await assertAllRight();
});

it("goes back to the old release when the canary stops", async () => {
  await deploy(1, 1, 2);
  await stop("shop3");
  await assertAllRight();
  await serves(1);
});

it("lets no old permission outlast a deploy in which an old node has restarted", async () => {
  await deploy(2, 1, 2);
  await stop("shop2", "SIGKILL");
  await start("shop2", 1);
  await assertAllRight();
  await stop("shop2", "SIGKILL");
  await serves(2);
  await Promise.all(named(/alone|member/).map(({ name }) => startGateway(name)));
  await serves(2, /alone|member/);
  // The killed node's version is shown for as long as its offer counts, which is a few seconds (S-201, S-204).
  for (const { node } of named(ALL)) {
    const pushed = `:rpc.call(:"${node}", PhoenixGenApi.ConfigReceiver, :get_all_pushed_services, [])`;
    const versions = () => shops.shop1.run(`Enum.uniq(Map.values(${pushed}))`);
    await eventually(async () => (await versions()) === '["2.0.0"]', `${node} shows only the new version`);
  }
});
