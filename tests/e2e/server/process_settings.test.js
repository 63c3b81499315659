// Limits and descriptors that the process inherits never end it without a reason.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { BINARY, Run, atLast, eventually, within } = require("../harness");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, channels: [{topic: api}]}]\n`;
const [ALONE, WORKERS, API] = ["", "workers: 2\n", "http_api: {path: /api}\n"];
const MIB = 1 << 20;
const noCap = fs.readFileSync(BINARY).includes("__asan_init") && "a sanitizer needs terabytes of address space";
let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

async function assertRefused(more, via, reason, env) {
  const gateway = await run.gateway(SETTINGS + more, { via, env, wait: false });
  gateway.stopping = true;
  const exit = await within(atLast(0), gateway.exited, () => gateway.log());
  assert.deepEqual(exit, { code: 1, signal: null }, gateway.log());
  assert.match(gateway.log(), reason);
}

describe("a gateway that cannot start", () => {
  it("names the limit on file sizes", async () => {
    for (const more of [API, WORKERS])
      await assertRefused(more, ["prlimit", `--fsize=${1024 * MIB}`], /sparse file of \d+ GiB; raise ulimit -f/);
  });

  it("names the address space that it wanted", { skip: noCap }, async () => {
    const cap = ["prlimit", `--as=${512 * MIB}`];
    await assertRefused(WORKERS, cap, /no address space for [1-9]\d+ MiB more of shared memory; raise ulimit -v/);
    await assertRefused(ALONE, cap, /no address space for 100 threads/, { UV_THREADPOOL_SIZE: "100" });
    await (await run.gateway(SETTINGS, { via: cap })).stop();
  });

  it("gives up when a first worker dies of a signal", async () => {
    await run.epmd.freeze(); // No worker gets its name, so the start does not end.
    const gateway = await run.gateway(SETTINGS + WORKERS, { wait: false });
    gateway.stopping = true;
    await gateway.waitLine(/worker started" worker=1/);
    process.kill(gateway.pids()[1], "SIGKILL");
    await gateway.waitLine(/a worker cannot start" worker=1 signal=9/).finally(() => run.epmd.thaw());
    assert.equal((await gateway.exited).code, 1);
    assert.match(gateway.log(), /a worker cannot start.* hint=".*lack of memory/);
  });
});

describe("a gateway without standard descriptors", () => {
  for (const closed of ["<&-", "<&- >&-", "<&- >&- 2>&-"])
    it(`starts and stops in order after ${closed}`, async () => {
      for (const more of [ALONE, WORKERS]) {
        const via = ["sh", "-c", `exec "$0" "$@" ${closed}`];
        const gateway = await run.gateway(SETTINGS + more, { via, wait: false });
        await eventually(async () => gateway.exit || (await gateway.get("/ready")).status === 200, "it is ready");
        await gateway.stop();
      }
    });
});

it("a warning about the file is a line of JSON, if the log is", async () => {
  const gateway = await run.gateway(`${SETTINGS}log: {format: json}\n`.replace(/cookie_file: \S+/, "cookie: secret,"));
  await gateway.stop();
  const lines = gateway.lines.map((line) => JSON.parse(line));
  assert.ok(lines.some(({ level, part }) => level === "warning" && part === "config"), gateway.log());
});
