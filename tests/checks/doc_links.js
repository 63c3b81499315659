// Checks that each link and picture in the output of `mix docs` leads to a file of it, and to an anchor of that file.
// Usage: node tests/checks/doc_links.js FOLDER
"use strict";
const fs = require("node:fs");
const path = require("node:path");

const ADDED_BY_HEXDOCS = "docs_config.js";

process.chdir(process.argv[2]);
const names = fs.readdirSync(".").filter((name) => name.endsWith(".html"));
const pages = new Map(names.map((name) => [name, fs.readFileSync(name, "utf8")]));

function resolves(page, link) {
  const [name, anchor] = decodeURIComponent(link).split("#");
  const target = path.normalize(name || page);
  return anchor ? pages.get(target)?.includes(` id="${anchor}"`) : fs.existsSync(target);
}

const links = [...pages]
  .flatMap(([page, html]) => [...html.matchAll(/<\w[^<>]* (?:href|src)="([^"]*)"/g)].map((m) => [page, m[1]]))
  .filter(([, link]) => !/^(https?|mailto):/.test(link) && link !== ADDED_BY_HEXDOCS);
const dead = links.filter(([page, link]) => !resolves(page, link));
for (const [page, link] of dead) console.log(`${page}: the link ${link} is dead`);
console.log(`${pages.size} pages, ${links.length} links, ${dead.length} dead`);
process.exitCode = dead.length || !links.length ? 1 : 0;
