// Takes examples out of the manual, so that tests run what readers see. Each function throws when the page has changed
// so that the example cannot be found.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { ROOT } = require("../harness");

const read = (page) => fs.readFileSync(path.join(ROOT, "docs", page), "utf8");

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

module.exports = { block, blocks, fill, read };
