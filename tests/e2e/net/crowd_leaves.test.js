// A crowd that leaves at once holds nobody up (W-013), and a long frame is read in few turns (W-042). Both are judged
// by the order of events, so the pace of the machine does not matter.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const tls = require("node:tls");
const { settings } = require("../../bench/edge");
const { CLOSE, HEARTBEAT, LARGE, connect, connectMany } = require("../../bench/edge_loads");
const { Certs } = require("../certs");
const { LINUX_ONLY, Run, eventually, freePort, httpGet, sleep } = require("../harness");

const CROWD = 3000;
const TLS_CROWD = 1000;
let run, gateway, admin, secure, listenerAt;

before(async () => {
  run = await Run.start();
  admin = await freePort();
  const certs = new Certs(run);
  const ca = certs.authority();
  const pair = certs.leaf("gateway", ca);
  secure = { port: await freePort(), tls: { secureContext: tls.createSecureContext({ ca: ca.pem }) } };
  listenerAt = (port) => `{address: 127.0.0.1, port: ${port}, tls_certificate: ${pair.crt}, tls_key: ${pair.key}}`;
  gateway = await run.gateway(settings("", `admin: {port: ${admin}}\nlisteners: [${listenerAt(secure.port)}]`));
});
after(() => run?.stop());

// The gateway finds everything that act() does ready at one time.
async function whileFrozen(act) {
  await gateway.freeze();
  await act();
  await sleep(100);
  gateway.thaw();
}

async function turns() {
  const { body } = await httpGet(admin, "/metrics");
  return Number(/^\w*loop\w*_count (\d+)/m.exec(body)[1]);
}

it("a message of 64 KB takes a few turns of the loop, not one for each kilobyte (W-042)", async () => {
  const socket = await connect(gateway);
  const before = await turns();
  await whileFrozen(() => socket.write(LARGE));
  await new Promise((resolve) => socket.once("data", resolve));
  const taken = (await turns()) - before;
  assert.ok(taken < 32, `${taken} turns`);
  socket.destroy();
});

const ends = (socket) => new Promise((resolve) => socket.end(resolve));
const saysClose = (socket) => new Promise((resolve) => socket.write(CLOSE, resolve));

// The crowd leaves, and then another client asks. Returns how many had been closed when that one was answered.
async function closedBeforeAnswer(target, count, leave) {
  const other = await connect(target);
  const crowd = await connectMany(target, count, { topic: "news:1" });
  let [ended, closed] = [0, 0];
  for (const socket of crowd) socket.resume().on("end", () => ended++).on("close", () => closed++);
  const answered = new Promise((resolve) => other.once("data", () => resolve(ended)));
  await whileFrozen(async () => {
    await Promise.all(crowd.map(leave));
    other.write(HEARTBEAT);
  });
  const first = await answered;
  await eventually(() => closed === count, "all are closed", 30000);
  assert.equal(await gateway.metric("channel_joined"), 0);
  other.destroy();
  return first;
}

for (const [how, leave] of Object.entries({ "has left": ends, "has sent close frames": saysClose })) {
  it(`a client that asks after a crowd ${how} is answered before that is closed (W-013, W-040)`, async () => {
    const first = await closedBeforeAnswer({ port: gateway.port }, CROWD, leave);
    assert.ok(first < CROWD / 2, `${first} were closed first`);
  });
}

it("a client that asks after a TLS crowd has sent close frames is answered before that is closed (W-013)", async () => {
  const first = await closedBeforeAnswer(secure, TLS_CROWD, saysClose);
  assert.ok(first < TLS_CROWD / 2, `${first} were closed first`);
});

const skip =
  LINUX_ONLY || (process.env.E2E_SLOW && "a sanitizer's allocator keeps freed memory: run it without SANITIZE");

it("the memory of a crowd returns to the system, although a later client stays (W-014)", { skip }, async () => {
  const target = { ...secure, port: await freePort() };
  const fresh = await run.gateway(settings("", `listeners: [${listenerAt(target.port)}]`), { name: "fresh" });
  const first = await connect(target);
  const atRest = fresh.rss();
  // About 2 MB stay whatever the size of the crowd, which is a third of what 300 clients take.
  const crowd = await connectMany(target, TLS_CROWD, { topic: "news:1" });
  const last = await connect(target);
  const grown = fresh.rss() - atRest;
  assert.ok(grown > 10000, `the crowd took only ${grown} KB`);
  await sleep(1100); // The gateway counts its clients once a second.
  await fresh.state();
  for (const socket of crowd) socket.destroy();
  await eventually(() => fresh.rss() - atRest < grown / 3, "two thirds of the memory have returned");
  for (const socket of [first, last]) {
    socket.write(HEARTBEAT);
    await new Promise((resolve) => socket.once("data", resolve));
    socket.destroy();
  }
  await fresh.stop();
});

// Each browser keeps its socket when the connection of its page ends, so the count falls by less than half.
it("the memory of a crowd's pages returns, although its sockets stay (W-014)", { skip }, async () => {
  const target = { ...secure, port: await freePort() };
  const fresh = await run.gateway(settings("", `listeners: [${listenerAt(target.port)}]`), { name: "browsed" });
  const atRest = fresh.rss();
  const pages = await connectMany(target, TLS_CROWD);
  const ofPages = fresh.rss() - atRest;
  const sockets = await connectMany({ port: fresh.port }, TLS_CROWD + 100);
  const atPeak = fresh.rss();
  await sleep(1100); // The gateway counts its clients once a second.
  await fresh.state();
  for (const page of pages) page.destroy();
  await eventually(() => atPeak - fresh.rss() > ofPages / 2, "half of the pages' memory has returned");
  for (const socket of sockets) socket.destroy();
  await fresh.stop();
});
