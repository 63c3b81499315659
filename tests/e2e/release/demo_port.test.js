// `make demo` where somebody has port 4000 already, as Phoenix often does: it says so and takes another one.
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { BINARY, Child, freePort } = require("../harness");

const other = net.createServer();
before(() => new Promise((resolve) => other.once("error", resolve).listen(4000, "127.0.0.1", resolve))); // taken is taken
after(() => other.close());

it("the demo takes another port when 4000 is taken", async () => {
  const env = { ...process.env, ONCE: "1", BEAMGATE: BINARY, ERL_EPMD_PORT: String(await freePort()) };
  const demo = new Child("demo", process.execPath, [path.join(__dirname, "../../../rel/demo/demo.js")], { env });
  await demo.waitLine(/port 4000 is taken, so it gets \d+/);
  assert.equal((await demo.exited).code, 0, demo.log());
});
