// Which goals of make get the optimised program, in a fresh clone and in one that has it.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { it } = require("node:test");
const { ROOT } = require("../harness");
const { write } = require("../support/manual");

it("the demo and the tests share a quick build, which is never installed, packaged or measured", (t) => {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-goals-"));
  t.after(() => fs.rmSync(cwd, { recursive: true }));
  for (const name of ["Makefile", "rel", "tests"]) fs.symlinkSync(path.join(ROOT, name), path.join(cwd, name));
  write(cwd, "GNUmakefile", "include Makefile\n$(info $(BUILD) $(firstword $(CFLAGS)))\n$(error nothing is built)\n");
  const env = { PATH: process.env.PATH, ERL_INTERFACE: cwd };
  const expect = (wanted, lines) => {
    for (const line of lines)
      assert.equal(`${spawnSync("sh", ["-c", `make ${line}`], { cwd, env }).stdout}`, wanted, line);
  };

  expect("build/gcc-O0 -O0\n", ["demo", "demo-build", "test", "CC=gcc WERROR=1 test-build", "unit-build", "unit"]);
  expect("build/gcc -O2\n", ["", "install", "deb", "package", "bench", "test-more", "test install", "e2e TIMED=1"]);
  const [, gate] = /^settings=\((.*)\)$/m.exec(fs.readFileSync(path.join(ROOT, ".ci/run"), "utf8"));
  expect("build/gcc -O2\n", [`test ${gate}`, `check ${gate}`]);
  write(cwd, "build/gcc/beamgate", "");
  expect("build/gcc -O2\n", ["demo", "test"]);
});
