// Starts nodes with the PhoenixGenApi gateway of old_gateway.exs, for `beamgate --import`.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { promisify } = require("node:util");
const { BINARY } = require("../harness");
const { block } = require("./manual");

const elixirText = (text) => `Base.decode64!("${Buffer.from(text).toString("base64")}")`;

// The files go into the run's folder `old`, stripped as in a release. The node that compiles them then forgets them.
async function compileStripped(run, node, source, name) {
  assert.ok(!run.env.ERL_COMPILER_OPTIONS, "the import reads instructions, so use Run.start({ optimises: true })");
  fs.mkdirSync(path.join(run.dir, "old"), { recursive: true });
  await node.run(`for {module, bytecode} <- Code.compile_string(${elixirText(source)}, "${name}") do
    {:ok, {_, stripped}} = :beam_lib.strip(bytecode)
    File.write!("${run.dir}/old/#{module}.beam", stripped)
    module == Old.Shared || (:code.delete(module) && :code.purge(module))
  end; :ok`);
}

const support = (name) => fs.readFileSync(path.join(__dirname, name), "utf8");

// As in the library, the macro stands far down in a file of its own.
async function compileOld(run, node) {
  const source = support("old_gateway.exs").replace("# GATEWAY_JOIN", block("moving.md", "elixir", "gateway_join"));
  const at = source.indexOf("defmodule Old.ApiChannel");
  await compileStripped(run, node, "\n".repeat(1000) + source.slice(0, at), "phoenix_gen_api.ex");
  await node.run(`Code.prepend_path("${run.dir}/old")`);
  await compileStripped(run, node, source.slice(at), "old.ex");
  await node.run(`Code.delete_path("${run.dir}/old")
    for m <- [PhoenixGenApi, PhoenixGenApi.ConfigDb], do: :code.delete(m); :ok`);
}

// The file begins at that line.
async function compileOdd(run, node, line = 1) {
  await compileStripped(run, node, "\n".repeat(line - 1) + support("odd_channels.exs"), "odd.ex");
}

// settings is the library's environment, as Elixir.
async function startOld(run, name, settings) {
  const node = await run.beam(name, { flags: `-pa ${run.dir}/old` });
  await node.run(`Old.start(${settings})`);
  return node;
}

// The topics of odd_channels.exs whose requests or results meet code of the application.
const GUARDED =
  "any_event body closure deferred elsewhere head inner masks mutes prefix sets_user two_events wrapped".split(" ");
// Those whose calls meet only the library.
const OPEN = ["other_clauses", "plain", "public", "stops", "works"];

// The lines of each channel of an imported file, by its topic.
const channelsOf = (file) =>
  Object.fromEntries([...file.matchAll(/^ {6}- topic: (\w+)\n((?: {8}.*\n)*)/gm)].map(([, name, all]) => [name, all]));

const topicsOf = (file, text) =>
  Object.entries(channelsOf(file))
    .flatMap(([topic, lines]) => (lines.includes(text) ? [topic] : []))
    .sort();

// Imports the channels of odd_channels.exs, as that Elixir compiles and disassembles them.
async function tellsChannelsApart(run, elixir) {
  const old = await run.beam("old", { elixir });
  await compileOld(run, old);
  await old.run(`Code.prepend_path("${run.dir}/old"); Old.start(gen_api: [service_configs: []])`);
  await compileOdd(run, old);
  await old.run(`Agent.stop(Old.Endpoint)
    {:ok, _} = Agent.start(fn -> nil end, name: Code.ensure_loaded!(Odd.Endpoint))`);
  const args = ["--import", old.node, "--auth", "param:user_id", "--cookie-file", run.cookieFile];
  const { stdout } = await promisify(execFile)(BINARY, args, { env: run.env });
  await old.kill();
  assert.deepEqual(topicsOf(stdout, "remove_this_line_when_done"), GUARDED);
  assert.deepEqual(topicsOf(stdout, "event: api\n"), [...GUARDED, ...OPEN].sort());
  assert.deepEqual(topicsOf(stdout, "join_module"), []);
  for (const option of ["override_user_id", "require_verified_user_id"])
    assert.deepEqual(topicsOf(stdout, `${option}: false`), ["public"]);
}

module.exports = {
  GUARDED, OPEN, channelsOf, tellsChannelsApart, topicsOf, compileOdd, compileOld, compileStripped, elixirText,
  startOld,
};
