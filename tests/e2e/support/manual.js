// Takes examples out of the manual, so that tests run what readers see. Each function throws when the page has changed
// so that the example cannot be found.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { BINARY, Child, ROOT, atLast, within } = require("../harness");

const read = (page) => fs.readFileSync(path.join(ROOT, "docs", page), "utf8");

// Returns the names of the manual's pages, as read() takes them.
const userPages = () => fs.readdirSync(path.join(ROOT, "docs")).filter((name) => name.endsWith(".md"));

// Returns the fenced blocks of a page that are in this language.
const blocks = (page, language) =>
  [...read(page).matchAll(new RegExp(`^\`\`\`${language}\n([^]*?)^\`\`\`$`, "gm"))].map((m) => m[1]);

// Returns the first of these blocks that contains the text.
function block(page, language, text = "") {
  const found = blocks(page, language).find((b) => b.includes(text));
  assert.ok(found, `${page} has no ${language} block with ${text}`);
  return found;
}

// Replaces each key of values, which must occur in the text, by its value.
function fill(text, values) {
  for (const [there, here] of Object.entries(values)) {
    assert.ok(text.includes(there), `${there} is not in ${text}`);
    text = text.replaceAll(there, here);
  }
  return text;
}

function write(dir, name, text) {
  const file = path.join(dir, name);
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, text, { mode: 0o600 });
  return file;
}

// Starts a command line as a shell does, with the program under test on the PATH.
function start(run, line, { cwd = run.dir, env = {} } = {}) {
  const options = { cwd, env: { ...run.env, PATH: `${path.dirname(BINARY)}:${run.env.PATH}`, ...env } };
  return run.add(new Child(line.split(" ")[0], "sh", ["-c", `exec ${line}`], options));
}

// Returns the output of a child that must end with code 0.
async function output(child, ms = 60000) {
  const exit = await within(atLast(ms), child.exited, () => `the end of ${child.name}\n${child.log()}`);
  assert.equal(exit.code, 0, child.log());
  return child.lines.join("\n");
}

module.exports = { block, blocks, fill, output, read, start, write, userPages };
