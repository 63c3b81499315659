// What an edit costs in a project of many modules: the files that Mix compiles, and those that development reads.
// The gate has a small one on the stand-ins. `make phoenix T=grown` sets GROWN_SIZE, and uses the real Phoenix.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Run, eventually } = require("../harness");
const { Grown, LONG_MS, addComment, call, compiledCount, untilAllAsked } = require("../support/grown_rig");
const { write } = require("../support/manual");
const { precompile } = require("../support/mix_project");

const { GROWN_SIZE } = process.env;
const RELOADER = "Beamgate.Dev.Reloader";
// The project's own services have a scope, a subscriber and a callback. This one names a module in each other option.
const HOOKED = `defmodule GrownWeb.Hooked do
  alias Grown.Context1, as: Hooks

  use Beamgate.Service,
    name: "hooked",
    scope: {Grown.Scope, {Hooks, :get}},
    nodes: {Hooks, :list, [%{of: Grown.Context0}]},
    before_execute: {Hooks, :change}

  @spec one() :: integer()
  @expose allow: :any_authenticated, after_execute: {Hooks, :after_call, [Grown.Guard]}, result_encoder: {Hooks, :get}
  def one, do: 1
end
`;
let run, project, files, server;

// Changes a file until the test ends.
function change(t, file, edit) {
  const old = fs.readFileSync(file, "utf8");
  t.after(() => fs.writeFileSync(file, old));
  fs.writeFileSync(file, edit(old));
}

// Returns the number of calls of each function while `act` runs, and until the reloader has done what follows.
async function counted(functions, act) {
  const list = `[${functions.join(", ")}]`;
  await untilAllAsked(server);
  await server.run(`for f <- ${list}, do: 1 = :erlang.trace_pattern(f, true, [:call_count])`);
  await act();
  await untilAllAsked(server);
  return (await server.run(`Enum.map(${list}, &:erlang.trace_info(&1, :call_count))`)).match(/\d+/g).map(Number);
}

before(async () => {
  run = await Run.start();
  project = new Grown(run, { size: Number(GROWN_SIZE ?? 2), real: Boolean(GROWN_SIZE) });
  files = project.files;
  write(project.dir, "lib/hooked.ex", HOOKED);
  if (!GROWN_SIZE) await precompile(run, project.dir, "_build/dev");
  await project.compile();
  server = await project.serve();
  await server.waitLine(/msg="ready"/, LONG_MS);
});
after(async () => {
  await server?.kill("SIGTERM");
  if (project) fs.rmSync(path.join(project.dir, "lib/hooked.ex"));
  await run?.stop();
});

it("F-216: no service depends on a module of its options at compile time", async () => {
  assert.deepEqual(await project.compileConnected(), []);
});

it("F-216: 100 exposed functions with a scope take at most six times the work to compile", async () => {
  const [plain, exposed] = await project.compileReductions();
  assert.ok(exposed <= 6 * plain, `${exposed} reductions, and ${plain} without @expose`);
});

it("F-216: an edit of a context, a schema, the scope or a guard compiles only that file", async () => {
  for (const file of [files.utility(0), files.context(1), files.schema(0), files.scope(), files.guard()]) {
    const from = server.lines.length;
    addComment(file);
    await call(server, "s0/get");
    await server.waitLine(/Compiling \d+ file/, LONG_MS, from);
    assert.equal(compiledCount(server.lines.slice(from)), 1, file);
  }
});

it("F-206: an edit is compiled once, and only the changed modules' files are read", async () => {
  const functions = [
    "{Beamgate.Dev.Compiler, :recompile, 1}",
    "{GrownWeb.Service1, :get_config, 0}",
    "{Beamgate.Project, :exports?, 3}",
    "{:code, :module_status, 1}",
  ];
  const [compilations, questions, ...reads] = await counted(functions, async () => {
    addComment(files.controller());
    for (let n = 0; n < 3; n++) await call(server, "s0/get");
  });
  assert.deepEqual({ compilations, questions }, { compilations: 1, questions: 1 });
  assert.deepEqual(reads, [1, 1]);
});

it("F-206: after an edit, the reloader takes calls between any two services that it asks", async () => {
  const services = Number(await server.run(`length(${RELOADER}.service_names())`, LONG_MS));
  const [turns] = await counted([`{${RELOADER}, :handle_cast, 2}`], async () => {
    addComment(files.controller());
    await call(server, "s0/get");
  });
  assert.ok(turns >= services, `${turns} turns for ${services} services`);
});

it("F-206: the first call after an edit of a context's type takes the new arguments", async (t) => {
  change(t, files.context(1), (source) => source.replace("=> integer()", "=> float()"));
  assert.equal((await call(server, "s1/create", { attrs: { title: "a", rank: 1.5 } })).rank, 1.5);
});

it("S-2061: a call with a callback waits while a pull compiles", async (t) => {
  const wait = "Enum.find(Stream.interval(20), fn _ -> :persistent_term.get(:may_go_on, false) end)";
  change(t, files.controller(), (source) => `:persistent_term.put(:waits, true)\n${wait}\n${source}`);
  await eventually(async () => (await server.run(":persistent_term.get(:waits, false)")) === "true", "it compiles");
  const calls = ["s0/get", "s1/get"].map((name) => call(server, name));
  const queue = `Process.info(Process.whereis(${RELOADER}), :messages)`;
  await eventually(async () => (await server.run(queue)).split("{:current, ").length === 3, "both calls wait");
  await server.run(":persistent_term.put(:may_go_on, true)");
  await Promise.all(calls);
});

it("F-206: a module is served from when it is added until it no longer is a service", async (t) => {
  const names = () => server.run(`${RELOADER}.service_names()`, LONG_MS);
  const source = (line) => `defmodule GrownWeb.Added do\n  ${line}\nend\n`;
  const file = write(project.dir, "lib/added.ex", source('use Beamgate.Service, name: "added"'));
  t.after(() => fs.rmSync(file));
  await call(server, "s1/get");
  assert.match(await names(), /"added".*"s0"/);
  fs.writeFileSync(file, source("def plain, do: 1"));
  await call(server, "s1/get");
  assert.doesNotMatch(await names(), /"added"/);
});

it("F-214: a callback that has been renamed gets its note, though its service is not compiled", async (t) => {
  await call(server, "s1/get");
  const from = server.lines.length;
  change(t, files.guard(), (source) => source.replace("allowed?", "may_call?"));
  await call(server, "s1/get");
  await server.waitLine(/^note: get\/2 has the callback Grown.Guard.allowed\?\/1, which is undefined/, LONG_MS, from);
});
