// The ExUnit tests of tests/mix, which test `@expose` through Beamgate.Test, the installer and the generator.
// @quick
// @posix
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Run } = require("../harness");
const { passedCount } = require("../support/mix_project");
const { block, output, start, write } = require("../support/manual");
const { compileShop } = require("../support/shop_project");

let run, shop;

before(async () => {
  run = await Run.start();
  shop = await compileShop(run);
});
after(() => run?.stop());

// ExUnit prints a dot for each test. While it does, the runner must not take this file for one that hangs.
function reportProgress(mix) {
  let reportedAt = Date.now();
  mix.process.stdout.on("data", () => {
    if (Date.now() - reportedAt < 20000) return;
    reportedAt = Date.now();
    console.log("     progress: ExUnit goes on");
  });
}

async function assertPass(words, atLeast) {
  const mix = start(run, `mix test ${words}`, { cwd: shop.project, env: shop.env });
  reportProgress(mix);
  await mix.exited;
  const printed = await output(mix);
  assert.ok(passedCount(printed) >= atLeast, printed);
  await shop.leavesNothing();
}

it("passes the project's tests in a VM without a name or epmd, also under --cover", async () => {
  write(shop.project, "test/live_manual_test.exs", `defmodule LiveManualTest do
    use ExUnit.Case, async: true
    use Beamgate.Test
    setup do: %{groups: start_supervised!(%{id: Votes, start: {:pg, :start_link, [Votes]}})}
    ${block("live.md", "elixir", "a vote")}
  end`);
  const files = fs.readdirSync(`${shop.project}/test`).filter((name) => name.endsWith("_test.exs"));
  await assertPass(`--cover ${files.map((name) => `test/${name}`).join(" ")}`, 100);
});

it("passes the tests of the installer and the generator", () => assertPass("test/gen", 100));
