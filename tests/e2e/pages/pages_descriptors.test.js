// A node that runs out of file descriptors answers its pages late, and loses none (U-7500).
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { it } = require("node:test");
const { sleep } = require("../harness");
const rig = require("../support/pages_rig");

const SETTINGS = `listen: {address: 127.0.0.1, port: @PORT@}
applications: [{nodes: [app@127.0.0.1], endpoint: Pages.Endpoint, pages: true}]
`;
const PAGES = 8;

it("requests wait while the node cannot accept a connection", async (t) => {
  const run = await rig.startRun();
  t.after(() => run.stop());
  const node = await rig.startNode(run, "app");
  const gateway = await rig.startGateway(run, SETTINGS);
  await gateway.waitLine(/ready for pages/);
  const post = () => gateway.get("/wait/it", { method: "POST" });
  const limitDescriptors = (count) => execFileSync("prlimit", ["--pid", `${node.process.pid}`, `--nofile=${count}:`]);
  const answers = [post()];
  await rig.waiting(node, "it");

  limitDescriptors(10);
  while (answers.length < PAGES) answers.push(post());
  await sleep(500);
  limitDescriptors(1024);

  await Promise.race([rig.waiting(node, "it", PAGES), ...answers]);
  await rig.release(node, "it");
  for (const { status } of await Promise.all(answers)) assert.equal(status, 200);
});
