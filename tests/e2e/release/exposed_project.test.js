// The ExUnit tests of tests/mix, which test `@expose` through Beamgate.Test, the installer and the generator.
// @check
// @posix
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { Run } = require("../harness");
const { passedCount } = require("../support/mix_project");
const { output, start } = require("../support/manual");
const { compileShop } = require("../support/shop_project");

it("passes the project's tests in a VM without a name or epmd, also under --cover", async (t) => {
  const run = await Run.start();
  t.after(() => run.stop());
  const { project, env, leavesNothing } = await compileShop(run);
  const printed = await output(start(run, "mix test --cover", { cwd: project, env }), 300000);
  assert.ok(passedCount(printed) >= 135, printed);
  await leavesNothing();
});
