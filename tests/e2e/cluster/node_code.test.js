// How the gateway's code gets to a node, and that docs/reference/node-code.md names all of it.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, config, eventually } = require("../harness");
const { Conn } = require("../client");
const { passesNodeTests } = require("../support/node_tests");
const { startWorkers } = require("../support/workers_rig");

const page = fs.readFileSync(path.join(ROOT, "docs/reference/node-code.md"), "utf8");
const section = page.split("## What runs on your nodes")[1].split("\n## ")[0];
const LISTED = [...section.matchAll(/`([^`]+)`/g)].map((match) => match[1]);
const covers = (entry, name) => (entry.endsWith("*") ? name.startsWith(entry.slice(0, -1)) : name === entry);
const isListed = (name) => LISTED.some((entry) => covers(entry, name.replace(/_[0-9a-f]{8}$/, "")));

const ROWS = `Code.require_file("${ROOT}/tests/gen_api/standins.exs")
defmodule Row, do: (@derive Jason.Encoder; defstruct id: 1)
defmodule Rows, do: def(one, do: {:ok, struct(Row)})
TestService.Supporter.extra([TestService.Supporter.fun("row", :plain, [], mfa: {Rows, :one, []})])`;

// Counts the modules that are compiled from now on. Elixir's own evaluation compiles none.
const COUNT = "for f <- [:forms, :noenv_forms], do: :erlang.trace_pattern({:compile, f, 2}, true, [:call_count])";
const COUNTED = "for f <- [:forms, :noenv_forms], do: elem(:erlang.trace_info({:compile, f, 2}, :call_count), 1)";
const compiled = async (node) => Number(await node.run(`Enum.sum(${COUNTED})`));

// Bytecode arrives with another first word, so the node refuses it as it does that of a distant release.
const REFUSE_BYTECODE = `rex = Process.whereis(:rex)
Process.unregister(:rex)
spoil = &:erlang.binary_to_term(String.replace(:erlang.term_to_binary(&1), "FOR1", "FOR2"))
serve = fn -> receive do: (request -> send(rex, spoil.(request))) end
Process.register(spawn(fn -> Stream.run(Stream.repeatedly(serve)) end), :rex)`;

const words = async (node, list) => JSON.parse(await node.run(`Enum.join((${list}), " ")`)).split(" ").filter(Boolean);
const LOADED = 'for {module, _} <- :code.all_loaded(), "#{module}" =~ "beamgate_", do: module';
const forget = (node) => node.run(`for module <- (${LOADED}), do: :code.delete(module)`);

// What a node has besides the code of its own files, a line for each kind.
const TRACES = {
  modules: `for {module, _} <- :code.all_loaded(), (file = :code.which(module)) != :preloaded, not File.regular?(file),
    do: String.replace_prefix("#{module}", "Elixir.", "")`,
  names: "Process.registered()",
  terms: "for {key, _} <- :persistent_term.get(), is_atom(key), do: key",
  tables: "for table <- :ets.all(), is_atom(table), do: table",
  settings: "for {app, _, _} <- Application.loaded_applications(), {key, _} <- Application.get_all_env(app), do: key",
  handlers: ":logger.get_handler_ids()",
  processes: `for pid <- Process.list(), {:dictionary, keys} <- [Process.info(pid, :dictionary)],
    {:current_function, {module, _, _}} <- [Process.info(pid, :current_function)],
    module in [:erl_eval, :prim_eval] or inspect(keys[:"$initial_call"]) =~ "beamgate", pid != self(),
    do: elem(keys[:"$initial_call"] || {elem(keys[:"$process_label"] || {0, :unnamed}, 1)}, 0)`,
};

async function traces(node) {
  const all = [];
  for (const list of Object.values(TRACES)) all.push(...(await words(node, list)));
  return all;
}

async function row(gateway, options) {
  const conn = await (await Conn.open(gateway, undefined, options)).join();
  const { push } = await conn.call("row", {}, {}, 60000);
  await conn.close();
  return push;
}

it("each file of erl_src/node passes its own tests", async (t) => {
  const run = await Run.start();
  t.after(() => run.stop());
  await passesNodeTests(run);
});

it("node-code.md names each file of erl_src/node, and no other", () => {
  const files = fs.readdirSync(path.join(ROOT, "erl_src/node")).filter((name) => name.endsWith(".erl"));
  const modules = files.map((name) => path.basename(name, ".erl"));
  assert.deepEqual(modules.filter((name) => !isListed(name)), []);
  const sources = LISTED.filter((entry) => /^beamgate_[a-z]+\*?$/.test(entry));
  assert.deepEqual(sources.filter((entry) => !modules.some((name) => covers(entry, name))), []);
});

describe("a node of an application and a service, with four workers", () => {
  let run, svc, gateway, own;
  // A call starts the runner only if its module has been loaded by then.
  const modules = async () =>
    (await gateway.json("nodes")).find((each) => each.node === svc.node).code.filter((name) => name !== "call_runner");

  before(async () => {
    run = await Run.start();
    svc = await run.beam("svc", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });
    await svc.run(`${ROWS}\nCode.ensure_loaded(:compile)\n${COUNT}`);
    own = await traces(svc);
    gateway = await startWorkers(run, 4, {
      more: `applications: [{nodes: ["${svc.node}"], endpoint: App.Endpoint}]
http_api: {path: /api}\npubsub: {names: [App.PubSub]}\n`,
      edit: (text) => text.replace("path: /socket", "path: /calls"),
    });
    await eventually(() => gateway.lines.filter((line) => /ready for clients/.test(line)).length === 4, "all serve");
  });
  after(() => run?.stop());

  const callRow = async () => (await row(gateway, { path: "/calls/websocket" })).result;

  it("compiles nothing but the adapter, once", async () => {
    assert.deepEqual(await eventually(callRow, "the function is known"), { id: 1 });
    await eventually(async () => (await gateway.get("/api/openapi.json")).status === 200, "it is documented");
    assert.equal(await compiled(svc), 1);
  });

  it("ctl nodes shows the node's modules and processes", async () => {
    const code = await modules();
    const short = code.map((name) => name.replace(/_[0-9a-f]{8}$/, ""));
    const ours = ["docs", "drain", "host", "json", "runner"].map((name) => `beamgate_${name}`);
    assert.deepEqual(short, ["link_guard", "pubsub_watcher", ...ours]);
    const loaded = await words(svc, LOADED);
    assert.deepEqual(code.slice(2).filter((name) => !loaded.includes(name)), []);
  });

  it("has nothing new that node-code.md does not name", async () => {
    const conn = await Conn.open(gateway, "vsn=2.0.0");
    const added = (await traces(svc)).filter((name) => !own.includes(name));
    await conn.close();
    for (const name of ["link_guard", "pubsub_watcher", "Bandit.HTTP2.Adapter"])
      assert.ok(added.includes(name), `${added}`);
    assert.deepEqual(added.filter((name) => !isListed(name)), []);
  });

  it("gets removed modules again", async () => {
    await svc.run(`for module <- (${LOADED}), "#{module}" =~ "json", do: :code.delete(module)`);
    assert.deepEqual((await modules()).filter((name) => /json/.test(name)), []);
    assert.deepEqual(await callRow(), { id: 1 });
    assert.equal((await modules()).filter((name) => /json/.test(name)).length, 1);
  });

  it("ctl nodes shows a node that hangs as it last answered", async () => {
    const code = await modules();
    await svc.freeze();
    assert.deepEqual(await modules().finally(() => svc.thaw()), code);
  });
});

describe("a node that refuses the bytecode", () => {
  let run, svc, gateways;
  before(async () => {
    run = await Run.start();
    svc = await run.beam("svc");
    await svc.run(`${ROWS}\nCode.ensure_loaded(:compile)\n${COUNT}\n${REFUSE_BYTECODE}`);
    gateways = await Promise.all(["one", "two", "three"].map((name) => run.gateway(config(), { name })));
  });
  after(() => run?.stop());

  it("compiles each module once for all gateways", async () => {
    const answers = await Promise.all([...gateways, ...gateways].map((each) => row(each)));
    for (const push of answers) assert.deepEqual(push.result, { id: 1 });
    assert.equal(await compiled(svc), (await words(svc, LOADED)).length);
    await eventually(() => gateways.some((each) => /has compiled a module/.test(each.log(100))), "the log says so");
  });

  it("serves calls without a compiler, and the log says what is lost", async () => {
    await forget(svc);
    await svc.run(":code.del_path(:compiler); :code.purge(:compile); :code.delete(:compile)");
    assert.equal((await row(gateways[0])).error, "Internal Server Error");
    await gateways[0].waitLine(/cannot load the module for structs.*missing, :compile/);
    const conn = await (await Conn.open(gateways[0])).join();
    assert.equal((await conn.call("echo", { msg: "still" })).push.result, "still");
    await conn.close();
  });
});
