// The soak test's clients that only use the application. They send and receive more than the windows of flow control
// hold, and stop reading meanwhile. Every frame must come once and in order, until the client is told that it has lost
// its node. How it is told depends on its kind.
"use strict";
const assert = require("node:assert/strict");
const { Conn } = require("../../client");
const { patience, sleep } = require("../../harness");
const { DEFLATE } = require("./soak");
const { pause } = require("./soak_pace");

const KINDS = [
  { topic: "room:alone", query: "", stays: true },
  { topic: "lv:alone", query: "", stays: false },
  { topic: "lv:alone", query: "&quick_rejoin=true", stays: true, quick: true },
];
const [ABNORMAL, RESTART] = [1006, 1012];

// A visit throws this when the gateway has told it of a loss in the right way.
class Lost extends Error {}

class Visit {
  count = 0;
  isSentAway = false;

  constructor(conn, kind, counts, wasKilled) {
    Object.assign(this, { conn, kind, counts, wasKilled });
  }

  send(event, payload) {
    const ref = `${++this.count}`;
    if (event === "phx_join") this.joinRef = ref;
    this.conn.send([this.joinRef, ref, this.kind.topic, event, payload]);
    return ref;
  }

  // Returns the next frame of the channel.
  async next() {
    const text = await this.conn.recv(patience(30000), "a frame of the application");
    if (text.startsWith("(WS close")) {
      const { code } = await this.conn.closed;
      if (code !== ABNORMAL || !this.wasKilled()) assert.equal(code, RESTART);
      this.counts.closed++;
      throw new Lost();
    }
    const [joinRef, ref, topic, event, payload] = JSON.parse(text);
    if (topic === "beamgate") {
      assert.ok(this.kind.quick && event === "moved", text);
      this.moved = true;
      return this.next();
    }
    // The next node knows no channel for what was on its way, and a stopping one still answers it (H-5302).
    const isLateReply = Number(ref ?? Infinity) < Number(this.joinRef) && (payload.status === "error" || !joinRef);
    const isOfStoppingNode = event === "flood" && Number(joinRef) < Number(this.joinRef);
    if (isLateReply || isOfStoppingNode) return this.next();
    assert.deepEqual([joinRef, topic], [this.joinRef, this.kind.topic], text);
    if (event !== "phx_error") return { ref, event, payload };
    // In a handover the channel goes on answering what has crossed this notice (P-085).
    if (payload.reason === "restart") {
      assert.ok(!topic.startsWith("lv:") && !this.isSentAway, text);
      this.isSentAway = true;
      return this.next();
    }
    assert.ok(this.kind.stays, "a LiveView is closed when it loses its node");
    assert.ok(!this.kind.quick || this.moved, "`moved` comes before phx_error");
    this.moved = false;
    this.counts.moved++;
    throw new Lost();
  }

  async expectReply(ref) {
    const frame = await this.next();
    assert.deepEqual([frame.ref, frame.event, frame.payload.status], [ref, "phx_reply", "ok"], JSON.stringify(frame));
    this.counts.frames++;
    return frame.payload.response;
  }

  async upload(r) {
    const texts = Array.from({ length: 1 + r.below(40) }, (_, i) => `${i}`.padEnd(r.below(20000), "u"));
    const refs = texts.map((text) => this.send("echo", { text }));
    for (const [i, ref] of refs.entries()) assert.ok((await this.expectReply(ref)).text === texts[i], `echo ${ref}`);
  }

  async download(r) {
    const [count, bytes] = [1 + r.below(30), r.pick([10, 3000, 100000])];
    this.conn.ws.pause();
    this.send("flood", { count, bytes });
    await sleep(r.below(300));
    this.conn.ws.resume();
    for (let n = 1; n <= count; n++, this.counts.frames++) {
      const { event, payload } = await this.next();
      assert.deepEqual([event, payload.n, payload.text?.length], ["flood", n, bytes]);
    }
  }

  // Joins, and works until the channel is lost or the visit ends. The payload changes, so no push is replayed (H-5310).
  async work(r, over) {
    await this.expectReply(this.send("phx_join", { after: this.count }));
    while (!over() && !this.isSentAway && !r.chance(0.15)) {
      await (r.chance(0.5) ? this.upload(r) : this.download(r));
      await pause(r.below(2000));
    }
  }
}

// Makes visits of kind number `which` until over() says so. counts is { frames, moved, closed }.
async function visitApplication(ledger, counts, which, r, over) {
  const kind = KINDS[which % KINDS.length];
  while (!over()) {
    const query = `user_id=alone${which}&vsn=2.0.0${kind.query}`;
    const wasKilled = ledger.watchKills();
    let conn;
    try {
      conn = await Conn.open(r.pick(ledger.gateways), query, { perMessageDeflate: r.chance(0.5) && DEFLATE });
    } catch {
      await sleep(200);
      continue;
    }
    const visit = new Visit(conn, kind, counts, wasKilled);
    for (let again = true; again; ) {
      again = await visit.work(r, over).catch((e) => {
        if (!(e instanceof Lost)) ledger.violations.push(`${query}, ${kind.topic}: ${e.message.slice(0, 600)}`);
        return e instanceof Lost && conn.ws.readyState === 1;
      });
    }
    conn.terminate();
  }
}

module.exports = { visitApplication };
