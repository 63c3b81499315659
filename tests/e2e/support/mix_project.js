// What a Mix project of the tests needs for Beamgate.Test, without a second build of the gateway.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, ROOT } = require("../harness");
const { write } = require("./manual");

const serializers = fs.readFileSync(path.join(ROOT, "tests/hosted/standin/serializers.exs"), "utf8");

// The source of a JSON library, for an Elixir before 1.18.
const JSON_STAND_IN = `${/^defmodule StandIn.Json do[^]*?^end\n/m.exec(serializers)[0]}
defmodule Jason do
  def encode!(term), do: IO.iodata_to_binary(StandIn.Json.encode(term))
  def decode!(text), do: StandIn.Json.decode(text)
end
`;

// Puts the Hex package's files into the project, with the program under test. Returns the entry for `deps`.
function dependency(project, options = "runtime: false", tree = ROOT) {
  const vendor = path.join(project, "vendor/beamgate"), machine = process.arch === "x64" ? "amd64" : process.arch;
  for (const name of ["Makefile", "mix.exs", "erl_src"])
    fs.cpSync(path.join(tree, name), path.join(vendor, name), { recursive: true });
  fs.cpSync(BINARY, path.join(vendor, "programs", machine, "beamgate"));
  write(vendor, `programs/exec/${machine}.so`, "");
  return `{:beamgate, path: "vendor/beamgate", ${options}}`;
}

// Matches ExUnit's last line if all tests have passed, in its forms before and since Elixir 1.20. count is a pattern.
const allPassed = (count) => new RegExp(`^(${count} tests?, 0 failures|Result: ${count} passed)$`, "m");

// Returns the number of tests that ExUnit has run, or 0 unless all of them have passed.
const passedCount = (printed) => Number(/\d+/.exec(allPassed("\\d+").exec(printed)?.[0] ?? "0")[0]);

module.exports = { JSON_STAND_IN, allPassed, dependency, passedCount };
