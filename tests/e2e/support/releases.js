// The last release's program and sources, which `make released` builds from the history of the clone.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { ROOT } = require("../harness");

const COMMITS = {
  f8d4e60: "0.1.0", "8d92644": "0.1.0", db14daa: "0.2.0", fbce4b81: "0.3.0", c27ffc74: "0.4.0", "76be770b": "0.5.0",
  "8c6521c8": "0.6.0",
  "6ce210b1": "0.7.0",
  "0c8fe466": "0.8.0",
  "1e889ad3": "0.9.0",
  "54f238a2": "1.0.0",
  c00ed367: "1.1.0",
  afe0b590: "1.2.0",
};

// skip is the reason to skip a test that needs the program, or false.
const RELEASES = Object.entries(COMMITS).map(([commit, version]) => {
  const program = path.join(ROOT, "build/released", commit, "beamgate");
  return { commit, version, program, skip: !fs.existsSync(program) && `needs a build of ${commit}: make released` };
});

const commit = "16c5417c";
const tree = path.join(ROOT, "build/released", commit);
const program = path.join(tree, "beamgate");
// skip is the reason to skip a test that needs the program, or false.
const skip = !fs.existsSync(program) && "needs the last release: make released";

module.exports = { RELEASE: { version: "1.3.0", commit, tree, program, skip }, RELEASES };
