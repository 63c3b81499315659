// Runs each way to start that the manual and rel/ show, on a project with the installer's lines and on its release.
// Each must serve a page and a call, and run every call that it has acknowledged during the boot (E-9510).
// The commands are in start_commands.js, and the separate gateways in start_gateways.js.
"use strict";
const assert = require("node:assert/strict");
const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, afterEach, before, describe, it } = require("node:test");
const tls = require("node:tls");
const yaml = require("js-yaml");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { Run, ctl, eventually, freePort, httpGet } = require("../harness");
const { growProject } = require("./grown");
const { bearer, jwt, post } = require("./http_client");
const { block, fill, output, start, write } = require("./manual");
const { precompile } = require("./mix_project");
const { QUICK } = require("./run_rig");
const { NODES, OWN_GATEWAY, OWN_HTTPS } = require("./start_commands");
const { startGateways } = require("./start_gateways");

const LONG_MS = 600000;
const LONGEST_WAIT_MS = 30000; // Then an acknowledged call is given up, or goes to a booting node (E-1514, E-9510).
const UNREAD = /the release's configuration is not read/;

// Like a Repo, the agent starts late in the boot, and no write works without it.
const NOTES = `defmodule GrownWeb.Notes do
  use Beamgate.Service, name: "notes"

  def boot do
    IO.puts("the boot waits")
    Enum.find(Stream.interval(20), fn _ -> File.exists?(System.fetch_env!("GATE")) end)
    {:ok, _} = Agent.start_link(fn -> System.fetch_env!("NOTES") end, name: __MODULE__)
  end

  @spec add(integer()) :: :ok
  @expose allow: :any_authenticated, response_type: :none
  def add(number), do: File.write!(Agent.get(__MODULE__, & &1), "#{number}\\n", [:append])
end
`;

const textOf = (file) => fs.readFileSync(file, "utf8");

// A door says how clients reach a gateway. These are the values for the project's own file.
const DOOR = { socket: "/calls", query: `token=${jwt("ann")}`, token: jwt("ann"), api: "/rpc", hasPages: true };

// Sends a request on a channel, and resolves with the event and the payload of the first answer.
async function callByChannel(door, service, type, args) {
  const conn = await Conn.open(door, `${door.query}&vsn=2.0.0`, { path: `${door.socket}/websocket` });
  await conn.join();
  const request = { service, request_type: type, request_id: randomUUID(), args };
  conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
  const [, , , event, payload] = await conn.recvJson(60000, "the first answer");
  await conn.close();
  return { event, payload };
}

function askByHttp({ port, ca, token }, method, route, body = "") {
  const byTls = ca && { agent: undefined, createConnection: () => tls.connect({ port, ca, host: "127.0.0.1" }) };
  return post({ port }, route, body, bearer(token), { method, ...byTls });
}

class Project {
  #count = 0;

  async build(umbrella) {
    this.run = await Run.start();
    this.isUmbrella = umbrella;
    const certs = new Certs(this.run);
    this.authority = certs.authority();
    this.leaf = certs.leaf("site", this.authority, { names: "DNS:example.com,IP:127.0.0.1" });
    this.dir = path.join(this.run.dir, "grown");
    this.web = umbrella ? `${this.dir}/apps/grown_web` : this.dir;
    this.release = `${this.dir}/_build/all/rel/grown`;
    this.env = {
      ...QUICK,
      MIX_BUILD_PATH: `${this.dir}/_build/all`, // All environments share one build, which saves two compilations.
      RELEASE_DISTRIBUTION: "name",
      RELEASE_NODE: "grown@127.0.0.1",
      RELEASE_COOKIE: this.run.cookie,
      GATE: `${this.run.dir}/gate`,
      NOTES: write(this.run.dir, "notes", ""),
    };
    growProject(this.dir, { size: 1, umbrella });
    write(this.web, "lib/notes.ex", NOTES);
    const supporter = block("services.md", "elixir", "defmodule MyApp.Supporter");
    write(this.web, "lib/supporter.ex", fill(supporter, { "%FunConfig{": "%{__struct__: FunConfig," }));
    const application = `${this.web}/lib/grown_web/application.ex`;
    fs.writeFileSync(application, fill(textOf(application), { "StandIn.PubSub": "GrownWeb.Notes.boot()\n$&" }));
    if (umbrella) write(this.dir, "apps/grown/test/test_helper.exs", "ExUnit.start()");
    write(this.web, "test/test_helper.exs", "Process.sleep(:infinity)");
    write(this.web, "test/browser_test.exs", "");
    fs.chmodSync(write(this.web, "rel/overlays/bin/migrate", '#!/bin/sh\nexec "${0%/*}/grown" eval :ok\n'), 0o755);
    await precompile(this.run, this.dir, this.env.MIX_BUILD_PATH);
    await output(this.start("MIX_ENV=prod mix release"), LONG_MS);
  }

  // Puts this project's names in place of the manual's.
  named(text) {
    return text
      .replace(/_build\/prod\/rel\/my_?app\/|\/app\//g, `${this.release}/`)
      .replace(/\b(my_?app|my_service|app)(?=[@* ])/g, "grown")
      .replaceAll("MyappWeb", "GrownWeb")
      .replace(/10\.0\.0\.[1-9]|\$POD_IP/g, "127.0.0.1");
  }

  start(line, { env = {}, cwd = /[ ']bin\/server|^bin\//.test(line) ? this.release : this.dir } = {}) {
    const command = this.named(line).replace(/\bPORT=\d+ /, "");
    return start(this.run, `env ${command}`, { cwd, env: { ...this.env, ...env } });
  }

  // Resolves when the application is in the middle of its boot. A command that names no server gets `server: true`.
  async boot(line, { cwd, port }) {
    const env = { PORT: `${port}`, ...(/(mix|mix test| start)$/.test(line) && { PHX_SERVER: "true" }) };
    fs.rmSync(this.env.GATE, { force: true });
    this.server = this.start(line, { cwd, env });
    await this.server.waitLine(/the boot waits/, LONG_MS);
  }

  endBoot() {
    fs.writeFileSync(this.env.GATE, "");
  }

  // Resolves with the note's number if the gateway has acknowledged the call. Only a channel does so without a node.
  async addNote(door) {
    const number = ++this.#count;
    const { event, payload } = await callByChannel(door, "notes", "add", { number });
    assert.deepEqual([event, payload.status], ["phx_reply", "ok"], JSON.stringify(payload));
    return number;
  }

  eventually(probe, what, { gateway } = {}) {
    const logs = () => `${this.server.log()}\n${gateway?.log() ?? ""}`;
    return eventually(probe, what).catch((error) => assert.fail(`${error.message}\n${logs()}`));
  }

  async hasRun(number, door) {
    const notes = () => textOf(this.env.NOTES).split("\n");
    await this.eventually(() => notes().includes(`${number}`), "the acknowledged call has run", door);
  }

  async serves(door) {
    const user = async () => (await callByChannel(door, "users", "get_user", { id: "1" })).payload.result.name;
    const record = async () => (await askByHttp(door, "POST", `${door.api}/s0/get`, { id: 7 })).json.id;
    const page = async () => (await askByHttp(door, "GET", "/")).text;
    if (door.hasUsers) await this.eventually(async () => (await user()) === "Ada", "the supporter is served", door);
    if (door.api) await this.eventually(async () => (await record()) === 7, "a call is answered", door);
    if (door.hasPages) await this.eventually(async () => (await page()) === "a page", "a page is served", door);
  }

  async stopServer() {
    this.endBoot();
    await this.server?.kill("SIGTERM", LONG_MS);
  }
}

function describeOwnGateway(project, umbrella) {
  // The first call is made in the middle of the boot, and again until the gateway acknowledges it.
  async function starts(line, { cwd, ...given } = {}) {
    const door = { ...DOOR, hasUsers: line.includes("--service"), port: await freePort(), ...given };
    // Two tests that found the console's usual port free at once would both try to take it.
    const admin = /^(iex -S )?mix (phx.server|beamgate.dev)/.test(line) ? ` --admin-port ${await freePort()}` : "";
    const flags = line.includes("mix beamgate.dev") ? ` --port ${door.port}${admin}` : admin;
    await project.boot(line + flags, { cwd, port: door.ca ? await freePort() : door.port });
    const early = await project.addNote(door).catch(() => null);
    project.endBoot();
    await project.hasRun(early ?? (await project.eventually(() => project.addNote(door), "a call is acknowledged")));
    await project.serves(door);
    assert.doesNotMatch(project.server.lines.join("\n"), UNREAD);
  }

  // The release's file moves ports 443 and 80, and names an authority that is down. A certificate is stored already.
  async function startsWithHttps(t, { line, acme }) {
    const [port, plainPort, closedPort] = [await freePort(), await freePort(), await freePort()];
    const [file, plain] = [`${project.release}/beamgate.yml`, textOf(`${project.release}/beamgate.yml`)];
    const folder = `${project.run.dir}/acme`;
    write(folder, "earlier/certificate.pem", textOf(project.leaf.crt) + textOf(project.leaf.key));
    const moved = {
      acme: { ...acme, folder, url: `https://127.0.0.1:${closedPort}/directory` },
      listen: { address: "127.0.0.1", port },
      listeners: [{ port: plainPort, https_redirect: port }],
    };
    t.after(() => fs.writeFileSync(file, plain));
    fs.appendFileSync(file, yaml.dump(moved));
    await starts(line, { port, ca: project.authority.pem });
    await project.server.waitLine(/ordering a certificate/);
  }

  describe("with a gateway of its own", () => {
    afterEach(() => project.stopServer());
    for (const line of OWN_GATEWAY) it(line, () => starts(line));
    for (const way of OWN_HTTPS) it(`${way.line}${way.acme ? ", with acme" : ""}`, (t) => startsWithHttps(t, way));

    if (umbrella)
      it("mix phx.server, in the web application's folder", async (t) => {
        const [file, plain] = [`${project.web}/mix.exs`, textOf(`${project.web}/mix.exs`)];
        const task = /^defmodule Mix\.Tasks\.Phx\.Server[^]*?^end\n/m.exec(textOf(`${project.dir}/mix.exs`));
        const lines = 'aliases: ["phx.server": "beamgate.server"], beamgate: [config: "../../rel/beamgate.yml"],';
        t.after(() => fs.writeFileSync(file, plain));
        fs.writeFileSync(file, task[0] + fill(plain, { "app: :grown_web,": `app: :grown_web, ${lines}` }));
        await starts("mix phx.server", { cwd: project.web });
      });

    it("F-7356: run warns if it does not read the release's file", async () => {
      const alone = project.start("/app/bin/beamgate run -- true", { env: { PORT: `${await freePort()}` } });
      assert.ok((await alone.waitLine(UNREAD)).includes(`${project.release}/beamgate.yml`));
      await alone.exited;
    });
  });
}

// All gateways run at once, so that each way to start a node costs one boot.
function describeSeparateGateways(project) {
  let doors = [];
  const atEach = (some, action) => Promise.all(some.map(action));
  const boot = async (line) => project.boot(line, { port: await freePort() });

  async function waitsForBoot(door) {
    const waited = async () => {
      const { body } = await httpGet(door.adminPort, "/metrics");
      return Number(/^beamgate_wait_seconds_total{waited_for="boot"} (.+)/m.exec(body)[1]);
    };
    const until = (await waited()) + 1;
    await project.eventually(async () => (await waited()) > until, "the call waits for the boot", door);
  }

  describe("behind each separate gateway", () => {
    before(async () => {
      await boot(NODES[0]);
      project.endBoot();
      doors = (await startGateways(project)).map((door) => ({ ...DOOR, ...door }));
      await atEach(doors, (door) => project.serves(door));
    });
    after(async () => {
      await atEach(doors, (door) => door.gateway.kill("SIGTERM"));
      await project.stopServer();
    });

    for (const line of NODES)
      it(line, async (t) => {
        const withCalls = doors.filter((door) => door.socket);
        await project.stopServer();
        const deadline = Date.now() + LONGEST_WAIT_MS;
        const beforeBoot = await atEach(withCalls, (door) => project.addNote(door));
        await boot(line);
        // Pulls have failed while Mix compiled, so the next may be many seconds away.
        await atEach(withCalls, (door) => ctl(door.control, "pull"));
        const inBoot = await atEach(withCalls, (door) => project.addNote(door));
        await atEach(withCalls, waitsForBoot);
        project.endBoot();
        await atEach(withCalls, (door, i) => project.hasRun(inBoot[i], door));
        const isInTime = Date.now() < deadline;
        await atEach(doors, (door) => project.serves(door));
        if (!isInTime) return t.skip("the boot took over 30 s, so the calls from before it were not checked");
        await atEach(withCalls, (door, i) => project.hasRun(beforeBoot[i], door));
        assert.doesNotMatch(project.server.lines.join("\n"), /crashed/);
      });
  });
}

function describeMissingOverlay(project) {
  it("a release without the web application's overlays names that option", async () => {
    const file = `${project.dir}/mix.exs`;
    fs.writeFileSync(file, fill(textOf(file), { ', overlays: "apps/grown_web/rel/overlays"': "" }));
    const printed = await output(project.start("MIX_ENV=prod mix release --path bare"), LONG_MS);
    assert.match(printed, /no bin\/server .* overlays: "apps\/NAME\/rel\/overlays"/);
  });
}

// Defines the tests for an application, or for an umbrella.
function describeStarts({ umbrella }) {
  const project = new Project();
  before(() => project.build(umbrella));
  after(() => project.run?.stop());
  describeOwnGateway(project, umbrella);
  describeSeparateGateways(project);
  if (umbrella) describeMissingOverlay(project);
}

module.exports = { describeStarts };
