// Makes the service and the requests of rows such as those of table.js.
"use strict";
const path = require("node:path");
const { BeamNode, ROOT } = require("../e2e/harness");

const payloadsOf = (row) =>
  row.payloads ??
  (row.send ?? [{}]).map((more, i) => ({ service: "table", request_type: row.name, request_id: `r${i + 1}`, ...more }));

// Returns Elixir that defines the supporter Table.configs/0 and the rows' functions, and starts the service.
function serviceSource(rows) {
  const functions = rows
    .filter((row) => row.does)
    .map((row) => `def ${row.name}(${row.params ?? ""}) do ${row.does} end`);
  const configs = rows.flatMap((row) =>
    [row.config ?? ""].flat().map((fields) => `config("${row.name}", :${row.name}, [${fields}])`),
  );
  return `defmodule Table do
    import Shop.Service
    import PhoenixGenApi.Structs.StreamHelper
    alias PhoenixGenApi.Structs.Response
    ${functions.join("\n")}
    def configs, do: {:ok, [${configs.join(",\n")}]}
  end
  Shop.Service.start()`;
}

// Starts a node of this folder's Mix project, which has the real Phoenix and PhoenixGenApi.
async function realNode(run, name) {
  const main = ["-r", path.join(ROOT, "tests/support/elixir/test_node.ex"), "-e", "TestNode.main()"];
  const mix = ["-S", "mix", "run", "--no-start", "--no-deps-check", "--no-compile", ...main];
  const args = ["--name", `${name}@127.0.0.1`, "--erl", "-start_epmd false", ...mix];
  const node = run.add(new BeamNode(name, "elixir", args, { env: run.env, cwd: __dirname }));
  await node.waitLine(/=> ready/);
  return Object.assign(node, { node: `${name}@127.0.0.1` });
}

module.exports = { payloadsOf, realNode, serviceSource };
