// The Mix project of tests/mix, in a folder of a run.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { ROOT, eventually, freePort } = require("../harness");
const { output, start, write } = require("./manual");
const { JSON_STAND_IN, dependency, precompile } = require("./mix_project");
const { QUICK } = require("./run_rig");

// The processes that the project's VMs have started have their environment.
function processes(env) {
  const has = (pid) => {
    try {
      return fs.readFileSync(`/proc/${pid}/environ`, "latin1").includes(`TMPDIR=${env.TMPDIR}\0`);
    } catch {
      return false;
    }
  };
  return fs.readdirSync("/proc").filter((name) => /^\d+$/.test(name) && has(name));
}

async function leavesNothing(env) {
  await eventually(() => processes(env).length === 0, "all processes have ended");
  assert.deepEqual(fs.readdirSync(env.TMPDIR).filter((name) => name.startsWith("beamgate")), []);
}

// Copies the project, and compiles it for the tests.
async function compileShop(run) {
  const project = path.join(run.dir, "my shop");
  fs.cpSync(path.join(ROOT, "tests/mix"), project, { recursive: true });
  fs.cpSync(path.join(ROOT, "tests/support/elixir/phoenix_gen_api.ex"), path.join(project, "lib/stand_in.ex"));
  // The tests of the generator read these schemas and contexts.
  fs.cpSync(path.join(ROOT, "tests/data/generated_schemas/lib"), path.join(project, "lib"), { recursive: true });
  fs.cpSync(path.join(ROOT, "tests/generated_app/lib/shop/accounts.ex"), path.join(project, "lib/shop/accounts.ex"));
  if (!process.env.PHOENIX_APP) write(project, "lib/json.ex", JSON_STAND_IN);
  const entry = dependency(project, "runtime: true"); // Otherwise each service takes a second to compile its copies.
  write(project, "mix.exs", `defmodule Shop.MixProject do
    use Mix.Project
    def project, do: [app: :shop, version: "0.1.0", test_coverage: [summary: false], deps: [${entry}]]
    def application, do: [extra_applications: [:logger]]
  end`);
  // No epmd has this port. The variables would lead another gateway astray.
  const env = {
    ERL_EPMD_PORT: await freePort(), BEAMGATE_COOKIE: "another", MIX_ENV: "test", TMPDIR: `${run.dir}/tmp`,
  };
  Object.assign(env, QUICK, { CHECKOUT: ROOT, MIX_BUILD_PATH: undefined, MIX_DEPS_PATH: undefined });
  fs.mkdirSync(env.TMPDIR);
  await precompile(run, project, "_build/test");
  await output(start(run, "mix compile", { cwd: project, env }), 300000);
  return { project, env, processes: () => processes(env), leavesNothing: () => leavesNothing(env) };
}

module.exports = { compileShop };
