// `beamgate --import` in clusters of several kinds, and what becomes of its file when the nodes are replaced (N-075).
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, it } = require("node:test");
const { Certs, distFlags } = require("../certs");
const { BINARY, Child, Run, ctl, eventually, freePort } = require("../harness");
const { write } = require("../support/manual");
const { compileOld, startOld } = require("../support/old_gateway");

const CHAT = `defmodule Chat do
  def nodes, do: Enum.filter([node() | Node.list()], &("#{&1}" =~ "chat"))
  def where, do: {:ok, node()}
  def configs, do: {:ok, [%PhoenixGenApi.Structs.FunConfig{service: "chat", request_type: "where", timeout: 30_000,
    nodes: {Chat, :nodes, []}, mfa: {Chat, :where, []}, response_type: :sync, choose_node_mode: :random}]}
end; :ok`;
const SETTINGS = `[gen_api: [pull_interval: 1000,
  service_configs: [%{service: "chat", nodes: {Chat, :nodes, []}, module: Chat, function: :configs, args: []}]]]`;
const EMPTY = "[gen_api: [service_configs: []]]";
let run, first;

const importFrom = (...args) =>
  new Promise((resolve) => {
    const all = ["--auth", "param:user_id", "--cookie-file", run.cookieFile, "--import", ...args];
    execFile(BINARY, all, { env: run.env }, (error, out, err) => resolve({ code: error?.code ?? 0, out, err }));
  });

async function oldWith(name, flags) {
  const old = await run.beam(name, { flags: `-pa ${run.dir}/old ${flags}` });
  await old.run(`Old.start(${EMPTY})`);
  return old;
}

before(async () => {
  run = await Run.start({ optimises: true });
  first = await run.beam("chat1");
  await compileOld(run, first);
});
after(() => run?.stop());

it("import and health say that a restart would find no node, and their advice works", async () => {
  const old = await startOld(run, "old", SETTINGS);
  await old.run(`${CHAT}; Node.connect(:"${first.node}"); :ets.delete_all_objects(PhoenixGenApi.ConfigDb)
    Application.put_env(:old, :sockets, [{"/socket", Old.AdminSocket, []}])`);
  const asksOld = await importFrom(old.node);
  assert.doesNotMatch(asksOld.out + asksOld.err, /discovery/);
  await first.run(CHAT);
  await old.run("Enum.each(elem(Chat.configs(), 1), &PhoenixGenApi.ConfigDb.add/1)"); // as after a pull
  const { out, err } = await importFrom(old.node);
  await old.kill();
  assert.match(err, /^- discovery.nodes has only today's nodes of "chat".*discovery.dns/m);

  const file = `${out.replace("port: 4001", "port: @PORT@")}control: {socket: ${run.dir}/ctl.sock}\n`;
  let gateway = await run.gateway(file);
  const isServedBy = ({ node }) =>
    eventually(async () => (await ctl(gateway, "call", "chat", "where")).out.includes(node), `${node} serves`);
  const health = async () => (await ctl(gateway, "health")).out;
  const second = await run.beam("chat2");
  await second.run(`${CHAT}; Node.connect(:"${first.node}")`);
  await isServedBy(second);
  const withNamedNode = file
    .replace("- service: chat\n", `$&    nodes: [${second.node}]\n`)
    .replace(first.node, "gone@127.0.0.1")
    .replace(/beamgate(?=@)|ctl(?=.sock)/g, "named");
  const named = await run.gateway(withNamedNode, { name: "named" });
  await first.kill();
  await eventually(async () => /No source of discovery answers/.test(await health()), "health warns");
  assert.match((await ctl(named, "health")).out, /^status(?![^]*No source)/);
  await named.stop();

  await gateway.stop();
  const advised = file.replace(`nodes: [${first.node}]`, "dns: [127.0.0.1]");
  gateway = await run.gateway(advised.replace("- service: chat\n", '$&    nodes: ["chat*@*"]\n'));
  await isServedBy(second);
  await gateway.stop();
});

it("carries the library's settings over", async () => {
  const old = await oldWith("settings", "");
  assert.doesNotMatch((await importFrom(old.node)).out, /enabled: false/);
  await old.run(`Application.put_all_env(phoenix_gen_api: [admin_actions: [], relay_trust_mode: :strict,
    relay_limits: %{max_group_size: 9}, max_configs_per_service: 1000, rate_limiter: [ip_address_source: :device_id,
    global_limits: [%{key: :ip_address, max_requests: 1, window_ms: 1000}]]])`);
  const { out, err } = await importFrom(old.node);
  for (const text of ["by rpc.\n  enabled: false", "trust_mode: strict\n  max_group_size: 9", "key: device_id"])
    assert.ok(out.includes(text), text);
  assert.doesNotMatch(out + err, /dry_run|The setting/);
  assert.match(out, /max_function_versions: 127\n/);
  await old.run("Application.put_env(:phoenix_gen_api, :relay_limits, max_group_size: 9)");
  const ignored = await importFrom(old.node);
  assert.doesNotMatch(ignored.out + ignored.err, /max_group_size/);
  await old.kill();
});

it("writes the port of a cluster without epmd", async () => {
  const port = await freePort();
  const old = await oldWith("fixed", `-erl_epmd_port ${port}`);
  const { out, err } = await importFrom(`${old.node}:${port}`);
  assert.ok(out.includes(`discovery:\n  port: ${port}\n`), out);
  assert.match(err, /node.listen_port/);
  await old.kill();
  assert.match((await importFrom(old.node)).err, /NODE:PORT/);
});

it("names the options for a cluster with TLS, and needs no others", async () => {
  const certs = new Certs(run);
  const ca = certs.authority();
  const pair = certs.leaf("node", ca);
  const old = await oldWith("secure", distFlags(run, "secure", pair, ca));
  assert.match((await importFrom(old.node)).err, /--config a file with node.tls_certificate/);
  const tls = `node: {tls_certificate: ${pair.crt}, tls_key: ${pair.key}, tls_ca: ${ca.crt}}\n`;
  for (const more of ["", "listen: {port: 4001}\nsockets: [{path: /s, channels: [{topic: a}]}]\n"]) {
    const { code, err } = await importFrom(old.node, "--config", write(run.dir, "tls.yml", tls + more));
    assert.equal(code, 0, err);
  }
  await old.kill();
});

it("takes a short name for a node of this machine", async () => {
  const args = ["-sname", "short", "-noshell", "-start_epmd", "false", "-eval", "erlang:display(up)"];
  await run.add(new Child("short", "erl", args, { env: run.env })).waitLine(/^up/);
  assert.match((await importFrom("short")).err, /cannot import from short@.*runs no PhoenixGenApi gateway/);
});
