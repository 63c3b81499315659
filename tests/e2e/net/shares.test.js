// What all clients share: one takes all that he may, and another is served within his usual time.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, SANITIZED, config, eventually } = require("../harness");
const { Conn } = require("../client");

const FOR_GOOD = { ms: 600000 };
let run, gateway, svc;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run(`import TestService.Supporter
    extra([fun("large", :where, [{"v", {:string, 1000000}}]),
      fun("hold", :slow, [{"ms", :num}], timeout: :infinity),
      fun("hold_async", :slow, [{"ms", :num}], timeout: :infinity, response_type: :async)])`);
  // These clients send no heartbeats.
  gateway = await run.gateway(`${config().replace("    channels:\n", "    timeout_ms: 600000\n$&")}
limits: {bytes_per_s: 1000000000, bytes_per_s_per_address: 1000000000, max_buffered_bytes: 100000000}
requests: {async_limit: 20, async_queue: 20, queue_timeout_ms: 3000, max_kept_bytes: 16777216}
`);
});
after(() => run?.stop());

const opened = async (user) => (await Conn.open(gateway, `user_id=${user}&vsn=2.0.0`)).join();

function ask(conn, type, id, args) {
  conn.send(["1", id, "api:lobby", "api", { service: "user_service", request_type: type, request_id: id, args }]);
}

// The last Response to a request.
async function result(conn, id) {
  for (;;) {
    const [, , , event, payload] = await conn.recvJson(5000, `the end of ${id}`);
    if (event === "api" && payload.request_id === id && payload.result !== null) return payload;
    if (event === "api" && payload.request_id === id && payload.error) return payload;
  }
}

// Another user's requests of each kind, none of which may wait for the greedy one. That one gives nothing back, so a
// request that waited for it would not be served at all.
async function servedAtOnce() {
  const other = await opened("other");
  assert.equal((await other.call("echo", { msg: "x" })).push.result, "x");
  ask(other, "echo_async", "later", { msg: "y" });
  assert.equal((await result(other, "later")).result, "y");
  ask(other, "stream_complete", "s", { n: 1 });
  await eventually(async () => (await other.recvJson())[4].has_more === false, "the end of the stream");
  await other.close();
}

it("one client takes all places, and another is served at once", async () => {
  const greedy = await opened("greedy");
  for (let i = 0; i < 60; i++) ask(greedy, "hold_async", `a${i}`, FOR_GOOD);
  for (let i = 0; i < 60; i++) ask(greedy, "stream_ticks", `s${i}`, FOR_GOOD);
  await greedy.fence();
  await servedAtOnce();
  assert.equal(await gateway.metric("requests_queue_timeout_total"), 0, "it did not wait for the queue to empty");
  // Those who got no place are told in time.
  await eventually(async () => (await gateway.metric("requests_queue_timeout_total")) === 10, "told");
  greedy.terminate();
  await eventually(async () => (await gateway.metric("requests_in_flight")) === 0, "forgotten");
});

it("streams that wait for their producers keep no place", async () => {
  const reader = await opened("reader");
  for (let i = 0; i < 50; i++) {
    ask(reader, "stream_ticks", `s${i}`, FOR_GOOD);
    while (!(await reader.recvJson())[4].result?.tick);
  }
  await servedAtOnce();
  reader.terminate();
});

it("one client keeps all the memory it may, and another is served", async () => {
  const greedy = await opened("greedy");
  for (let i = 0; i < 100; i++) ask(greedy, "hold", `${i}`.padEnd(500000, "x"), FOR_GOOD);
  greedy.inbox.items.length = 0;
  await eventually(async () => (await gateway.metric("limit_kept_bytes_total")) > 10, "refused", 20000);
  const kept = await gateway.metric("requests_kept_bytes");
  assert.ok(kept > 4e6 && kept < 10e6, `${kept} bytes kept`);
  await servedAtOnce();
  greedy.terminate();
  await eventually(async () => (await gateway.metric("requests_in_flight")) === 0, "forgotten");
});

it("a message of ten megabytes costs no more than its transport, whatever is in it", async () => {
  const cpu = () => {
    const stat = require("node:fs").readFileSync(`/proc/${gateway.process.pid}/stat`, "utf8").split(" ");
    return (Number(stat[13]) + Number(stat[14])) / 100;
  };
  const numbers = "1e308,".repeat(1650000);
  const conn = await opened("heavy");
  const before = cpu();
  for (let i = 0; i < 5; i++) {
    conn.send(`["1","${i}","api:lobby","api",{"args":{"msg":[${numbers}1]},"service":"user_service","request_type":"echo","request_id":"r"}]`);
    assert.match((await conn.recvJson(20000))[4].error, /Request payload exceeds maximum size of 1000000 bytes/);
    assert.deepEqual((await conn.recvJson()).slice(0, 4), ["1", `${i}`, "api:lobby", "phx_reply"]);
  }
  assert.ok(cpu() - before < 2, `${cpu() - before} s of CPU`);
  conn.send(`["9","9","api:other","phx_join",{"a":[${numbers}1]}]`);
  assert.equal((await conn.closed).code, 1009);
});

it("memory once used for large messages goes back to the system", async () => {
  const rss = () => Number(/VmRSS:\s+(\d+)/.exec(require("node:fs").readFileSync(`/proc/${gateway.process.pid}/status`, "utf8"))[1]) / 1024;
  const before = rss();
  const conns = [];
  for (let i = 0; i < 50; i++) conns.push(await opened(`u${i}`));
  for (const size of [900000, 800000]) {
    const early = new Set(); // On a busy machine a call times out while the node is frozen.
    await svc.freeze(); // what is for it waits in the gateway
    try {
      for (const c of conns) ask(c, "large", `r${size}`, { v: "x".repeat(size) });
      for (const c of conns) if ((await c.fence()).some((frame) => frame.includes(`"request_id":"r${size}"`))) early.add(c);
    } finally {
      svc.thaw();
    }
    for (const c of conns) if (!early.has(c)) await result(c, `r${size}`);
  }
  for (const c of conns) await c.close();
  if (!SANITIZED) await eventually(() => rss() < before + 5, `back from ${rss()} to about ${before} MB`);
});
