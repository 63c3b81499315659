// Services whose `nodes` are a function outlast the old gateway after a move by docs/moving.md (N-075). With
// PHOENIX_GEN_API set, as by `make phoenix T=gen-api`, both sides have the real library. The cases build on each other.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const { after, before, it } = require("node:test");
const { promisify } = require("node:util");
const { BINARY, Run, ctl, eventually } = require("../harness");
const { block } = require("../support/manual");
const { compileOld, startOld } = require("../support/old_gateway");
const { realNode } = require("../../gen_api/service");

const REAL = Boolean(process.env.PHOENIX_GEN_API);
const SETTINGS = `[pull_node_allowlist: [:"fixed@127.0.0.1"],
  gen_api: [service_configs: [%{service: "stock", nodes: {Roles, :nodes, []}, module: Shop, function: :get_config,
    args: ["stock"]}]]]`;
const ROLES = 'defmodule Roles, do: def(nodes, do: [:"svc@127.0.0.1"]); :ok';
// "billing" is pushed as by AshPhoenixGenApi, "users" names no supporter, and that of "mail" lacks a function.
const SERVICE = `defmodule Shop do
  def answer(text), do: {:ok, text}
  def get_config(service), do: {:ok, [config(service, "get")]}
  def get_config_version(_service), do: {:ok, Application.get_env(:shop, :version, "1.0.0")}

  def config(service, type), do: %PhoenixGenApi.Structs.FunConfig{service: service, request_type: type,
    nodes: {Roles, :nodes, []}, mfa: {Shop, :answer, ["#{service} #{elem(get_config_version(service), 1)}"]},
    timeout: 30_000, choose_node_mode: :random, response_type: :sync}

  def push(service, types) do
    supporter = [module: Shop, function: :get_config, args: [service], version_module: Shop,
      version_function: :get_config_version, version_args: [service]]
    push = %PhoenixGenApi.Structs.PushConfig{service: service, nodes: {Roles, :nodes, []},
      config_version: elem(get_config_version(service), 1), fun_configs: Enum.map(types, &config(service, &1))}
    push = if service == "users", do: push, else: struct!(push, supporter)
    PhoenixGenApi.ConfigPusher.push(:"gateway@127.0.0.1", push)
  end
end; :ok`;
const PUSHES = { billing: ["get"], users: ["get"], mail: ["get", "send"] };
const CALLS = Object.entries({ stock: ["get"], ...PUSHES }).flatMap(([name, types]) => types.map((t) => [name, t]));
let run, svc, old, file, notes, beamgate;

async function pushAll() {
  for (const [service, types] of Object.entries(PUSHES))
    assert.equal(await svc.run(`Shop.push("${service}", ${JSON.stringify(types)})`), "{:ok, :accepted}");
}

async function serves(calls, version) {
  for (const [service, type] of calls) {
    const answer = async () => (await ctl(beamgate, "call", service, type, "--user", "ada")).out;
    await eventually(async () => (await answer()).includes(`${service} ${version}`), `${service}/${type} answers`);
  }
}

before(async () => {
  run = await Run.start({ optimises: true });
  svc = REAL ? await realNode(run, "svc") : await run.beam("svc");
  await svc.run(`${ROLES}; ${SERVICE}`);
  if (REAL) {
    old = await realNode(run, "gateway");
    await old.run(`${ROLES}; Application.put_all_env(phoenix_gen_api: ${SETTINGS})
      {:ok, _} = Application.ensure_all_started(:phoenix_gen_api)`);
    await eventually(async () => (await old.run("PhoenixGenApi.ConfigDb.count()")) === "1", "the library has pulled");
  } else {
    await compileOld(run, svc);
    old = await startOld(run, "gateway", SETTINGS);
    await old.run(`${ROLES}; Agent.stop(Old.Endpoint); :ets.delete_all_objects(PhoenixGenApi.ConfigDb)
      PhoenixGenApi.ConfigDb.add(:erpc.call(:"${svc.node}", Shop, :config, ["stock", "get"]))`);
  }
  await pushAll();
  const args = ["--import", old.node, "--auth", "param:user_id", "--topic", "api:*", "--cookie-file", run.cookieFile];
  const { stdout, stderr } = await promisify(execFile)(BINARY, args, { env: run.env, cwd: run.dir });
  notes = stderr;
  assert.equal(stdout.match(/remove_this_line/g).length, 1, `only the missing socket shuts the file:\n${notes}`);
  file = stdout.replace(/remove_this_line.*/, "").replace("port: 4001", "port: @PORT@");
  file += `control: {socket: ${run.dir}/ctl.sock}\n`;
});
after(() => run?.stop());

it("pulls from the nodes that a function names, although pull_node_allowlist lacks them", async () => {
  beamgate = await run.gateway(file, { wait: false });
  await serves([["stock", "get"]], "1.0.0");
  assert.match(notes, /pull.node_allowlist also holds for the answers of nodes functions/);
});

it("serves a push with a supporter at once, and the others when they are copied", async () => {
  await serves([["billing", "get"]], "1.0.0");
  assert.doesNotMatch(file, /OLD_GATEWAY/);
  const [, names] = /Copy the pushes of (.*) to beamgate/.exec(notes);
  assert.equal(names, '"mail", "users"');
  const [, copy] = /rpc '([^]*)'/.exec(block("moving.md", "sh", "bin/gateway rpc"));
  const here = copy.replace("10.0.0.4", "127.0.0.1").replace('"users"', names);
  assert.equal(await old.run(here), "[ok: :accepted, ok: :accepted]");
  await serves(CALLS, "1.0.0");
});

it("serves them all after the switch, and takes their next pushes", async () => {
  await beamgate.stop();
  await old.kill();
  beamgate = await run.gateway(file, { name: "gateway", args: ["--name", "gateway@127.0.0.1"] });
  await serves(CALLS, "1.0.0");
  assert.doesNotMatch((await ctl(beamgate, "health")).out, /error|gateway@/);
  await svc.run('Application.put_env(:shop, :version, "2.0.0")');
  await pushAll();
  await serves(CALLS.slice(1), "2.0.0");
});
