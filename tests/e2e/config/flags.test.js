// The gateway without a file, and `beamgate ctl` without options (N-068 to N-070).
// @quick
// @portable
// @posix
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Child, Run, eventually, freePort, httpGet } = require("../harness");

const SERVICE = ["--service", "demo=DemoService.Supporter.get_config", "--service-arg", "demo"];
const DEMO = [...SERVICE, "--service-node", "svc@127.0.0.1"];
const APPLICATION = ["--application", "a@127.0.0.1", "--endpoint", "A"];
const skip = fs.existsSync("/run/beamgate") && "ctl would prefer the installed gateway: run it on another machine";
let run;
let count = 0;

const once = (args, env = {}) => spawnSync(BINARY, args, { env: { ...run.env, ...env }, encoding: "utf8" });
const optionsOf = (args, env) =>
  new Map(JSON.parse(once(["ctl", ...args, "--json", "config"], env).stdout).map((o) => [o.option, o.value]));
const freshFolder = () => fs.mkdtempSync(path.join(run.dir, "r"));

async function start(args, env = {}, until = /msg="ready"/) {
  const port = await freePort();
  const node = `gw${++count}@127.0.0.1`;
  const all = [...args, "--port", `${port}`, "--name", node];
  const gateway = run.add(new Child(node, BINARY, all, { env: { ...run.env, ...env } }));
  await gateway.waitLine(until);
  return Object.assign(gateway, { port, node });
}

const startDemo = (env) => start([...DEMO, "--auth", "param:user_id"], env);

async function echo(conn, topic) {
  conn.send(["1", "1", topic, "phx_join", {}]);
  assert.equal((await conn.recvJson())[4].status, "ok");
  const request = { service: "demo", request_type: "echo", request_id: "1", args: { msg: "hello" } };
  conn.send(["1", "2", topic, "phoenix_gen_api", request]);
  assert.match(JSON.stringify((await conn.recvJson())[4].result), /hello/);
  await conn.close();
}

before(async () => {
  run = await Run.start();
  for (const name of ["BEAMGATE_SOCKET", "RUNTIME_DIRECTORY", "RELEASE_COOKIE", "SECRET_KEY_BASE"])
    delete run.env[name];
  const connect = 'def connect(%{"pass" => "open"}, _), do: {:ok, %{user_id: "ann"}}; def connect(_, _), do: :error';
  await (await run.beam("svc")).run(`defmodule Door do ${connect} end`);
});
after(() => run?.stop());

describe("flags in place of a file", () => {
  it("serve a service, with the topic, the connect function and the addresses that they name (N-069)", async () => {
    const admin = await freePort();
    const flags = ["--auth", "remote:Door.connect", "--topic", "it's:${x}*", "--admin-port", `${admin}`];
    const env = { HOME: freshFolder(), RELEASE_COOKIE: run.cookie };
    const gateway = await start([...DEMO, ...flags], env);
    await assert.rejects(Conn.open(gateway, "user_id=ann&vsn=2.0.0"), { status: 403 });
    await echo(await Conn.open(gateway, "pass=open&vsn=2.0.0"), "it's:${x}1");
    assert.match((await httpGet(admin, "/metrics")).body, /^beamgate_/m);
  });

  it("reach the configuration with their types", async () => {
    const more = ["--service-arg", "5", "--service-arg", ":a", "--service", "b=B.c", "--service-arg", "x, y"];
    const listen = ["--address", "127.0.0.2", "--trusted-proxy", "10.0.0.0/8", "--trusted-proxy", "fd00::/8"];
    const gateway = await start([...DEMO, ...more, ...listen, "--auth", "param:u"], {}, /msg="started"/);
    const socket = /path="(.*)"/.exec(await gateway.waitLine(/default control socket/))[1];
    const options = optionsOf(["-s", socket]);
    assert.equal(options.get("services[0].args"), '["demo", 5, :a]');
    assert.equal(options.get("services[1].args"), '["x, y"]');
    assert.equal(options.get("listen.address"), "127.0.0.2");
    assert.match(options.get("listen.trusted_proxies"), /10\.0\.0\.0\/8.*fd00::\/8/);
  });

  const refused = [
    [SERVICE, 2, /needs --service-node/],
    [DEMO, 2, /needs --auth/],
    [[...DEMO, "--auth", "token"], 2, /write --auth as/],
    [[...DEMO, "--auth", "token:salt"], 78, /SECRET_KEY_BASE/],
    [[...DEMO, "--auth", "param:u", "file.yml"], 2, /--service needs no file/],
    [["--service", "users=MyApp.Supporter"], 2, /write --service as/],
    [["--service", "MyApp.Supporter.get_config"], 2, /write --service as/],
    [["--service-arg", "1", ...DEMO], 2, /after its --service/],
    [[...SERVICE, "--service-node", "svc@", "--auth", "param:u"], 78, /^--service-node: is not a node name/],
    [["--application", "a@b", "--auth", "param:u"], 2, /--auth goes with --service/],
    [["--application", "a@b", "--address", "a\nb: c"], 2, /control character/],
    [["--application", "a@b", "--address", ""], 2, /is empty/],
    [["--application", "a@b", "--address", "x', port: '1"], 78, /--application: listen\.address/],
    [["--application", "a@b", "--admin-address", "::1"], 2, /needs --admin-port/],
    [["--application", "a@b", "--pages", "true"], 2, /needs no file, but got "?true/],
    [["--application", "a@b", "--drain-delay", "10"], 2, /write --drain-delay-ms/],
    [["--application", "a@b", "--drain-t=120"], 2, /write --drain-timeout-ms/],
    [["--drain-timeout", "30000", "--drain-delay-ms=10", "--drain-delay", "0"], 2, /goes with --application/],
    [["--admin-port", "1"], 2, /in a file it is admin\.port/],
    [Array(300).fill("--application=a@b"), 2, /too many flags/],
  ];
  for (const [args, status, message] of refused) {
    it(`are refused with ${message.source}: ${JSON.stringify(args.slice(-2))}`, () => {
      const result = once(["--check", ...args]);
      assert.match(result.stderr, message);
      assert.equal(result.status, status);
    });
  }
});

describe("the cookie", () => {
  it("is refused on the command line, and not printed", () => {
    for (const words of [["--cookie", "SECRET"], ["--cookie=SECRET"], ["--cook", "SECRET"], ["--setcookie=SECRET"]]) {
      const { status, stdout, stderr } = once(["--check", ...APPLICATION, ...words]);
      assert.equal(status, 2);
      assert.match(stderr, /BEAMGATE_COOKIE.*--cookie-file/);
      assert.doesNotMatch(stdout + stderr, /SECRET/);
    }
  });

  it("comes from a file that follows an abbreviation of --cookie-file", () => {
    for (const words of [["--cookie", run.cookieFile], [`--cook=${run.cookieFile}`]]) {
      const { status, stderr } = once(["--check", ...APPLICATION, ...words]);
      assert.equal(status, 0, stderr);
    }
    assert.equal(once(["--check", ...APPLICATION, "--cookie", run.dir]).status, 2);
  });

  it("of the home folder is named in the log, and the other ways when it is missing", async () => {
    await (await startDemo()).waitLine(/default cookie file.*\.erlang\.cookie/);
    const { status, stderr } = once(["--check", ...APPLICATION], { HOME: freshFolder() });
    assert.equal(status, 78);
    assert.match(stderr, /\.erlang\.cookie[^]*RELEASE_COOKIE or BEAMGATE_COOKIE, or give --cookie-file/);
  });
});

describe("beamgate ctl without options (N-070)", { skip }, () => {
  const nameOf = (env) => optionsOf([], env).get("node.name");

  it("reaches the only gateway, lists several, and passes over a killed one", async () => {
    const env = { XDG_RUNTIME_DIR: freshFolder() };
    const folder = path.join(env.XDG_RUNTIME_DIR, "beamgate");
    assert.equal(once(["ctl", "health"], env).status, 3);
    const first = await startDemo(env);
    assert.equal(fs.statSync(folder).mode & 0o777, 0o700);
    assert.equal(nameOf(env), first.node);

    const second = await startDemo(env);
    const { status, stderr } = once(["ctl", "drain"], env);
    assert.equal(status, 2);
    for (const name of fs.readdirSync(folder)) assert.ok(stderr.includes(`\n${folder}/${name}\n`), stderr);

    await first.kill("SIGKILL");
    assert.equal(nameOf(env), second.node);
    const third = await startDemo(env);
    assert.equal(fs.readdirSync(folder).length, 2);
    for (const gateway of [second, third]) assert.equal((await gateway.kill("SIGTERM")).code, 0);
    assert.deepEqual(fs.readdirSync(folder), []);
  });

  it("uses the temporary folder without XDG_RUNTIME_DIR, and neither side uses one that others may enter", async () => {
    const env = { XDG_RUNTIME_DIR: "", TMPDIR: freshFolder() };
    const folder = path.join(env.TMPDIR, `beamgate-${process.geteuid()}`);
    const gateway = await startDemo(env);
    assert.equal(nameOf(env), gateway.node);
    fs.chmodSync(folder, 0o777);
    assert.equal(once(["ctl", "health"], env).status, 3);
    await (await startDemo(env)).waitLine(/ctl cannot reach this gateway.*mode 700/);
    assert.equal(fs.readdirSync(folder).length, 1);
  });

  it("does not keep a gateway from starting where no socket can be made", async () => {
    const gateway = await startDemo({ XDG_RUNTIME_DIR: "", TMPDIR: path.join(run.dir, "missing") });
    await gateway.waitLine(/ctl cannot reach this gateway.*No such file/);
  });
});

it("an abbreviation of a flag of ctl means that flag", () => {
  const health = (flag) => once(["ctl", "health", flag, path.join(run.dir, "absent")]).stderr;
  assert.equal(health("--s"), health("--socket"));
});

it("answers the running calls of a node that gets SIGTERM, with only flags", async () => {
  const node = await run.beam("stopping");
  await node.run(`defmodule Gate do
    def get_config, do: {:ok, [TestPusher.fun("gate", "pass", :pass, [], mfa: {Gate, :pass, []}, timeout: 300_000)]}
    def pass, do: :ets.insert(Gate, {self()}) && receive(do: (:go -> {:ok, true}))
  end
  Agent.start(fn -> :ets.new(Gate, [:named_table, :public]) end)`);
  const flags = `--service gate=Gate.get_config --service-node ${node.node} --auth param:user_id`;
  const gateway = await start(flags.split(" "));
  const conns = await Promise.all(Array.from({ length: 20 }, async () => (await Conn.open(gateway)).join()));
  const request = { service: "gate", request_type: "pass", request_id: "1" };
  for (const conn of conns) conn.send(["1", "2", "api:lobby", "phoenix_gen_api", request]);
  await eventually(async () => (await node.run(":ets.info(Gate, :size)")) === "20", "all calls run");
  node.process.kill("SIGTERM");
  await gateway.waitLine(/node is stopping/);
  await node.run("for {pid} <- :ets.tab2list(Gate), do: send(pid, :go)");
  for (const conn of conns) assert.equal((await conn.recvJson())[4].result, true);
  await node.exited;
});
