// Runs the ExUnit tests of tests/mix, for `mix test` in a checkout. As in the gate, they run in a project that has the
// package as a dependency. MIX_TEST_ARGS has the arguments, one a line.
"use strict";
const { spawnSync } = require("node:child_process");
const { Run } = require("../e2e/harness");
const { compileShop } = require("../e2e/support/shop_project");

async function main() {
  const given = (process.env.MIX_TEST_ARGS ?? "").split("\n").filter(Boolean);
  const args = given.map((arg) => arg.replace(/^(.*\/)?tests\/mix\//, ""));
  const run = await Run.start();
  try {
    const { project, env } = await compileShop(run);
    const options = { cwd: project, env: { ...run.env, ...env }, stdio: "inherit" };
    process.exitCode = spawnSync("mix", ["test", ...args], options).status ?? 1;
  } finally {
    await run.stop();
  }
}

main();
