// A project from the last release's installer, and the client that this release has generated, work unchanged.
// @again
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { copyProject, observe, recordedCalls } = require("../../compat/project");
const { ROOT, Run } = require("../harness");
const { allPassed } = require("../support/mix_project");
const { RELEASE } = require("../support/releases");

for (const [whose, tree, skip] of [
  ["today's", ROOT, false],
  ["its own", RELEASE.tree, RELEASE.skip],
])
  it(`with ${whose} package, it compiles cleanly, passes its tests, and answers alike`, { skip }, async (t) => {
    const run = await Run.start();
    t.after(() => run.stop());
    const mix = await copyProject(run, tree);
    await mix("compile --warnings-as-errors");
    assert.match(await mix("test"), allPassed(9));
    assert.deepEqual(await observe(run), recordedCalls());
  });
