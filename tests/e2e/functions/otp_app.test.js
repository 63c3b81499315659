// S-8000..S-8003: an entry with otp_app serves all services of an application, through deploys, reloads and upgrades.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { after, afterEach, before, it } = require("node:test");
const { ROOT, Run, ctl, eventually } = require("../harness");
const offering = require("../support/offering");
const { byMcp } = require("../support/two_releases");

const { call, settles, shows } = offering;

// Each module's function answers with its node and its own name. Vendor.Admin is a dependency's.
const MODULES = {
  "Shop.Orders": 'name: "orders"',
  "Shop.OrderAPI": 'name: "orders", include: [Shop.Invoices]',
  "Shop.Invoices": 'name: "orders"',
  "Shop.Rates": 'name: "rates"',
  "Shop.Refunds": 'name: "refunds"',
  "Mail.Letters": 'name: "letters"',
  "Mail.Rates": 'name: "rates"',
  "Vendor.Admin": 'name: "admin"',
};
const RELEASES = {
  old: { shop: ["Shop.Orders", "Shop.Rates"], vendor: ["Vendor.Admin"] },
  new: { shop: ["Shop.OrderAPI", "Shop.Invoices", "Shop.Rates", "Shop.Refunds"] },
  twice: { shop: ["Shop.Orders", "Shop.Invoices", "Shop.Rates"] },
  bare: { shop: [] },
  umbrella: { shop: ["Shop.Orders"], mail: ["Mail.Letters"] },
  mail: { mail: ["Mail.Letters", "Mail.Rates"] },
};
let run;
let kept;

function source([module, options]) {
  const name = module === "Shop.Invoices" ? "bill" : "get";
  return `defmodule ${module} do
  use Beamgate.Service, ${options}
  @spec ${name}(String.t()) :: map()
  @expose allow: :anyone, read_only: true
  def ${name}(k), do: %{node: hd(String.split("#{node()}", "@")), label: "${module}", k: k}
end\n`;
}

function writeApplication(release, app, modules) {
  const ebin = `${run.dir}/${release}/${app}/ebin`;
  const isOwn = (file) => modules.some((module) => file.startsWith(`Elixir.${module}.`));
  const files = fs.readdirSync(`${run.dir}/beams`).filter(isOwn);
  fs.mkdirSync(ebin, { recursive: true });
  for (const file of files) fs.copyFileSync(`${run.dir}/beams/${file}`, `${ebin}/${file}`);
  // Outside a release, an application has modules that nothing has loaded.
  const atoms = [...files.map((file) => `'${file.replace(".beam", "")}'`), "never_loaded"];
  fs.writeFileSync(`${ebin}/${app}.app`, `{application, ${app}, [{vsn, "1"}, {modules, [${atoms}]}]}.`);
}

before(async () => {
  run = await Run.start();
  kept = run.children.length;
  // The modules share the package's runtime, since a copy for each takes a second to compile.
  const project = `Mix.start()
    defmodule Shop.MixProject do
      use Mix.Project
      def project, do: [app: :shop, version: "1.0.0", deps: [{:beamgate, ">= 0.0.0"}]]
    end
    {:ok, _, _} = Kernel.ParallelCompiler.compile_to_path(["shop.ex"], "beams")`;
  fs.mkdirSync(`${run.dir}/beams`);
  fs.writeFileSync(`${run.dir}/shop.ex`, Object.entries(MODULES).map(source).join(""));
  execFileSync("elixir", ["-pa", `${ROOT}/build/service`, "-pa", "beams", "-e", project], { cwd: run.dir });
  for (const [release, apps] of Object.entries(RELEASES))
    for (const [app, modules] of Object.entries(apps)) writeApplication(release, app, modules);
});
afterEach(async () => {
  for (const child of run.children.splice(kept).reverse()) await (child.port ? child.stop() : child.kill());
});
after(() => run?.stop());

function startNode(name, release) {
  const apps = Object.keys(RELEASES[release]);
  const paths = apps.map((app) => `-pa ${run.dir}/${release}/${app}/ebin`).join(" ");
  const main = `Enum.each(~w(${apps.join(" ")})a, &Application.load/1); spawn(&TestNode.main/0); System.no_halt(true)`;
  return run.beam(name, { main, flags: `+S 1 -connect_all false -pa ${ROOT}/build/service ${paths}` });
}

const entry = (otp_app, ...names) => ({ otp_app, nodes: names.map((name) => `${name}@127.0.0.1`) });
const named = (service, module, node) => ({ service, module, function: "get_config", nodes: [`${node}@127.0.0.1`] });
const startGateway = (rows, options = {}, name = "gw") => offering.startGateway(run, name, { rows, ...options });
const isHealthy = (gateway) =>
  eventually(async () => {
    const { out } = await ctl(gateway, "health");
    assert.doesNotMatch(out, /otp_app|orders|rates|refunds|letters/);
    return true;
  }, "health has no finding on a service");

async function reload(gateway, rows) {
  const text = fs.readFileSync(gateway.file, "utf8");
  fs.writeFileSync(gateway.file, text.replace(/^services: .*/m, `services: ${JSON.stringify(rows)}`));
  assert.equal((await ctl(gateway, "reload")).code, 0);
}

// Calls without a pause while `change` runs, and resolves with the distinct answers.
async function answersDuring(gateway, service, change) {
  const seen = new Set();
  let isOver = false;
  const calls = async () => {
    do seen.add(await call(gateway, service, "get"));
    while (!isOver);
  };
  await Promise.all([calls(), change().finally(() => (isOver = true))]);
  return [...seen].sort();
}

it("is ready with all services of the application, and serves none of a dependency", async () => {
  await startNode("a", "old");
  const gateway = await startGateway([entry("shop", "a", "absent")]);
  assert.equal(await call(gateway, "orders", "get"), "a/Shop.Orders");
  assert.equal(await call(gateway, "rates", "get"), "a/Shop.Rates");
  assert.equal(await call(gateway, "admin", "get"), "unknown");
  assert.match((await ctl(gateway, "types")).out, /"orders\/get"[^]*"rates\/get"/);
  await isHealthy(gateway);
});

it("a list of services serves nothing else, and a reload to otp_app and back loses no call", async () => {
  await startNode("a", "old");
  const list = [named("orders", "Shop.Orders", "a")];
  const gateway = await startGateway(list);
  assert.equal(await call(gateway, "rates", "get"), "unknown");
  const answers = await answersDuring(gateway, "orders", async () => {
    await reload(gateway, [entry("shop", "a")]);
    await settles(gateway, "rates", "get", "a/Shop.Rates");
    await reload(gateway, [entry(["shop", "vendor"], "a")]);
    await settles(gateway, "admin", "get", "a/Vendor.Admin");
    await reload(gateway, list);
  });
  assert.deepEqual(answers, ["a/Shop.Orders"]);
  for (const service of ["rates", "admin"]) assert.equal(await call(gateway, service, "get"), "unknown");
});

for (const workers of [1, 2])
  it(`follows a deploy that adds a service and renames a module, and a rollback (workers: ${workers})`, async () => {
    const a = await startNode("a", "old");
    const gateway = await startGateway([entry("shop", "a", "b")], { more: `workers: ${workers}` });
    const answers = await answersDuring(gateway, "orders", async () => {
      const b = await startNode("b", "new");
      await settles(gateway, "refunds", "get", "b/Shop.Refunds");
      await settles(gateway, "orders", "bill", "b/Shop.Invoices");
      await a.kill("SIGTERM");
      await settles(gateway, "orders", "get", "b/Shop.OrderAPI");
      await startNode("a", "old");
      await settles(gateway, "rates", "get", "a/Shop.Rates b/Shop.Rates");
      await b.kill("SIGTERM");
      await settles(gateway, "orders", "get", "a/Shop.Orders");
    });
    assert.deepEqual(answers, ["a/Shop.Orders", "b/Shop.OrderAPI"]);
    assert.match(await call(gateway, "refunds", "get"), /^(unavailable|unknown)$/);
    await isHealthy(gateway);
  });

it("asks clients to retry until a node has named the services, and is not ready before", async () => {
  const gateway = await startGateway([entry("shop", "a")], { wait: false });
  await gateway.waitLine(/functions not pulled/);
  assert.equal(await call(gateway, "orders", "get"), "unavailable");
  assert.doesNotMatch(gateway.log(), /msg="ready"/);
  assert.notEqual((await (await byMcp(gateway))("orders", "get", { k: "x" })).value, "unknown");
  assert.notEqual((await ctl(gateway, "types", "orders")).code, 0);
  await startNode("a", "old");
  await gateway.ready();
  assert.equal(await call(gateway, "orders", "get"), "a/Shop.Orders");
  assert.equal(await call(gateway, "other", "get"), "unknown");
});

it("an application without services is ready, and `ctl pull` brings one that is loaded later", async () => {
  const node = await startNode("a", "bare");
  const gateway = await startGateway([entry("shop", "a")]);
  await isHealthy(gateway);
  await node.run(`Application.unload(:shop); :code.replace_path(:shop, ~c"old/shop/ebin"); Application.load(:shop)`);
  assert.match((await ctl(gateway, "pull")).out, /orders.* 1 functions/);
  assert.equal(await call(gateway, "orders", "get"), "a/Shop.Orders");
});

it("new workers keep the services while no node is up", async () => {
  const node = await startNode("a", "old");
  const gateway = await startGateway([entry("shop", "a")], { more: "workers: 2" });
  assert.equal((await ctl(gateway, "upgrade")).code, 0);
  await gateway.waitLine(/upgrade finished/, 60000);
  await settles(gateway, "orders", "get", "a/Shop.Orders");
  await node.kill();
  const from = gateway.lines.length;
  assert.equal((await ctl(gateway, "upgrade")).code, 0);
  await gateway.waitLine(/upgrade finished/, 60000, from);
  assert.match((await ctl(gateway, "flows")).out, /orders[^]*rates/);
  await startNode("a", "new");
  await settles(gateway, "refunds", "get", "a/Shop.Refunds");
});

it("serves an umbrella in a fleet, where a named entry wins and pushes go on", async () => {
  const [a] = await Promise.all([startNode("a", "umbrella"), startNode("b", "new")]);
  const rows = [entry(["shop", "mail"], "a"), named("orders", "Shop.OrderAPI", "b")];
  const one = await startGateway(rows, { more: "fleet: shop" }, "one");
  const two = await startGateway(rows, { more: "fleet: shop", peer: one }, "two");
  await offering.push(a, [one], "stock", "pushed", "[get: []]");
  await offering.push(a, [one], "letters", "pushed", "[more: []]");
  for (const gateway of [one, two]) {
    await settles(gateway, "stock", "get", "a/pushed");
    await settles(gateway, "letters", "more", "a/pushed");
    await settles(gateway, "letters", "get", "a/Mail.Letters");
    await settles(gateway, "orders", "get", "b/Shop.OrderAPI");
  }
});

it("of two applications with a service of one name, neither gets it by being first", async () => {
  await startNode("a", "old");
  const rows = [entry("shop", "a"), entry("mail", "m")];
  const running = await startGateway(rows, {}, "running");
  await startNode("m", "mail");
  await settles(running, "letters", "get", "m/Mail.Letters");
  await settles(running, "rates", "get", "a/Shop.Rates");
  const fresh = await startGateway(rows, {}, "fresh");
  assert.equal(await call(fresh, "rates", "get"), "unknown");
  for (const gateway of [running, fresh]) await shows(gateway, "health", /have a service named rates/);
});

it("says what is wrong with a node that lacks the application, and with two modules of one name", async () => {
  await startNode("a", "twice");
  const gateway = await startGateway([entry("shop", "a"), entry("shpo", "a")]);
  assert.equal(await call(gateway, "rates", "get"), "a/Shop.Rates");
  await shows(gateway, "services", /has not loaded any of the OTP applications \[shpo\]/);
  await shows(gateway, "services", /One of them must name the others in include:/);
});
