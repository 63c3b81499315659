// Prints the end of a test run: what was skipped and why, what failed and how to repeat it, and the totals.
// A result is {passed, failed, skipped: [{name, reason}], failures: [{name, lines, repeat}]}.
"use strict";

const ERROR_LINE = /level"?[=:]"?error|runtime error:|ERROR: \w+Sanitizer|\*\* \(/;

const emptyResult = () => ({ passed: 0, failed: 0, skipped: [], failures: [] });

function addResult(sum, result) {
  sum.passed += result.passed;
  sum.failed += result.failed;
  sum.skipped.push(...result.skipped);
  sum.failures.push(...result.failures);
  return sum;
}

// A long message holds a log. Its beginning, its error lines and its end tell the cause.
function shorten(lines) {
  const errors = lines.filter((line) => ERROR_LINE.test(line)).slice(0, 4);
  const isShown = (line, i) => i < 16 || i >= lines.length - 12 || errors.includes(line);
  return lines
    .map((line, i) => (isShown(line, i) ? line.slice(0, 400) : "..."))
    .filter((line, i, all) => line !== "..." || all[i - 1] !== line);
}

const counts = ({ passed, failed, skipped }) => `${passed} passed, ${failed} failed, ${skipped.length} skipped`;

function printSummary(result) {
  const reasons = new Set(result.skipped.map(({ reason }) => reason));
  if (reasons.size) console.log("\nSkipped:");
  for (const reason of reasons) {
    console.log(`  ${reason}`);
    for (const skip of result.skipped) if (skip.reason === reason) console.log(`      ${skip.name}`);
  }
  if (result.failures.length) console.log("\nFailed:");
  for (const { name, lines, repeat } of result.failures)
    console.log([`  ${name}`, ...shorten(lines).map((line) => `      ${line}`), `    repeat: ${repeat}\n`].join("\n"));
  console.log(`\n${counts(result)}`);
}

module.exports = { addResult, counts, emptyResult, printSummary };
