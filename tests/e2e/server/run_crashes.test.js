// Under `beamgate run`, the application outlives the faults of the process that serves (N-7500 to N-7502).
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { Run, freePort, httpGet } = require("../harness");
const { parentOf, startSupervised } = require("../support/supervised");

let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

async function crash(app, pid, signal) {
  app.mayCrash = true;
  process.kill(pid, signal);
  await app.waitLine(new RegExp(`worker ended.* pid=${pid} `));
}

describe("the worker that run has by default", () => {
  let app, adminPort;

  before(async () => {
    adminPort = await freePort();
    app = await (await startSupervised(run, { admin: { port: adminPort } })).open();
    assert.equal((await app.ctl("workers", "--json")).json?.length, 1);
  });

  it("is replaced after a crash, while the port stays open and the application runs on", async () => {
    for (const signal of ["SIGKILL", "SIGABRT"]) {
      await crash(app, await app.worker(), signal);
      assert.equal(await app.page(), "Shop.Endpoint");
    }
    assert.equal(app.starts(), 1);
    assert.match((await httpGet(adminPort, "/metrics")).body, /^beamgate_worker_restarts_total 2$/m);
  });

  it("leaves the sparse shared tables out of a core dump (W-7500)", async () => {
    const mappings = fs.readFileSync(`/proc/${await app.worker()}/smaps`, "utf8");
    const flags = [...mappings.matchAll(/beamgate-counters[^]*?VmFlags:(.*)/g)].map((match) => match[1]);
    assert.ok(flags.length > 0);
    for (const ofRegion of flags) assert.match(ofRegion, / dd /);
  });

  it("is tried ten times, at most a second apart, before run fails", async () => {
    const worker = await app.worker();
    const from = app.lines.length;
    execFileSync("prlimit", ["--pid", `${parentOf(worker)}`, "--fsize=0:"]);
    process.kill(worker, "SIGKILL");
    await app.waitLine(/the gateway has failed, so the application is stopped.* hint="the errors before/);
    assert.equal((await app.exited).code, 1);
    const log = app.lines.slice(from).join("\n");
    assert.equal(log.match(/worker started/g).length, 10);
    assert.equal(Math.max(...log.match(/(?<=pause_ms=)\d+/g)), 1000);
  });
});

it("one process serves with workers: 0", async () => {
  const app = await (await startSupervised(run, { workers: 0 })).open();
  assert.equal(await app.page(), "Shop.Endpoint");
  assert.doesNotMatch(app.log(Infinity), /worker/);
  await app.kill();
});
