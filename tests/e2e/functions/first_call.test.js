// What a gateway knows when it says that it is ready: the functions of a service whose nodes a function names (F-081),
// and which node a hash chooses (N-0491, E-181).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, eventually } = require("../harness");
const { Conn } = require("../client");

const SETTINGS = `node:
  {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1, connect_services: true}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
workers: 2
pull: {timeout_ms: 60000}
discovery: {nodes: [b@127.0.0.1]}
services:
  - {service: plain, nodes: [a@127.0.0.1], module: Chat, function: configs}
  - {service: chat, nodes: [a@127.0.0.1], module: Chat, function: configs, nodes_module: Chat, nodes_function: slowly}
`;
// The nodes function takes longer than the second after which a service without a node has failed its first pull.
const SERVICE = `defmodule Chat do
  def slowly, do: (Process.sleep(1500); [node()])
  def both, do: [:"a@127.0.0.1", :"b@127.0.0.1"]
  def where(_key), do: to_string(node())
  def configs, do: {:ok, [TestPusher.fun("chat", "where", :where, [{"key", :string}],
    mfa: {Chat, :where, []}, nodes: {Chat, :both, []}, choose_node_mode: {:hash, "key"})]}
end
:ok`;
const TRACE = `Process.register(spawn(fn -> Process.sleep(:infinity) end), :tracer)
:erlang.trace(Process.whereis(:rex), true, [:receive, {:tracer, Process.whereis(:tracer)}])`;
// Counts the workers that have asked twice, and so have had an answer.
const INFORMED = `{:messages, traced} = Process.info(Process.whereis(:tracer), :messages)
asking = for {_, _, _, {_, {pid, _}, {:call, :init, :get_status, _, _}}} <- traced, do: node(pid)
Enum.count(Enum.frequencies(asking), &(elem(&1, 1) >= 2))`;
const KEY_OF_B = "a";

let run, gateway, b;

// A node has not started while its command line runs (N-0491).
async function beam(name) {
  const node = await run.beam(name, { main: "System.no_halt(true); spawn(&TestNode.main/0)" });
  await node.run(SERVICE);
  await eventually(async () => (await node.run(":init.get_status()")) === "{:started, :started}", "it has started");
  await node.run(TRACE);
  return node;
}

before(async () => {
  run = await Run.start({ borrows: true });
  [, b] = await Promise.all(["a", "b"].map(beam));
  gateway = await run.gateway(SETTINGS);
});
after(() => run?.stop());

it("/ready waits for a service's nodes function, although another service is loaded", async () => {
  const [, functions, ms] = /functions=(\d+) ready_ms=(\d+)/.exec(await gateway.waitLine(/msg="ready" functions=/));
  assert.ok(functions === "2" || ms >= 10000, `it is ready after ${ms} ms without the service`);
});

it("all workers know the status of a node before its first call, so it gets the calls that hash to it", async () => {
  await eventually(async () => (await b.run(INFORMED)) === "2", "both workers have had the status of b");
  for (const n of [1, 2]) await gateway.waitLine(new RegExp(`functions pulled.*service="chat".* worker=${n}$`));
  for (let i = 0; i < 10; i++) {
    const conn = await (await Conn.open(gateway)).join();
    const { push } = await conn.call("where", { key: KEY_OF_B }, { service: "chat" });
    assert.equal(push.result, b.node);
    await conn.close();
  }
});
