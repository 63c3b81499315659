// Clients that take a numbered seat by a join function, and leave it in every way. Presence may show a seat only under
// its own user. Each seat is freed once by the leave function, unless its worker was killed (T-9800, P-9800).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { Conn } = require("../../client");
const { PollConn } = require("../poller");
const { pause } = require("./soak_pace");

const TOPIC = "seat:soak";

class Seats {
  all = [];
  shown = 0; // metas with a seat that clients have seen

  constructor(ledger) {
    this.ledger = ledger;
    this.file = path.join(path.dirname(ledger.file), "freed");
    fs.writeFileSync(this.file, "");
  }

  async visit(user, random, over) {
    for (; !over(); await pause(random.below(1500))) {
      const gateway = random.pick(this.ledger.gateways);
      const Transport = random.chance(0.3) ? PollConn : Conn;
      const conn = await Transport.open(gateway, `user_id=${user}&vsn=2.0.0`).catch(() => null);
      if (!conn) continue;
      for (let joins = 1 + random.below(2); joins > 0; joins--) this.join(conn, user, gateway);
      await pause(random.pick([0, 500, 2500]));
      if (random.chance(0.5)) conn.send([null, "leave", TOPIC, "phx_leave", {}]);
      conn.terminate();
      for (const text of conn.inbox.items) if (text.startsWith("[")) this.judge(JSON.parse(text));
    }
  }

  join(conn, user, gateway) {
    const seat = this.all.push({ user, gateway, wasKilled: this.ledger.watchKills() }) - 1;
    conn.send([`${seat}`, `${seat}`, TOPIC, "phx_join", { seat }]);
  }

  judge([, ref, , event, payload]) {
    if (event === "phx_reply" && this.all[ref]) this.all[ref].isTaken = payload.status === "ok";
    const entries = { presence_state: payload, presence_diff: payload.joins }[event] ?? {};
    for (const [user, { metas }] of Object.entries(entries))
      for (const { seat } of metas.filter((meta) => "seat" in meta)) {
        assert.equal(this.all[seat]?.user, user, `the seat ${seat} is shown for ${user}`);
        this.shown++;
      }
  }

  // Call this when the gateways have stopped.
  assertFreed() {
    const counts = new Uint32Array(this.all.length);
    for (const seat of fs.readFileSync(this.file, "latin1").split("\n").slice(0, -1)) counts[seat]++;
    const isOwed = ({ isTaken, gateway, wasKilled }) => isTaken && !(gateway.hasWorkers && wasKilled());
    const isWrong = (seat, i) => counts[i] > 1 || (counts[i] === 0 && isOwed(seat));
    const describe = (seat, i) => `seat ${i} on ${seat.gateway.name}: ${counts[i]} leaves`;
    const faults = this.all.flatMap((seat, i) => (isWrong(seat, i) ? describe(seat, i) : []));
    assert.deepEqual(faults, []);
  }
}

module.exports = { Seats };
