// Long polling with numbered messages (L-090 to L-096). phoenix_main.test.js has the real client.
// @posix
"use strict";
const assert = require("node:assert/strict");
const net = require("node:net");
const { after, before, describe, it } = require("node:test");
const { LINUX_ONLY, Run, config, eventually } = require("../harness");
const { random } = require("../support/attack");
const { NumberedConn, NumberedPoller } = require("../support/numbered_poller");
const { startWorkers } = require("../support/workers_rig");

const SEED = Number(process.env.SEED || 1);
const QUERY = "user_id=u1&vsn=2.0.0";
// A poll that is not answered at once takes longer than a test waits for it.
const settings = () => config().replace("    channels:\n", "    long_poll_ms: 15000\n    channels:\n");
let run, owner, other;

before(async () => {
  run = await Run.start();
  await run.beam("svc");
  [owner, other] = await Promise.all([run.gateway(settings()), run.gateway(settings(), { name: "other" })]);
  await meet(owner, other);
});
after(() => run?.stop());

async function meet(gateway, forwarder) {
  const probe = Object.assign(await new NumberedPoller(gateway).open(), { to: forwarder });
  await eventually(async () => (await probe.post(1, [])).status === 200, "the gateways know each other");
  await probe.post(9, [beat("ends the session")]);
  probe.close();
}

const JOIN = ["1", "1", "api:lobby", "phx_join", {}];
const beat = (ref) => [null, ref, "phoenix", "heartbeat", {}];
const call = (ref, request_type, args) => [
  ...["1", ref, "api:lobby", "api"],
  { service: "user_service", request_type, request_id: ref, args },
];
const seen = ({ status, messages, last }) => [status, messages?.map((text) => JSON.parse(text)[1]), last];
const GONE = { status: 500 };

// Opens a session of `gateway`, whose further requests go to `to`. The test's end ends it.
async function open(t, to, gateway = owner) {
  const client = Object.assign(await new NumberedPoller(gateway).open(), { to });
  t.after(async () => {
    await client.post(1e9, [beat("gap")]).catch(() => {});
    client.close();
  });
  return client;
}

// Resolves with a connection on which the answer to a GET has begun, and which reads no more of it.
async function beginAnswer(client, ack) {
  const socket = net.connect(client.to.port, "127.0.0.1").on("error", () => {});
  socket.write(`GET ${client.where}?token=${client.token}&phx:ack=${ack} HTTP/1.1\r\nHost: x\r\n\r\n`);
  await new Promise((resolve) => socket.once("readable", resolve));
  return socket;
}

it("the answer that opens a session offers numbers, and a client without them gets none (L-090)", async (t) => {
  assert.equal((await new NumberedPoller(owner).get(null)).last, 0);
  const client = await open(t, owner);
  assert.deepEqual(await client.post(null, [beat("a")]), { status: 200 });
  assert.deepEqual(Object.keys(await client.get(null)), ["status", "token", "messages"]);
});

for (const [where, to] of Object.entries({ "its own gateway": () => owner, "another gateway": () => other }))
  describe(`a session's requests at ${where}`, () => {
    it("an answer is sent again until it is acknowledged (L-091)", async (t) => {
      const client = await open(t, to());
      assert.deepEqual(await client.post(1, [beat("a"), beat("b")]), { status: 200, seq: 1 });
      assert.deepEqual(seen(await client.get(0)), [200, ["a", "b"], 2]);
      await client.post(3, [beat("c")]);
      for (const ack of [0, 1]) assert.deepEqual(seen(await client.get(ack)), [200, ["a", "b"], 2]);
      assert.deepEqual(seen(await client.get(2)), [200, ["c"], 3]);
    });

    it("a repeated POST runs only what is new in it (L-093)", async (t) => {
      const client = await open(t, to());
      for (const [seq, refs] of [[1, "ab"], [1, "ab"], [2, "bc"], [1, "a"], [4, "d"]])
        assert.deepEqual(await client.post(seq, [...refs].map(beat)), { status: 200, seq });
      assert.deepEqual(seen(await client.get(0)), [200, [..."abcd"], 4]);
    });

    it("also while the first one still waits for its turn (L-093)", async (t) => {
      const client = await open(t, to());
      const refs = Array.from({ length: 300 }, (_, n) => `${n}`);
      const answers = await Promise.all([1, 1].map((seq) => client.post(seq, refs.map(beat))));
      assert.deepEqual(answers, Array(2).fill({ status: 200, seq: 1 }));
      assert.deepEqual(seen(await client.get(0)), [200, refs, 300]);
    });

    it("a gap in the client's messages ends the session, and nothing behind it runs (L-093)", async (t) => {
      const client = await open(t, to());
      await client.post(1, [beat("a")]);
      assert.deepEqual(await client.post(3, [beat("c")]), { status: 410 });
      assert.deepEqual(seen(await client.get(0)), [200, ["a"], 1]);
      assert.deepEqual(seen(await client.get(0)), [200, ["a"], 1], "the last answer is kept too");
      assert.deepEqual(await client.get(1), GONE);
    });

    it("a GET that resumes does not wait (L-094)", async (t) => {
      const client = await open(t, to());
      const { json, ms } = await client.request("GET", { query: "phx:ack=0&phx:resume=1" });
      assert.deepEqual([seen(json), ms < 14000], [[204, [], 0], true]);
    });

    it("a late or malformed request is refused, and changes nothing (L-092)", async (t) => {
      const client = await open(t, to());
      await client.post(1, [beat("a")]);
      await client.get(0);
      await client.post(2, [beat("b")]);
      await client.get(1);
      const malformed = ["", "x", "-1", "1.0", "9".repeat(17)];
      for (const ack of [0, 3, ...malformed]) assert.deepEqual(await client.get(ack), GONE, `${ack}`);
      for (const seq of [0, ...malformed]) assert.deepEqual(await client.post(seq, [beat("c")]), { status: 410 });
      assert.deepEqual(seen(await client.get(1)), [200, ["b"], 2]);
      assert.deepEqual(seen(await client.get(2, { resumes: true })), [204, [], 2]);
    });

    it("a copy that has lost its number does not run, and ends the session (L-096)", async (t) => {
      const client = await open(t, to());
      await client.post(1, [beat("a")]);
      const before = await owner.metric("client_frames_in_total");
      assert.deepEqual(await client.post(null, [beat("a")]), { status: 410 });
      assert.equal(await owner.metric("client_frames_in_total"), before);
      assert.deepEqual(await client.get(0), GONE);
    });

    it("a large answer that is stuck on one connection comes whole on the next (L-091)", async (t) => {
      const [client, n] = [await open(t, to()), 12000000];
      await client.post(1, [JOIN]);
      await client.get(0);
      await client.post(2, [call("big", "big", { n })]);
      const stuck = await beginAnswer(client, 1);
      const { messages, last } = await client.get(1, { resumes: true });
      stuck.destroy();
      assert.deepEqual([JSON.parse(messages[0])[4].result.length, last], [n, 1 + messages.length]);
    });
  });

describe("what is kept (L-095)", () => {
  it("is sent again only 16 times", async (t) => {
    const client = await open(t, owner);
    await client.post(1, [beat("a")]);
    for (let n = 0; n <= 16; n++) assert.deepEqual(seen(await client.get(0)), [200, ["a"], 1]);
    assert.deepEqual(await client.get(0), GONE);
  });

  it("stays within the budget for unsent output, and only who asks again loses a session", async (t) => {
    const [budget, n] = [1000000, 200000];
    const more = `workers: 1\nlimits: {max_unsent_bytes: ${budget}}\n`;
    const small = await run.gateway(settings() + more, { name: "small" });
    const kept = () => small.metric("client_buffered_bytes");
    const clients = [];
    while (clients.length < 20) {
      const client = await open(t, small, small);
      await client.post(1, [JOIN]);
      await client.get(0);
      await client.post(2, [call("big", "big", { n })]);
      clients.push(Object.assign(client, { last: (await client.get(1)).last }));
      if (clients.length === 1) assert.ok((await kept()) > n, "it is counted");
    }
    await eventually(async () => (await kept()) <= 2 * budget, "the oldest answers are dropped");
    assert.deepEqual(await clients[0].get(1), GONE);
    assert.equal((await clients.at(-1).get(1)).status, 200);
    for (const client of clients.slice(1)) {
      const { status, last } = await client.get(client.last, { resumes: true });
      assert.ok(status === 204 || (status === 200 && (await client.get(last, { resumes: true })).status === 204));
    }
    assert.equal(await kept(), 0);
  });
});

it("the preflights of a session are no new connections of its address (L-081)", async (t) => {
  const limits = "limits: {connects_per_s_per_address: 5}\n";
  const strict = await run.gateway(`${settings()}${limits}`, { name: "strict" });
  const { query } = await open(t, strict, strict);
  const browser = new NumberedPoller(strict);
  t.after(() => browser.close());
  for (let n = 1; n < 100; n++) {
    const { status } = await browser.request("OPTIONS", { query: `${query}&phx%3A${n % 2 ? "ack" : "seq"}=${n}` });
    assert.equal(status, 200);
  }
});

it("a gateway that stops sends a GET away with its number, and the session goes on (L-056)", async (t) => {
  const stops = await run.gateway(settings(), { name: "stops" });
  await meet(owner, stops);
  const client = await open(t, stops);
  await client.post(1, [beat("a")]);
  await client.get(0);
  const polls = [client.get(1), client.get(1)];
  await Promise.race(polls); // The later one has ended the other, and waits.
  const stopped = stops.stop();
  assert.deepEqual((await Promise.all(polls)).map(seen), Array(2).fill([204, [], 1]));
  await stopped;
  client.to = owner;
  await client.post(2, [beat("b")]);
  assert.deepEqual(seen(await client.get(1)), [200, ["b"], 2]);
});

it("a session outlives the gateway that has lost its answer (L-091)", async (t) => {
  const dies = await run.gateway(settings(), { name: "dies" });
  await meet(owner, dies);
  const client = await open(t, dies);
  await client.post(1, [beat("a")]);
  await client.get(0);
  dies.stopping = true;
  await dies.kill();
  client.to = owner;
  assert.deepEqual(seen(await client.get(0, { resumes: true })), [200, ["a"], 1]);
});

async function openLossy(gateways, seed) {
  const dice = random(SEED * 1000 + seed);
  const options = { through: gateways, loses: () => dice.chance(0.3) };
  return NumberedConn.open(gateways[seed % gateways.length], QUERY, options);
}

it("many clients that lose answers at two gateways get each reply once", async () => {
  async function talk(_, seed) {
    const conn = await openLossy([owner, other], seed);
    for (let round = 0; round < 10; round++) await conn.beat(3, `${seed}-${round}-`);
    conn.terminate();
    return conn.repeats;
  }
  assert.ok((await Promise.all(Array.from({ length: 10 }, talk))).some((repeats) => repeats > 0));
});

it("with workers and through an upgrade, each call runs once and is answered", { skip: LINUX_ONLY }, async () => {
  const gateway = await startWorkers(run, 2, { name: "workers" });
  await gateway.whole();
  const counts = { sessions: 0, results: 0 };
  let isOver = false;
  // Returns false when the gateway has told the client to move.
  async function echo(conn, ref) {
    conn.send(call(ref, "echo", { msg: ref }));
    const text = await conn.inbox.take();
    if (text.includes('"phx_error"') || text.startsWith("(WS close")) return false;
    assert.equal(JSON.parse(text)[4].result, ref, text);
    counts.results++;
    assert.match(await conn.inbox.take(), new RegExp(`^\\["1","${ref}","api:lobby","phx_reply"`));
    return true;
  }
  async function visit(_, seed) {
    while (!isOver) {
      const conn = await openLossy([gateway], seed).then((conn) => conn.join()).catch(() => null);
      if (!conn) continue; // A worker that drains opens no session.
      counts.sessions++;
      for (let n = 0; !isOver && (await echo(conn, `${seed}-${n}`)); n++);
      conn.send(beat("last"));
      while (!isOver && conn.ws.readyState === 1) {
        const text = await conn.inbox.take(); // The call that has crossed the notice may be answered.
        if (text.includes('"success":true')) counts.results++;
      }
      conn.terminate();
    }
  }
  const visits = Promise.all(Array.from({ length: 6 }, visit));
  async function upgrade() {
    await eventually(() => counts.results > 50, "calls before the upgrade");
    await gateway.json("upgrade");
    await gateway.waitLine(/upgrade finished/, 60000);
    const { results } = counts;
    await eventually(() => counts.results > results + 50, "calls after it");
  }
  await Promise.all([visits, upgrade().finally(() => (isOver = true))]);
  assert.ok(counts.sessions >= 12, `${counts.sessions} sessions`);
  assert.equal((await gateway.json("stats")).beamgate.metrics.requests_ok_total, counts.results);
});
