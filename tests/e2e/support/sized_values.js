// What the tests of sizes share: the thresholds of tests/data/thresholds.txt, and drawn values on both sides of them.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { ROOT } = require("../harness");
const { random } = require("./attack");
const { threshold } = require("./thresholds");

const SEED = Number(process.env.SEED || 1);
// With ALL_WAYS=1, each size goes by every way. Otherwise the ways take turns, from a drawn start.
const ALL_WAYS = Boolean(process.env.ALL_WAYS);
const HEAD_BYTES = 400; // what a frame, a term or a response has at most beside a test's text

// Returns the rows of the file under that heading. Their constants have been looked up in the sources.
function rowsUnder(heading) {
  const [, table] = fs.readFileSync(`${ROOT}/tests/data/thresholds.txt`, "utf8").split(`\n[${heading}]\n`);
  const rows = table.split("\n[")[0].match(/^\w.*/gm);
  return rows.map((row) => {
    const [[file, ...names], tests] = row.split(" | ").map((cell) => cell.split(" "));
    const values = names.map((name) => threshold(file, name));
    return { file, values, tests: tests.filter((test) => test !== "none") };
  });
}

// Returns the different thresholds whose rows name the test, and one of these sources.
function thresholdsOf(test, heading, sources = /./) {
  const rows = rowsUnder(heading).filter(({ file, tests }) => tests.includes(test) && sources.test(file));
  return [...new Set(rows.flatMap(({ values }) => values))].sort((a, b) => a - b);
}

// The program counts a head with the text. So one size is below the threshold, one above, and one may be either.
const bytesAround = (r, size) =>
  [size - HEAD_BYTES, size - r.below(HEAD_BYTES), size + r.below(3)].filter((n) => n > 0);
const countsAround = (count) => [count - 1, count, count + 1];

// Returns what a text is repeated from. Its length divides no threshold, so a piece that is lost or moved shows. Some
// have escapes and wide characters, which the end of a piece may cut.
function drawUnit(r) {
  const letters = Array.from({ length: 53 }, () => String.fromCharCode(97 + r.below(26))).join("");
  return letters + (r.chance(0.25) ? '"é😀\\' : "ABCDEFGH");
}

function textOf(unit, bytes) {
  const length = Buffer.byteLength(unit);
  return unit.repeat(Math.floor(bytes / length)) + ".".repeat(bytes % length);
}

// Runs `check(way, size, r)` for the sizes in ascending order, so that a failure names the smallest.
async function forSizes(ways, sizesOf, thresholds, check) {
  const r = random(SEED);
  const names = Object.keys(ways);
  let turn = r.below(names.length);
  assert.ok(thresholds.length > 0);
  for (const size of thresholds.flatMap((each) => sizesOf(r, each)))
    for (const name of ALL_WAYS ? names : [names[turn++ % names.length]])
      try {
        await check(ways[name], size, r);
      } catch (error) {
        const cause = error.message.slice(0, 600);
        assert.fail(`size ${size}, ${name}, SEED=${SEED}${ALL_WAYS ? " ALL_WAYS=1" : ""}: ${cause}`);
      }
}

// Compares values that may be too large to print.
function assertSame(got, want) {
  const [a, b] = [JSON.stringify(got) ?? "nothing", JSON.stringify(want)];
  if (a === b) return;
  let at = 0;
  while (a[at] === b[at]) at++;
  const part = (text) => `${text.length} characters, at ${at}: ${text.slice(at, at + 150)}`;
  assert.fail(`got ${part(a)}\nwant ${part(b)}`);
}

module.exports = {
  HEAD_BYTES, assertSame, bytesAround, countsAround, drawUnit, forSizes, rowsUnder, textOf, thresholdsOf,
};
