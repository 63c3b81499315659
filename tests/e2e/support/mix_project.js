// What a Mix project of the tests needs for Beamgate.Test, without a second build of the gateway.
"use strict";
const { execFileSync } = require("node:child_process");
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, ROOT } = require("../harness");
const { output, start, write } = require("./manual");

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

// Gives the build folder `to` the package's modules and Mix's notes on them from the folder `from`. The program is left
// to the package's own compiler.
function copyModules(from, to) {
  for (const name of ["lib/beamgate/ebin", "lib/beamgate/.mix"])
    fs.cpSync(path.join(from, name), path.join(to, name), { recursive: true });
}

// Returns the names and the contents of the files at or below this path.
function contents(dir, name) {
  const file = path.join(dir, name);
  if (!fs.statSync(file).isDirectory()) return [name, fs.readFileSync(file, "latin1")];
  return fs.readdirSync(file).sort().map((entry) => contents(dir, `${name}/${entry}`));
}

// Saves a project the ten seconds that its dependency() takes to compile. `build` is its environment's build folder.
// The modules are kept in build/mix_package, by their sources and their compiler. Mix itself notices another OTP.
async function precompile(run, project, build) {
  const elixir = execFileSync("elixir", ["--short-version"], { env: run.env, encoding: "utf8" });
  if (!elixir.startsWith("1.14.")) return; // A newer Mix compiles again what was compiled in another folder.
  const vendor = path.join(project, "vendor/beamgate");
  const sources = ["Makefile", "mix.exs", "erl_src/lib"].map((name) => contents(vendor, name));
  const key = createHash("sha256").update(JSON.stringify([elixir, run.env.ERL_COMPILER_OPTIONS, sources]));
  const kept = path.join(ROOT, "build/mix_package", key.digest("hex"));
  if (!fs.existsSync(kept)) await compileInto(kept, run, vendor);
  copyModules(kept, path.resolve(project, build));
}

// The folder appears in one step, since another test file may be looking for it, or making it too.
async function compileInto(kept, run, vendor) {
  const cwd = fs.mkdtempSync(path.join(run.dir, "package"));
  write(cwd, "mix.exs", `defmodule Bare.MixProject do
    use Mix.Project
    def project, do: [app: :bare, version: "0.1.0", deps: [{:beamgate, path: "${vendor}"}]]
  end`);
  await output(start(run, "mix deps.compile", { cwd, env: { MIX_BUILD_PATH: `${cwd}/_build` } }), 300000);
  const partial = `${kept}.${process.pid}`;
  copyModules(`${cwd}/_build`, partial);
  try {
    fs.renameSync(partial, kept);
  } catch (error) {
    if (!fs.existsSync(kept)) throw error;
    fs.rmSync(partial, { recursive: true });
  }
}

// Matches ExUnit's last line if all tests have passed, in its forms before and since Elixir 1.20. count is a pattern.
const allPassed = (count) => new RegExp(`^(${count} tests?, 0 failures|Result: ${count} passed)$`, "m");

// Returns the number of tests that ExUnit has run, or 0 unless all of them have passed.
const passedCount = (printed) => Number(/\d+/.exec(allPassed("\\d+").exec(printed)?.[0] ?? "0")[0]);

module.exports = { JSON_STAND_IN, allPassed, copyModules, dependency, passedCount, precompile };
