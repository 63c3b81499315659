// A crowd that leaves at once holds nobody up (W-013), and a long frame is read in few turns (W-042). Both are judged
// by the order of events, so the pace of the machine does not matter.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { settings } = require("../bench/edge");
const { LARGE, connect, connectMany } = require("../bench/edge_loads");
const { Conn } = require("./client");
const { Run, eventually, freePort, httpGet, sleep } = require("./harness");

const CROWD = 3000;
let run, gateway, admin;

before(async () => {
  run = await Run.start();
  admin = await freePort();
  gateway = await run.gateway(settings("", `admin: {port: ${admin}}`));
});
after(() => run?.stop());

// The gateway finds everything that act() does ready at one time.
async function whileFrozen(act) {
  gateway.freeze();
  const state = () => fs.readFileSync(`/proc/${gateway.process.pid}/stat`, "utf8");
  await eventually(() => /\) T /.test(state()), "the gateway has stopped");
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

it("a client that asks after a crowd has left is answered before that is closed (W-013, W-040)", async () => {
  const other = await Conn.open(gateway);
  const crowd = await connectMany({ port: gateway.port }, CROWD, { topic: "news:1" });
  let closed = 0;
  for (const socket of crowd) socket.resume().on("close", () => closed++);
  const answered = new Promise((resolve) => other.ws.once("message", () => resolve(closed)));
  await whileFrozen(async () => {
    await Promise.all(crowd.map((socket) => new Promise((resolve) => socket.end(resolve))));
    other.send([null, "1", "phoenix", "heartbeat", {}]);
  });
  const closedFirst = await answered;
  assert.ok(closedFirst < CROWD / 2, `${closedFirst} were closed first`);
  await eventually(() => closed === CROWD, "all are closed", 30000);
  assert.equal(await gateway.metric("channel_joined"), 0);
  await other.close();
});
