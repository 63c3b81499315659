// Runs the commands of docs/phoenix.md in their order; only addresses, ports and paths are replaced.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { get } = require("node:https");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { ROOT, Run, freePort, httpGet, sleep } = require("../harness");
const { block, fill, output, read, start, write } = require("../support/manual");

const REAL = Boolean(process.env.PHOENIX_APP);

// `mix phx.new` needs hex, so a project around the stand-in takes the place of the generated one.
describe("the guide for a Phoenix application", () => {
  const [generate, ...commands] = read("phoenix.md")
    .replace(/^```[^]*?^```$/gm, "")
    .match(/(?<=^ {4}).+/gm);
  const STAND_IN = { MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined, MIX_ENV: undefined };
  let run, cwd, old, gateway, https;

  // Starts the page's next command, which must begin with these words.
  function next(begin, edit = (line) => line, options = { cwd, env: STAND_IN }) {
    const line = commands.shift();
    assert.ok(line.startsWith(begin), `${line} is not ${begin}`);
    return start(run, `env ${edit(line)}`, options);
  }

  const local = (text) =>
    text
      .replaceAll("/etc/beamgate", `${run.dir}/etc`)
      .replace(/myapp@10\.0\.0\.(\d)/g, "myapp$1@127.0.0.1") // All nodes share one epmd.
      .replace("0.0.0.0", "127.0.0.1");

  async function joined(to) {
    const conn = await Conn.open(to, "user=ann&vsn=2.0.0");
    conn.send(["1", "1", "room:1", "phx_join", {}]);
    assert.equal(JSON.parse(await conn.inbox.take())[4].status, "ok");
    return conn;
  }

  const secure = (target) =>
    new Promise((resolve, reject) => {
      const options = { ...https, host: "127.0.0.1", path: target, agent: false };
      get(options, (response) => resolve(response.resume().statusCode)).on("error", reject);
    });

  before(async () => {
    run = await Run.start();
    const name = /^mix phx\.new (\w+)/.exec(generate)[1];
    assert.equal(commands.shift(), `cd ${name}`);
    cwd = path.join(run.dir, name);
    write(cwd, "mix.exs", fs.readFileSync(path.join(ROOT, "tests/hosted/guide_project.exs")));
    const load = `Code.require_file("${ROOT}/tests/hosted/standin.exs")`;
    const boot = `Task.start_link(fn -> ${load}; Process.sleep(:infinity) end)`;
    write(cwd, "lib/myapp.ex", `defmodule Myapp do\n  use Application\n  def start(_, _), do: ${boot}\nend\n`);
  });
  after(() => run?.stop());

  it(`step 1 serves pages and sockets on one port, with ${REAL ? "Phoenix" : "the stand-in"}`, async (t) => {
    const port = await freePort();
    const real = { cwd: path.join(ROOT, "tests/hosted/phoenix_app"), env: { LOG_LEVEL: "warning" } };
    const edit = (line) => `PORT=${port} ${line}${REAL ? " --no-deps-check --no-compile" : ""}`;
    const front = next("beamgate run", edit, REAL ? real : undefined);
    t.after(() => front.kill("SIGTERM"));
    assert.match(await front.waitLine(/the port is open/), new RegExp(`url="http://localhost:${port}/"`));
    assert.equal((await httpGet(port, REAL ? "/" : "/page")).status, 200);
    const conn = await joined({ port });
    t.after(() => conn.terminate());
    assert.match(await output(next("beamgate ctl applications")), /app-\w+@127\.0\.0\.1 +ready/);
    assert.match(await output(next("beamgate ctl channels")), /room:1/);
  });

  it("steps 3 and 4 put a release behind a gateway with TLS", async () => {
    await output(next("MIX_ENV=prod mix compile"));
    await output(next("MIX_ENV=prod mix assets.deploy"));
    await output(next("MIX_ENV=prod mix release"), 180000);
    const env = { RELEASE_COOKIE: run.cookie };
    const line = commands[0];
    old = next("PHX_SERVER=true", local, { cwd, env });
    start(run, `env ${local(line.replace("10.0.0.5", "10.0.0.6"))}`, { cwd, env });

    const certs = new Certs(run);
    const authority = certs.authority();
    const pair = certs.leaf("gateway", authority);
    https = { port: await freePort(), ca: authority.pem };
    write(run.dir, "etc/fullchain.pem", fs.readFileSync(pair.crt));
    write(run.dir, "etc/privkey.pem", fs.readFileSync(pair.key));
    write(run.dir, "etc/cookie", run.cookie);
    const ports = { "port: 443": `port: ${https.port}`, "port: 9568": `port: ${await freePort()}` };
    const names = { "10.0.0.4": "127.0.0.1", MyappWeb: "App" };
    write(run.dir, "etc/beamgate.yml", local(fill(block("phoenix.md", "yaml"), { ...ports, ...names })));
    await output(next("beamgate --check", local));
    gateway = next("beamgate /etc", local);
    for (const node of ["myapp5", "myapp6"]) await gateway.waitLine(new RegExp(`ready for pages.*node=${node}@`));
    await gateway.waitLine(/msg="ready"/);
    await output(next("beamgate ctl health"));
    assert.equal(await secure("/page"), 200);
  });

  it("a node is taken out of service and put back, and step 5 stops it", async () => {
    const [cordon, uncordon] = read("cluster.md").match(/beamgate ctl (un)?cordon .*/g);
    await output(start(run, local(cordon)));
    assert.match(await output(start(run, "beamgate ctl applications")), /myapp5@127\.0\.0\.1 +cordoned/);
    await output(start(run, local(uncordon)));
    old.process.kill("SIGTERM");
    while (!old.exit) assert.equal(await secure("/page").finally(() => sleep(20)), 200);
    assert.equal((await gateway.kill("SIGTERM")).code, 0);
    assert.deepEqual(commands, []);
  });
});
