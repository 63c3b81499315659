// Checks the documents: links and anchors resolve, and so do the pages that sources name. The pages for users are in
// docs/README.md, name only options that exist, and cite no numbered fact.
// The README has the commands of the guides. No section for users is empty, and no task leads into docs/internals.
// Usage: node tests/checks/pages.js [--words], which also prints the words of each page.
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");

const CONTENTS = "docs/README.md";
const EXAMPLE = /^ *```[^]*?^ *```/gm;
const FACT = /\b(?:HC|[A-Z])-\d{2,4}\b/g;
const NO_FACT = /^P-(256|384|521)$/; // curves of NIST
// Only this page and the contents link into docs/internals, for the methods behind the figures.
const FIGURES = "docs/performance.md";
const SOURCE_COMMENT = /^\s*(\/?\*|\/\/|%|#)/;

process.chdir(path.join(__dirname, "../.."));
const git = (...args) => execFileSync("git", args, { encoding: "utf8" }).split("\n").filter(Boolean);
const read = (file) => fs.readFileSync(file, "utf8");
const prose = (file) => read(file).replace(EXAMPLE, "");
const pages = git("ls-files", "-co", "--exclude-standard", "*.md").filter((f) => fs.existsSync(f));
const userPages = pages.filter((f) => /^(README|docs\/(reference\/)?[^/]*)\.md$/.test(f));

function problem(file, text) {
  console.log(`${file}: ${text}`);
  process.exitCode = 1;
}

// Returns the anchors that GitHub makes of the headings.
const anchors = (file) =>
  [...prose(file).matchAll(/^#+ (.*)$/gm)].map((m) => m[1].toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-"));

function checkLinks(file) {
  const text = prose(file).replace(/`[^`\n]*`/g, "");
  for (const [, link] of text.matchAll(/\]\(([^)\s]+)\)/g)) {
    if (/^https?:/.test(link)) continue;
    const [name, anchor] = link.split("#");
    const target = name ? path.join(path.dirname(file), name) : file;
    if (!fs.existsSync(target)) problem(file, `the link ${link} leads to no file`);
    else if (anchor && !anchors(target).includes(anchor)) problem(file, `the link ${link} leads to no heading`);
  }
}

// Comments and messages name pages by their path. Recordings of releases keep the names of their time.
function checkNamedPages() {
  const lines = git("grep", "-IoE", "docs/[a-z/-]+\\.md", "--", ".", ":!tests/data", ":!tests/compat");
  for (const line of new Set(lines)) {
    const [file, page] = line.split(":");
    if (!fs.existsSync(page)) problem(file, `it names ${page}, which does not exist`);
  }
}

function checkInternals(file, text) {
  for (const [, target] of text.matchAll(/\binternals\/([\w/-]+\.md(?:#[\w-]+)?)/g))
    if (file !== FIGURES || !target.startsWith("benchmarks.md")) problem(file, `it leads users to ${target}`);
}

// Users read the program's messages, the package's documentation, and all of rel/, but no comment of a source.
function checkInternalsInProgram() {
  for (const line of git("grep", "-I", "internals/", "--", "c_src", "include", "programs", "erl_src", "rel")) {
    const [, file, text] = /^(.*?):(.*)$/.exec(line);
    if (file.startsWith("rel/") || !SOURCE_COMMENT.test(text)) checkInternals(file, text);
  }
}

const options = [...read("docs/configuration.md").matchAll(/^\| `([a-z_]+[.[][\w.[\]]+)` \|/gm)].map((m) => m[1]);
const sections = new Set(options.map((o) => o.split(/[.[]/)[0]));

function checkOptions(file) {
  for (const [, name, section] of prose(file).matchAll(/`(([a-z_]+)(?:\[\])?\.[\w.[\]]+)(?:`|: )/g)) {
    const isKnown = options.some((o) => o === name || o.startsWith(`${name}.`) || o.startsWith(`${name}[`));
    if (sections.has(section) && !isKnown) problem(file, `${name} is not an option of docs/configuration.md`);
  }
}

function checkCommandsOfGuides() {
  const rows = [...read("README.md").matchAll(/\| `((?:mix )?beamgate[ .].*)` \| \[.*\]\((.*)\) \|/g)];
  if (!rows.length) problem("README.md", "it has no table of commands and guides");
  for (const [, command, guide] of rows)
    if (!read(guide).includes(`${command}\n`)) problem("README.md", `${guide} does not have the command ${command}`);
}

// Counts what a reader reads as text, so neither the examples nor the bars and rules of tables.
const words = (file) => prose(file).split(/\s+/).filter((word) => !/^[|:-]*$/.test(word)).length;

// A heading needs text or a lower heading below it.
function checkSections(file) {
  const text = `${read(file).replace(EXAMPLE, "example")}\n# end`;
  for (const [, level, title, nextLevel] of text.matchAll(/^(#+) (.*)\n\s*(?=^(#+) )/gm))
    if (nextLevel.length <= level.length) problem(file, `the section "${title}" is empty`);
}

function checkListed(file) {
  if (!read(CONTENTS).includes(`](${path.relative("docs", file)})`)) problem(file, `${CONTENTS} does not list it`);
}

pages.forEach(checkLinks);
["CHANGELOG.md", ...userPages].forEach(checkSections);
checkNamedPages();
checkInternalsInProgram();
checkCommandsOfGuides();
for (const file of userPages) {
  checkOptions(file);
  if (file !== CONTENTS) checkInternals(file, read(file));
  for (const fact of read(file).match(FACT) ?? []) if (!NO_FACT.test(fact)) problem(file, `it cites ${fact}`);
}
const manual = userPages.filter((file) => file.startsWith("docs/"));
manual.filter((file) => file !== CONTENTS).forEach(checkListed);
if (process.argv.includes("--words")) for (const file of userPages) console.log(words(file), file);
