// A message that names a page of the manual can be followed on a machine without the sources.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { test } = require("node:test");
const { BINARY, ROOT } = require("../harness");
const { userPages } = require("../support/manual");

test("make install brings the pages that messages name, with their links, and make uninstall takes them", (t) => {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), "beamgate-install-"));
  t.after(() => fs.rmSync(root, { recursive: true }));
  const build = path.relative(ROOT, path.dirname(BINARY));
  // Some tools export PREFIX, which `make install` would follow.
  const env = { ...process.env, MAKEFLAGS: undefined, PREFIX: undefined };
  const args = ["-s", "-o", `${build}/beamgate`, `BUILD=${build}`, `DESTDIR=${root}`];
  const make = (target) => execFileSync("make", [...args, target], { cwd: ROOT, env });
  make("install");

  const docs = path.join(root, "usr/local/share/doc/beamgate");
  const named = fs.readFileSync(BINARY, "latin1").match(/docs\/[a-z-]+\.md/g);
  assert.ok(named.length);
  const pages = ["README.md", ...named, ...userPages().map((name) => `docs/${name}`)];
  for (const page of new Set(pages)) {
    for (const [, link] of fs.readFileSync(path.join(docs, page), "utf8").matchAll(/\]\(([\w./-]+)[#)]/g)) {
      const isThere = fs.existsSync(path.join(docs, path.dirname(page), link));
      assert.ok(isThere, `${page} links to ${link}`);
    }
  }

  make("uninstall");
  assert.equal(`${execFileSync("find", [root, "-type", "f"])}`, "");
});
