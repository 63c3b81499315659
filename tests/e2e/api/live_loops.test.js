// How the generated client marks, shares and hurries the loops of live(), with a held clock.
// @quick
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { Tab } = require("../support/followers");
const { BUSY, LIMITED, LiveWorld, MISSING } = require("../support/live_world");

const SEED = Number(process.env.SEED ?? 1);
const open = (world, row = 0) => new Tab(world.api, "rows/get", { row });
const save = (world, row = 0) => world.api.attempt("rows/save", { row });
const marks = (requests) => requests.map(({ background }) => Boolean(background));
const versions = (tab) => tab.results.map(({ version }) => version);

async function worldWithTab(settings) {
  const world = Object.assign(new LiveWorld(), settings);
  const tab = open(world);
  await world.pass(1000);
  return { world, tab };
}

it("marks all requests but a loop's first tries and the page's own calls (F-7420)", async () => {
  const { world } = await worldWithTab();
  save(world);
  await world.pass(1000);
  world.interruptTwins();
  await world.pass(1000);
  assert.deepEqual(marks(world.sent("get:changes")), [false, true]);
  assert.deepEqual(marks(world.sent("get")), [false, true, true]);
  assert.deepEqual(marks(world.sent("save")), [false]);
});

it("retries one rate-limited request in 30 s without the mark (F-7420)", async () => {
  const { world, tab } = await worldWithTab({ refusal: ({ background }) => background && LIMITED });
  const tabs = [tab, open(world, 1), open(world, 2)];
  await world.pass(1000);
  for (const row of [0, 1, 2]) world.write(row);
  for (const stale of [2, 1, 0]) {
    await world.pass(30000);
    assert.equal(tabs.filter(({ isStale }) => isStale).length, stale);
  }
});

it("gives equal loops one twin, one call and a copy each, until the last has left (F-7421)", async () => {
  const [world, args] = [new LiveWorld(), { row: 0 }];
  const tabs = [new Tab(world.api, "rows/get", args), open(world), open(world)];
  await world.pass(1000);
  assert.equal(new Set(tabs.map((tab) => tab.shown)).size, 3);
  args.row = 1;
  await tabs.shift().close();
  world.write(0);
  await world.pass(1000);
  for (const tab of tabs) assert.deepEqual(versions(tab), [0, 1]);
  assert.deepEqual([world.sent("get:changes").length, world.sent("get").length], [1, 2]);
  await Promise.all(tabs.map((tab) => tab.close()));
  await world.pass(1000);
  assert.equal(world.twins.size, 0);
});

it("shares nothing between loops that differ in their service, function, version or arguments (F-7421)", async () => {
  const world = new LiveWorld();
  for (const name of ["rows/get", "rows2/get", "rows/get2", "rows/get@2.0.0"]) new Tab(world.api, name, { row: 0 });
  open(world, "0");
  await world.pass(2 * world.lineMs - 1);
  assert.equal(world.requests.filter(({ request_type }) => request_type.endsWith(":changes")).length, 5);
});

it("calls anew for a late loop, without a mark or a pause, and only for that loop (F-7421)", async () => {
  const { world, tab } = await worldWithTab({ noticeMs: () => 5000 });
  for (let version = 1; version <= 30; version++) {
    world.write(0);
    const late = open(world);
    await world.pass(2 * world.lineMs + 1);
    assert.deepEqual(versions(late), [version]);
  }
  assert.deepEqual([versions(tab), marks(world.requests).includes(true), world.twins.size], [[0], false, 1]);
});

for (const refusal of [MISSING, LIMITED]) {
  it(`does not let an earlier loop's ${refusal.code} end or delay a late loop (F-7421)`, async () => {
    const { world } = await worldWithTab({ refusal: ({ background }) => background && refusal });
    world.write(0);
    await world.pass(2 * world.lineMs);
    const duringCall = open(world);
    await world.pass(200);
    assert.deepEqual(versions(duringCall), [1]);
    world.write(0);
    await world.pass(1000);
    const afterRefusal = open(world);
    await world.pass(200);
    assert.deepEqual(versions(afterRefusal), [2]);
  });
}

it("ends only the loop that is aborted, or whose onStale throws (F-7421)", async () => {
  const { world, tab } = await worldWithTab();
  const abort = new AbortController();
  const options = [{ signal: abort.signal }, { onStale: () => assert.fail("the page's own") }];
  const [aborted, throwing] = options.map((option) => world.api.live("rows/get", { row: 0 }, option));
  await Promise.all([aborted.next(), throwing.next(), world.pass(1000)]);
  abort.abort();
  world.interruptTwins();
  await world.pass(1000);
  await assert.rejects(aborted.next(), { code: "canceled", outcome: "unknown" });
  await assert.rejects(throwing.next(), /the page's own/);
  assert.deepEqual([versions(tab), tab.isStale], [[0, 0], false]);
});

it("sends nothing for a loop whose signal is already aborted, and says that it has not run (F-5812)", async () => {
  const { world } = await worldWithTab();
  const earlier = world.requests.length;
  for (const row of [0, 1]) {
    const loop = world.api.live("rows/get", { row }, { signal: AbortSignal.abort("why") });
    await assert.rejects(loop.next(), { code: "canceled", outcome: "not_run", cause: "why" });
  }
  await world.pass(1000);
  assert.equal(world.requests.length, earlier);
});

for (const noticeMs of [0, 50]) {
  it(`shows an own write each second within two round trips, with notices ${noticeMs} ms late (F-7422)`, async () => {
    const { world, tab } = await worldWithTab({ noticeMs: () => noticeMs });
    const budgetMs = 4 * world.lineMs + noticeMs + 1;
    for (let version = 1; version <= 90; version++) {
      save(world);
      await world.pass(budgetMs);
      assert.equal(tab.shown.version, version);
      await world.pass(1000 - budgetMs);
    }
  });
}

it("refetches at most 81 times a minute for the page's own saves (F-7422)", async () => {
  const { world } = await worldWithTab();
  for (let n = 0; n < 300; n++) await Promise.all([save(world), world.pass(200)]);
  const calls = world.sent("get").length;
  assert.ok(calls >= 70 && calls <= 81, `${calls} calls`);
});

it("keeps the ordinary pace, and tells the page nothing, while early calls are declined (F-7417, F-7422)", async () => {
  const refusal = ({ background }) => background === "optional" && LIMITED;
  const timesOfCalls = [];
  const colleagueSaves = (world) => world.later(world.lineMs, () => world.write(0));
  for (const change of [save, colleagueSaves]) {
    const { world, tab } = await worldWithTab({ refusal });
    for (let n = 0; n < 100; n++) await Promise.all([change(world), world.pass(400)]);
    await world.pass(2500);
    const calls = world.sent("get").filter((request) => !refusal(request));
    assert.ok(world.sent("get").length <= 2 * calls.length);
    assert.deepEqual([tab.shown.version, tab.failures], [100, 0]);
    timesOfCalls.push(calls.map(({ at }) => at));
  }
  const [declined, ordinary] = timesOfCalls;
  assert.equal(declined.length, ordinary.length);
  assert.ok(declined.every((at, n) => Math.abs(at - ordinary[n]) <= 40), "a decline costs at most its round trip");
});

it("reads a stream's waiting chunks in order, and moves each at most once", async (t) => {
  const [world, count] = [new LiveWorld(), 5000];
  const chunks = world.api.chunks("rows/get:changes", { row: 0 });
  await Promise.all([chunks.next(), world.pass(100)]);
  const { request_id } = world.requests[0];
  for (let result = 0; result < count; result++)
    world.emit("phoenix_gen_api", { request_id, success: true, async: true, has_more: true, result });
  let moved = 0;
  for (const name of ["shift", "splice", "slice", "reverse"]) {
    const original = Array.prototype[name];
    t.after(() => (Array.prototype[name] = original));
    Array.prototype[name] = function (...args) {
      if (this[0]?.request_id) moved += this.length;
      return original.apply(this, args);
    };
  }
  for (let n = 0; n < count; n++) assert.equal((await chunks.next()).value, n);
  assert.ok(moved <= count, `${moved} moves`);
});

// A loop whose body takes its time, spoils its copy, and checks each result against the world.
function openChecked(world, row, bodyMs) {
  const page = { row, isStale: false, least: world.versions[row] };
  page.loop = world.api.live("rows/get", { row }, { onStale: () => (page.isStale = true) });
  async function read() {
    for await (const result of page.loop) {
      assert.deepEqual([result.user, result.row], [world.user, row]);
      assert.ok(result.version >= page.least, "a result is older than its loop, or than the last result");
      Object.assign(page, { shown: { ...result }, least: result.version, isStale: false });
      result.row = "spoiled";
      if (bodyMs > 0) await world.sleep(bodyMs);
    }
  }
  read().catch((error) => (page.error = error));
  return page;
}

async function play(seed) {
  let state = Math.imul(seed, 0x9e3779b1);
  const random = () => (state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32;
  const pick = (list) => list[Math.floor(random() * list.length)];
  const row = () => pick([0, 0, 1, 2]);
  const world = new LiveWorld(random);
  const pages = [];
  world.hearsAll = random() < 0.5;
  world.workMs = world.noticeMs = () => pick([0, 0, 30, 400]);
  const refusals = [
    () => undefined,
    () => pick([undefined, BUSY, LIMITED]),
    ({ background }) => background && LIMITED,
    ({ background }) => background === "optional" && LIMITED,
    ({ request_type }) => request_type === "get" && BUSY,
    ({ request_type }) => request_type === "get:changes" && BUSY,
  ];
  const usual = [
    () => world.write(row()),
    () => void save(world, row()),
    () => pages.push(openChecked(world, row(), pick([0, 0, 700, 3000]))),
    () => world.connection || world.connect(pick(["ann", "bob"])),
  ];
  const rare = [
    () => pages.splice(random() * pages.length, 1)[0]?.loop.return(),
    () => (world.refusal = random() < 0.5 ? refusals[0] : pick(refusals)),
    () => world.interruptTwins(),
    () => world.disconnect(),
  ];
  for (let n = 0; n < 50; n++) {
    pick(random() < 0.75 ? usual : rare)();
    await world.pass(pick([0, 10, 25, 100, 1500]));
  }

  const isCurrent = ({ shown, row }) => shown?.version === world.versions[row] && shown.user === world.user;
  if (!world.connection) world.connect();
  await world.pass(15000);
  for (const page of pages) assert.ifError(page.error);
  for (const page of pages) assert.ok(page.isStale || isCurrent(page), "a page is stale, and has not been told");
  world.refusal = refusals[0];
  await world.pass(40000);
  for (const page of pages) assert.ok(isCurrent(page) && !page.isStale, page.error ?? "a page stays stale");
  await Promise.all([...pages.map((page) => page.loop.return()), world.pass(5000)]);
  assert.deepEqual([world.twins.size, world.timers.size], [0, 0]);
}

it("leaves each page current or told, after drawn writes, loops, refusals and logins (F-5812, F-7421)", async () => {
  const plays = Number(process.env.PLAYS ?? 100);
  for (let n = 0; n < plays; n++)
    await play(SEED * 1e6 + n).catch((error) => assert.fail(`SEED=${SEED}, play ${n}: ${error.stack}`));
});
