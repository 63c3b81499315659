// Each health check, caused and cured (O-160). The cases run at once, because they mostly wait for a check's delay.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const http = require("node:http");
const { after, before, describe, it } = require("node:test");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { BINARY, ROOT, Run, ctl, eventually, freePort, httpGet, sleep } = require("../harness");
const rig = require("../support/workers_rig");

let run, certs, ca;

before(async () => {
  run = await Run.start();
  certs = new Certs(run);
  ca = certs.authority();
});
after(() => run?.stop());

// Starts a gateway without services. node and sockets are added to these sections, and more to the file.
async function start(name, { node = "", sockets = "", more = "", on = run, env } = {}) {
  const [admin, socket] = [await freePort(), `${on.dir}/${name}.sock`];
  const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1, reconnect_max_ms: 500,
  ${node}}
listen: {address: 127.0.0.1, port: @PORT@}
admin: {port: ${admin}}
control: {socket: ${socket}}
sockets:
  - {path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}
${sockets}${more}\n`;
  const gateway = await on.gateway(text, { name, env, wait: false });
  gateway.admin = async (page) => (await httpGet(admin, page)).body;
  gateway.findings = async () => JSON.parse(await gateway.admin("/findings.json"));
  gateway.ctl = (...args) =>
    new Promise((resolve) => {
      execFile(BINARY, ["ctl", "-s", socket, ...args], (error, out) => resolve({ code: error?.code ?? 0, out }));
    });
  gateway.edit = (from, to) => fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace(from, to));
  await eventually(gateway.findings, `${name} answers`);
  return gateway;
}

// Waits until the findings of a check are exactly these, each a pattern for "severity: text".
async function shows(gateway, check, ...patterns) {
  await eventually(async () => {
    const found = (await gateway.findings()).filter((f) => f.check === check).map((f) => `${f.severity}: ${f.text}`);
    if (found.length === patterns.length && patterns.every((p) => found.some((text) => p.test(text)))) return true;
    await sleep(300);
    throw new Error(JSON.stringify(found));
  }, `${check} shows [${patterns}]`);
}

const gaugeIs = (gateway, severity, count) =>
  eventually(async () => {
    await sleep(200);
    return (await gateway.admin("/metrics?metrics=beamgate_health_findings")).includes(`"${severity}"} ${count}\n`);
  }, `the gauge counts ${count}`);

const someKeys = async () => (await httpGet(new URL((await rig.startIssuer()).url).port, "/keys")).body;

function install(pair, live) {
  for (const file of ["crt", "key"]) fs.copyFileSync(pair[file], live[file]);
}

const service = (name, node) =>
  `  - {service: ${name}, nodes: ["${node}"], module: Offer, function: get, args: [${name}]}\n`;
const OFFER = `defmodule Offer do
  def get(name) do
    good = TestPusher.fun(name, "echo", :echo, [{"msg", :string}], timeout: 200)
    case :persistent_term.get(:offer, :good) do
      :good -> {:ok, [good]}
      :bad -> {:ok, [good, %{good | request_type: "broken", choose_node_mode: :nonsense}]}
      :error -> {:error, :no}
    end
  end
end`;

// Replaces one node by another, and watches for longer than the checks of services and applications wait.
async function assertQuietDeploy(gateway, from, to) {
  for (const node of [from, to]) {
    await node.run(`Node.connect(:"${gateway.node}")`);
    const isReady = async () => new RegExp(`${node.node} +ready`).test((await gateway.ctl("applications")).out);
    await eventually(isReady, `${node.name} is ready`);
  }
  await eventually(async () => (await gateway.ctl("health", "--strict")).code === 0, "all is well");
  await from.run("System.stop()").catch(() => {});
  for (const end = Date.now() + 12000; Date.now() < end; )
    assert.deepEqual(await sleep(500).then(gateway.findings), []);
  await gateway.stop();
}

const textOf = (file) => fs.readFileSync(`${ROOT}/${file}`, "utf8");
const captures = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1]);

it("the manual has a row for each check, and no other (O-160)", () => {
  const checks = captures(textOf("c_src/server/health/health_checks.c"), /^ {4}\{"(\w+)", [A-Z_]+, \w+\},/gm);
  const table = textOf("docs/reference/health-checks.md").split("| check | finds |")[1].split("\n\n")[0];
  assert.ok(checks.length > 30);
  assert.deepEqual(captures(table, /^\| `(\w+)` \|/gm).sort(), [...new Set(checks)].sort());
});

it("each command that a finding recommends exists", () => {
  const files = [...fs.readdirSync(`${ROOT}/c_src/server/health`), "../fleet/fleet_health.c"];
  const sources = files.map((file) => textOf(`c_src/server/health/${file}`));
  const named = captures(sources.join().replace(/"\s+"/g, ""), /beamgate ctl ([\w-]+)/g);
  const commands = captures(textOf("docs/cli.md"), /(?<=^\| |^\| `[^|]*`, )`([\w-]+)/gm);
  assert.ok(named.length > 8);
  assert.deepEqual(named.filter((name) => !commands.includes(name)), []);
});

describe("a health check", { concurrency: true }, () => {
  for (const workers of ["", "workers: 2"]) {
    it(`finds options that wait for a restart, and tells all readers (${workers || "one process"})`, async () => {
      const gateway = await start(`restart${workers.length}`, { node: "tick_interval_s: 15", more: workers });
      await gateway.ready();
      assert.deepEqual(await gateway.ctl("health", "--strict").then((got) => got.code), 0);
      gateway.edit("tick_interval_s: 15", "tick_interval_s: 16");
      await gateway.ctl("reload");
      const [plain, json, all] = await Promise.all([[], ["--json"], ["--all"]].map((o) => gateway.ctl("health", ...o)));
      assert.match(plain.out, /^status: serving, with 1 finding\n {2}warning: .*node\.tick_interval_s.*\n$/);
      assert.match(all.out, /^status: +serving, with 1 finding$[^]*node\.tick_interval_s/m);
      assert.deepEqual([plain.code, json.code, all.code, JSON.parse(json.out).status], [0, 0, 0, "ok"]);
      assert.deepEqual(JSON.parse(json.out).checks.beamgate.findings, await gateway.findings());
      const strict = await gateway.ctl("--json", "health", "--strict");
      assert.deepEqual([strict.code, JSON.parse(strict.out).status], [6, "degraded"]);
      await gaugeIs(gateway, "warning", 1);
      assert.equal((await gateway.get("/ready")).status, 200);
      if (!workers) gateway.edit("tick_interval_s: 16", "tick_interval_s: 15");
      await gateway.ctl(workers ? "upgrade" : "reload");
      assert.equal((await gateway.ctl("health", "--strict")).code, 0);
      await gaugeIs(gateway, "warning", 0);
      if (!workers) return;
      gateway.edit("workers: 2", "workers: 3");
      await gateway.ctl("upgrade");
      await shows(gateway, "restart", /^warning: .*: workers\. Restart/);
    });
  }

  it("finds a certificate that ends within two weeks, or has ended", async () => {
    const live = certs.leaf("live", ca, { days: 15, age: 350 });
    const more = `listeners: [{port: ${await freePort()}, tls_certificate: ${live.crt}, tls_key: ${live.key}}]`;
    const gateway = await start("certificate", { more });
    await shows(gateway, "certificate");
    const rows = [[13, /^warning: .*live\.crt expires within 1[34] days/], [-1, /^error: .*expired/], [90]];
    for (const [days, ...wanted] of rows) {
      install(certs.leaf("next", ca, { days, age: 80 }), live);
      await gateway.ctl("reload");
      await shows(gateway, "certificate", ...wanted);
    }
  });

  it("finds keys that were never fetched, and keys that cannot be renewed", async () => {
    const issuer = Object.assign(await rig.startIssuer(), { down: true });
    const sockets = rig.jwtSocket("jwt", `jwks_url: "${issuer.url}", jwks_refresh_s: 1`);
    const gateway = await start("keys", { sockets });
    await shows(gateway, "keys", /^error: Tokens are refused for want of JWT keys from http:.*503/);
    await gaugeIs(gateway, "error", 1);
    issuer.down = false;
    await shows(gateway, "keys");
    issuer.down = true;
    await shows(gateway, "keys", /^warning: .*cannot be renewed/);
    issuer.down = false;
    await shows(gateway, "keys");
  });

  it("finds a trusted range that also holds clients, as the check of the file does (N-8704)", async () => {
    const ranges = { "0.0.0.0/0": 1, "10.0.0.0/7": 1, "::/0": 1, "fc00::/6": 1, "10.0.0.0/8": 0, private: 0 };
    for (const [i, [range, count]] of Object.entries(ranges).entries()) {
      const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {port: @PORT@, trusted_proxies: [192.0.2.1, "${range}"]}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: api}]}]`;
      const gateway = await run.gateway(text, { name: `range${i}` });
      const warnings = (output) => output.split(`${range} also holds your clients`).length - 1;
      assert.deepEqual([warnings(gateway.log()), warnings((await ctl(gateway, "health")).out)], [count, count], range);
      await gateway.stop();
    }
  });

  it("finds a file of keys that has become unusable", async () => {
    const [file, keys] = [`${run.dir}/keys.json`, await someKeys()];
    fs.writeFileSync(file, keys);
    const gateway = await start("keyfile", { sockets: rig.jwtSocket("jwt", `jwks_file: "${file}"`) });
    for (const [text, ...wanted] of [["{", /^warning: .*keys\.json has no usable JWT key/], [keys]]) {
      fs.writeFileSync(file, text);
      await shows(gateway, "keys", ...wanted);
    }
  });

  it("finds a worker that lacks the keys of its sibling, whichever worker is asked", async () => {
    const keys = await someKeys();
    let allowed = 1;
    const server = http.createServer((_, response) => response.writeHead(allowed-- > 0 ? 200 : 503).end(keys));
    await new Promise((resolve) => server.unref().listen(0, "127.0.0.1", resolve));
    const sockets = rig.jwtSocket("jwt", `jwks_url: "http://127.0.0.1:${server.address().port}/keys"`);
    const gateway = await start("lacking", { sockets, more: "workers: 2" });
    await shows(gateway, "worker_state", /^error: Worker \d lacks the keys of http:/);
    await gaugeIs(gateway, "error", 2);
    for (let i = 0; i < 6; i++) assert.equal((await gateway.findings()).length, 2);
    allowed = Infinity;
    await eventually(() => sleep(300).then(async () => (await gateway.findings()).length === 0), "both are cured");
  });

  it("finds workers that are not linked", async () => {
    const live = certs.leaf("workers", ca, { names: "DNS:elsewhere" });
    const node = `tls_certificate: ${live.crt}, tls_key: ${live.key}, tls_ca: ${ca.crt}`;
    const gateway = await start("unlinked", { node, more: "workers: 2" });
    await shows(gateway, "worker_link", /^error: Workers 1 and 2 are not connected/);
    await shows(gateway, "gateway_link");
    install(certs.leaf("mended", ca), live);
    await gateway.ctl("reload");
    await shows(gateway, "worker_link");
  });

  it("finds a worker that does not answer, and one that does not start", async () => {
    const gateway = await (await start("silent", { more: "workers: 2" })).ready();
    const second = gateway.pids()[2];
    await gateway.freeze(); // The parent would replace the worker.
    let squatter;
    try {
      process.kill(second, "SIGSTOP");
      await shows(gateway, "worker_silent", /^error: Worker 2 does not answer/);
      process.kill(second, "SIGKILL");
      await eventually(() => !rig.isRunning(second) && !run.epmdNames().includes("silent-w2"), "its name is free");
      squatter = await (await start("silent-w2")).ready();
    } finally {
      gateway.thaw();
    }
    await shows(gateway, "worker_silent");
    await shows(gateway, "worker_absent", /^warning: Worker 2 does not start/);
    await squatter.stop();
    await shows(gateway, "worker_absent");
  });

  it("W-8120: finds recent crashes of workers, and does not count an upgrade", async () => {
    const env = { BEAMGATE_TEST_HEALTH_STEP_MS: "100" }; // A crash is then shown for 30 s.
    const gateway = await (await start("crashing", { more: "workers: 1", env })).ready();
    const replace = async (signal, pid, pattern) => {
      const from = gateway.lines.length;
      process.kill(pid, signal);
      await gateway.waitLine(pattern, 60000, from);
    };
    await replace("SIGKILL", gateway.pids()[1], /msg="ready"/);
    await shows(gateway, "worker_crash", /^warning: Workers have recently crashed or hung 1 time,/);
    await replace("SIGUSR2", gateway.process.pid, /upgrade finished/);
    await replace("SIGKILL", gateway.pids()[1], /msg="ready"/);
    await shows(gateway, "worker_crash", /hung 2 times/);
    assert.notEqual((await gateway.ctl("health", "--strict")).code, 0);
    await shows(gateway, "worker_crash");
  });

  it("finds a gateway that is not linked", async () => {
    const gateway = await start("lonely", { node: "gateways: [partner@127.0.0.1]" });
    await shows(gateway, "gateway_link", /^error: The gateway partner@127\.0\.0\.1 is not connected/);
    await start("partner");
    await shows(gateway, "gateway_link");
  });

  it("finds that epmd has gone", async () => {
    const own = await Run.start();
    try {
      const gateway = await (await start("unlisted", { on: own })).ready();
      await own.epmd.kill();
      await shows(gateway, "epmd", /^error: .*not registered with epmd/);
      await own.startEpmd();
      await shows(gateway, "epmd");
    } finally {
      await own.stop();
    }
  });

  it("finds a named node that stays away, and requests that keep failing", async () => {
    const gateway = await start("failing", { more: `services:\n${service("away", "away@127.0.0.1")}` });
    const conn = await (await Conn.open(gateway)).join();
    const request = { service: "away", request_type: "echo", request_id: "1" };
    const timer = setInterval(() => conn.send(["1", "2", "api:lobby", "api", request]), 500);
    await shows(gateway, "failures", /^warning: 100 % of the requests fail/).finally(() => clearInterval(timer));
    await shows(gateway, "node", /^warning: The node away@127\.0\.0\.1 is not connected/);
    gateway.edit("away@127.0.0.1", "other@127.0.0.1");
    await gateway.ctl("reload");
    await shows(gateway, "node");
    await shows(gateway, "failures");
    await conn.close();
  });

  it("finds a join function without a node, and a join or leave function that its node lacks", async () => {
    const join = "join_module: Rooms, join_function: enter, leave_function: leave, join_nodes: [rooms@127.0.0.1]";
    const gateway = await start("joining", { sockets: `  - {path: /rooms, channels: [{topic: "*", ${join}}]}\n` });
    await shows(gateway, "socket_function", /^error: No node of Rooms.enter is connected.* Start rooms@127\.0\.0\.1/);
    const rooms = await run.beam("rooms");
    await shows(gateway, "socket_function", /^error: Rooms.enter is missing on rooms@127\.0\.0\.1/);
    const deploy = (leave) => rooms.run(`defmodule Rooms do def enter(_, _, _), do: {:ok, %{}}; ${leave} end; :ok`);
    await deploy("def leave(_reason, _socket), do: :ok");
    await shows(gateway, "socket_function", /^error: The leave function Rooms.leave\/3 is missing on rooms@/);
    await deploy("def leave(_topic, _reason, _assigns), do: :ok");
    await shows(gateway, "socket_function");
  });

  it("says why an application has no node", async () => {
    const stranger = await run.beam("stranger", { flags: "-setcookie another" });
    const more = `applications: [{nodes: [${stranger.node}], endpoint: App.Endpoint}]`;
    const gateway = await start("cookie", { more });
    await shows(gateway, "application", /503\. stranger@127\.0\.0\.1: it likely has another cookie\./);
    await shows(gateway, "node", /Give both the same cookie/);
    await stranger.run(`Node.set_cookie(:"${run.cookie}")`);
    await shows(gateway, "application", /503\. stranger@127\.0\.0\.1: no endpoint runs there\./);
  });

  it("finds what is wrong with services and applications, but nothing at the start or in a deploy", async () => {
    const more = `applications: [{nodes: ["lat*@127.0.0.1"], endpoint: App.Endpoint}]
requests: {breaker_threshold: 1, breaker_cooldown_ms: 200}
services:\n${service("shop", "lat*@127.0.0.1")}`;
    const began = Date.now();
    const gateway = await start("waiting", { more });
    const early = await gateway.findings();
    assert.ok(early.length === 0 || Date.now() - began >= 10000, JSON.stringify(early));
    const main = `${OFFER}\nCode.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()`;
    const [late, old] = await Promise.all(["late", "lately"].map((name) => run.beam(name, { main })));
    await assertQuietDeploy(await start("deploying", { more }), old, late);
    await shows(gateway, "pull", /^error: The service shop has never been loaded/);
    await shows(gateway, "application", /^error: No node of applications\[0\] \(\S*App.Endpoint\) is ready/);
    await shows(gateway, "pattern", /^error: No connected node matches lat\*@127\.0\.0\.1/);
    await late.run(`Node.connect(:"${gateway.node}")`);
    for (const check of ["pull", "application", "pattern"]) await shows(gateway, check);

    const offer = (how) => late.run(`:persistent_term.put(:offer, :${how})`).then(() => gateway.ctl("pull"));
    await offer("bad");
    await shows(gateway, "refused_config", /^error: The gateway has refused 1 of the FunConfigs of shop/);
    const print = `:rpc.call(:"${gateway.node}", PhoenixGenApi, :health_print, [])`;
    await late.run(print).then(() => late.waitLine(/^ {2}error: The gateway has refused 1/));
    await offer("good");
    await shows(gateway, "refused_config");
    await offer("error");
    const conn = await (await Conn.open(gateway)).join();
    await late.freeze();
    await conn.call("echo", { msg: "x" }, { service: "shop" });
    await shows(gateway, "breaker", /^error: The node late@127\.0\.0\.1 .* does not answer/).finally(() => late.thaw());
    await shows(gateway, "breaker");
    await shows(gateway, "pull", /^warning: The service shop cannot be pulled/);
    await offer("good");
    assert.deepEqual(await gateway.findings(), []);
    await conn.close();
  });
});
