// Which endpoint is served, by `beamgate run` and by a separate gateway, for a table of applications (N-2100).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { BINARY, Child, ROOT, Run, ctl, eventually, freePort, httpGet } = require("../harness");
const { write } = require("../support/manual");
const { buildUmbrella } = require("../support/run_rig");

let run, umbrella;
let count = 0;

// Port 0 stands for a port of its own. tests/hosted/table/run_umbrella.exs explains the words.
const SHOP = "Shop:any:PORT:true";
const ADMIN = "Admin:loopback:0:true";
const BOTH = `${ADMIN} ${SHOP}`;
const LOCAL_SHOP = "Shop:loopback:0:true";
const ALSO_SEEN = /runs Admin.Endpoint on loopback, but the gateway has also seen Shop.Endpoint/;
const SEVERAL = /several endpoints.*Admin.Endpoint Shop.Endpoint/;
const TABLE = [
  ["one endpoint", { ENDPOINTS: SHOP, SHOP: "Shop" }, "Shop", "Shop"],
  ["a private one first", { ENDPOINTS: BOTH, SHOP: "Admin pause Shop" }, "Shop", SEVERAL],
  ["a private one last", { ENDPOINTS: BOTH, SHOP: "Shop pause Admin" }, "Shop", SEVERAL],
  ["a site that starts after the boot", { ENDPOINTS: BOTH, SHOP: "Admin late:Shop" }, "Shop", SEVERAL],
  [
    "a site with server: false",
    { ENDPOINTS: `${ADMIN} Shop:any:PORT:false`, SHOP: "Admin pause Shop" },
    /stays closed.*Shop.Endpoint has no server/,
    SEVERAL,
  ],
  [
    "an umbrella whose first application configures an endpoint when it starts",
    { ENDPOINTS: "Shop:loopback:PORT:true", ADMIN: `configure:${ADMIN} Admin pause`, SHOP: "Shop" },
    "Shop",
    SEVERAL,
  ],
];

function start(name, command, variables) {
  const env = { ...umbrella.env, PORT: "0", RELEASE_NODE: `node${++count}@127.0.0.1`, ...variables };
  return run.add(new Child(name, command[0], command.slice(1), { env, cwd: umbrella.cwd }));
}

const startNode = (way, node, variables) =>
  start(node, umbrella.commands[way](node), { RELEASE_NODE: node, ...variables });

async function underRun(way, variables, ...flags) {
  const port = await freePort();
  const command = [BINARY, "run", ...flags, "--", ...umbrella.commands[way]()];
  return Object.assign(start("run", command, { PORT: `${port}`, ...variables }), { port });
}

const separate = (nodes, more = "", top = "") =>
  run.gateway(
    `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 100}\nlisten: {port: @PORT@}\n${top}\n` +
      `control: {socket: ${run.dir}/choice${++count}.sock}\n` +
      `applications: [{nodes: [${nodes.map((node) => `"${node}"`)}], pages: true, wait_ms: 0,
        require_endpoint: false, ${more}}]\n`,
    { name: `gateway${count}`, wait: false },
  );

const served = async ({ port }) => {
  const { status, body } = await httpGet(port, "/");
  return status === 200 ? body : status;
};
const finds = (gateway, pattern) =>
  eventually(async () => pattern.test((await ctl(gateway, "--json", "health")).out), `health says ${pattern}`);
const end = (...children) => Promise.all(children.map((child) => (child.stop ? child.stop() : child.kill())));

async function expect(gateway, wanted, ready) {
  if (typeof wanted === "string") {
    await gateway.waitLine(ready);
    return assert.equal(await served(gateway), `${wanted}.Endpoint`);
  }
  assert.match(await gateway.waitLine(new RegExp(`${wanted.source}|${ready.source}`)), wanted);
  assert.ok([503, "ECONNREFUSED"].includes(await served(gateway).catch((error) => error.code)));
}

describe("the choice of an endpoint", () => {
  before(async () => {
    run = await Run.start();
    umbrella = buildUmbrella(run);
  });
  after(() => run?.stop());

  for (const way of ["Mix", "a release"]) {
    for (const [what, variables, byRun, bySeparate] of TABLE) {
      it(`run, ${way}: ${what}`, async () => {
        const app = await underRun(way, variables);
        await expect(app, byRun, /the port is open/);
        await end(app);
      });

      it(`a separate gateway, ${way}: ${what} (N-2103)`, async () => {
        const name = `node${++count}@127.0.0.1`;
        const early = await separate([name]);
        const node = startNode(way, name, variables);
        await expect(early, bySeparate, /ready for pages/);
        const late = await separate([name]);
        await expect(late, bySeparate, /ready for pages/);
        await end(early, late, node);
      });
    }
  }

  it("run ends with 78 where PORT singles out none, and serves the one that is named", async () => {
    for (const ENDPOINTS of [`${ADMIN} Shop:any:0:false`, "Admin:loopback:PORT:true Shop:loopback3:PORT:true"]) {
      const app = await underRun("Mix", { ENDPOINTS, SHOP: "Admin pause Shop" });
      await expect(app, SEVERAL, /the port is open/);
      assert.equal((await app.exited).code, 78);
    }
    const ENDPOINTS = "Admin:any:0:true Shop:loopback:0:true";
    const variables = { ENDPOINTS, SHOP: "Admin pause Shop", DEVELOPMENT: "1" };
    const app = await underRun("Mix", variables, "--endpoint", "Shop.Endpoint");
    await expect(app, "Shop", /the port is open.* address=127\.0\.0\.1/);
    await end(app);
  });

  it("run serves a lone endpoint on a port of its own", async () => {
    const app = await underRun("Mix", { ENDPOINTS: "Shop:any:0:true", SHOP: "Shop" });
    await expect(app, "Shop", /the port is open/);
    await end(app);
  });

  it("nodes with different endpoints are not one application (N-2105)", async () => {
    const names = ["myapp@127.0.0.1", "myapp_admin@127.0.0.1"];
    const startShop = () => startNode("a release", names[0], { ENDPOINTS: SHOP, SHOP: "Shop" });
    let shop = startShop();
    const early = await separate(["myapp*@*"], "", "discovery: {dns: [127.0.0.1], interval_ms: 200}");
    await expect(early, "Shop", /ready for pages/);
    const admin = startNode("a release", names[1], { ENDPOINTS: ADMIN, SHOP: "Admin" });
    const differs = /runs Admin.Endpoint, but myapp@127.0.0.1 has Shop.Endpoint/;
    assert.match(await early.waitLine(/runs Admin|ready for pages.*myapp_admin/), differs);
    for (let i = 0; i < 10; i++) assert.equal(await served(early), "Shop.Endpoint");
    await finds(early, new RegExp(`"error"[^}]*${differs.source}`));

    const named = await separate(names, "endpoint: Shop.Endpoint");
    await expect(named, "Shop", /ready for pages/);
    for (const late of [await separate(names), await separate(["myapp*@*"], "", "discovery: {dns: [127.0.0.1]}")]) {
      await expect(late, differs, /ready for clients/);
      await end(late);
    }

    await shop.kill();
    await early.waitLine(ALSO_SEEN);
    assert.equal(await served(early), 503);
    shop = startShop();
    await eventually(async () => (await served(early)) === "Shop.Endpoint", "the site is back");
    await end(early, named, shop, admin);
  });

  it("loopback: a node with several endpoints stays refused while one is down (N-2150)", async () => {
    const [name, file] = ["restarts@127.0.0.1", `${run.dir}/restart`];
    const steps = `Admin Shop late:await:${file},stop:Shop,say:down`;
    const node = startNode("a release", name, { ENDPOINTS: `${ADMIN} ${LOCAL_SHOP}`, SHOP: steps });
    const early = await separate([name]);
    await expect(early, SEVERAL, /ready for pages/);
    fs.writeFileSync(file, "");
    await node.waitLine(/^down/);
    const late = await separate([name]);
    await expect(late, SEVERAL, /ready for pages/);
    assert.equal(await served(early), 503);
    await end(early, late, node);
  });

  for (const [what, SHOP, said] of [
    ["has no server", "Shop", /its endpoint has server: false/],
    ["is only configured", "", /no endpoint runs there/],
  ]) {
    it(`loopback: a site that ${what} counts, also when it has left (N-2150)`, async () => {
      const prefix = `unfit${++count}`;
      const shop = startNode("a release", `${prefix}@127.0.0.1`, { ENDPOINTS: "Shop:any:0:false", SHOP });
      await shop.waitLine(/SHOP has started/);
      const gateway = await separate([`${prefix}*@*`], "", "discovery: {dns: [127.0.0.1], interval_ms: 200}");
      await eventually(async () => said.test((await ctl(gateway, "--json", "applications")).out), `${said}`);
      await shop.kill();
      const admin = startNode("a release", `${prefix}_admin@127.0.0.1`, { ENDPOINTS: ADMIN, SHOP: "Admin" });
      await expect(gateway, ALSO_SEEN, /ready for pages/);
      await end(gateway, admin);
    });
  }

  it("loopback: a sibling is not served while the site restarts or boots (N-2150)", async () => {
    const [names, file] = [["site@127.0.0.1", "sibling@127.0.0.1"], `${run.dir}/boot`];
    let shop = startNode("a release", names[0], { ENDPOINTS: LOCAL_SHOP, SHOP: "Shop" });
    const early = await separate(names);
    await expect(early, "Shop", /ready for pages/);
    const admin = startNode("a release", names[1], { ENDPOINTS: ADMIN, SHOP: "Admin" });
    await early.waitLine(/runs Admin.Endpoint/);
    await shop.kill();
    await expect(early, ALSO_SEEN, /ready for pages.*sibling/);

    shop = startNode("a release", names[0], { ENDPOINTS: LOCAL_SHOP, SHOP: `say:boots await:${file} Shop` });
    await shop.waitLine(/^boots/);
    const late = await separate(names);
    await expect(late, /on loopback, and site@127.0.0.1 is still starting/, /ready for pages/);
    fs.writeFileSync(file, "");
    await expect(late, /runs Admin.Endpoint, but site@127.0.0.1 has Shop/, /ready for pages/);
    await eventually(async () => (await served(early)) === "Shop.Endpoint", "the site is back");
    await end(early, late, shop, admin);
  });

  it("under Mix, an application that never starts does not keep the endpoint from being served (N-2103)", async () => {
    const name = "partly@127.0.0.1";
    const command = [...umbrella.commands.Mix(name), "--no-start", "-e", "Application.ensure_all_started(:admin)"];
    for (const variables of [
      { ENDPOINTS: SHOP, ADMIN: "Shop" },
      { ENDPOINTS: `Admin:any:0:true ${SHOP}`, ADMIN: "Admin" },
    ]) {
      const node = start("partly", command, variables);
      const gateway = await separate([name]);
      await expect(gateway, variables.ADMIN, /ready for pages/);
      await end(gateway, node);
    }
  });

  it("loopback: run does not guess while something else listens on PORT (N-2151)", async () => {
    const app = await underRun("Mix", { ENDPOINTS: ADMIN, SHOP: "listen Admin" });
    await expect(app, /only Phoenix endpoints can be served/, /the port is open/);
    assert.equal((await app.exited).code, 78);
    const alone = await underRun("Mix", { ENDPOINTS: ADMIN, SHOP: "Admin" });
    await expect(alone, "Admin", /the port is open/);
    await end(alone);
  });

  // Runs a shell's line, in which "$@" starts a VM of the umbrella.
  async function runScript(line) {
    const port = await freePort();
    const command = [BINARY, "run", "--", "sh", "-c", line, "sh", ...umbrella.commands.Mix()];
    return Object.assign(start("run", command, { PORT: `${port}` }), { port });
  }
  const vm = (endpoints, steps) => `env ENDPOINTS=${endpoints} SHOP='${steps}' "$@"`;
  const HELD = /Admin.Endpoint listens on loopback.*another VM.*--endpoint/;

  it("two VMs: an endpoint on a third port does not replace the one on PORT (N-2160)", async () => {
    for (const [ip, said] of Object.entries({ loopback: HELD, any: /another VM's endpoint is not served/ })) {
      const file = `${run.dir}/second_${ip}`;
      const app = await runScript(`${vm(`Admin:${ip}:0:true`, `await:${file} Admin`)} & exec ${vm(SHOP, "Shop")}`);
      await expect(app, "Shop", /the port is open/);
      fs.writeFileSync(file, "");
      await app.waitLine(said);
      assert.equal(await served(app), "Shop.Endpoint");
      await app.kill("SIGTERM");
    }
  });

  it("two VMs: an endpoint on loopback waits for the site, also with a PORT of its own (N-2161)", async () => {
    const file = `${run.dir}/site`;
    const admin = `PORT=${await freePort()} ${vm("Admin:loopback:PORT:true", "Admin")}`;
    const app = await runScript(`${admin} & exec ${vm(SHOP, `await:${file} Shop`)}`);
    await expect(app, HELD, /the port is open/);
    fs.writeFileSync(file, "");
    await expect(app, "Shop", /the port is open/);
    await app.kill("SIGTERM");
  });

  it("two VMs: an endpoint on loopback is not served when the site's VM has ended (N-2161)", async () => {
    const site = vm(SHOP, `await:${run.dir}/never`);
    const app = await runScript(`${site} & echo site=$!; exec ${vm(ADMIN, "Admin")}`);
    await expect(app, HELD, /the port is open/);
    process.kill(Number((await app.waitLine(/^site=/)).slice(5)), "SIGKILL");
    await new Promise((resolve) => setTimeout(resolve, 2000)); // Four looks of the agent.
    await assert.rejects(served(app), { code: "ECONNREFUSED" });
    await app.kill("SIGTERM");
  });

  it("two VMs: a later endpoint on loopback is a tie with the one that is served (N-2161)", async () => {
    const file = `${run.dir}/later_vm`;
    const site = vm("Shop:loopback:0:true", "Shop");
    const app = await runScript(`${vm(ADMIN, "Admin")} & until [ -e ${file} ]; do sleep 0.1; done; exec ${site}`);
    await expect(app, "Admin", /the port is open/);
    fs.writeFileSync(file, "");
    await app.waitLine(/cannot serve the application.*Shop.Endpoint listens on loopback/);
    assert.equal((await app.exited).code, 78);
  });

  it("two VMs: a lone endpoint on loopback is served after a migration (N-2161)", async () => {
    const app = await runScript(`elixir -e :ok && ${vm(ADMIN, "Admin")}; true`);
    await expect(app, "Admin", /the port is open/);
    await app.kill("SIGTERM");
  });

  for (const [what, before] of Object.entries({
    "with Phoenix": ["-r", `${ROOT}/tests/hosted/table/run_umbrella.exs`],
    "before Phoenix": [],
  })) {
    it(`loopback: a node that Mix compiles counts as starting, ${what} (N-2162)`, async () => {
      const names = [`compiles${++count}@127.0.0.1`, `admin${count}@127.0.0.1`];
      const cwd = `${run.dir}/compiles${count}`;
      const project = 'def project, do: [app: :slow, version: "0.1.0", prune_code_paths: false]';
      write(cwd, "mix.exs", `defmodule Slow.MixProject do\n  use Mix.Project\n  ${project}\nend\n`);
      write(cwd, "lib/slow.ex", 'IO.puts("waits")\nEnum.find(Stream.interval(50), fn _ -> File.exists?("go") end)\n');
      const words = ["--name", names[0], ...before, "-S", "mix", "run", "--no-halt"];
      const slow = run.add(new Child("slow", "elixir", words, { env: umbrella.env, cwd }));
      const admin = startNode("a release", names[1], { ENDPOINTS: ADMIN, SHOP: "Admin" });
      await slow.waitLine(/^waits/);
      const gateway = await separate(names);
      await expect(gateway, /on loopback, and compiles\d+@127.0.0.1 is still starting/, /ready for pages/);
      write(cwd, "go", "");
      await expect(gateway, "Admin", /ready for pages/);
      await end(gateway, slow, admin);
    });
  }

  it("loopback: a second endpoint that never starts is named, with the cure (N-2150)", async () => {
    const name = "dormant@127.0.0.1";
    const node = startNode("a release", name, { ENDPOINTS: `Admin:any:0:false ${LOCAL_SHOP}`, SHOP: "Shop" });
    const gateway = await separate([name]);
    await expect(gateway, /--endpoint: Admin.Endpoint Shop.Endpoint/, /ready for pages/);
    const named = await separate([name], "endpoint: Shop.Endpoint");
    await expect(named, "Shop", /ready for pages/);
    await end(gateway, named, node);
  });

  it("an endpoint that a deploy has renamed is served when the last old node has left", async () => {
    const names = ["old@127.0.0.1", "new@127.0.0.1"];
    const old = startNode("a release", names[0], { ENDPOINTS: "Admin:any:0:true", SHOP: "Admin" });
    const gateway = await separate(names);
    await expect(gateway, "Admin", /ready for pages/);
    const fresh = startNode("a release", names[1], { ENDPOINTS: SHOP, SHOP: "Shop" });
    await gateway.waitLine(/runs Shop.Endpoint/);
    await old.kill("SIGTERM");
    await eventually(async () => (await served(gateway)) === "Shop.Endpoint", "the new endpoint is served");
    await end(gateway, fresh);
  });

  it("a second endpoint that starts later is named, and the first stays", async () => {
    const [name, file] = ["later@127.0.0.1", `${run.dir}/later`];
    const node = startNode("a release", name, { ENDPOINTS: BOTH, SHOP: `Shop late:await:${file},Admin` });
    const gateway = await separate([name]);
    await expect(gateway, "Shop", /ready for pages/);
    fs.writeFileSync(file, "");
    await gateway.waitLine(/second endpoint.*served=Shop.Endpoint others="Admin.Endpoint"/);
    await finds(gateway, /also runs Admin.Endpoint/);
    assert.equal(await served(gateway), "Shop.Endpoint");

    const other = await separate([name], "endpoint: Umbrella.Listening");
    await other.waitLine(/Umbrella.Listening is not a Phoenix endpoint/);
    await end(gateway, other, node);
  });

  it("a separate gateway needs the endpoint", async () => {
    const gateway = start("gateway", [BINARY, "--application", "a@127.0.0.1", "--check"], {});
    assert.equal((await gateway.exited).code, 78);
    assert.match(gateway.log(), /needs its endpoint/);
  });
});
