// Reads and writes the record of what the last release offers. A record is a Map from each probe, in the order of a
// replay, to its results. In the file, a probe stands at the margin, and its results are indented below it.
"use strict";
const fs = require("node:fs");
const path = require("node:path");

const RECORD = path.join(__dirname, "record");
const STORED = path.join(__dirname, "stored");
const FILE = path.join(RECORD, "offers.txt");

function parseRecord(text) {
  const blocks = text.split(/^(?=\S)/m).filter((block) => !block.startsWith("#"));
  const lines = blocks.map((block) => block.trimEnd().split("\n  "));
  return new Map(lines.map(([probe, ...results]) => [probe, results]));
}

const readRecord = () => parseRecord(fs.readFileSync(FILE, "utf8"));

function writeRecord(release, record) {
  const head = `# What release ${release} offers, written by \`make record-release\`. Do not edit it.\n`;
  const blocks = [...record].map(([probe, results]) => `${[probe, ...results].join("\n  ")}\n`);
  fs.writeFileSync(FILE, head + blocks.join(""));
}

// The files or folders of that name which releases have stored, as [release, path].
const storedAs = (name) =>
  fs.readdirSync(STORED).map((release) => [release, path.join(STORED, release, name)])
    .filter(([, file]) => fs.existsSync(file));

module.exports = { RECORD, STORED, parseRecord, readRecord, storedAs, writeRecord };
