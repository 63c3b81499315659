// The failures of a node:test run in TAP, as the summary of `make test` shows them.
"use strict";

const RESULT = /^( *)not ok \d+ - (.*)\n((?:\1 {2}.*\n|\n)*)/gm;
const ERROR_LINE = /level"?[=:]"?error|runtime error:|ERROR: \w+Sanitizer|\*\* \(/;

// The lines of the field `error` in a result's YAML block.
function message(block) {
  const [, indent, first, rest] = /^( *)error: (.*)\n((?:\1 .*\n|\n)*)/m.exec(block) || [];
  if (first === undefined) return ["no message"];
  return /^[|>]/.test(first) ? rest.trimEnd().split("\n").map((line) => line.slice(indent.length + 2)) : [first];
}

// A long message holds a log. Its beginning, its error lines and its end tell the cause.
function shorten(lines) {
  const errors = lines.filter((line) => ERROR_LINE.test(line)).slice(0, 4);
  const shown = (line, i) => i < 6 || i >= lines.length - 4 || errors.includes(line);
  return lines.map((line, i) => (shown(line, i) ? line : "...")).filter((l, i, all) => l !== "..." || all[i - 1] !== l);
}

// One entry for each cause: {names, lines}, the tests that failed by it and its message. A suite that only holds a
// failed test is left out. Tests that were cancelled count to the next failure, which is that of their suite.
function tapFailures(text) {
  const causes = new Map();
  let cancelled = [];
  const add = (names, lines) => {
    const key = lines.join("\n");
    causes.set(key, { names: [...(causes.get(key)?.names || []), ...names], lines: shorten(lines) });
  };
  for (const [, , name, block] of text.matchAll(RESULT)) {
    if (/failureType: 'cancelledByParent'/.test(block)) cancelled.push(name);
    else if (!/failureType: 'subtestsFailed'/.test(block)) {
      add([name, ...cancelled], message(block));
      cancelled = [];
    }
  }
  if (cancelled.length) add(cancelled, ["cancelled before it ended"]);
  return [...causes.values()];
}

module.exports = { tapFailures };
