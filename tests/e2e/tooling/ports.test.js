// Nobody gets a port by chance that somebody else has named: neither a test, nor the gateway itself.
// @again some cases need root or nginx
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { test } = require("node:test");
const { LINUX_ONLY, Run, freePort } = require("../harness");

test("tests get ports outside the kernel's range, each once, also in two processes at a time", async () => {
  const take =
    "Promise.all(Array.from({ length: 150 }, require('../harness').freePort)).then((p) => console.log(...p))";
  const ours = await Promise.all(Array.from({ length: 150 }, freePort));
  const theirs = execFileSync(process.execPath, ["-e", take], { cwd: __dirname, encoding: "utf8" }).match(/\d+/g);
  const ports = [...ours, ...theirs.map(Number)];
  const [first, last] = fs.readFileSync("/proc/sys/net/ipv4/ip_local_port_range", "utf8").match(/\d+/g);
  assert.equal(new Set(ports).size, 300);
  assert.deepEqual(ports.filter((port) => port >= first && port <= last), []);
});

// In a network of its own the kernel has eight ports to choose from, and the file names three of them.
const NARROW = 'ip link set lo up && echo 40000 40007 >/proc/sys/net/ipv4/ip_local_port_range && exec "$0" "$@"';
const AS_ROOT = process.getuid() === 0 ? [] : ["--map-root-user"];
const OWN_NETWORK = ["unshare", ...AS_ROOT, "--net", "sh", "-c", NARROW];
const hasNetwork = spawnSync(OWN_NETWORK[0], [...OWN_NETWORK.slice(1), "true"]).status === 0;
const skip = LINUX_ONLY || (!hasNetwork && "needs root: make test-more");

test("the gateway gets the ports that its file names, though it also asks for free ones", { skip }, async (t) => {
  const config = `
node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1, epmd: false}
listen: {port: 0}
listeners: [{port: 40001}, {port: 40002}]
admin: {port: 40003}
sockets: [{path: /socket, user_id_param: u, channels: [{topic: a}]}]
`;
  const run = await Run.start();
  t.after(() => run.stop());
  for (let i = 0; i < 5; i++) {
    const gateway = await run.gateway(config, { wait: false, via: OWN_NETWORK });
    await gateway.waitLine(/listening for operators.*port=40003/);
    await gateway.stop();
  }
});
