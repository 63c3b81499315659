// The ExUnit tests of tests/mix, which test `@expose` through Beamgate.Test, the installer and the generator.
// @check
// @posix
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { Run } = require("../harness");
const { passedCount } = require("../support/mix_project");
const { block, output, start, write } = require("../support/manual");
const { compileShop } = require("../support/shop_project");

it("passes the project's tests in a VM without a name or epmd, also under --cover", async (t) => {
  const run = await Run.start();
  t.after(() => run.stop());
  const { project, env, leavesNothing } = await compileShop(run);
  write(project, "test/live_manual_test.exs", `defmodule LiveManualTest do
    use ExUnit.Case, async: true
    use Beamgate.Test
    setup do: %{groups: start_supervised!(%{id: Votes, start: {:pg, :start_link, [Votes]}})}
    ${block("live.md", "elixir", "a vote")}
  end`);
  const printed = await output(start(run, "mix test --cover", { cwd: project, env }), 300000);
  assert.ok(passedCount(printed) >= 135, printed);
  await leavesNothing();
});
