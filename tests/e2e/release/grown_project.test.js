// What an edit costs in a project of many modules: the files that Mix compiles, and those that development reads.
// The gate has a small one on the stand-ins. `make phoenix T=grown` sets GROWN_SIZE, and uses the real Phoenix.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Run } = require("../harness");
const { Grown } = require("../support/grown_rig");
const { write } = require("../support/manual");

const { GROWN_SIZE } = process.env;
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
let run, project;

before(async () => {
  run = await Run.start();
  project = new Grown(run, { size: Number(GROWN_SIZE ?? 2), real: Boolean(GROWN_SIZE) });
  write(project.dir, "lib/hooked.ex", HOOKED);
  await project.compile();
});
after(async () => {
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
