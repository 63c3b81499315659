// The application of tests/hosted/compared.exs, for cases that give its own port and a gateway the same input.
"use strict";
const path = require("node:path");
const { ROOT, freePort } = require("../harness");

const HAS_BANDIT = Boolean(process.env.PHOENIX_APP) && (process.env.PHOENIX || "1.8") >= "1.7";
// The options of such a case.
const OWN_PORT = { skip: !HAS_BANDIT && "needs the real Phoenix with Bandit: make phoenix" };
const libraries = () => path.join(process.env.MIX_BUILD_PATH, "lib");

// The node has a `port`, so clients take it like a gateway.
async function startCompared(run, name) {
  const port = await freePort();
  const main = `Code.require_file("${ROOT}/tests/hosted/compared.exs"); TestNode.main()`;
  const flags = `-env OWN_PORT ${port} -env ERL_LIBS ${libraries()}`;
  return Object.assign(await run.beam(name, { main, flags, ms: 120000 }), { port });
}

module.exports = { OWN_PORT, libraries, startCompared };
