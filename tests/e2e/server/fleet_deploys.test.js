// Three members on hosts of their own, behind the HAProxy of docs/proxies.md, go through a rolling upgrade, a split and
// a member that is cut off, under load (W-2601, W-2606). Ticks are short, so links end while the network is broken.
// @needs network namespaces
"use strict";
const { Platform, enterNamespaces } = require("../support/platform");

const noNamespaces = enterNamespaces();
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { ctl, eventually, freePort, httpGet, sleep } = require("../harness");
const { example, separate } = require("../support/gateway_hosts");
const { lacking, startHaproxy } = require("../support/servers");

const RETRY_MS = 150;
const CLOSED = 'check_permission: {:role, ["admin"]}';
const BANK = `:ets.new(:runs, [:named_table, :public, {:heir, Process.whereis(:init), nil}])
  defmodule Bank, do: def(pay(key), do: {:ok, [key, :ets.update_counter(:runs, key, 1, {key, 0})]})`;
let platform, app, members, balancerPort, load;

const settings = (host, i) => `fleet: bank
${i === 0 ? "workers: 2" : ""}
node: {name: "beamgate@${host.ipv4}", cookie_file: "@COOKIE_FILE@", tick_interval_s: 2, reconnect_max_ms: 500}
listen: {address: ${host.ipv4}, port: 4000, ready_path: /gateway/ready, trusted_proxies: [10.77.0.1]}
control: {socket: ${platform.run.dir}/${host.name}.sock}
drain: {delay_ms: 700}
push: {snapshot_file: ${platform.run.dir}/${host.name}.pushed}
services:
  - {service: user_service, nodes: [${app.node}], module: TestService.Supporter, function: get_config, args: [a]}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api, in_order: false}]}]
limits: {messages_per_s: 100000}
http_api: {path: /api}\n`;

async function request(url, options) {
  const response = await fetch(url, { ...options, signal: AbortSignal.timeout(5000) });
  return { status: response.status, body: await response.text() };
}

const urlOf = ({ host }) => `http://${host.ipv4}:4000`;
const isReady = async (member) => (await request(`${urlOf(member)}/gateway/ready`)).status === 200;
const post = (url, name, key) =>
  request(`${url}/api/${name}?user_id=u`, {
    method: "POST",
    headers: { "content-type": "application/json", ...(key && { "idempotency-key": key }) },
    body: JSON.stringify({ msg: key ?? "m" }),
  });

async function start(host, i) {
  const gateway = await platform.run.gateway(settings(host, i), { name: host.name, via: host.via, wait: false });
  Object.assign(gateway, { host, node: `beamgate@${host.ipv4}`, socket: `${platform.run.dir}/${host.name}.sock` });
  await eventually(() => isReady(gateway), "a member is ready");
  return gateway;
}

const rpc = (member, module, fn, args) =>
  app.run(`:rpc.call(:"${member.node}", PhoenixGenApi.${module}, :${fn}, [${args}])`);
const push = (member, service, version, more = "") =>
  app.run(`TestPusher.push(:"${member.node}", TestPusher.config(:${service}, "${version}", for name <- ~w(pay other) do
    %{TestPusher.fun(:${service}, name, :echo, [{"msg", :string}], [${more}]) | mfa: {Bank, :pay, []}} end))`);
const view = async (member) => (await ctl(member.socket, "--json", "fleet")).json;
const isWhole = async (member) =>
  (await view(member)).filter((m) => m.state === "ready" && !m.differs_in).length === 3;
const healed = () => Promise.all(members.map((m) => eventually(() => isWhole(m), "three members are alike")));

async function allAnswer(expected) {
  for (const member of members)
    for (const [name, status] of Object.entries(expected))
      await eventually(async () => (await post(urlOf(member), name)).status === status, `${status} for ${name}`);
}

// Clients that pay through the balancer, and try again with the same key until they have an answer. A key is in doubt
// if it was tried while the network was broken.
class Load {
  constructor() {
    Object.assign(this, { running: true, isBroken: false, answers: new Map(), inDoubt: new Set(), failures: [] });
    this.clients = Array.from({ length: 6 }, (_, i) => this.keepPaying(i));
  }

  async keepPaying(client) {
    for (let n = 0; this.running; n++) {
      const key = `k${client}_${n}`;
      for (let repeats = 2; repeats > 0; await sleep(RETRY_MS)) {
        const wasBroken = this.isBroken;
        const got = await post(`http://127.0.0.1:${balancerPort}`, "bank/pay", key).catch((e) => ({ body: e.message }));
        if (wasBroken || this.isBroken) this.inDoubt.add(key);
        if (got.status !== 200 && !this.inDoubt.has(key)) this.failures.push(`${key}: ${got.status} ${got.body}`);
        if (got.status === 200 && !this.answers.has(key)) this.answers.set(key, got.body);
        if (got.status === 200 || /outcome .* is unknown/.test(got.body)) repeats--;
      }
    }
  }

  served() {
    const wanted = this.answers.size + 12;
    return eventually(() => this.answers.size >= wanted, "further answers");
  }

  stop() {
    this.running = false;
    return Promise.all(this.clients);
  }
}

const repeatedKeys = async () =>
  JSON.parse(await app.run("for {key, runs} <- :ets.tab2list(:runs), runs > 1, key != \"m\", do: key"));

describe("a fleet behind HAProxy", { skip: noNamespaces || lacking("haproxy") }, () => {
  before(async () => {
    platform = await Platform.start();
    const host = await platform.host();
    app = await platform.beam(host, { name: ["--name", `myapp@${host.ipv4}`], flags: "-kernel net_ticktime 8" });
    await app.run(BANK);
    members = [];
    for (let i = 0; i < 3; i++) members.push(await start(await platform.host(), i));
    assert.equal(await push(members[1], "bank", 1), "{:ok, :accepted}");
    await healed();
    balancerPort = await freePort();
    const servers = (line) =>
      members.map((m, i) => line.replace("10.0.0.5", m.host.ipv4).replace("gw1", `gw${i}`)).join("");
    const text = example("haproxy").replace(/.*10\.0\.0\.6:4000.*\n/, "").replace(/.*10\.0\.0\.5:4000.*\n/, servers);
    const quick = text.replaceAll("inter 2s", "inter 200ms");
    startHaproxy(platform.run, quick.replace("bind :80", `bind 127.0.0.1:${balancerPort}`));
    await eventually(async () => (await httpGet(balancerPort, "/gateway/ready")).status === 200, "haproxy serves");
    load = new Load();
  });
  after(async () => {
    await load?.stop();
    await platform?.stop();
  });

  it("runs no key twice in a rolling upgrade, and gives each new member the push that it has missed", async () => {
    await load.served();
    assert.equal((await ctl(members[0].socket, "upgrade")).code, 0);
    for (const [i, old] of [...members.entries()]) {
      await old.stop();
      await push(members[(i + 1) % 3], "shop", i, i % 2 ? "" : CLOSED);
      await load.served();
      members[i] = await start(old.host, i);
      assert.equal((await post(urlOf(members[i]), "shop/pay")).status, i % 2 ? 200 : 403);
      await load.served();
    }
    assert.deepEqual(await repeatedKeys(), []);
  });

  it("merges what both sides of a split were told, and disabling and deleting win", async () => {
    const [alone, ...others] = members;
    await push(alone, "old", 1);
    await rpc(alone, "ConfigDb", "disable", '"bank", "other"');
    await allAnswer({ "old/pay": 200, "bank/other": 404 });
    const seen = others[0].lines.length;
    const cure = await separate(alone.host, others.map((m) => m.host));
    await rpc(others[0], "ConfigDb", "disable", '"bank", "other"');
    await rpc(alone, "ConfigDb", "enable", '"bank", "other"');
    await rpc(alone, "ConfigReceiver", "delete_pushed_service", ":old");
    await push(others[1], "old", 2);
    await push(others[0], "shop", 4);
    await push(alone, "shop", 5, CLOSED);
    await others[0].waitLine(/a member is lost/, 30000, seen);
    await load.served();
    assert.equal((await post(urlOf(alone), "bank/other")).status, 200);
    await cure();
    await healed();
    await allAnswer({ "bank/other": 404, "old/pay": 404, "shop/pay": 403 });
    assert.deepEqual(await repeatedKeys(), []);
  });

  it("serves without a member that is cut off, which then catches up", async () => {
    const [first, second, cutOff] = members;
    load.isBroken = true;
    const cure = await separate(cutOff.host, [app.host, first.host, second.host]);
    await push(first, "shop", 6);
    await rpc(second, "ConfigDb", "enable", '"bank", "other"');
    await eventually(async () => !(await isReady(cutOff)), "it steps aside");
    await load.served();
    await cure();
    await healed();
    await eventually(() => isReady(cutOff), "it is back");
    await allAnswer({ "bank/other": 200, "shop/pay": 200 });
    await load.served();
    load.isBroken = false;
    await load.served();
  });

  it("ends with the same functions everywhere, and replays each key on every member", async (t) => {
    await load.stop();
    const flows = async (member) =>
      (await ctl(member.socket, "--json", "flows")).json.map((f) => JSON.stringify(f)).sort();
    for (const member of members) assert.deepEqual(await flows(member), await flows(members[0]));
    const repeated = await repeatedKeys();
    assert.deepEqual(repeated.filter((key) => !load.inDoubt.has(key)), []);
    for (const [key, body] of load.answers)
      for (const member of load.inDoubt.has(key) ? [] : members)
        assert.equal((await post(urlOf(member), "bank/pay", key)).body, body, key);
    assert.deepEqual(await repeatedKeys(), repeated);
    assert.deepEqual(load.failures, []);
    t.diagnostic(`${load.answers.size} keys, ${load.inDoubt.size} in the outage, ${repeated.length} of these repeated`);
  });
});
