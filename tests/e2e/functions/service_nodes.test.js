// Which nodes serve a service: those that a function names (F-081), those of an earlier push (N-048), and whether they
// see each other (N-058). The gateway has two workers.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Run, eventually } = require("../harness");
const { Conn } = require("../client");
const { startWorkers } = require("../support/workers_rig");

const SETTINGS = `node:
  {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1, connect_services: false}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
pull: {node_allowlist: ["a@*", "b@*", "c@*"]}
push: {reject_downgrades: false}
requests: {allow_client_version: false, max_function_versions: 2}
services:
  - {service: chat, module: Chat, function: configs,
     nodes_module: Roles, nodes_function: get_nodes, nodes_args: [":chat"]}
`;
// Roles knows only the nodes that its own one is connected to, as ClusterHelper does.
const SERVICE = `defmodule Roles do
  def get_nodes(:chat), do: Enum.sort([node() | Node.list()])
end
defmodule Chat do
  def configs, do: {:ok, [fun("chat", nil, nodes: {Roles, :get_nodes, [:chat]})]}
  def get(version), do: "#{version} on #{node()}"
  def fun(service, version, more \\\\ []),
    do: TestPusher.fun(service, "get", :get, [], [mfa: {Chat, :get, [version]}] ++ more)
  def push(service, version, funs \\\\ nil),
    do: TestPusher.push(:"beamgate@127.0.0.1", TestPusher.config(service, version, funs || [fun(service, version)]))
end
:ok`;
const ACCEPTED = "{:ok, :accepted}";

let run, gateway, a, b, c;

async function beam(name) {
  const node = await run.beam(name);
  await node.run(SERVICE);
  return node;
}
const greet = (node) => node.run(`:rpc.call(:"${gateway.node}", :erlang, :node, [])`);
const push = (node, service, version) => node.run(`Chat.push("${service}", "${version}")`);

async function call(service, more = {}) {
  const conn = await (await Conn.open(gateway)).join();
  const answer = (await conn.call("get", {}, { service, ...more })).push;
  await conn.close();
  return answer.result ?? answer.error;
}

async function findings(check) {
  const all = JSON.parse((await gateway.ctl("health")).out).checks.beamgate.findings;
  return all.filter((finding) => finding.check === check).map((finding) => `${finding.severity}: ${finding.text}`);
}
const finds = (check, pattern) => eventually(async () => (await findings(check)).some((t) => pattern.test(t)), check);
const isCured = (check) => eventually(async () => (await findings(check)).length === 0, `${check} is cured`);

async function switchOn(option) {
  fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace(`${option}: false`, `${option}: true`));
  assert.equal((await gateway.ctl("reload")).code, 0);
}

before(async () => {
  run = await Run.start();
  [a, b, c] = await Promise.all(["a", "b", "c"].map(beam));
  const edit = (text) => SETTINGS + text.slice(text.indexOf("workers: 2"));
  gateway = await startWorkers(run, 2, { edit, wait: false });
  await eventually(async () => (await greet(a)).includes(gateway.node), "a connects by itself");
  assert.equal(await push(a, "shop", "1.0.0"), ACCEPTED);
  await gateway.ready();
  await gateway.whole();
});
after(() => run?.stop());

it("a service is pulled from the nodes that a function names", () =>
  eventually(async () => (await call("chat")) === " on a@127.0.0.1", "chat is served"));

it("the earlier push serves when the node of the last one is lost, also in successors (N-048)", async () => {
  assert.match(await push(b, "shop", "1.0.0"), /skipped/);
  assert.equal(await push(c, "shop", "1.1.0"), ACCEPTED);
  assert.equal(await push(c, "solo", "1.0.0"), ACCEPTED);
  assert.equal(await call("shop"), "1.1.0 on c@127.0.0.1");
  await gateway.replaceAll();
  await eventually(async () => (await call("shop")) === "1.1.0 on c@127.0.0.1", "the successors have the last push");
  await c.kill();
  for (let i = 0; i < 10; i++) assert.match(await call("shop"), /^1\.0\.0 on [ab]@/);
  await gateway.waitLine(/an older push serves.*version="1.0.0"/);
});

it("health names a pushed service without a node, until a node pushes it", async () => {
  await finds("function_node", /^error: Functions of solo, such as get, have no connected node. Start c@127/);
  assert.equal((await findings("function_node")).length, 1);
  assert.equal(await push(a, "solo", "0.9.0"), ACCEPTED);
  await isCured("function_node");
});

it("health names services that do not see each other, until the gateway asks them to connect (N-058)", async () => {
  await finds("mesh", /^warning: The node [ab]@127.0.0.1 sees no other node.*node.connect_services/);
  assert.deepEqual([await a.run("Node.list()"), await b.run("Node.list()")], ["[]", "[]"]);
  await switchOn("connect_services");
  await eventually(async () => (await a.run("Node.list()")).includes(b.node), "a and b meet");
  await isCured("mesh");
});

it("a node that restarts meets the others again (N-058)", async () => {
  c = await beam("c");
  await greet(c);
  await eventually(async () => (await c.run("length(Node.list())")) === "2", "c meets a and b");
});

it("its newer push does not come back with it, since it may run another release (N-048)", async () => {
  for (let i = 0; i < 10; i++) assert.match(await call("shop"), /^1\.0\.0 on [ab]@/);
  assert.match(await push(c, "shop", "1.0.0"), /skipped/);
});

it("workers that start after the node of the last push was lost serve the earlier one (N-048)", async () => {
  assert.equal(await push(c, "shop", "1.2.0"), ACCEPTED);
  await c.kill();
  await gateway.replaceAll();
  for (let i = 0; i < 10; i++) assert.match(await call("shop"), /^1\.0\.0 on [ab]@/);
});

it("health names a hook or function that is missing, until it is loaded", async () => {
  const funs = '[Chat.fun("hooked", "1", before_execute: {Late, :check}, mfa: {Chat, :late, []})]';
  assert.equal(await a.run(`Chat.push("hooked", "1", ${funs})`), ACCEPTED);
  await finds("missing_hook", /^error: The before_execute Late.check\/2 of hooked is missing on a@127/);
  await finds("missing_hook", /^error: The function Chat.late\/0 of hooked is missing on a@127/);
  await a.run("defmodule Late do def check(request, config), do: {:ok, request, config} end; :ok");
  assert.equal(await a.run(`Chat.push("hooked", "2", ${funs.replace(", mfa: {Chat, :late, []}", "")})`), ACCEPTED);
  await isCured("missing_hook");
});

it("an older config_version is refused after a reload has asked for that (S-034)", async () => {
  await switchOn("reject_downgrades");
  assert.equal(await push(b, "solo", "0.8.0"), "{:error, :version_downgrade}");
  assert.equal(await call("solo"), "0.9.0 on a@127.0.0.1");
});

it("the lowest versions are evicted, and a client cannot choose among the others (S-078)", async () => {
  const funs = 'for(v <- ~w(2.0.0 10.0.0 1.0.0), do: Chat.fun("many", v, version: v))';
  const get = (version) =>
    a.run(`elem(:rpc.call(:"${gateway.node}", PhoenixGenApi.ConfigDb, :get, ["many", "get", "${version}"]), 0)`);
  assert.equal(await a.run(`Chat.push("many", "1", ${funs})`), ACCEPTED);
  assert.deepEqual([await get("1.0.0"), await get("2.0.0"), await get("10.0.0")], [":error", ":ok", ":ok"]);
  for (const version of ["2.0.0", "7"]) assert.equal(await call("many", { version }), "10.0.0 on a@127.0.0.1");
});

it("a service with a node outside the allowlist is not added (S-065)", async () => {
  const add = (nodes) =>
    a.run(`:rpc.call(:"${gateway.node}", PhoenixGenApi.ConfigPuller, :add, [[%{__struct__:
      PhoenixGenApi.Structs.ServiceConfig, service: "added", nodes: ${nodes}, module: Chat, function: :configs}]])`);
  assert.equal(
    await add('[:"x@127.0.0.1", node(), "y@127.0.0.1"]'),
    '{:error, {:node_not_allowed, [:"x@127.0.0.1", "y@127.0.0.1"]}}',
  );
  assert.equal(await add("[node()]"), ":ok");
});

it("the log says why a function gave no list of nodes", async () => {
  const node = await beam("lister");
  await node.run(`defmodule Broken, do: def(nodes, do: raise("no nodes"))`);
  const service = (name, module, fn) =>
    `  - {service: ${name}, nodes: [${node.node}], module: Chat, function: configs,
     nodes_module: ${module}, nodes_function: ${fn}}\n`;
  const common = SETTINGS.slice(0, SETTINGS.indexOf("pull:"));
  const services = service("broken", "Broken", "nodes") + service("tuple", "Chat", "configs");
  const other = await run.gateway(`${common}services:\n${services}`, { name: "other", wait: false });
  await other.waitLine(/gave no list" service="broken" .* reason="it has failed on the node" hint=/);
  await other.waitLine(/gave no list" service="tuple" .* reason="its result is not a usable list of nodes" hint=/);
  await other.stop();
});
