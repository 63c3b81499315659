// Reads the results of test runners from their logs. Each function takes the log's text and whether the command has
// succeeded, and returns a result of summary.js. run_all.js adds a failure when a command fails and its log shows none.
"use strict";
const { emptyResult } = require("./summary");

const count = (text, pattern) => [...text.matchAll(pattern)].length;

// A check that is no test runner, such as a build, counts as one test.
const one = (text, ok) => ({ ...emptyResult(), passed: ok ? 1 : 0 });

// Returns the failures of one program of cmocka. A test without a result is the one in which the program has ended.
function cmockaFailures(program, text, target) {
  return text.split(/^\[ RUN {6}\] /m).slice(1).flatMap((run) => {
    const end = /^\[ +(OK|FAILED|SKIPPED) +\] .+$/m.exec(run);
    if (end && end[1] !== "FAILED") return [];
    const [name, ...lines] = run.slice(0, end?.index).trimEnd().split("\n");
    return [{ name: `${program}: ${name}${end ? "" : ": the program ended here"}`, lines, repeat: target }];
  });
}

// make prints "== FOLDER/PROGRAM" before each program, and "== failed" after one that has failed. A test that
// skips itself under valgrind or a sanitizer runs in the plain build, so only that one reports skips. One
// that prints "skip: WHY" is reported by every build.
const cmocka = (command) => (text) => {
  const result = emptyResult();
  for (const part of `\n${text}`.split(/\n== (?!failed)/)) {
    const program = /^[\w/]*?(test_\w+)\n/.exec(part)?.[1];
    const repeat = program ? `${command} T=${program}` : command;
    const failures = cmockaFailures(program ?? command, part, repeat);
    if (!failures.length && /^== failed$/m.test(part))
      failures.push({ name: program, lines: part.split("\n"), repeat });
    result.failures.push(...failures);
    result.passed += count(part, /^\[ +OK \] /gm);
    // cmocka names each skipped test again at its end.
    for (const name of new Set(part.match(/(?<=^\[ {2}SKIPPED \] )\w+$/gm))) {
      const given = new RegExp(`^skip: (.+)\\n\\[ {2}SKIPPED \\] ${name}$`, "m").exec(part)?.[1];
      const reason = given ?? "cannot run under sanitizers, valgrind or qemu: make unit";
      result.skipped.push({ name: `${program}: ${name}`, reason });
    }
  }
  return { ...result, failed: result.failures.length };
};

// Each fuzzer is one test. make prints "== fuzz_x", and stops at the first that fails.
const fuzzers = (command) => (text, ok) => {
  const names = text.match(/(?<=^== )fuzz_\w+/gm) ?? [];
  if (ok || !names.length) return { ...emptyResult(), passed: names.length };
  const failure = { name: names.at(-1), lines: text.split("\n").slice(-40), repeat: `${command} T=${names.at(-1)}` };
  return { passed: names.length - 1, failed: 1, skipped: [], failures: [failure] };
};

// tests/support/expect.sh prints "ok   NAME", "skip NAME: WHY", or "FAIL NAME: WHY" with what came instead below it.
function checks(text) {
  const skipped = [...text.matchAll(/^skip (.*?): (.*)$/gm)].map(([, name, reason]) => ({ name, reason }));
  const failures = [...text.matchAll(/^FAIL (.*)\n((?: {5}.*\n)*)/gm)]
    .map(([, name, rest]) => ({ name, lines: rest.trimEnd().split("\n").map((line) => line.slice(5)) }));
  return { passed: count(text, /^ok {3}/gm), failed: failures.length, skipped, failures };
}

const linters = (text, ok) => ({ ...one(text, ok), skipped: checks(text).skipped });

// The simulator is one test, whatever the number of seeds. It must say how many it has run.
const simulator = (text, ok) => one(text, ok && /^sim: \d+ seeds, \d+ requests, 0 violations$/m.test(text));

const plays = (text, ok) => one(text, ok && /^plays: [1-9]\d* plays, 0 violations$/m.test(text));

module.exports = { checks, cmocka, fuzzers, linters, one, plays, simulator };
