// Checks that each error in the log has a field `reason` or `hint`, outside the files of tests/lint/skipped.txt.
// Usage: node tests/checks/log_causes.js
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");

// A call ends at the first semicolon outside a string.
const LOG_CALL = /\blog_(?:error|limited|write)\((?:"(?:[^"\\]|\\.)*"|[^;"])*;/g;
const IS_ERROR = /^log_error|^[^"]*\bLOG_ERROR\b/;
const HAS_CAUSE = /[" ](reason|hint)=/;
// The stack of a crash continues the line before it, which has the hint.
const CONTINUES_A_LINE = /^log_error\("crash", "stack",/;

process.chdir(path.join(__dirname, "../.."));
const read = (file) => fs.readFileSync(file, "utf8");
const skipped = new Set(read("tests/lint/skipped.txt").split("\n"));
const listing = execFileSync("git", ["ls-files", "-co", "--exclude-standard", "c_src", "include", "programs"]);
const sources = `${listing}`.split("\n").filter((f) => /\.[ch]$/.test(f) && !skipped.has(f) && fs.existsSync(f));

for (const file of sources) {
  const text = read(file);
  for (const { 0: call, index } of text.matchAll(LOG_CALL)) {
    if (!IS_ERROR.test(call) || HAS_CAUSE.test(call) || CONTINUES_A_LINE.test(call)) continue;
    console.log(`${file}:${text.slice(0, index).split("\n").length}: this error has neither reason= nor hint=`);
    process.exitCode = 1;
  }
}
