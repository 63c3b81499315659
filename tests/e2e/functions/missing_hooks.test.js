// A hook, callback, encoder or nodes function that its node lacks is named when its FunConfig arrives, and each after
// hook that fails is counted (E-047).
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { BINARY, Run, eventually } = require("../harness");
const { Conn } = require("../client");

const settings = (socket, more = "") => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
control: {socket: ${socket}}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services: [{service: shop, nodes: [svc@127.0.0.1], module: Shop, function: configs}]
${more}`;
const FUNCTIONS = {
  complete:
    "before_execute: {Shop, :before, [1]}, after_execute: {Shop, :audit}, result_encoder: {Shop, :encode}, " +
    "permission_callback: {Shop, :allow, []}, nodes: {Shop, :here, []}",
  connected: "nodes: {Node, :list, []}",
  audited: "after_execute: {Gateway.Hooks, :audit}",
  audited_later: "after_execute: {Gateway.Hooks, :audit}, response_type: :async",
  audit_raises: "after_execute: {Shop, :crash}",
  checked: "before_execute: {Gateway.Hooks, :check}",
  guarded: "permission_callback: {Shop, :allow, [:one_too_many]}",
  encoded: "result_encoder: {Shop, :no_encoder}",
  placed: "nodes: {Gateway.Nodes, :of, [:shop]}",
  patient: "timeout: :infinity",
};
const MISSING = [
  ["after_execute", "Elixir.Gateway.Hooks:audit/3", 2],
  ["before_execute", "Elixir.Gateway.Hooks:check/2", 1],
  ["nodes", "Elixir.Gateway.Nodes:of/1", 1],
  ["permission_callback", "Elixir.Shop:allow/2", 1],
  ["result_encoder", "Elixir.Shop:no_encoder/1", 1],
];
const configs = Object.entries(FUNCTIONS).map(([type, fields]) => `config("shop", "${type}", ${fields})`);
const SERVICE = `defmodule Shop do
  def get, do: "secret"
  def here, do: [node()]
  def before(request, config, 1), do: {:ok, request, config}
  def audit(_request, _config, response), do: response
  def crash(_request, _config, _response), do: raise("no audit")
  def encode(result), do: result
  def allow(_request), do: true
  def configs, do: {:ok, [${configs.join(", ")}]}

  def config(service, type, fields) do
    base = [service: service, request_type: type, nodes: here(), mfa: {Shop, :get, []}]
    more = [response_type: :sync, timeout: 30_000, choose_node_mode: :random]
    Map.merge(%PhoenixGenApi.Structs.FunConfig{}, Map.new(base ++ more ++ fields))
  end
end
:ok`;

let run, svc, other, gateway, conn;

async function start(name, more) {
  const socket = path.join(run.dir, `${name}.sock`);
  const started = await run.gateway(settings(socket, more), { name });
  started.ctl = async (...args) => (await promisify(execFile)(BINARY, ["ctl", "-s", socket, ...args])).stdout;
  return started;
}
const missing = async (of, service) => JSON.parse(await of.ctl("--json", "missing", service));
const call = async (type) => (await conn.call(type, {}, { service: "shop" })).push;

function push(version, fields) {
  const config = `TestPusher.config("pushed", "${version}", [Shop.config("pushed", "get", ${fields})], [])`;
  return svc.run(`TestPusher.push(:"${gateway.node}", ${config}, [])`);
}

before(async () => {
  run = await Run.start();
  [svc, other] = await Promise.all([run.beam("svc"), run.beam("other")]);
  await svc.run(SERVICE);
  gateway = await start("beamgate");
  conn = await (await Conn.open(gateway)).join();
});
after(() => run?.stop());

it("the pull logs each with its name, and accepts the FunConfigs", async () => {
  const inElixir = (name) => name.replace("Elixir.", "").replace(":", ".");
  for (const [field, name] of MISSING)
    await gateway.waitLine(new RegExp(`level=warning.*field=${field} function="${inElixir(name)}" node="svc@127`));
  assert.equal(JSON.parse(await gateway.ctl("--json", "flows")).length, configs.length);
  assert.equal((await call("complete")).result, "secret");
});

it("ctl missing lists just these, and ctl health names one and still succeeds", async () => {
  const rows = await missing(gateway, "shop");
  assert.deepEqual(rows.map((row) => [row.field, row.function, row.configs]).sort(), MISSING);
  assert.match(await gateway.ctl("missing"), /shop +after_execute +Elixir.Gateway.Hooks:audit\/3 +svc@127/);
  assert.match(await gateway.ctl("health"), /error: The \w+ [\w.]+\/\d of shop is missing on svc@127/);
});

it("the pull says what an infinite timeout means (E-181)", async () => {
  await gateway.waitLine(/:infinity means 25 s.*service="shop" count=1 first="patient"/);
});

it("no answer goes out without its after hook; each is counted, and a few are logged (E-8652, E-8653)", async () => {
  const from = gateway.lines.length;
  const EACH = 100;
  for (let i = 0; i < EACH; i++) {
    const [absent, raises] = [await call("audited"), await call("audit_raises")];
    assert.deepEqual([absent.error, absent.can_retry], ["Service temporarily unavailable", true]);
    assert.deepEqual([raises.error, raises.can_retry], ["Internal Server Error", false]);
    assert.equal((await call("complete")).result, "secret");
  }
  assert.equal(await gateway.metric("after_hooks_dropped_total"), 2 * EACH);
  const lines = gateway.lines.slice(from).filter((line) => /after_execute failed.*Gateway.Hooks:audit/.test(line));
  assert.ok(lines.length > 0 && lines.length < EACH, `${lines.length} lines`);
  await gateway.waitLine(/after_execute failed.*hook="Elixir.Shop:crash".*RuntimeError/);
  await gateway.waitLine(/the answer is withheld.*hook="Elixir.Shop:crash".*return the response/);
  await gateway.waitLine(/refused, since its after_execute cannot run.*hook="Elixir.Gateway.Hooks:audit"/);

  const later = await (await Conn.open(gateway)).join();
  await later.call("audited_later", {}, { service: "shop" });
  await gateway.waitLine(/after_execute failed.*request_type="audited_later"/);
  assert.equal(await gateway.metric("after_hooks_dropped_total"), 2 * EACH + 1);
});

it("a request that fails for want of its before hook is logged with the hook's name", async () => {
  assert.equal((await call("checked")).success, false);
  await gateway.waitLine(/before_execute failed.*hook="Elixir.Gateway.Hooks:check" reason="[^"]/);
});

it("so is one that fails for want of its permission callback", async () => {
  assert.equal((await call("guarded")).success, false);
  await gateway.waitLine(/permission_callback failed.*hook="Elixir.Shop:allow" reason="[^"]/);
});

it("the first answer of a node that has just connected has its after hook, whichever module has that", async () => {
  await svc.run('defmodule Mask do def hide(_, _, response), do: %{response | result: "***"} end; :ok');
  const fresh = await start("fresh");
  const config = 'TestPusher.config("masked", "1", [Shop.config("masked", "get", after_execute: {Mask, :hide})], [])';
  assert.equal(await svc.run(`TestPusher.push(:"${fresh.node}", ${config}, [])`), "{:ok, :accepted}");
  const client = await (await Conn.open(fresh)).join();
  assert.equal((await client.call("get", {}, { service: "masked" })).push.result, "***");
  await client.close();
});

it("a permission reads the client's key, not a hook's atom of the same name (E-052)", async () => {
  await svc.run(`defmodule Stamp do
    def put(request, config), do: {:ok, update_in(request.args["doc"], &Map.put(&1, :user_id, "u1")), config}
    def echo(%{"doc" => doc}), do: doc["user_id"]
  end; :ok`);
  const fields = 'before_execute: {Stamp, :put}, mfa: {Stamp, :echo, []}, check_permission: {:arg, "user_id"}, ' +
    'arg_types: %{"doc" => :map}, arg_orders: :map';
  assert.equal(await push("0", fields), "{:ok, :accepted}");
  const ask = async (user_id) => (await conn.call("get", { doc: { user_id } }, { service: "pushed" })).push;
  assert.equal((await ask("u1")).result, "u1");
  assert.equal((await ask("victim")).error, "Permission denied");
});

it("a push is checked on the node that would run the hook, and a mended one leaves the list", async () => {
  assert.equal(await push("1", `after_execute: {Shop, :audit}, nodes: [:"${other.node}"]`), "{:ok, :accepted}");
  await gateway.waitLine(/service="pushed".*function="Shop.audit\/3" node="other@127/);
  assert.equal((await missing(gateway, "pushed")).length, 1);
  assert.equal(await push("2", "after_execute: {Shop, :audit}"), "{:ok, :accepted}");
  await eventually(async () => (await missing(gateway, "pushed")).length === 0, "nothing is missing");
});

it("with requests.hook_node, the hooks are looked for there", async () => {
  await other.run("defmodule Gateway.Hooks do def audit(_, _, _), do: :ok; def check(_, _), do: :ok end; :ok");
  const second = await start("second", `requests: {hook_node: ${other.node}}`);
  await second.waitLine(/function="Shop.before\/3" node="other@127/);
  const hooks = (await missing(second, "shop")).filter((row) => row.field.endsWith("_execute"));
  const names = ["Elixir.Shop:audit/3", "Elixir.Shop:before/3", "Elixir.Shop:crash/3"];
  assert.deepEqual(hooks.map((row) => row.function).sort(), names);
});
