// Keeps a demo that a test starts apart from the user's own and from those of other tests.
"use strict";
const { freePort } = require("../harness");

// Returns the variables that give a demo the folder, and ports and an epmd of its own.
async function demoEnv(dir) {
  const [DEMO_PORT, DEMO_ADMIN_PORT, ERL_EPMD_PORT] = (await Promise.all([1, 2, 3].map(freePort))).map(String);
  return { DEMO_DIR: dir, XDG_RUNTIME_DIR: dir, DEMO_PORT, DEMO_ADMIN_PORT, ERL_EPMD_PORT };
}

module.exports = { demoEnv };
