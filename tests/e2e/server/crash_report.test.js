// A fatal signal logs a report, which the symbols of a stripped program resolve (O-7500).
// @unsanitized a sanitizer reports faults itself
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { childrenOf } = require("../../runner/process_tree");
const { BINARY, ROOT, Run, linesOf } = require("../harness");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, channels: [{topic: "api:*", event: api}]}]
log: {format: json}
`;
const AS_PROCESS_1 = ["unshare", "--map-root-user", "--pid", "--fork", "--kill-child"];
const output = (program, ...args) => execFileSync(program, args, { encoding: "utf8", cwd: run.dir });
let run, binary, symbols, library;
let started = 0;

before(async () => {
  run = await Run.start();
  [binary, symbols, library] = ["stripped", "beamgate.debug", "crashes.so"].map((name) => `${run.dir}/${name}`);
  fs.copyFileSync(BINARY, binary);
  output("sh", `${ROOT}/rel/split_symbols.sh`, binary, symbols);
  output("cc", "-shared", "-fPIC", "-o", library, `${ROOT}/tests/torture/crashes.c`);
});
after(() => run?.stop());

async function start({ crash, more = "", via = [] } = {}) {
  const env = { LD_PRELOAD: library, CRASH: crash };
  const options = { name: `crash${++started}`, binary, env, via: ["prlimit", "--core=0", ...via] };
  return Object.assign(await run.gateway(SETTINGS + more, options), { mayCrash: true, stopping: true });
}

// Resolves with the fields of both lines.
async function reportOf(gateway) {
  const first = JSON.parse(await gateway.waitLine(/"msg":"fatal signal"/));
  const { frames } = JSON.parse(await gateway.waitLine(/"msg":"stack"/));
  return { ...first, frames };
}

// Runs the manual's command, with this file and these frames in place of the example's.
function functionsOf(frames, file = symbols) {
  const [command] = linesOf("docs/troubleshooting.md", "addr2line").split(/ \S+\.debug /);
  return output("sh", "-c", `${command} ${file} ${frames}`);
}

const topFunctionInLibrary = (frames) => functionsOf(/crashes\.so\+(\w+)/.exec(frames)[1], library).split(" ")[0];
const THE_LOOP = /\bserver_run at \S*loop\.c:\d+[^]*\bmain at /;

describe("the report of a crash", { concurrency: 2 }, () => {
  it("shows where a worker hangs (W-7501)", async () => {
    const gateway = await start({ crash: "hang", more: "workers: 1\n" });
    process.kill(childrenOf(gateway.process.pid)[0], "SIGWINCH");
    const { signal, worker, frames } = await reportOf(gateway);
    assert.deepEqual([signal, worker, topFunctionInLibrary(frames)], ["SIGABRT", 1, "hang"]);
    assert.match(functionsOf(frames), THE_LOOP);
    await gateway.waitLine(/worker ended and is replaced/);
  });

  for (const signal of ["SIGSEGV", "SIGBUS", "SIGILL", "SIGFPE", "SIGABRT", "SIGTRAP", "SIGSYS"]) {
    it(`names ${signal}, the version and the build, and the process still ends by that signal`, async () => {
      const gateway = await start();
      assert.equal((await gateway.kill(signal)).signal, signal);
      const report = await reportOf(gateway);
      assert.equal(report.signal, signal);
      assert.ok(output(binary, "--version").includes(` ${report.version}`));
      assert.equal(report.build_id, /Build ID: (\w+)/.exec(spawnSync("readelf", ["-n", symbols]).stdout)[1]);
      assert.equal(report.at, report.frames.split(" ")[0]);
    });
  }

  for (const [crash, signal, reachesLoop] of [
    ["write_to_null", "SIGSEGV", true],
    ["call_null", "SIGSEGV", true],
    ["free_twice", "SIGABRT", true],
    ["overflow_stack", "SIGSEGV", false],
    ["smash_stack", "SIGABRT", false],
  ]) {
    it(`leads to the function ${crash}, and has nothing but places in the code`, async () => {
      const gateway = await start({ crash });
      assert.equal((await gateway.kill("SIGWINCH")).signal, signal);
      const { frames } = await reportOf(gateway);
      assert.equal(topFunctionInLibrary(frames), crash);
      assert.doesNotMatch(gateway.log(), /41414141|AAAA/);
      assert.doesNotMatch(functionsOf(frames, binary), /server_run/);
      if (reachesLoop) assert.match(functionsOf(frames), THE_LOOP);
    });
  }

  const skip = spawnSync(AS_PROCESS_1[0], [...AS_PROCESS_1.slice(1), "true"]).status !== 0 && "needs user namespaces";
  it("ends process 1 of a container, which ignores its own signals", { skip }, async () => {
    const gateway = await start({ via: AS_PROCESS_1 });
    process.kill(childrenOf(gateway.process.pid)[0], "SIGABRT");
    assert.equal((await reportOf(gateway)).pid, 1);
    assert.equal((await gateway.exited).code, 134);
  });
});
