// `make test`: every check, each with its log in build/test-logs, and at the end what was skipped and why, what
// failed, and one line "N passed, N failed, N skipped" that adds up the tests of all runners. A check that is no
// test runner (a build, the layers) counts as one test. Each failed test stands there with its own message. A step that
// does not end in its time is ended, and fails. Exits 1 when anything failed or nothing ran.
// ONLY="unit e2e" runs some of them; FUZZ_SECONDS is the time of each fuzzer.
"use strict";
const { spawn } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { tapFailures } = require("./tap_failures");

const ROOT = path.resolve(__dirname, "..");
const LOGS = path.join(ROOT, "build", "test-logs");
const J = `-j${Math.max(2, os.cpus().length)}`;
const SAN = "SANITIZE=address,undefined";
const E2E = "node tests/e2e/run.js --tap";

const one = (text, ok) => ({ passed: ok ? 1 : 0, failed: ok ? 0 : 1, skipped: [], failures: [] });

// The last lines of a text, indented to stand under a test's name.
const under = (name, text, lines = 12) => [name, ...text.trimEnd().split("\n").slice(-lines).map((l) => `      ${l}`)].join("\n");

// Names of cmocka's tests that failed, each with what was printed while it ran. One that has neither passed nor failed
// is the one in which its program ended.
function cmockaFailures(text) {
  const runs = text.split(/^\[ RUN {6}\] /m).slice(1).map((run) => {
    const [, name, rest] = /^(\S+)\n([^]*)$/.exec(run) || [null, run, ""];
    const end = /^\[ +(OK|FAILED|SKIPPED) +\] \S+$/m.exec(rest);
    return { name, printed: end ? rest.slice(0, end.index) : rest.split(/^== /m)[0], how: end ? end[1] : "ended" };
  });
  return runs.filter((r) => r.how === "FAILED" || r.how === "ended")
    .map((r) => under(r.name + (r.how === "ended" ? ": its program ended here" : ""), r.printed));
}

// cmocka: "[  PASSED  ] 12 test(s)." per binary; a binary that crashed has no such line, and the step fails.
function cmocka(text, ok) {
  const count = (re) => [...text.matchAll(re)].reduce((sum, m) => sum + Number(m[1]), 0);
  const failures = cmockaFailures(text);
  const skipped = [...text.matchAll(/^\[ {2}SKIPPED \] (?!\d+ test)(\S+)$/gm)].map((m) => `${m[1]}: not possible under valgrind or a sanitizer, which have an allocator and descriptors of their own`);
  return {
    passed: count(/^\[ {2}PASSED {2}\] (\d+) test/gm),
    failed: failures.length || (ok ? 0 : 1),
    skipped: [...new Set(skipped)],
    failures,
  };
}

// node:test in TAP: the totals count tests without suites. Tests that failed by one cause are listed once.
function tap(text, ok) {
  const total = (what) => Number(new RegExp(`^# ${what} (\\d+)$`, "m").exec(text)?.[1] || 0);
  const skipped = [...text.matchAll(/^ *ok \d+ - (.* # SKIP.*)$/gm)].map((m) => m[1].replace(/ # SKIP ?/, ": "));
  const failures = tapFailures(text).map(({ names, lines }) =>
    under(names[0] + (names.length > 1 ? `, and ${names.length - 1} more` : ""), lines.join("\n"), lines.length));
  const failed = Math.max(total("fail") + total("cancelled"), failures.length);
  return { passed: total("pass"), failed: failed || (ok ? 0 : 1), skipped, failures };
}

// Fuzzers: one test each; the Makefile prints "== fuzz_x".
function fuzzers(text, ok) {
  const names = [...text.matchAll(/^== (fuzz_\w+)/gm)].map((m) => m[1]);
  if (!names.length) return one(text, ok);
  return { passed: names.length - (ok ? 0 : 1), failed: ok ? 0 : 1, skipped: [], failures: ok ? [] : [names.at(-1)] };
}

// tests/expect.sh: "ok   NAME" or "FAIL NAME: why" a check, and below it what came instead; "skip NAME: why".
function checks(text, ok) {
  const skipped = [...text.matchAll(/^skip (.*)$/gm)].map((m) => m[1]);
  const failures = [...text.matchAll(/^FAIL (.*)\n((?: {5}.*\n)*)/gm)].map((m) => under(m[1], m[2].replace(/^ {5}/gm, "")));
  return { passed: [...text.matchAll(/^ok {3}/gm)].length, failed: failures.length || (ok ? 0 : 1), skipped, failures };
}

// Linters: one test, and a line "skip NAME: why" for each that could not run.
const linters = (text, ok) => ({ ...one(text, ok), skipped: checks(text, ok).skipped });

// The simulator: one test, whatever the number of seeds; it must have said how many it ran.
const simulator = (text, ok) => one(text, ok && /^sim: \d+ seeds, \d+ requests, 0 violations$/m.test(text));

// In this order. Steps with a lane run beside those of the other lanes, each lane in turn: "nodes" and "units" mostly wait, for
// nodes, browsers and deadlines, and "computes" takes what they leave of two cores. All others run alone. The lanes find
// everything built that they share: two makes in one build directory would be in each other's way.
const STEPS = [
  { name: "build-gcc", what: "build with gcc -Werror", run: `make ${J} CC=gcc WERROR=1`, read: one, vital: true },
  {
    name: "build-san",
    what: "build with ASan and UBSan",
    run: `make ${J} all unit-build build/gcc-san/sim/sim build/gcc-san/torture/torture ${SAN}`,
    read: one,
  },
  {
    name: "build-tests",
    what: "build the unit tests and the Elixir nodes",
    run: `make ${J} unit-build erl_src build/gcc/short_memory.so`,
    read: one,
  },
  { name: "layers", lane: "units", what: "layers of the sources", run: "make layers", read: one },
  { name: "tidy", lane: "units", what: "nothing that nobody needs", run: "make tidy", read: one },
  { name: "citations", lane: "units", what: "cited numbers and metrics are documented", run: "make citations", read: one },
  { name: "cli", lane: "units", what: "command line, exit codes, start and stop", run: "make cli", read: checks },
  { name: "systemd", lane: "units", what: "the Debian package in a booted systemd", run: "make systemd", read: checks },
  {
    name: "e2e", lane: "nodes", minutes: 90,
    what: "end-to-end tests",
    prepare: "make erl_src build/gcc/short_memory.so",
    run: E2E,
    env: { E2E_JOBS: process.env.E2E_JOBS || "2" },
    read: tap,
  },
  { name: "demo", lane: "nodes", what: "the demo, once", run: "make demo ONCE=1", read: one, env: { ERL_EPMD_PORT: "24369" } },
  { name: "unit", lane: "units", what: "unit tests", run: "make unit", read: cmocka },
  { name: "unit-san", lane: "units", what: "unit tests under ASan and UBSan", run: `make unit ${SAN}`, read: cmocka },
  {
    name: "unit-valgrind", lane: "units", minutes: 90,
    what: "unit tests of the parsers under valgrind",
    run: 'make valgrind T="base codec auth config"',
    read: cmocka,
  },
  {
    name: "e2e-san", lane: "units", minutes: 60,
    what: "end-to-end tests of a build with ASan and UBSan",
    prepare: `make ${SAN}`,
    run: `${E2E} js_client transcripts conformance cluster faults`,
    env: { BEAMGATE: "build/gcc-san/beamgate", E2E_SLOW: "3" },
    read: tap,
  },
  { name: "build-clang", lane: "computes", what: "build with clang -Werror, as the fuzzers need it", run: `make ${J} fuzz-build WERROR=1`, read: one },
  { name: "lint", lane: "computes", minutes: 60, what: "cppcheck and clang-tidy", run: "nice make lint", read: one },
  { name: "lint-new", lane: "computes", what: "linters on new files", run: "nice make lint-new", read: linters },
  { name: "lint-test", lane: "computes", what: "linters refuse bad files", run: "sh tests/lint/test_lint.sh", read: checks },
  { name: "torture", lane: "computes", minutes: 60, what: "each allocation of the lower layers fails once", run: "nice make torture", read: cmocka },
  { name: "sim", lane: "computes", minutes: 60, what: "simulator: requests, relay groups, hosted applications", run: "nice make sim", read: simulator },
  {
    name: "fuzz", lane: "computes", minutes: 60,
    what: "fuzzers, briefly",
    run: `nice make fuzz FUZZ_SECONDS=${process.env.FUZZ_SECONDS || 3}`,
    read: fuzzers,
  },
  {
    name: "soak", lane: "units",
    what: "everything at once against a build with ASan and UBSan",
    run: `${E2E} soak`,
    env: { BEAMGATE: "build/gcc-san/beamgate", E2E_SLOW: "3", SOAK_SECONDS: process.env.SOAK_SECONDS || "150" },
    read: tap,
  },
];

// A step has a process group of its own, so that nothing of it is left when it or all is given up.
const running = new Set();
for (const signal of ["SIGINT", "SIGTERM"])
  process.on(signal, () => {
    for (const pid of running) process.kill(-pid, "SIGKILL");
    process.exit(1);
  });

// True when the command ended with 0, "late" when it had to be ended with all that it had started.
function shell(command, log, env, minutes) {
  return new Promise((resolve) => {
    const out = fs.openSync(log, "a");
    const child = spawn("sh", ["-c", command], { cwd: ROOT, env: { ...process.env, ...env }, stdio: ["ignore", out, out], detached: true });
    let late = false;
    running.add(child.pid);
    const timer = setTimeout(() => {
      late = true;
      process.kill(-child.pid, "SIGKILL");
    }, minutes * 60000);
    child.on("close", (code) => {
      clearTimeout(timer);
      running.delete(child.pid);
      fs.closeSync(out);
      resolve(late ? "late" : code === 0);
    });
  });
}

async function runStep(step) {
  const log = path.join(LOGS, `${step.name}.log`);
  fs.writeFileSync(log, "");
  const minutes = step.minutes || 30;
  const prepared = !step.prepare || (await shell(step.prepare, log, step.env, minutes));
  const ended = prepared === true ? await shell(step.run, log, step.env, minutes) : prepared;
  const text = fs.readFileSync(log, "utf8");
  const result = prepared === true ? step.read(text, ended === true) : one(text, false);
  if (ended === "late") result.failures.push(under(`not done after ${minutes} minutes; its log ends so:`, text));
  else if (result.failed && !result.failures.length) result.failures.push(under("its log ends so:", text, 40));
  return { ...result, failed: Math.max(result.failed, result.failures.length) };
}

function printSkipped(skipped) {
  if (!skipped.length) return;
  console.log("\nSkipped:");
  const byReason = new Map();
  for (const s of skipped) {
    const at = s.indexOf(": ", s.search(/: (not |no |OTP|skipped)/));
    const [name, reason] = at < 0 ? [s, ""] : [s.slice(0, at), s.slice(at + 2)];
    byReason.set(reason, [...(byReason.get(reason) || []), name]);
  }
  for (const [reason, names] of byReason) {
    console.log(`  ${reason || "no reason given"} (${names.length})`);
    for (const n of names) console.log(`      ${n}`);
  }
}

const sum = { passed: 0, failed: 0, skipped: [], failures: [] };

// Runs the step, says how it went, and adds it to the sum. False when it has failed.
async function report(step) {
  const began = Date.now();
  const r = await runStep(step);
  const seconds = ((Date.now() - began) / 1000).toFixed(0);
  const counts = `${r.passed} passed, ${r.failed} failed, ${r.skipped.length} skipped`;
  console.log(`${r.failed ? "FAIL" : "ok  "} ${step.what}: ${counts} (${seconds} s)`);
  sum.passed += r.passed;
  sum.failed += r.failed;
  sum.skipped.push(...r.skipped.filter((s) => !sum.skipped.includes(s))); // a second build skips the same
  sum.failures.push(...r.failures.map((f) => `${step.what}: ${f}`));
  return !r.failed;
}

async function runAll(steps) {
  const lanes = {};
  for (const step of steps) {
    if (step.lane) {
      lanes[step.lane] = Promise.resolve(lanes[step.lane]).then(() => report(step));
      continue;
    }
    await Promise.all(Object.values(lanes));
    if (!(await report(step)) && step.vital) return; // nothing that follows could mean anything
  }
  await Promise.all(Object.values(lanes));
}

async function main() {
  fs.mkdirSync(LOGS, { recursive: true });
  const only = (process.env.ONLY || "").split(/\s+/).filter(Boolean);
  await runAll(STEPS.filter((s) => !only.length || only.includes(s.name)));
  printSkipped(sum.skipped);
  if (sum.failures.length) console.log(`\nFailed:\n${sum.failures.map((f) => `  ${f}`).join("\n")}`);
  console.log(`\nLogs: build/test-logs\n`);
  console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped.length} skipped`);
  process.exitCode = sum.failed || !sum.passed ? 1 : 0;
}

main();
