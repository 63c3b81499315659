// A node is in the cluster before its applications have started. It gets no work while another node can do it (N-0491).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, eventually } = require("../harness");
const { Conn } = require("../client");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services: [{service: shop, nodes: [new@127.0.0.1, old@127.0.0.1], module: Shop, function: configs}]
`;
const MODES = {
  round_robin: "choose_node_mode: :round_robin",
  random: "choose_node_mode: :random",
  hash: "choose_node_mode: :hash",
  asked: "choose_node_mode: :round_robin, nodes: {Shop, :both, []}",
  hooked: "choose_node_mode: :round_robin, before_execute: {Shop, :where}",
  own_node: "nodes: [node()]",
};
const configs = Object.entries({ ...MODES, wrong_arity: "nodes: [node()], request_info: true" }).map(
  ([type, fields]) => `config("${type}", ${fields})`,
);
// init says "starting" until this script returns, as it does while Mix starts applications.
const SCRIPT = `defmodule Shop do
    def both, do: [:"new@127.0.0.1", :"old@127.0.0.1"]
    def where, do: node() |> to_string() |> binary_part(0, 3)
    def where(request, config), do: if(Process.whereis(:script), do: {:error, :starting}, else: {:ok, request, config})
    def configs, do: {:ok, [${configs.join(", ")}]}

    defp config(type, fields) do
      base = [service: "shop", request_type: type, nodes: both(), mfa: {Shop, :where, []}]
      more = [response_type: :sync, timeout: 30_000, choose_node_mode: :random]
      struct!(PhoenixGenApi.Structs.FunConfig, base ++ more ++ fields)
    end
  end
  Process.register(self(), :script)
  System.no_halt(true)
  spawn(&TestNode.main/0)
  receive do: (:started -> Process.unregister(:script))`;

let run, gateway, conn;

async function finishStart(node) {
  await node.run("send(:script, :started)");
  await eventually(async () => (await node.run(":init.get_status()")) === "{:started, :started}", "it has started");
}

// Returns the distinct answers of twelve calls.
async function answers(type, connection = conn) {
  const seen = new Set();
  for (let i = 0; i < 12; i++) {
    const { push } = await connection.call(type, {}, { service: "shop", request_id: `r${i}` });
    seen.add(push.result ?? push.error);
  }
  return [...seen].sort();
}

before(async () => (run = await Run.start()));
after(() => run?.stop());

let old, fresh;

it("a node that is starting is called while there is no other", async () => {
  old = await run.beam("old", { main: SCRIPT });
  gateway = await run.gateway(SETTINGS);
  conn = await (await Conn.open(gateway)).join();
  assert.deepEqual(await answers("round_robin"), ["old"]);
});

it("a function that a new node lacks does not block its namesake with another arity (E-9512)", async () => {
  for (let i = 0; i < 3; i++) {
    assert.equal((await conn.call("wrong_arity", {}, { service: "shop" })).push.success, false);
    assert.deepEqual(await answers("own_node"), ["old"]);
  }
});

it("a node that is starting gets no call or hook while another has started, and is not pulled from", async () => {
  await finishStart(old);
  // The gateway has read the answer to one question when it asks the next.
  await old.run(`:erlang.trace(Process.whereis(:init), true, [:receive])
    for _ <- 1..2, do: receive(do: ({:trace, _, :receive, {_, :get_status}} -> :ok))`);
  fresh = await run.beam("new", { main: SCRIPT });
  await gateway.waitLine(/link up.*new@127/);
  for (const type of Object.keys(MODES)) assert.deepEqual(await answers(type), ["old"], type);
});

it("a gateway that starts meanwhile avoids it too", async () => {
  const second = await run.gateway(SETTINGS, { name: "second" });
  await second.waitLine(/link up.*old@127/);
  const other = await (await Conn.open(second)).join();
  await eventually(async () => (await answers("round_robin", other)).join() === "old", "only the started node answers");
  await other.close();
  await second.stop();
});

it("it gets its share once it has started, and is pulled from", async () => {
  await finishStart(fresh);
  await eventually(async () => (await answers("round_robin")).join() === "new,old", "both nodes answer");
  await eventually(async () => (await answers("own_node")).join() === "new", "its FunConfigs are in force");
});
