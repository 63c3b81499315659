// The last release's program and sources, which `make released` builds from the history of the clone.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { ROOT } = require("../harness");

const commit = "b15ceb6b";
const tree = path.join(ROOT, "build/released", commit);
const program = path.join(tree, "beamgate");
// skip is the reason to skip a test that needs the program, or false.
const skip = !fs.existsSync(program) && "needs the last release: make released";

module.exports = { RELEASE: { version: "3.0.0", commit, tree, program, skip } };
