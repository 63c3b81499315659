// Starts nodes with the PhoenixGenApi gateway of old_gateway.exs, for `beamgate --import`.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { block } = require("./manual");

const elixirText = (text) => `Base.decode64!("${Buffer.from(text).toString("base64")}")`;

// The files are stripped, as in a release. They are compiled on a node that then forgets them.
async function compileOld(run, node) {
  const source = fs
    .readFileSync(path.join(__dirname, "old_gateway.exs"), "utf8")
    .replace("# GATEWAY_JOIN", block("moving.md", "elixir"));
  fs.mkdirSync(path.join(run.dir, "old"));
  await node.run(`for {module, bytecode} <- Code.compile_string(${elixirText(source)}) do
    {:ok, {_, stripped}} = :beam_lib.strip(bytecode)
    File.write!("old/#{module}.beam", stripped)
    module == Old.Shared || (:code.delete(module) && :code.purge(module))
  end; :ok`);
}

// settings is the library's environment, as Elixir.
async function startOld(run, name, settings) {
  const node = await run.beam(name, { flags: `-pa ${run.dir}/old` });
  await node.run(`Old.start(${settings})`);
  return node;
}

module.exports = { compileOld, elixirText, startOld };
