// Runs each way to start that the manual and rel/ show, on a project with the installer's lines and on its release.
// Each must serve a page and a call, and run every call that it has acknowledged during the boot (E-9510).
// The commands come from those files. `--https` is left out, since it needs ports 80 and 443 and an authority.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, afterEach, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { Run, eventually, freePort, httpGet } = require("../harness");
const { growProject } = require("./grown");
const { jwt, post } = require("./http_client");
const { fill, output, read, start, userPages, write } = require("./manual");
const { QUICK } = require("./run_rig");

const LONG_MS = 600000;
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
const example = (name) => read(`../rel/${name}`);

// Returns the command, after checking that the page shows it as code.
function shown(page, command) {
  const text = read(page);
  assert.ok([`${command}\n`, `\`${command}\``].some((form) => text.includes(form)), `${page} does not show ${command}`);
  return command;
}

// Returns the manual's commands with `run`, and those that the examples give for the installer's release.
function runCommands() {
  const manual = ["../README.md", ...userPages()].map(read).join("\n");
  const lines = [...manual.matchAll(/(?:^ {4}|`)((?:\w+=\S+ )*(?:mix |\/app\/bin\/)?beamgate run .*?-- [^`\n]+)/gm)];
  const all = [
    ...lines.map((match) => match[1]).filter((line) => !/--check|--https|COMMAND/.test(line)),
    JSON.parse(/^CMD (.*)/m.exec(read("phoenix.md"))[1]).join(" "),
  ];
  assert.ok(all.length >= 9, all.join("\n"));
  // applications.md says that each needs the file.
  const file = (line) => (line.includes("bin/server") ? "/app/beamgate.yml" : "rel/beamgate.yml");
  const withFile = (line) => (line.includes("--config") ? line : line.replace(" run ", `$&--config ${file(line)} `));
  return [
    ...new Set(all.map(withFile)),
    /^# app = "(.*)"/m.exec(example("fly.toml"))[1],
    /^ *# command: \[(.*)\]/m.exec(example("compose.yml"))[1].replaceAll(",", ""),
  ];
}

class Project {
  #count = 0;

  async build(umbrella) {
    this.run = await Run.start();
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
    const application = `${this.web}/lib/grown_web/application.ex`;
    fs.writeFileSync(application, fill(textOf(application), { "StandIn.PubSub": "GrownWeb.Notes.boot()\n$&" }));
    if (umbrella) write(this.dir, "apps/grown/test/test_helper.exs", "ExUnit.start()");
    write(this.web, "test/test_helper.exs", "Process.sleep(:infinity)");
    write(this.web, "test/browser_test.exs", "");
    fs.chmodSync(write(this.web, "rel/overlays/bin/migrate", '#!/bin/sh\nexec "${0%/*}/grown" eval :ok\n'), 0o755);
    await output(this.start("MIX_ENV=prod mix release"), LONG_MS);
  }

  // Puts this project's names in place of the manual's.
  named(text) {
    return text
      .replace(/_build\/prod\/rel\/my_?app\/|\/app\//g, `${this.release}/`)
      .replace(/\b(my_?app|my_service|app)(?=[@* ])/g, "grown")
      .replaceAll("MyappWeb", "GrownWeb")
      .replace(/10\.0\.0\.\d|\$POD_IP/g, "127.0.0.1");
  }

  start(line, { env = {}, cwd = /[ ']bin\/server|^bin\//.test(line) ? this.release : this.dir } = {}) {
    const command = this.named(line).replace(/\bPORT=\d+ /, "");
    return start(this.run, `env ${command}`, { cwd, env: { ...this.env, ...env } });
  }

  // Resolves when the application is in the middle of its boot. A command that names no server gets `server: true`.
  async boot(line, { cwd, port }) {
    const env = { PORT: `${port}`, ...(/mix( test)?$/.test(line) && { PHX_SERVER: "true" }) };
    fs.rmSync(this.env.GATE, { force: true });
    this.server = this.start(line, { cwd, env });
    await this.server.waitLine(/the boot waits/, LONG_MS);
  }

  endBoot() {
    fs.writeFileSync(this.env.GATE, "");
  }

  // Resolves with the note's number if the gateway has acknowledged the call. Only a channel does so without a node.
  async addNote(port) {
    const number = ++this.#count;
    const conn = await Conn.open({ port }, `token=${jwt("ann")}&vsn=2.0.0`, { path: "/calls/websocket" });
    await conn.join();
    const request = { service: "notes", request_type: "add", request_id: `${number}`, args: { number } };
    conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
    const [, , , event, payload] = await conn.recvJson(60000, "the acknowledgement");
    assert.deepEqual([event, payload.status], ["phx_reply", "ok"], JSON.stringify(payload));
    await conn.close();
    return number;
  }

  eventually(probe, what) {
    return eventually(probe, what).catch((error) => assert.fail(`${error.message}\n${this.server.log()}`));
  }

  async hasRun(number) {
    const notes = () => textOf(this.env.NOTES).split("\n");
    await this.eventually(() => notes().includes(`${number}`), "the acknowledged call has run");
  }

  async serves(port) {
    const call = () => post({ port }, "/rpc/s0/get", { id: 7 });
    await this.eventually(async () => (await call()).json.id === 7, "a call is answered");
    await this.eventually(async () => (await httpGet(port, "/")).body === "a page", "a page is served");
  }

  async stopServer() {
    this.endBoot();
    await this.server?.kill("SIGTERM", LONG_MS);
  }
}

function describeOwnGateway(project, umbrella) {
  // The first call is made in the middle of the boot, and again until the gateway acknowledges it.
  async function starts(line, cwd) {
    const port = await freePort();
    // Two tests that found the console's usual port free at once would both try to take it.
    const admin = /^(iex -S )?mix (phx.server|beamgate.dev)$/.test(line) ? ` --admin-port ${await freePort()}` : "";
    const flags = line === "mix beamgate.dev" ? ` --port ${port}${admin}` : admin;
    await project.boot(line + flags, { cwd, port });
    const early = await project.addNote(port).catch(() => null);
    project.endBoot();
    await project.hasRun(early ?? (await project.eventually(() => project.addNote(port), "a call is acknowledged")));
    await project.serves(port);
    assert.doesNotMatch(project.server.lines.join("\n"), UNREAD);
  }

  describe("with a gateway of its own", () => {
    afterEach(() => project.stopServer());
    const commands = [
      shown("phoenix-api.md", "bin/server"),
      shown("phoenix-api.md", "mix phx.server"),
      "iex -S mix phx.server",
      shown("functions.md", "mix beamgate.dev"),
      ...runCommands(),
    ];
    for (const line of commands) it(line, () => starts(line));

    if (umbrella)
      it("mix phx.server, in the web application's folder", async (t) => {
        const [file, plain] = [`${project.web}/mix.exs`, textOf(`${project.web}/mix.exs`)];
        const task = /^defmodule Mix\.Tasks\.Phx\.Server[^]*?^end\n/m.exec(textOf(`${project.dir}/mix.exs`));
        const lines = 'aliases: ["phx.server": "beamgate.server"], beamgate: [config: "../../rel/beamgate.yml"],';
        t.after(() => fs.writeFileSync(file, plain));
        fs.writeFileSync(file, task[0] + fill(plain, { "app: :grown_web,": `app: :grown_web, ${lines}` }));
        await starts("mix phx.server", project.web);
      });

    it("F-7356: run warns if it does not read the release's file", async () => {
      const alone = project.start("/app/bin/beamgate run -- true", { env: { PORT: `${await freePort()}` } });
      assert.ok((await alone.waitLine(UNREAD)).includes(`${project.release}/beamgate.yml`));
      await alone.exited;
    });
  });
}

function describeSeparateGateway(project) {
  const fly = example("fly-separate.toml");
  let gateway, port, adminPort;

  async function waitedForBoot() {
    const { body } = await httpGet(adminPort, "/metrics");
    return Number(/^beamgate_wait_seconds_total{waited_for="boot"} (.+)/m.exec(body)[1]);
  }

  // The gateway is that of fly-separate.toml, on loopback and with the test's epmd.
  async function startGateway() {
    [port, adminPort] = [await freePort(), await freePort()];
    const section = fly.match(/(?<=^# {3})\w+: .*\n/gm).join("");
    const places = { "0.0.0.0": "127.0.0.1", 8080: `${port}`, 9568: `${adminPort}` };
    const own = fill(textOf(`${project.release}/beamgate.yml`), { "${BEAMGATE_NODE}": "myapp*@*" });
    write(project.release, "gateway.yml", project.named(fill(section, places) + own));
    const env = { FLY_PRIVATE_IP: "127.0.0.1", DNS_CLUSTER_QUERY: "localhost" };
    gateway = project.start(/^# gateway = .* && exec (.*)'"/m.exec(fly)[1], { env });
  }

  const boot = async (line) => project.boot(line, { port: await freePort() });

  describe("behind a separate gateway", () => {
    const onFly = `BEAMGATE_DISABLE=${/^BEAMGATE_DISABLE = "(.*)"/m.exec(fly)[1]} ${/^app = "(\/.*)"/m.exec(fly)[1]}`;
    const commands = [
      onFly,
      /^ {4}(PHX_SERVER=true .* start)$/m.exec(read("phoenix.md"))[1],
      shown("phoenix-gen-api.md", "iex --name my_service@127.0.0.1 -S mix"),
    ];

    before(async () => {
      await boot(onFly);
      project.endBoot();
      await startGateway();
      await project.serves(port);
    });
    after(async () => {
      await gateway?.kill("SIGTERM");
      await project.stopServer();
    });

    for (const line of commands)
      it(line, async () => {
        await project.stopServer();
        const number = await project.addNote(port);
        await boot(line);
        const until = (await waitedForBoot()) + 1;
        await eventually(async () => (await waitedForBoot()) > until, "the call waits for the boot");
        project.endBoot();
        await project.hasRun(number);
        await project.serves(port);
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
  describeSeparateGateway(project);
  if (umbrella) describeMissingOverlay(project);
}

module.exports = { describeStarts };
