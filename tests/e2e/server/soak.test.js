// Everything at once: gateways whose options are drawn from SEED, service nodes, clients that call every kind of
// function, and around them all that an operator and a cluster do. A round lasts until each kind of event has happened.
// Each seed also has a round in which a hidden value must never arrive.
// SOAK_SECONDS=600 makes ten rounds of a minute, from SEED on. docs/internals/testing.md says how to add to it.
// @posix
// @unwatched it draws its own watchers
"use strict";
const assert = require("node:assert/strict");
const { it } = require("node:test");
const { eventually, patience, sleep } = require("../harness");
const { random } = require("../support/attack");
const { CLUB, Client, live } = require("../support/soak/soak");
const { Events, tick } = require("../support/soak/soak_events");
const { noFileIsLeft, transferFiles } = require("../support/soak/soak_files");
const { followAlarms } = require("../support/soak/soak_followers");
const { callAsGuests } = require("../support/soak/soak_guests");
const { hideValues } = require("../support/soak/soak_hidden");
const { visitApplication } = require("../support/soak/soak_hosted");
const { callByHttp } = require("../support/soak/soak_http");
const { kindsFor } = require("../support/soak/soak_kinds");
const { describe } = require("../support/soak/soak_ledger");
const { Seats } = require("../support/soak/soak_seats");
const { visitWithSessions } = require("../support/soak/soak_sessions");
const { World, metricsOf } = require("../support/soak/soak_world");
const { visitAsStrangers } = require("../support/strangers");

const SEED = Number(process.env.SEED || 1);
const SECONDS = Number(process.env.SOAK_SECONDS || 0);
const ROUNDS = Math.ceil(SECONDS / 60) || 1;
const STALL_MS = patience(240000); // below the time after which run.js gives up without a reason

// Gauges of what a gateway has learnt or keeps for later. Each other gauge that is 0 at the start must be 0 in the end.
const KEPT = ["client_addresses", "rate_limit_values", "page_connections", "asset_cache_bytes", "relay_groups", "relay_members",
  "traces", "telemetry_handlers", "load_max_running", "load_auto_limit", "load_node_avoided", "node_avoided", "health_findings",
  "health_check_findings", "service_pull_age_seconds"];
// These may be above 0 for a moment at the start.
const HELD = ["requests_in_flight", "client_connected", "client_buffered_bytes", "link_calls", "link_unsent_bytes"];

// Returns the clients that are left when all has happened.
async function shake(world, seats, newRandom) {
  const { ledger, gateways, gaps } = world;
  const end = Date.now() + (SECONDS / ROUNDS) * 1000;
  const hosted = { frames: 0, moved: 0, closed: 0, sessionCalls: 0 };
  const files = { uploads: 0, downloads: 0 };
  const hasFiles = () => files.uploads > 0 && files.downloads > 0;
  const hasAllHappened = () => !world.events.missing.size && gaps.hasHadAll() && hosted.frames > 0 && hosted.sessionCalls > 0;
  const over = () => world.hasEnded || (hasAllHappened() && hasFiles() && seats.shown > 0 && Date.now() > end);
  world.events = new Events(world, over);
  const clients = Array.from({ length: 12 }, (_, i) => new Client(ledger, newRandom(), `u${i >> 1}`));
  const strangers = async (gateway, i) => {
    const { answers, wrong } = await visitAsStrangers(gateway.port, world.seed + i, 4, over, 2000);
    // A worker that is killed takes its connections with it, but nobody may get a wrong answer.
    assert.deepEqual(wrong.filter(({ error }) => !(gateway.hasWorkers && error)).slice(0, 5), []);
    assert.ok(answers > 2 * wrong.length, `${wrong.length} of ${answers} pages have failed`);
  };
  const parts = {
    clients: clients.map((client) => live(client, gateways, over, SECONDS ? 100 : 600).then(() => client.answers())),
    callers: [0, 1, 2].map((i) => callByHttp(ledger, newRandom(), `u${i}`, over)),
    guests: [callAsGuests(ledger, over)],
    followers: [followAlarms(ledger, over)],
    visitors: [0, 1, 2].map((i) => visitApplication(ledger, hosted, i, newRandom(), over)),
    strangers: gateways.map(strangers),
    events: [world.events.run(newRandom, SECONDS > 0)],
    gaps: [gaps.live(Array.from({ length: 4 }, newRandom), over, SECONDS > 0)],
    sessions: ["websocket", "longpoll"].map((transport) => visitWithSessions(world, hosted, transport, newRandom(), over)),
    files: ["ada", "bob"].map((name) => transferFiles(world, files, name, newRandom(), over)),
    seats: ["sam", "sue"].map((user) => seats.visit(user, newRandom(), over)),
  };
  world.busy = new Set(Object.keys(parts));
  await Promise.all(Object.entries(parts).map(([name, all]) => Promise.all(all).then(() => world.busy.delete(name))));
  return clients;
}

// Nothing breaks any more, so each kind of call ends as it should.
async function callEachKind(client) {
  let names = kindsFor(["soak", "steady", "pushed", "deployed"]);
  await eventually(async () => {
    const calls = names.map((name) => client.send(name));
    await client.answers();
    const failed = calls.filter((q) => q.outcome !== "ok" && q.outcome !== "error");
    names = failed.map((q) => q.name);
    assert.deepEqual(failed.map(describe), []);
    return true;
  }, "every kind of function works again");
}

// Everybody sees the same people, as the node does, and gets each message of everybody.
async function club(world, clients) {
  const all = () => clients.filter((c) => c.isOpen()); // A session of long polling ends if the test stands still.
  const onNode = () => world.nodes.s1.run(`for {user, _} <- TestApp.Presence.list("${CLUB}"), do: user`);
  await eventually(async () => {
    const there = JSON.parse(await onNode()).sort().join(" ");
    return there.split(" ").length === all().length && all().every((c) => c.list() === there);
  }, "all see who is there", 60000).catch(async (e) => assert.fail(`${e.message}\non the node: ${await onNode()}\n${all().map((c) => `${c.user}: ${c.list()}`).join("\n")}`));
  await eventually(() => all().every((c) => c.inRoom), "all are in the application's room", 30000);
  await eventually(() => all().every((c) => ![...c.echoes.values()].includes("due")), "the room has answered what it was asked");
  for (const c of all()) c.echoed = c.messages = 0;
  for (let i = 0; i < 10; i++) {
    await tick(world);
    for (const c of all()) c.say(), c.echo();
  }
  await eventually(() => all().every((c) => c.echoed >= 10), "the room answers all, and well");
  await eventually(() => all().every((c) => c.messages >= 10 * (all().length + 1)), "all hear everything")
    .catch((e) => assert.fail(`${e.message}: ${all().map((c) => `${c.user} ${c.messages}`)}`));
}

async function returnsToZero(gateway, atStart) {
  const held = new Set(HELD);
  for (const name of Object.keys(await metricsOf(gateway, "gauge"))) if (!atStart[name] && !KEPT.includes(name)) held.add(name);
  await eventually(async () => {
    const gauges = await metricsOf(gateway, "gauge");
    for (const name of held) if (gauges[name] === 0) held.delete(name);
    assert.deepEqual([...held].map((name) => `${name} ${gauges[name]}`), []);
    return true;
  }, `the gauges of ${gateway.name} are back at 0`);
}

async function round(world) {
  const { ledger, gateways } = world;
  let randoms = 0;
  const newRandom = () => random(world.seed * 1000 + randoms++);
  const atStart = await Promise.all(gateways.map((gateway) => metricsOf(gateway, "gauge")));
  const seats = new Seats(ledger);
  const clients = await shake(world, seats, newRandom);
  world.noteProgress("all has happened");

  for (const client of clients) if (client.hasToken || client.isSentAway) await client.leave();
  // No client stays stalled, by WebSocket or long polling: it gets an answer, or its close.
  await Promise.all(clients.filter((client) => client.isOpen()).map((client) => client.answers([client.send("echo")])));
  await Promise.all(gateways.map(async (gateway) => {
    const client = new Client(ledger, newRandom(), "calm");
    clients.push(client);
    await eventually(() => client.connect(gateway), "a client connects");
    await callEachKind(client);
  }));
  const onToon = new Client(ledger, newRandom(), "toon"); // The gateway with all features has TOON for such clients.
  await eventually(() => onToon.connect(gateways[0], { onlyCalls: true }), "a client connects by TOON");
  await callEachKind(onToon);
  await onToon.leave();
  await club(world, clients);
  for (const client of clients) await client.leave();

  await noFileIsLeft(world);
  for (const [i, gateway] of gateways.entries()) {
    await returnsToZero(gateway, atStart[i]);
    const counted = (await metricsOf(gateway, "counter")).requests_acknowledged_lost_total;
    const lost = ledger.lostCalls(gateway);
    assert.deepEqual(lost.filter((q) => q.service === "steady").map(describe), []);
    assert.ok(lost.length <= counted, `${counted} losses were counted, but these have not run:\n${lost.map(describe).join("\n")}`);
  }
  await Promise.all(gateways.map((gateway) => gateway.stop()));
  seats.assertFreed();
  assert.deepEqual(ledger.surplusRuns().slice(0, 10), []);
}

function assertNoFault(world) {
  const faults = [...world.aborts(), ...world.ledger.violations, ...world.gaps.violations];
  assert.ok(faults.length === 0, faults.slice(0, 10).join("\n"));
}

async function failAtFirstFault(world) {
  for (; !world.hasEnded; await sleep(200)) {
    assertNoFault(world);
    assert.ok(Date.now() < world.progressAt + STALL_MS, `the round makes no progress; busy: ${[...world.busy]}`);
  }
}

for (let seed = SEED; seed < SEED + ROUNDS; seed++)
  it(`serves its clients whatever happens around them, SEED=${seed}`, async () => {
    const world = new World(seed);
    try {
      await world.start();
      await Promise.race([round(world), failAtFirstFault(world)]);
      assertNoFault(world);
      console.log(`     ${world.ledger}; ${world.events.log.length} events; numbered messages: ${JSON.stringify(world.gaps.counts)}`);
      if (process.env.E2E_KEEP) console.log(`     logs: ${world.keepLogs()}`);
    } catch (error) {
      const reports = world.run.children.map((child) => child.sanitizerReport?.()).filter(Boolean);
      world.hasEnded = true;
      await world.kill();
      assert.fail([error.message, ...reports, world.events, `The logs are in ${world.keepLogs()}.`].join("\n"));
    } finally {
      world.hasEnded = true;
      await world.stop();
    }
  });

for (let seed = SEED; seed < SEED + ROUNDS; seed++)
  it(`lets no hidden value arrive, SEED=${seed}`, () => hideValues(seed));
