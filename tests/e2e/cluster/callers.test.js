// Each kind of node can call the gateway: a C-node of libei, and nodes with and without each way to reach an alias.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { Run, config, ctl } = require("../harness");
const { callsWithoutAlias } = require("../support/without_alias");

const NAME = "beamgate@127.0.0.1";
let run, svc, gateway;

async function erlCall(call, ...flags) {
  const args = ["-name", NAME, "-c", fs.readFileSync(run.cookieFile, "utf8").trim(), ...flags, "-a", call];
  return (await promisify(execFile)("erl_call", args, { env: run.env })).stdout;
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  gateway = await run.gateway(`${config()}\npubsub: {names: [MyApp.PubSub]}\n`);
});
after(() => run?.stop());

it("erl_call gets its answer from a gateway with pubsub.names", async () => {
  for (const flags of [["-r"], ["-R"], ["-r", "-fetch_stdout"]])
    assert.equal(await erlCall("erlang node", ...flags), `'${NAME}'`, String(flags));
  assert.match(await erlCall("Elixir.PhoenixGenApi.ConfigDb count", "-r"), /^[1-9]\d*$/);
});

it("a node without ALIAS_SEND gets its replies (D-14)", () => callsWithoutAlias(run));

it("health calls a service missing that a node has added and that cannot be pulled", async () => {
  const service = `%{__struct__: PhoenixGenApi.Structs.ServiceConfig, service: "late", nodes: [node()],
    module: Absent, function: :get_config, args: []}`;
  assert.equal(await svc.run(`:rpc.call(:"${NAME}", PhoenixGenApi.ConfigPuller, :add, [[${service}]])`), ":ok");
  assert.equal((await ctl(gateway, "health", "--json")).json.checks.beamgate.reason, "missing: late");
});

it("Node.list and :erlang.nodes tell the kinds of nodes apart (S-008)", async () => {
  const listed = (mfa) => svc.run(`:rpc.call(:"${NAME}", ${mfa})`);
  assert.equal(await listed("Node, :list, []"), '[:"svc@127.0.0.1"]');
  assert.equal(await listed("Node, :list, [[:visible, :this]]"), `[:"${NAME}", :"svc@127.0.0.1"]`);
  assert.equal(await listed("Node, :list, [[]]"), "[]");
  assert.match(await listed(":erlang, :nodes, [:near]"), /badarg/);
  assert.match(await erlCall("erlang nodes [hidden]", "-h", "probe"), /^\['?probe@[^,]*\]$/);
});
