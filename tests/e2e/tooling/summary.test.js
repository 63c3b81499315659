// The summary of `make test` shows a cause once, with its error line.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { test } = require("node:test");
const { tapFailures } = require("../../tap_failures");

const FAILING = `
const { before, describe, it } = require("node:test");
const log = Array.from({ length: 60 }, (_, i) => (i === 30 ? "level=error Address already in use" : "line " + i));
describe("a gateway that does not start", () => {
  before(() => { throw new Error("gateway ended\\n" + log.join("\\n")); });
  for (const name of ["one", "two", "three"]) it(name, () => {});
});
describe("another", () => {
  for (const name of ["four", "five"]) it(name, () => { throw new Error("the same"); });
  it("six", () => { throw new Error("its own"); });
  it("seven", () => {});
});`;

test("tests that fail by one cause are one entry, which has the error line of a long log", () => {
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const { stdout } = spawnSync(process.execPath, ["--test-reporter=tap", "-e", FAILING], { env, encoding: "utf8" });
  const [start, ...others] = tapFailures(stdout);
  assert.deepEqual(start.names.sort(), ["a gateway that does not start", "one", "three", "two"]);
  assert.equal(start.lines[0], "gateway ended");
  assert.ok(start.lines.includes("level=error Address already in use"), start.lines.join("\n"));
  assert.ok(start.lines.length < 15);
  assert.deepEqual(others, [
    { names: ["four", "five"], lines: ["'the same'"] },
    { names: ["six"], lines: ["'its own'"] },
  ]);
});
