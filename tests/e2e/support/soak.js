// The clients of the soak test. Each sends random requests and holds every frame that comes back against what it has asked:
// one end for each request, of the right one, the pieces of a stream in order (E-135..E-154). While the world around it
// breaks, a request may fail, with one of the texts a client is promised; a wrong, second or missing answer is never
// excused. All are in one club, too, where they hear broadcasts, relayed messages and who is there: nothing twice, nothing out
// of order, and nothing missing while nothing breaks.
"use strict";
const { Presence } = require("phoenix");
const { Conn } = require("../client");
const { PollConn } = require("./poller");
const { WORKERS, sleep } = require("../harness");

const LONG = 1500;
const CLUB = "club:soak";
const ORDERED = "ordered:soak"; // a channel with in_order
const ROOM = "room:soak"; // a channel of an application, on its own nodes

// What a request must come to: type as in the FunConfig; ok judges a result, error is a text that is right at any time, and
// meanwhile says what else is right while nodes come and go.
const own = (q, result) => result === q.v;
const KINDS = {
  echo: { ok: own },
  echo_async: { type: "async", ok: own },
  echo_none: { type: "none" },
  hash: { ok: own },
  sticky: { ok: own },
  dynamic: { ok: own },
  slow: { ok: own, args: (r) => ({ ms: r.below(300) }) },
  slow_async: { type: "async", ok: own, args: (r) => ({ ms: r.below(300) }) },
  deployed: { ok: own, args: (r) => ({ ms: r.below(800) }), never: /^Internal|^Call/ }, // The nodes only stop in order.
  late: { error: /^Call timed out$/, args: () => ({ ms: 3000 }) },
  fails: { error: /^Internal Server Error$/ },
  fails_async: { type: "async", error: /^Internal Server Error$/ },
  raises: { error: /^Internal Server Error$/ },
  large: { ok: (q, result) => result?.[0] === q.v && result[1].length === q.args.n, args: (r) => ({ n: r.below(200000) }) },
  who: { ok: (q, result) => result?.[0] === q.v && result[1] === q.client.user },
  limited: { ok: own, error: /^Rate limit exceeded\. Please retry after \d+ seconds\.$/ },
  asked: { ok: own },
  denied: { name: "asked", prefix: "no", error: /^Permission denied$/ },
  before: { ok: (q, result) => result === `b:${q.v}` },
  rejected: { error: /^hook rejected: / },
  after: { ok: (q, result) => result?.[0] === "a" && result[1] === q.v, meanwhile: own }, // a hook that cannot be asked changes nothing
  stream: { type: "stream", ok: own, args: (r) => ({ n: 3 + r.below(20), ms: r.below(3) * 5 }), last: (q) => q.args.n + 1 },
  endless: { type: "stream", ok: own, stop: true },
  bad_args: { name: "slow", error: /./, args: () => ({ ms: "many" }) },
  unknown: { error: /^unsupported function: unknown version latest$/ },
  pushed: { name: "echo", service: "pushed", ok: own },
};

// What may be said while nodes come and go.
const EXCUSES = new RegExp(
  "^(Internal Server Error|Call timed out|Service temporarily unavailable|Stream timed out|Stream producer is gone|" +
    "Rate limit service unavailable|hook rejected: .*|unsupported function: .*)$",
);

class Client {
  // ledger: { violations: [], sent: Map of kind -> {ok, error, excused} }, shared by all clients.
  constructor(ledger, random, user) {
    Object.assign(this, { ledger, random, user, name: `c${ledger.clients++}` });
    this.open = new Map(); // request_id -> request
    this.refs = new Map(); // ref -> request whose reply is due
    this.count = 0;
    this.heard = new Map();
    this.echoes = new Map(); // refs of events that the room has not answered
    this.entries = 0;
    this.position = "";
    this.connections = this.messages = this.told = this.said = 0;
  }

  wrong(what, frame) {
    this.ledger.violations.push(`${this.user}: ${what}: ${String(frame).slice(0, 600)}`);
  }

  // By WebSocket, or one time in three by long polling, whose requests may come to any gateway. Half of the WebSockets compress.
  async connect(gateway) {
    const way = this.random.chance(1 / 3) ? PollConn : Conn;
    const through = this.random.chance(0.5) ? this.ledger.gateways : [gateway];
    this.conn = await (await way.open(gateway, `user_id=${this.user}&vsn=2.0.0`, { through, perMessageDeflate: this.random.chance(0.5) })).join();
    if (this.conn.ws.extensions) this.ledger.compressing++;
    await this.conn.join(ORDERED);
    this.reader = this.read(this.conn);
    this.joinClub();
    this.echoes.clear();
    this.enter();
    return this;
  }

  joinClub() {
    this.connections++;
    this.heard = new Map([...this.heard].filter(([from]) => from === "ticks")); // only they are recovered
    this.there = {};
    this.conn.send(["2", "club", CLUB, "phx_join", { recover: this.position }]);
  }

  async read(conn) {
    for (;;) {
      const text = await conn.inbox.take(3600000);
      if (text.startsWith("(WS close")) return;
      this.frame(text);
    }
  }

  frame(text) {
    const [, ref, topic, event, payload] = JSON.parse(text);
    if (event === "phx_error" && payload.reason === "restart") return; // The close follows (P-085).
    if (topic === CLUB) return this.club(ref, event, payload, text);
    if (topic === ROOM) return this.room(ref, event, payload, text);
    if (event === "api") return this.push(payload, text);
    if (event !== "phx_reply") return this.wrong("a frame nobody asked for", text);
    const q = this.refs.get(ref);
    this.refs.delete(ref);
    if (!q) return this.wrong("a reply without a request", text);
    q.replied = true;
    if (q.kind.type === "none" && !q.ended) this.end(q, "ok");
  }

  // heard: sender -> the last number that came from it.
  hear(from, i, text) {
    if (i <= (this.heard.get(from) ?? -1)) this.wrong("a message twice, or out of order", text);
    this.heard.set(from, i);
    this.messages++;
  }

  club(ref, event, payload, text) {
    if (event === "presence_state") this.there = Presence.syncState(this.there, payload);
    else if (event === "presence_diff") this.there = Presence.syncDiff(this.there, payload);
    else if (event === "phx_error") this.joinClub(); // it may have missed a broadcast (B-210)
    else if (event === "tick") {
      this.position = ref;
      if (this.hearsCopy) this.heard.delete("ticks");
      this.hear("ticks", payload.i, text);
    } else if (event === "api" && payload.result?.from_user_id) this.hear(payload.result.message.from, payload.result.message.i, text);
    else if (event === "api" && payload.success) this.told++;
    else if (event === "phx_reply" && ref === "club" && payload.status !== "ok") {
      const { conn } = this;
      setTimeout(() => conn === this.conn && conn.ws.readyState === 1 && this.joinClub(), 200);
    } else if (event === "phx_reply" && ref === "club") {
      this.position = payload.response.position;
      if (payload.response.repeated || !payload.response.recovered) this.heard.delete("ticks"); // some may come twice (B-206)
      // A new worker's copy of a history may overlap with what it has heard itself (B-211).
      this.hearsCopy = WORKERS && payload.response.repeated;
    }
    else if (event !== "phx_reply" && event !== "api" && event !== "phx_close") this.wrong("an event of the club that is none", text);
  }

  enter() {
    this.inRoom = false;
    const ref = `room${this.entries++}`;
    this.entry = ref;
    this.conn.send([ref, ref, ROOM, "phx_join", {}]);
  }

  // Each event gets one reply, unless its channel ends before: then one at most.
  echo() {
    const ref = `echo${this.entries}-${this.count++}`;
    this.echoes.set(ref, "due");
    this.conn.send([this.entry, ref, ROOM, "echo", { v: ref }]);
  }

  room(ref, event, payload, text) {
    if (event === "phx_error" || event === "phx_close") {
      for (const one of this.echoes.keys()) this.echoes.set(one, "forgiven");
      this.ledger.rejoins++;
      this.enter();
    } else if (event !== "phx_reply") this.wrong("an event of the room that nobody sent", text);
    else if (ref === this.entry) {
      this.inRoom = payload.status === "ok";
      if (!this.inRoom) setTimeout(() => this.conn.ws.readyState === 1 && this.entry === ref && this.enter(), 200);
    } else if (!/^room/.test(ref)) {
      const state = this.echoes.get(ref);
      this.echoes.delete(ref);
      if (!state) this.wrong("a second reply of the room, or one to nobody", text);
      else if (payload.status === "ok" && payload.response.v === ref) this.ledger.echoes++;
      else if (payload.status === "ok" || state === "due") this.wrong("no echo of the room", text);
    }
  }

  say() {
    const message = { from: `${this.name}.${this.connections}`, i: this.said++ }; // order holds within a channel
    const args = { group_id: "soak", message };
    this.conn.send(["2", `say${message.i}`, CLUB, "api", { service: "relay", request_type: "relay_msg", request_id: `say${message.i}`, args }]);
  }

  // Who is there, as phoenix.js says it: "u1 u1 u2".
  list() {
    return Presence.list(this.there, (user, { metas }) => metas.map(() => user)).flat().sort().join(" ");
  }

  push(p, text) {
    const q = this.open.get(p.request_id);
    if (!q) return this.wrong("an answer without a request, or a second one", text);
    if (!p.success) return this.failed(q, p, text);
    if (q.topic === ORDERED && this.ordered()[0] !== q) this.wrong("a result before that of an earlier call (E-012)", text);
    if (q.kind.type === "async" && p.async) return (q.acked = q.acked ? this.wrong("two acknowledgements", text) : true);
    if (q.kind.type === "stream") return this.piece(q, p, text);
    if (!q.kind.ok?.(q, p.result) && !(q.kind.meanwhile?.(q, p.result) && this.ledger.shaking)) this.wrong(`a wrong result of ${q.name}`, text);
    this.end(q, "ok");
  }

  failed(q, p, text) {
    const promised = q.kind.error?.test(p.error);
    if (q.kind.never?.test(p.error) || (!promised && !EXCUSES.test(p.error))) this.wrong(`a wrong error of ${q.name}`, text);
    this.end(q, promised ? "error" : "excused", p.error);
  }

  // "init", the first call's own answer, then [v, 1], [v, 2] ...
  piece(q, p, text) {
    const at = q.pieces++;
    const right = at === 0 ? p.result === "init" : at === 1 ? p.result?.result === q.v : p.result?.[0] === q.v && p.result[1] === at - 1;
    if (!right && !(q.stopped && !p.has_more)) this.wrong(`piece ${at} of a stream`, text);
    if (q.kind.stop && at === 5) this.stop(q);
    if (p.has_more) return;
    if (q.kind.last && at !== q.kind.last(q) + 1) this.wrong("a stream that ended early", text);
    this.end(q, "ok");
  }

  stop(q) {
    q.stopped = true;
    const ref = `stop${this.count++}`;
    this.refs.set(ref, { kind: {}, ended: true });
    this.conn.send(["1", ref, "api:lobby", "api:stop", { request_id: q.id }]);
  }

  end(q, how, error) {
    q.ended = true;
    this.open.delete(q.id);
    const sum = this.ledger.sum(q.name);
    sum[how]++;
    if (how === "excused") sum.texts.add(error);
  }

  // The open requests of the channel with in_order, the oldest first.
  ordered() {
    return [...this.open.values()].filter((q) => q.topic === ORDERED);
  }

  send(name, topic = "api:lobby") {
    const r = this.random;
    const kind = KINDS[name];
    const id = `${this.name}-${this.count++}-${"i".repeat(r.chance(0.1) ? r.below(LONG) : r.below(20))}`;
    const v = `${kind.prefix || ""}${id.slice(0, 40)}${"v".repeat(r.chance(0.2) ? r.below(3000) : 5)}`;
    const args = { v, ...kind.args?.(r) };
    const q = { id, v, args, name, kind, topic, client: this, pieces: 0 };
    this.open.set(id, q);
    this.refs.set(`${this.count}`, q);
    const more = r.chance(0.2) ? { device_id: "d".repeat(r.below(900)) } : {};
    const payload = { service: kind.service || "soak", request_type: kind.name || name, request_id: id, args, ...more };
    this.conn.send(["1", `${this.count}`, topic, "api", payload]);
  }

  // What it has not been answered yet; null when nothing is due.
  due() {
    if (!this.open.size && !this.refs.size) return null;
    return [...this.open.values()].map((q) => `${q.name} ${q.id.slice(0, 30)}`).join(", ") || "replies";
  }

  // Leaves in the middle of things: nobody is owed an answer.
  async leave() {
    this.conn.terminate();
    await this.reader; // Compressed frames that have arrived are still being inflated.
    this.open.clear();
    this.refs.clear();
  }
}

class Ledger {
  gateways = []; // those that know each other
  shaking = true; // nodes come and go
  clients = 0;
  echoes = 0; // answers of the application's channels
  rejoins = 0;
  compressing = 0; // connections
  violations = [];
  kinds = new Map();
  upgrading = false;
  kills = 0; // of workers
  killing = false; // A worker has been killed, and its successor is not ready yet.

  // Returns a function that tells whether a worker has been killed since now, or just before.
  watchKills() {
    const { kills, killing } = this;
    return () => killing || this.kills !== kills;
  }

  sum(name) {
    if (!this.kinds.has(name)) this.kinds.set(name, { ok: 0, error: 0, excused: 0, texts: new Set() });
    return this.kinds.get(name);
  }

  total(how) {
    return [...this.kinds.values()].reduce((sum, k) => sum + k[how], 0);
  }

  toString() {
    return [...this.kinds].map(([name, k]) => `${name}: ${k.ok} ok, ${k.error} errors, ${k.excused} excused ${[...k.texts].join(" | ")}`).join("\n");
  }
}

// Keeps a client busy until over() says so; it leaves in the middle now and then, and comes back to any gateway.
async function live(client, over) {
  const names = Object.keys(KINDS);
  const r = client.random;
  while (!over()) {
    if (client.conn.ws.readyState !== 1 || r.chance(0.01)) {
      await client.leave();
      await client.connect(r.pick(client.ledger.gateways)).catch(() => sleep(200));
      continue;
    }
    for (let n = 1 + r.below(8); n > 0 && client.open.size < 60; n--) client.send(r.pick(names));
    if (!client.ordered().length) for (const name of ["slow", "echo", "fails", "echo"]) client.send(name, ORDERED);
    if (r.chance(0.2)) client.say();
    if (client.inRoom && client.echoes.size < 50) client.echo();
    await sleep(r.below(40));
  }
}

module.exports = { CLUB, Client, KINDS, Ledger, live };
