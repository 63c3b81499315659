// The clients of the soak test. Each sends random requests and holds every frame that comes back against what it has asked:
// one end for each request, of the right one, the pieces of a stream in order (E-135..E-154). While the world around it
// breaks, a request may fail, with one of the texts a client is promised; a wrong, second or missing answer is never
// excused. All are in one club, too, where they hear broadcasts, relayed messages and who is there: nothing twice, nothing out
// of order, and nothing missing while nothing breaks.
"use strict";
const crypto = require("node:crypto");
const { Presence } = require("phoenix");
const { Conn } = require("../../client");
const { NumberedConn } = require("../numbered_poller");
const { PollConn } = require("../poller");
const { atLast, within } = require("../../harness");
const { SECRET } = require("./soak_config");
const { kindsFor } = require("./soak_kinds");
const { describe } = require("./soak_ledger");
const { pause } = require("./soak_pace");
const { speakToon } = require("../toon_conn");

const LONG = 1500;
const CLUB = "club:soak";
const ORDERED = "ordered:soak"; // a channel with in_order
const WRITES = "writes:soak"; // a channel without it, which orders only writes
const ROOM = "room:soak"; // a channel of an application, on its own nodes

// Each chunk costs a turn of the test's loop, which is long on a busy machine.
const DEFLATE = { zlibInflateOptions: { chunkSize: 1 << 19 } };
const TOKEN_EXPIRED = 1008;

function tokenOf(user, lifeS) {
  const part = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const text = `${part({ alg: "HS256" })}.${part({ sub: user, aud: "soak", exp: Date.now() / 1000 + lifeS })}`;
  return `${text}.${crypto.createHmac("sha256", SECRET).update(text).digest("base64url")}`;
}

// On a starved machine a client may learn of its move so late that its socket is closed, and its streams end (H-5312).
const hasMetLateJoiner = ({ gateway, linesBefore }) =>
  gateway.lines.slice(linesBefore).some((line) => line.includes("has not joined again after its move"));

class Client {
  constructor(ledger, random, user) {
    Object.assign(this, { ledger, random, user, name: `c${ledger.clients++}` });
    this.open = new Map(); // request_id -> request
    this.refs = new Map(); // ref -> request whose reply is due
    this.count = 0;
    this.heard = new Map();
    this.echoes = new Map(); // refs of events that the room has not answered
    this.entries = 0;
    this.position = "";
    this.connections = this.messages = this.echoed = this.told = this.said = 0;
  }

  wrong(what, frame) {
    this.ledger.violations.push(`${new Date().toISOString()} ${this.user} on ${this.gateway.name}: ${what}: ${String(frame).slice(0, 600)}`);
  }

  // Returns whether it has connected. With lifeS it has a token that lasts so long. The requests of a client that polls may come
  // to any gateway; half of those clients number their messages, and lose answers.
  // Half of the WebSockets compress, and a third have TLS.
  async connect(gateway, { lifeS, polls, onlyCalls = gateway.isAlone, compresses = this.random.chance(0.5) } = {}) {
    const r = this.random;
    const proof = lifeS ? `&token=${tokenOf(this.user, lifeS)}` : "";
    const socket = gateway.settings.sockets[onlyCalls && !lifeS ? 1 : 0];
    const path = `${socket.path}/websocket`;
    const query = `user_id=${this.user}&vsn=2.0.0${proof}`;
    const through = !gateway.isAlone && r.chance(0.5) ? this.ledger.gateways : [gateway];
    Object.assign(this, { gateway, onlyCalls, hasToken: Boolean(lifeS), isSentAway: false, inRoom: false, conn: null });
    try {
      this.conn = await (polls ? r.pick([PollConn, NumberedConn]).open(gateway, query, { through, loses: () => r.chance(0.1) })
        : Conn.open(r.chance(1 / 3) ? gateway.tls : gateway, query, { path, perMessageDeflate: compresses && DEFLATE }));
      if (!polls && socket.serializer === "toon") await speakToon(this.conn);
      this.orderedTopic = r.pick([ORDERED, WRITES]);
      await (await this.conn.join()).join(this.orderedTopic);
    } catch {
      this.conn?.terminate();
      return false;
    }
    this.reader = this.read(this.conn);
    if (onlyCalls) return true;
    this.joinClub();
    this.echoes.clear();
    this.enter();
    return true;
  }

  isOpen() {
    return this.isReading && this.conn.ws.readyState === 1;
  }

  joinClub() {
    this.connections++;
    this.heard = new Map([...this.heard].filter(([from]) => from === "ticks")); // only they are recovered
    this.there = {};
    this.conn.send(["2", "club", CLUB, "phx_join", { recover: this.position }]);
  }

  async read(conn) {
    this.isReading = true;
    for (let text; !(text = await conn.inbox.take(3600000)).startsWith("(WS close"); ) this.frame(text);
    this.isReading = false;
    // That close waits for running calls (P-086), so an unanswered one has crossed it.
    if ((await conn.closed)?.code === TOKEN_EXPIRED) for (const q of this.open.values()) q.mustNotRun = !q.kind.type;
  }

  frame(text) {
    const [, ref, topic, event, payload] = JSON.parse(text);
    if (event === "phx_error" && payload.reason === "restart") return (this.isSentAway = true); // The close follows (P-085).
    if (topic === "beamgate:handover") return this.drained(payload.topic);
    if (topic === CLUB) return this.club(ref, event, payload, text);
    if (topic === ROOM) return this.room(ref, event, payload, text);
    if (event === "api") return this.push(payload, text);
    if (event !== "phx_reply") return this.wrong("a frame nobody asked for", text);
    const q = this.refs.get(ref);
    this.refs.delete(ref);
    if (!q) return this.wrong("a reply without a request", text);
    if (q.kind.type === "none" && !q.outcome) {
      q.isAcknowledged = true;
      this.end(q, "ok");
    }
    q.hasReply?.();
  }

  // What has no reply by now has not run.
  drained(topic) {
    for (const q of this.refs.values()) if (q.topic === topic) q.mustNotRun = true;
  }

  // Asks for a longer life of the socket, which a gateway may refuse.
  renew() {
    const ref = `renew${this.count++}`;
    this.refs.set(ref, { kind: {} });
    this.conn.send(["1", ref, "beamgate:token", "renew", { token: tokenOf(this.user, 3) }]);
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
      this.hearsCopy = this.gateway.hasWorkers && payload.response.repeated;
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
      this.enter();
    } else if (event !== "phx_reply") this.wrong("an event of the room that nobody sent", text);
    else if (ref === this.entry) {
      this.inRoom = payload.status === "ok";
      if (!this.inRoom) setTimeout(() => this.isOpen() && this.entry === ref && this.enter(), 200);
    } else if (!/^room/.test(ref)) {
      const state = this.echoes.get(ref);
      this.echoes.delete(ref);
      if (!state) this.wrong("a second reply of the room, or one to nobody", text);
      else if (payload.status === "ok" && payload.response.v === ref) this.echoed++;
      else if (payload.status === "ok" || (state === "due" && !this.isLockedOut(payload)))
        this.wrong(`no echo of the room (token: ${this.hasToken}, sent away: ${this.isSentAway})`, text);
    }
  }

  // After its token has expired, a slow call keeps the socket open, but its channels have ended (P-086).
  isLockedOut(payload) {
    return this.hasToken && this.isSentAway && payload.response?.reason === "unmatched topic";
  }

  say() {
    const message = { from: `${this.name}.${this.connections}`, i: this.said++ }; // order holds within a channel (R-105)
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
    if (this.overtakes(q)) this.wrong("a result before that of an earlier call (E-012, E-8650)", text);
    if (q.kind.type === "async" && p.async) return (q.isAcknowledged = q.isAcknowledged ? this.wrong("two acknowledgements", text) : true);
    if (q.kind.type === "stream") return this.piece(q, p, text);
    if (!q.kind.ok?.(q, p.result)) this.wrong(`a wrong result of ${describe(q)}`, text);
    this.end(q, "ok");
  }

  failed(q, p, text) {
    const how = this.ledger.judgeError(q, p.error, p.can_retry);
    q.mustNotRun ||= p.outcome === "not_run";
    const hasExpired = this.hasToken && p.error === "Authentication required";
    const hasStopped = p.error === "Stream producer is gone" && (this.gateway.stopping || hasMetLateJoiner(q));
    const isInterrupted = q.kind.type === "stream" && (hasExpired || hasStopped);
    if (how === "wrong" && !isInterrupted) this.wrong(`a wrong error of ${describe(q)}`, text);
    this.end(q, isInterrupted ? "excused" : how);
  }

  // "init", the first call's own answer, then [v, 1], [v, 2] ...
  piece(q, p, text) {
    const at = q.pieces++;
    const first = q.kind.isBare ? p.result : p.result?.result;
    const right = at === 0 ? p.result === "init" : at === 1 ? first === q.v : p.result?.[0] === q.v && p.result[1] === at - 1;
    const isEmptyEnd = q.kind.isBare && !p.has_more && p.result === null;
    if (!right && !isEmptyEnd && !(q.stopped && !p.has_more)) this.wrong(`piece ${at} of a stream`, text);
    if (at === q.stopsAt) this.stop(q);
    if (p.has_more) return;
    if (q.kind.last && at !== q.kind.last(q) + 1) this.wrong("a stream that ended early", text);
    this.end(q, "ok");
  }

  stop(q) {
    q.stopped = true;
    const ref = `stop${this.count++}`;
    this.refs.set(ref, { kind: {} });
    this.conn.send(["1", ref, "api:lobby", "api:stop", { request_id: q.id }]);
  }

  end(q, how) {
    q.outcome = how;
    this.open.delete(q.id);
    q.hasEnd();
  }

  // The open requests of the channel that keeps an order, the oldest first.
  ordered() {
    return [...this.open.values()].filter((q) => q.topic === this.orderedTopic);
  }

  // The drawn options may mark soak/slow as read-only.
  overtakes(q) {
    const holdsUp = ({ topic, service, name }) => topic === ORDERED || `${service}/${name}` !== "soak/slow";
    return q.topic === this.orderedTopic && this.ordered().some((other) => other.number < q.number && holdsUp(other));
  }

  // Returns the call's record. `given` may have its service and args; with `keeps` the client does not stop an endless stream.
  send(name, { topic = "api:lobby", keeps, ...given } = {}) {
    const r = this.random;
    const q = this.ledger.begin(name, this, this.gateway, r, given);
    const id = `q${q.number}-${"i".repeat(r.chance(0.1) ? r.below(LONG) : r.below(20))}`;
    Object.assign(q, { id, topic, pieces: 0, stopsAt: q.kind.stop && !keeps ? r.below(6) : null });
    q.answered = Promise.all([new Promise((resolve) => (q.hasEnd = resolve)), new Promise((resolve) => (q.hasReply = resolve))]);
    this.open.set(id, q);
    this.refs.set(`q${q.number}`, q);
    const more = r.chance(0.2) ? { device_id: "d".repeat(r.below(900)) } : {};
    if (r.chance(0.5)) more.with_outcome = true;
    if (r.chance(0.2)) more.background = r.pick([true, true, "optional"]);
    if (r.chance(0.1)) more.traceparent = `00-${`${q.number + 1}`.padStart(32, "0")}-${"1".repeat(16)}-01`;
    const payload = { service: q.service, request_type: q.kind.name || name, request_id: id, args: q.args, ...more, ...q.kind.fields };
    this.conn.send(["1", `q${q.number}`, topic, "api", payload]);
    return q;
  }

  // Resolves when these calls, or else all, have their end and their reply, or the connection has closed.
  answers(calls = [...this.open.values(), ...this.refs.values()]) {
    const due = () => `the answers to ${[...new Set(calls)].filter((q) => this.open.has(q.id) || this.refs.has(`q${q.number}`)).map(describe)}`;
    return within(atLast(120000), Promise.race([Promise.all(calls.map((q) => q.answered)), this.reader]), due);
  }

  // Leaves in the middle of things: nobody is owed an answer.
  async leave() {
    this.conn?.terminate();
    await this.reader; // Compressed frames that have arrived are still being inflated.
    this.open.clear();
    this.refs.clear();
  }
}

// Keeps a client busy until over() says so. It leaves now and then, in the middle of things or when it has all its answers, and
// comes back to any of the gateways.
async function live(client, gateways, over, pauseMs = 300) {
  const names = kindsFor(gateways[0].isAlone ? ["steady"] : ["soak", "steady", "pushed", "deployed"]);
  const r = client.random;
  for (; !over(); await pause(r.below(pauseMs))) {
    if (!client.isOpen() || r.chance(0.05)) {
      if (r.chance(0.5)) await client.answers();
      await client.leave();
      await client.connect(r.pick(gateways), { polls: r.chance(0.25), lifeS: r.pick([0, 0, 1, 3]) });
    }
    if (!client.isOpen() || client.isSentAway) continue;
    for (let n = 1 + r.below(8); n > 0 && client.open.size < 20; n--) client.send(r.pick(names));
    if (!client.ordered().length && r.chance(0.3)) for (const name of ["slow", "echo", "fails", "echo"]) client.send(name, { topic: client.orderedTopic });
    if (!client.onlyCalls && r.chance(0.2)) client.say();
    if (client.hasToken && client.gateway.settings.sockets[0].auth[0].renewable && r.chance(0.1)) client.renew();
    if (client.inRoom && client.echoes.size < 50) client.echo();
  }
}

module.exports = { CLUB, Client, DEFLATE, live };
