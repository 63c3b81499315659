// The command lines of the manual, the man page and --help that configure a gateway by flags pass --check.
// manual.test.js checks the manual's YAML, and runs the commands of the guides.
// @quick
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { after, before, describe, it } = require("node:test");
const { BINARY, Run } = require("../harness");
const { output, read, start, userPages } = require("../support/manual");

const env = { DNS_CLUSTER_QUERY: "localhost", RELEASE_COOKIE: "c", SECRET_KEY_BASE: "s".repeat(64) };
// A synopsis has placeholders, and ends before the two blanks that lead to its explanation.
const COMMAND = /(?:^ *|`)(beamgate (?:run .*?-- \S|--application |--service ).*?)(?: {2}|`|$)/gm;
const PLACEHOLDER = /\b(COMMAND|NODE|NAME)\b/;

const commandsIn = (text) => [...text.matchAll(COMMAND)].map((m) => m[1]).filter((line) => !PLACEHOLDER.test(line));

describe("--check accepts the commands", () => {
  let run;

  before(async () => {
    run = await Run.start();
  });
  after(() => run?.stop());

  async function check(text, atLeast) {
    const commands = new Set(commandsIn(text));
    assert.ok(commands.size >= atLeast, [...commands].join("\n"));
    for (const line of commands)
      await output(start(run, line.replace(/^beamgate( run)?/, "$& --check"), { env }));
  }

  it("of the manual", async () => {
    const pages = userPages();
    await check(["../README.md", ...pages].map(read).join("\n"), 5);
  });

  it("of the man page", () => check(read("../rel/beamgate.1").replaceAll("\\-", "-"), 1));

  it("of --help", () => check(execFileSync(BINARY, ["--help"], { encoding: "utf8" }), 2));
});
