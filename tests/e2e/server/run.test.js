// `beamgate run` with a real release of a stand-in application. examples.test.js has it in containers.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFile, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { promisify } = require("node:util");
const { after, before, describe, it } = require("node:test");
const { BINARY, Child, LINUX_ONLY, Run, eventually, freePort, httpGet, sleep } = require("../harness");
const { QUICK, buildRelease, connects, descendants } = require("../support/run_rig");

let run, project, release;
let started = 0;

const isAlive = (pid) => fs.existsSync(`/proc/${pid}`) && !/\) Z /.test(fs.readFileSync(`/proc/${pid}/stat`, "utf8"));

async function start({ flags = [], env = {}, command = [path.join(release, "bin/server")], cwd } = {}) {
  const port = await freePort();
  const own = { ...run.env, ...QUICK, PORT: `${port}`, RELEASE_NODE: `myapp${++started}`, ...env };
  const args = ["run", "--log-level", "debug", ...flags, "--", ...command];
  const app = run.add(new Child("run", BINARY, args, { env: own, cwd }));
  const exec = async (program, ...args) => (await promisify(execFile)(program, args, { env: own })).stdout;
  const pidOf = async (pattern) => Number(pattern.exec(await app.waitLine(pattern))[1]);
  return Object.assign(app, {
    port,
    get: (target, options) => httpGet(port, target, options),
    open: () => app.waitLine(/the port is open/, 60000).then(() => app),
    vm: () => pidOf(/^booting as \S+ with pid (\d+)/),
    gateway: () => pidOf(/msg="started".* pid=(\d+)/),
    ctl: (...args) => exec(BINARY, "ctl", ...args),
    rpc: (code) => exec(path.join(release, "bin/myapp"), "rpc", code),
  });
}

// Resolves with the answer to a request that waits in the application, once it does.
async function waitingRequest(app) {
  const answer = app.get("/wait/it", { method: "POST" }).catch((error) => ({ status: error.code }));
  await eventually(async () => (await app.get("/noted/it")).body === "waits", "the request waits");
  return { answer };
}

// run_crashes and run_faults signal the worker that run has by default.
const ONE_PROCESS = ["--workers", "0"];

const stops = async (app) => assert.equal((await app.kill("SIGTERM")).code, 0, app.log());

describe("beamgate run", () => {
  before(async () => {
    run = await Run.start();
    ({ project, release } = buildRelease(run));
  });
  after(() => run?.stop());

  it("opens PORT when pages can be served, and needs no setting", async () => {
    const gate = path.join(run.dir, "gate");
    const app = await start({ env: { BOOT_GATE: gate } });
    const [, node, own] = /^booting as (\S+) with pid \d+ and PORT (\d+)$/.exec(await app.waitLine(/^booting/));
    assert.notEqual(Number(own), app.port);
    assert.equal(await connects(app.port), false);
    fs.writeFileSync(gate, "");
    await eventually(() => connects(app.port), "the port opens");
    await app.open();
    const at = (text) => app.lines.findIndex((line) => line.includes(text));
    assert.ok(at("ready for pages") >= 0 && at("ready for pages") < at("the port is open"), app.log());
    assert.equal((await app.get("/node")).body, node);
    assert.equal(await connects(app.port, "::1"), await connects(run.epmdPort, "::1"));
    assert.equal(await app.rpc("IO.write(node())"), node);
    assert.doesNotMatch(await app.ctl("health", "--strict"), /warning|phoenix_gen_api/);

    const from = app.lines.length;
    await app.rpc("System.restart()").catch(() => {});
    await app.waitLine(/the port is open/, 60000, from);
    assert.equal((await app.get("/node")).body, node);
    await stops(app);
  });

  for (const workers of [ONE_PROCESS, ["--workers", "2"]]) {
    it(`serves until the drain is over when all processes get SIGTERM ${workers.join(" ")}`, async () => {
      const app = await (await start({ flags: [...workers, "--drain-timeout-ms", "120000"] })).open();
      const { answer } = await waitingRequest(app);
      const late = net.connect(app.port, "127.0.0.1").setEncoding("utf8");
      late.write("POST /node HTTP/1.1\r\nHost: shop.test\r\n");
      await app.get("/node");
      for (const pid of [app.process.pid, ...descendants(app.process.pid)]) process.kill(pid, "SIGTERM");
      await app.waitLine(/closing clients/);
      late.write("Content-Length: 0\r\n\r\n");
      assert.match(await new Promise((resolve) => late.once("data", resolve).once("close", resolve)), /^HTTP\/1.1 200/);
      await eventually(async () => !(await connects(app.port)), "the port closes");
      assert.doesNotMatch(app.log(Infinity), /SIGTERM received/);
      await app.rpc('Pages.Routes.release("it")');
      assert.equal((await answer).status, 200);
      assert.equal((await app.exited).code, 0, app.log());
      assert.equal(app.lines.filter((line) => /SIGTERM received|stopped in order/.test(line)).length, 2);
    });
  }

  it("upgrades its workers beside a running request, and keeps the application", { skip: LINUX_ONLY }, async () => {
    const app = await (await start({ flags: ["--workers", "2"] })).open();
    const workers = async () => JSON.parse(await app.ctl("workers", "--json")).map(({ pid }) => pid);
    const [old, vm] = [await workers(), await app.vm()];
    const { answer } = await waitingRequest(app);
    const upgraded = app.ctl("upgrade");
    await eventually(async () => (await workers()).some((pid) => !old.includes(pid)), "a new worker");
    await app.rpc('Pages.Routes.release("it")');
    assert.equal((await answer).status, 200);
    await upgraded;
    assert.deepEqual((await workers()).filter((pid) => old.includes(pid)), []);
    assert.equal((await app.get("/node")).status, 200);
    assert.ok(isAlive(vm));
    await stops(app);
  });

  it("answers the requests that wait in the kernel's queue when the drain begins", async () => {
    const app = await (await start({ flags: [...ONE_PROCESS, "--drain-timeout-ms", "120000"] })).open();
    const gateway = await app.gateway();
    process.kill(gateway, "SIGSTOP");
    const clients = Array.from({ length: 300 }, () => net.connect(app.port, "127.0.0.1").setEncoding("utf8"));
    const request = "POST /node HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 0\r\n\r\n";
    const status = (client) =>
      new Promise((resolve) => {
        client.once("data", (text) => resolve(text.slice(9, 12))).on("error", (error) => resolve(error.code));
      });
    const answers = Promise.all(clients.map(status));
    await Promise.all(clients.map((client) => new Promise((resolve) => client.write(request, resolve))));
    process.kill(gateway, "SIGTERM");
    process.kill(gateway, "SIGCONT");
    assert.deepEqual([...new Set(await answers)], ["200"]);
    assert.equal((await app.exited).code, 0);
  });

  it("gives up a request at the deadline, and still stops the application in order", async () => {
    const app = await (await start({ flags: ["--drain-timeout-ms", "200"] })).open();
    const { answer } = await waitingRequest(app);
    await app.rpc("for pid <- :pg.get_members(:waiting, \"it\"), do: :timer.kill_after(4000, pid)");
    assert.equal((await app.kill("SIGINT")).code, 0);
    assert.notEqual((await answer).status, 200);
    assert.match(app.log(Infinity), /drain.timeout_ms is over[^]*stopped in order/);
  });

  it("takes a file and flags, and reaches a node whose name leads elsewhere", async () => {
    const file = path.join(run.dir, "run.yml");
    const entry = "{wait_ms: 4321, strip_url_path: true}";
    const text = (n) => `drain: {timeout_ms: 1234, batch: ${n}}\napplications: [${entry}]\nlisten: {port: 1}\n`;
    fs.writeFileSync(file, text(77));
    const port = await freePort();
    const cookie = "RELEASE_COOKIE='its\n'"; // as from a Kubernetes secret (N-9601)
    const ENV_SH = `export RELEASE_DISTRIBUTION=name RELEASE_NODE=other@nowhere.invalid ${cookie} ERL_AFLAGS=`;
    const flags = ["--config", file, "--port", `${port}`, "--trusted-proxy", "private", "--drain-delay-ms", "9"];
    const app = await (await start({ flags, env: { ENV_SH, FORCE_SSL: "true" } })).open();
    const headers = { "x-forwarded-proto": "https", "x-forwarded-for": "10.1.1.1, 203.0.113.7" };
    assert.match((await httpGet(port, "/seen", { headers })).body, /url: https:[^]*remote_ip: 203.0.113.7/);
    fs.writeFileSync(file, text(88));
    app.process.kill("SIGHUP");
    await app.waitLine(/configuration reloaded/);
    const config = await app.ctl("config");
    for (const value of [/timeout_ms\W+1234/, /batch\W+88/, /wait_ms\W+4321/, /drain.delay_ms\W+9\b/])
      assert.match(config, value);
    assert.match(config, /strip_url_path\W+true/);
    process.kill(await app.vm(), "SIGTERM");
    assert.equal((await app.exited).code, 0, app.log());
  });

  it("believes no forwarding header without --trusted-proxy, and ends when the VM is killed", async () => {
    const app = await (await start()).open();
    const headers = { "x-forwarded-proto": "https", "x-forwarded-for": "203.0.113.7" };
    assert.match((await app.get("/seen", { headers })).body, /url: http:[^]*remote_ip: 127.0.0.1/);
    process.kill(await app.vm(), "SIGKILL");
    assert.equal((await app.exited).code, 137);
    assert.match(app.lines.at(-1), /application ended.* exit_code=137 signal="Killed" hint=.*memory/);
  });

  it("stops the application when the gateway dies", async () => {
    const app = await (await start({ flags: ONE_PROCESS })).open();
    process.kill(await app.gateway(), "SIGKILL");
    assert.equal((await app.exited).code, 137);
    assert.match(app.log(), /the gateway has failed[^]*stopped in order/);
    assert.match(app.log(), /the gateway has failed.* exit_code=137 hint=.*memory/);
    assert.match(app.lines.at(-1), /because of the error above" exit_code=137/);
  });

  it("fails when the gateway dies in its drain (N-095)", async () => {
    const app = await (await start({ flags: [...ONE_PROCESS, "--drain-timeout-ms", "120000"] })).open();
    await waitingRequest(app);
    app.process.kill("SIGTERM");
    await app.waitLine(/closing clients/);
    process.kill(await app.gateway(), "SIGKILL");
    assert.equal((await app.exited).code, 137);
  });

  it("leaves nothing behind when it is killed, also behind a script that does not exec", async () => {
    const script = `"$0/bin/myapp" eval 'IO.puts("migrated")' && "$0/bin/server"; echo after`;
    const app = await (await start({ command: ["sh", "-c", script, release] })).open();
    const pids = [await app.vm(), await app.gateway()];
    assert.ok(app.lines.includes("migrated"));
    await app.kill("SIGKILL");
    await eventually(() => !pids.some(isAlive), "the VM and the gateway end");
  });

  it("names a node for Mix, and keeps development on loopback", async () => {
    const env = { MIX_ENV: "prod", PHX_SERVER: "true", MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined };
    const app = await start({ command: ["mix", "phx.server"], cwd: project, env });
    assert.match(await app.waitLine(/the port is open/, 60000), /address=127\.0\.0\.1/);
    assert.match((await app.get("/node")).body, /^myapp-[0-9a-f]{12}@127\.0\.0\.1$/);
    await stops(app);
  });

  it("refuses to publish development by --https, and warns of it with --address", async () => {
    const env = { MIX_ENV: "prod", PHX_SERVER: "true", MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined };
    const startDevelopment = async (...more) => {
      const file = path.join(run.dir, "acme.yml");
      const redirect = `listeners: [{port: ${await freePort()}, https_redirect: 443}]`;
      fs.writeFileSync(file, `acme: {folder: ${run.dir}/acme}\n${redirect}\n`);
      const https = ["--https", "shop.test", "--ca-url", "https://127.0.0.1:1/", "--port", `${await freePort()}`];
      return start({ command: ["mix", "phx.server"], cwd: project, env, flags: ["--config", file, ...https, ...more] });
    };
    const refused = await startDevelopment();
    assert.equal((await refused.exited).code, 78);
    assert.match(refused.log(), /has code_reloader.*run a release.*--address/);
    assert.doesNotMatch(refused.log(), /ordering/);
    const app = await (await startDevelopment("--address", "0.0.0.0")).open();
    assert.match(app.log(), /a development server is public/);
    await stops(app);
  });

  it("says what to change in an application that it cannot serve", async () => {
    const port = `${await freePort()}`;
    const cases = [
      [{ RELEASE_DISTRIBUTION: "none" }, /set RELEASE_DISTRIBUTION to sname or name/],
      [{ PORT: port, FIXED_PORT: port }, /takes port \d+ whatever PORT says/],
    ];
    for (const [env, advice] of cases) {
      const app = await start({ env });
      assert.equal((await app.exited).code, 78);
      assert.match(app.log(), advice);
    }
    const app = await start({ command: [path.join(release, "bin/myapp"), "start"] });
    await app.waitLine(/set PHX_SERVER=true/);
    await stops(app);
  });

  it("passes on the output and the exit code of a command that ends early, and reaps its orphans", async () => {
    const sync = (...args) => spawnSync(BINARY, ["run", ...args], { env: run.env, encoding: "utf8", input: "in" });
    const script = "cat; printf ' out'; printf err >&2; exit 3";
    const early = sync("--log-level", "error", "--", "sh", "-c", script, "--cookie");
    assert.deepEqual([early.status, early.stdout, early.stderr], [3, "in out", "err"]);
    assert.equal(sync("--", "/no/such/program").status, 127);
    assert.match(JSON.parse(sync("--log-format", "json", "--", "true && true").stderr.split("\n")[0]).hint, /sh -c/);
    const app = await start({ command: ["sh", "-c", "(sh -c 'echo orphan $$' &); exec sleep 600"] });
    const [, orphan] = /^orphan (\d+)/.exec(await app.waitLine(/^orphan/));
    await eventually(() => !fs.existsSync(`/proc/${orphan}`), "the orphan is reaped");
    assert.equal((await app.kill("SIGTERM")).code, 143);
  });

  it("refuses a wrong command line before it starts the command", () => {
    const file = path.join(run.dir, "nodes.yml");
    fs.writeFileSync(file, "applications: [{nodes: [a@b]}]\n");
    const cases = [
      [[], 2, /needs a command after --/],
      [["/bin/echo"], 2, /needs a command after --/],
      [["--application", "a@b", "--", "echo"], 2, /leave out --application/],
      [["--port", "many", "--", "echo"], 78, /^beamgate run: listen.port: "many"/],
      [["--config", file, "--", "echo"], 78, /leave out applications\[\].nodes/],
    ];
    for (const [args, code, text] of cases) {
      const { status, stdout, stderr } = spawnSync(BINARY, ["run", ...args], { env: run.env, encoding: "utf8" });
      assert.deepEqual([status, stdout], [code, ""], stderr);
      assert.match(stderr, text);
    }
    fs.writeFileSync(path.join(run.dir, "run"), "nonsense: 1\n");
    assert.match(`${spawnSync(BINARY, ["run"], { cwd: run.dir }).stderr}`, /^run:1: unknown key/);
  });

  it("as bin/beamgate of a release takes its cookie, and a repeated SIGTERM ends no request", async () => {
    const program = path.join(release, "bin/beamgate");
    fs.copyFileSync(BINARY, program);
    const [port, env] = [await freePort(), { ...run.env, ...QUICK, HOME: "/nonexistent", PORT: "0" }];
    const node = run.add(new Child("app", path.join(release, "bin/server"), [], { env }));
    const flags = ["--application", "myapp", "--endpoint", "Pages.Endpoint", "--pages", "--port", `${port}`];
    const gateway = run.add(new Child("gateway", program, flags, { env }));
    await gateway.waitLine(/ready for pages/, 60000);
    const { answer } = await waitingRequest({ get: (target, options) => httpGet(port, target, options) });
    gateway.process.kill("SIGTERM");
    await sleep(10);
    gateway.process.kill("SIGTERM");
    await promisify(execFile)(path.join(release, "bin/myapp"), ["rpc", 'Pages.Routes.release("it")'], { env });
    assert.equal((await answer).status, 200);
    assert.equal((await gateway.exited).code, 0);
    await node.kill();
  });
});
