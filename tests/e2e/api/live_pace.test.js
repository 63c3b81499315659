// The pauses of the generated client's live(), with a held clock and a fetch that answers as the gateway does.
// @quick
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { runInThisContext } = require("node:vm");
const { Tab } = require("../support/followers");
const { clientSource, compileClient } = require("../support/till");

const CODE = compileClient(clientSource());
const build = runInThisContext(`(setTimeout, clearTimeout, Date, Math) => ${CODE}`);
const NOTICE = Buffer.from("event: next\ndata: true\n\n");
const STEP_MS = 10;
const settle = () => new Promise(setImmediate);

// A tab and its gateway. `version` is the function's result, and `refusal` a response in its place.
class World {
  now = 1e6;
  timers = new Set();
  calls = [];
  version = 0;
  unread = [NOTICE];

  constructor(t, random) {
    const setTimer = (callback, ms) => {
      const timer = { callback, at: this.now + ms };
      this.timers.add(timer);
      return timer;
    };
    const math = Object.assign(Object.create(Math), { random: () => random });
    const client = build(setTimer, (timer) => this.timers.delete(timer), { now: () => this.now }, math);
    const fetch = async (url) => (url.endsWith("%3Achanges") ? this.subscribe() : this.answer());
    this.tab = new Tab(client.createHttpClient("/api", { fetch }), "board/mine");
    t.after(() => this.tab.close());
  }

  subscribe() {
    const read = async () => {
      while (this.unread.length === 0) await new Promise((resolve) => (this.wake = resolve));
      return { value: this.unread.shift() };
    };
    return { ok: true, body: { getReader: () => ({ read }) } };
  }

  async answer() {
    const text = JSON.stringify(this.version);
    this.calls.push(this.now);
    await this.hold;
    return this.refusal ?? { ok: true, text: async () => text };
  }

  change() {
    this.version++;
    this.unread.push(NOTICE);
    this.wake?.();
  }

  // Lets the time pass, with a change at each moment for which changesAt(ms) says so.
  async pass(totalMs, changesAt = () => false) {
    for (let ms = 0; ms < totalMs; ms += STEP_MS) {
      if (changesAt(ms)) this.change();
      await settle();
      this.now += STEP_MS;
      for (const timer of this.timers) if (timer.at <= this.now && this.timers.delete(timer)) timer.callback();
    }
  }
}

const RHYTHMS = {
  "each 50 ms": (ms) => ms % 50 === 0,
  "each 300 ms": (ms) => ms % 300 === 0,
  "each second": (ms) => ms % 1000 === 0,
  "in bursts": (ms) => ms % 6000 < 3000 && ms % 50 === 0,
};

for (const [name, changesAt] of Object.entries(RHYTHMS)) {
  it(`calls at most 40 times a minute for changes ${name}, and ends with the last (F-5811)`, async (t) => {
    const world = new World(t, 0); // This jitter gives the shortest pauses.
    await world.pass(90000, changesAt);
    await world.pass(2600);
    const callsInMinute = (from) => world.calls.filter((at) => at >= from && at <= from + 60000).length;
    const busiest = Math.max(...world.calls.map(callsInMinute));
    assert.ok(busiest >= 25 && busiest <= 40, `${busiest} calls`);
    assert.equal(world.tab.shown, world.version);
  });
}

it("calls at once for single changes, also after a busy time (F-5811)", async (t) => {
  const world = new World(t, 0.99);
  await world.pass(10000, RHYTHMS["each 50 ms"]);
  await world.pass(15000);
  for (const restMs of [200, 3000, 3000]) {
    world.change();
    await settle();
    assert.equal(world.tab.shown, world.version);
    await world.pass(restMs);
  }
});

it("runs one call at a time, and one more for the changes during it (F-5810)", async (t) => {
  const world = new World(t, 0.5);
  let release;
  world.hold = new Promise((resolve) => (release = resolve));
  await world.pass(100);
  await world.pass(5000, RHYTHMS["each 50 ms"]);
  assert.equal(world.calls.length, 1);
  release();
  await world.pass(10000);
  assert.deepEqual(world.tab.results, [0, world.version]);
});

it("lets no notice shorten the wait that a rate limit asks for (F-5811)", async (t) => {
  const world = new World(t, 0);
  const text = async () => JSON.stringify({ code: "resource_exhausted", message: "slow down", can_retry: true });
  world.refusal = { ok: false, status: 429, headers: new Map([["retry-after", "7"]]), text };
  await world.pass(100);
  world.refusal = undefined;
  await world.pass(6900, RHYTHMS["each 50 ms"]);
  assert.deepEqual([world.calls.length, world.tab.isStale], [1, true]);
  await world.pass(500);
  assert.deepEqual([world.tab.results, world.tab.isStale], [[world.version], false]);
});
