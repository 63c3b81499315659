// Reads and writes offers.txt, which has what all releases offer. A probe stands at the margin, and each of its results
// below it, once, behind the releases that gave it: "0.3.0", "0.2.0..0.4.0", or "0.5.0.." up to the last. So a new
// release adds only what it has changed. A record is a Map from each probe, in the order of a replay, to its results.
"use strict";
const fs = require("node:fs");
const path = require("node:path");

const FILE = path.join(__dirname, "offers.txt");
const FOLDER = path.join(__dirname, "releases");
const HEAD = "# What each release offers, written by `make record-release`. Do not edit it.\n";

const recordedReleases = () => fs.readdirSync(FOLDER).sort((a, b) => a.localeCompare(b, "en", { numeric: true }));

// Reads text with probes at the margin, and their results indented below them.
function parseRecord(text) {
  const blocks = text.split(/^(?=\S)/m).filter((block) => !block.startsWith("#"));
  const lines = blocks.map((block) => block.trimEnd().split("\n  "));
  return new Map(lines.map(([probe, ...results]) => [probe, results]));
}

function releasesIn(ranges, releases) {
  return ranges.split(",").flatMap((range) => {
    const [first, last = first] = range.split("..");
    const [from, to] = [first, last || releases.at(-1)].map((release) => releases.indexOf(release));
    if (from < 0 || to < from) throw new Error(`${FILE}: ${range} is no range of recorded releases`);
    return releases.slice(from, to + 1);
  });
}

function rangesOf(members, releases) {
  const runs = [];
  for (const [index, release] of releases.entries()) {
    if (!members.includes(release)) continue;
    if (members.includes(releases[index - 1])) runs.at(-1).last = release;
    else runs.push({ first: release, last: release });
  }
  const end = ({ first, last }) => (last === first ? "" : last === releases.at(-1) ? ".." : `..${last}`);
  return runs.map((run) => run.first + end(run)).join(",");
}

// Returns a Map from each probe to a Map from its results to their releases.
function parseOffers(text, releases) {
  const entry = (line) => [line.slice(line.indexOf(" ") + 1), releasesIn(line.split(" ", 1)[0], releases)];
  return new Map([...parseRecord(text)].map(([probe, lines]) => [probe, new Map(lines.map(entry))]));
}

function printOffers(offers, releases) {
  const lines = (results) => [...results].map(([result, members]) => `  ${rangesOf(members, releases)} ${result}\n`);
  return HEAD + [...offers].map(([probe, results]) => `${probe}\n${lines(results).join("")}`).join("");
}

// Returns the offers with a further release, in its order. A probe that it lacks stays behind its predecessor.
function withRelease(offers, release, record) {
  const order = [...record.keys()];
  let previous;
  for (const probe of offers.keys()) {
    if (!record.has(probe)) order.splice(order.indexOf(previous) + 1, 0, probe);
    previous = probe;
  }
  const merged = new Map(order.map((probe) => [probe, new Map(offers.get(probe))]));
  for (const [probe, given] of record) {
    const results = merged.get(probe);
    for (const result of given) results.set(result, [...(results.get(result) ?? []), release]);
  }
  return merged;
}

function recordIn(offers, release) {
  const given = (results) => [...results].filter(([, members]) => members.includes(release)).map(([result]) => result);
  const rows = [...offers].map(([probe, results]) => [probe, given(results)]);
  return new Map(rows.filter(([, results]) => results.length));
}

const readOffers = (releases) => parseOffers(fs.readFileSync(FILE, "utf8"), releases);

// Adds the record of the last release, whose folder exists.
function addLastRelease(record) {
  const releases = recordedReleases();
  const offers = withRelease(readOffers(releases.slice(0, -1)), releases.at(-1), record);
  fs.writeFileSync(FILE, printOffers(offers, releases));
}

module.exports = { addLastRelease, parseRecord, readOffers, recordIn, recordedReleases };
