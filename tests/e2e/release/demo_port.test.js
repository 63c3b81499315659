// `make demo` where somebody has its port already, as Phoenix often does: it says so and takes another one.
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");
const path = require("node:path");
const { it } = require("node:test");
const { BINARY, Child, ROOT, Run } = require("../harness");
const { demoEnv } = require("../support/demo");

it("the demo takes another port when its own is taken, and works without phoenix.js", async (t) => {
  const run = await Run.start();
  t.after(() => run.stop());
  const env = { ...process.env, ...(await demoEnv(run.dir)), ONCE: "1", BEAMGATE: BINARY, DEMO_WITHOUT_NPM: "1" };
  const other = net.createServer().unref();
  await new Promise((resolve) => other.listen(Number(env.DEMO_PORT), "127.0.0.1", resolve));
  const demo = new Child("demo", process.execPath, [path.join(ROOT, "rel/demo/demo.js")], { env });
  await demo.waitLine(new RegExp(`port ${env.DEMO_PORT} is taken, so it gets \\d+`));
  await demo.waitLine(/with the console's client/);
  assert.equal((await demo.exited).code, 0, demo.log());
});
