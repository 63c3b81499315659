// The sizes at which the program changes its way. They are read from the sources, so a test follows a constant that
// changes, and fails if it is gone. tests/data/thresholds.txt lists them.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { ROOT } = require("../harness");

const filesIn = (folder) =>
  fs.readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const name = path.join(folder, entry.name);
    return entry.isDirectory() ? filesIn(name) : [name];
  });

const SOURCES = ["c_src", "include", "erl_src"].flatMap((folder) => filesIn(path.join(ROOT, folder)));

// Returns the value of a constant of C, Erlang or Elixir, which must be a product of numbers. `file` is the end of the
// source's path.
function threshold(file, name) {
  const sources = SOURCES.filter((source) => source.endsWith(`/${file}`));
  assert.equal(sources.length, 1, `the number of sources called ${file}`);
  const definition = new RegExp(`[ (]${name}(?: =|,)? ([\\d_]+(?: \\* \\d+)*)\\s*[,})/\\n]`);
  const [, product] = definition.exec(fs.readFileSync(sources[0], "utf8")) ?? assert.fail(`${file} lacks ${name}`);
  return product.split(" * ").reduce((value, factor) => value * Number(factor.replaceAll("_", "")), 1);
}

module.exports = { threshold };
