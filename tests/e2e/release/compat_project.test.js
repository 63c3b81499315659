// A project that uses a release's `@expose`, and the client that this release has generated, work unchanged.
// @check
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { callsOf, copyProject, observe, releases } = require("../../compat/project");
const { Run } = require("../harness");
const { allPassed } = require("../support/mix_project");

const TESTS = { "0.9.0": 1, "1.0.0": 1, "1.1.0": 4, "1.2.0": 9 };

for (const release of releases)
  it(`a project of ${release} compiles without warnings, passes its tests, and answers its client alike`, async (t) => {
    const run = await Run.start();
    t.after(() => run.stop());
    const mix = copyProject(run, release);
    await mix("compile --warnings-as-errors");
    assert.match(await mix("test"), allPassed(TESTS[release]));
    assert.deepEqual(await observe(run, release), callsOf(release));
  });
