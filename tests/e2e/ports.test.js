// Nobody gets a port by chance that somebody else has named: neither a test, nor the gateway itself.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { test } = require("node:test");
const { freePort } = require("./harness");

test("tests get ports outside the kernel's range, each once, also in two processes at a time", async () => {
  const take = "Promise.all(Array.from({ length: 150 }, require('./harness').freePort)).then((p) => console.log(...p))";
  const ours = await Promise.all(Array.from({ length: 150 }, freePort));
  const theirs = execFileSync(process.execPath, ["-e", take], { cwd: __dirname, encoding: "utf8" }).match(/\d+/g);
  const ports = [...ours, ...theirs.map(Number)];
  const [first, last] = fs.readFileSync("/proc/sys/net/ipv4/ip_local_port_range", "utf8").match(/\d+/g);
  assert.equal(new Set(ports).size, 300);
  assert.deepEqual(ports.filter((port) => port >= first && port <= last), []);
});
