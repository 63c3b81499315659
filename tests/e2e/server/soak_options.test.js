// Each option takes part in the soak, or support/soak/soak_options.js says why it does not.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { it } = require("node:test");
const { Certs } = require("../certs");
const { ROOT, Run } = require("../harness");
const { clusterSettings, draw, textOf } = require("../support/soak/soak_config");
const { DRAWN, EXCUSED } = require("../support/soak/soak_options");

const PLACE = {
  name: "beamgate",
  adminPort: 4002,
  tlsPort: 4003,
  certificate: {},
  collector: "http://127.0.0.1:4004",
  steadyNode: "steady@127.0.0.1",
};

const readTable = (file) =>
  fs.readFileSync(path.join(ROOT, "include", file), "utf8").replace(/^#include "(.*)"/gm, (_, part) => readTable(part));
const ROWS = [...readTable("config/options.def").matchAll(/^ +ROW\((\w+),\s+(\w+),\s+(\w+)(?:,\s+(\w+))?/gm)];

const optionsOf = (struct) =>
  ROWS.filter((row) => row[2] === struct).flatMap(([, kind, , name, inner]) => {
    const prefix = { SECTION: `${name}.`, SECTIONS: `${name}[].` }[kind];
    return prefix ? optionsOf(inner).map((option) => prefix + option) : [name];
  });

function pathsIn(value, at) {
  if (Array.isArray(value)) return [at, ...value.flatMap((entry) => pathsIn(entry, `${at}[]`))];
  if (typeof value !== "object") return [at];
  return [at, ...Object.entries(value).flatMap(([key, inner]) => pathsIn(inner, at ? `${at}.${key}` : key))];
}

function expand(text) {
  const [, prefix, names] = /^(.*)\{(.*)\}$/.exec(text) ?? [text, "", text];
  return names.split(" ").map((name) => prefix + name);
}

const options = optionsOf("server_config");
const drawn = Object.keys(DRAWN).map((option) => option.replace(/\[\d+\]/g, "[]"));
const used = [...drawn, ...pathsIn(clusterSettings(PLACE), "")];
const excused = Object.values(EXCUSED).flat().flatMap(expand);
const without = (all, some) => all.filter((option) => !some.includes(option));

it("each option is drawn, set for all gateways, or excused with a reason", () => {
  const missing = without(options, [...used, ...excused]);
  assert.deepEqual(missing, [], `tests/e2e/support/soak/soak_options.js needs a row for: ${missing.join(" ")}`);
});

it("each row names an option, and no option that is used has an excuse", () => {
  assert.deepEqual(without([...drawn, ...excused], options), []);
  assert.deepEqual(without(excused, used), excused);
});

it("the gateway accepts what is drawn", async (t) => {
  const run = await Run.start();
  t.after(() => run.stop());
  const certs = new Certs(run);
  const place = { ...PLACE, dir: run.dir, certificate: certs.leaf("soak", certs.authority()) };
  for (let seed = 0; seed < 10; seed++) {
    const text = textOf(draw(clusterSettings(place), place, seed, seed));
    const check = await run.gateway(text, { args: ["--check"], wait: false });
    check.stopping = true;
    assert.equal((await check.exited).code, 0, `seed ${seed}\n${check.log()}`);
  }
});
