// What a gateway knows when it says that it is ready: the functions of a service whose nodes a function names (F-081),
// and which node a hash chooses (N-0491, E-9512).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run } = require("../harness");
const { Conn } = require("../client");
const { awaitStatus, startFinishedNode } = require("../support/node_questions");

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
const KEY_OF_B = "a";

let run, gateway, b;

async function beam(name) {
  const node = await startFinishedNode(run, name);
  await node.run(SERVICE);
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
  await awaitStatus(gateway, [b]);
  for (const n of [1, 2]) await gateway.waitLine(new RegExp(`functions pulled.*service="chat".* worker=${n}$`));
  for (let i = 0; i < 10; i++) {
    const conn = await (await Conn.open(gateway)).join();
    const { push } = await conn.call("where", { key: KEY_OF_B }, { service: "chat" });
    assert.equal(push.result, b.node);
    await conn.close();
  }
});
