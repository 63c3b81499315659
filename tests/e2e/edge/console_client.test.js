// The console's built-in client, with a clock and connections that the test controls (O-9901).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { beforeEach, it } = require("node:test");
const vm = require("node:vm");
const { ROOT } = require("../harness");

const SOURCE = fs.readFileSync(`${ROOT}/c_src/ops/console/console_client.js`, "utf8");
let now, timers, connections, channel;

function addTimer(run, ms, every) {
  const timer = { run, at: now + ms, every };
  timers.add(timer);
  return timer;
}

function advance(ms) {
  for (const end = now + ms; now < end; ) {
    now += 10;
    for (const timer of [...timers].filter(({ at }) => at <= now)) {
      if (timer.every) timer.at += timer.every;
      else timers.delete(timer);
      timer.run();
    }
  }
}

class Connection {
  sent = [];

  constructor() {
    connections.push(this);
  }

  open() {
    this.readyState = 1;
    this.onopen();
  }

  close() {
    this.readyState = 3;
  }

  send(text) {
    this.sent.push(JSON.parse(text));
  }

  joins() {
    return this.sent.filter((message) => message[3] === "phx_join").length;
  }

  // Sends an event with the references of the client's last message.
  answer(event = "phx_reply") {
    const [join_ref, ref, topic] = this.sent.at(-1);
    this.onmessage({ data: { join_ref, ref, topic, event, payload: { status: "ok", response: {} } } });
  }
}

beforeEach(() => {
  [now, timers, connections] = [0, new Set(), []];
  const { Socket } = vm.runInNewContext(`${SOURCE}; Phoenix`, {
    setTimeout: (run, ms) => addTimer(run, ms),
    setInterval: (run, ms) => addTimer(run, ms, ms),
    clearTimeout: (timer) => timers.delete(timer),
    clearInterval: (timer) => timers.delete(timer),
    location: { protocol: "http:", host: "localhost" },
    URLSearchParams,
  });
  const socket = new Socket("/socket", { transport: Connection, decode: (message, take) => take(message) });
  socket.connect();
  channel = socket.channel("api:lobby");
  channel.join();
  connections[0].open();
});

it("joins once on the next connection, if the gateway has interrupted the channel and then closed", () => {
  connections[0].answer();
  connections[0].answer("phx_error");
  connections[0].onclose({ code: 1012 });
  advance(100);
  connections[1].open();
  connections[1].answer();
  advance(20000);
  assert.deepEqual([channel.state, connections[1].joins()], ["joined", 1]);
});

it("joins again after an interruption, and after a join without an answer", () => {
  connections[0].answer();
  connections[0].answer("phx_error");
  advance(1000);
  assert.equal(connections[0].joins(), 2);
  advance(11000);
  connections[0].answer();
  assert.deepEqual([channel.state, connections[0].joins()], ["joined", 3]);
});

it("gives up a connection that answers no heartbeat", () => {
  connections[0].answer();
  advance(30000);
  connections[0].answer();
  advance(30000);
  assert.equal(channel.state, "joined");
  advance(30100);
  assert.deepEqual([channel.state, connections[0].readyState, connections.length], ["errored", 3, 2]);
});
