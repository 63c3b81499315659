// Runs the tests of erl_src/node, tests/node/*_test.exs, on a node of their own.
"use strict";
const assert = require("node:assert/strict");
const { ROOT } = require("../harness");

// elixir is the program that starts the node.
async function passesNodeTests(run, elixir = "elixir") {
  const main = `Code.require_file("${ROOT}/tests/node/run.exs")`;
  const node = await run.beam("tests", { elixir, main, ready: /tests of erl_src\/node|^\*\* \(/, ms: 240000 });
  const output = node.lines.join("\n");
  assert.match(output, /=> [1-9]\d+ tests of erl_src\/node, 0 failed/, output);
}

module.exports = { passesNodeTests };
