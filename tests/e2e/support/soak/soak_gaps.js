// The soak's check that a loss is told (B-205, B-210): nodes broadcast numbered messages, and readers with positions
// change gateways while nodes start, links are cut and a gateway stops. A number may be missing only if the reader
// was told to load everything.
"use strict";
const { Conn } = require("../../client");
const { TIMED, atLast, eventually, patience, sleep } = require("../../harness");
const { NumberedConn } = require("../numbered_poller");
const { PollConn } = require("../poller");
const { BOOT_MS } = require("./soak_nodes");

const TOPIC = "count:soak";
const CHANNEL = `{topic: "count:*", broadcasts: true, require_user: false, history: {size: 5000}}`;
// A node hears of a gateway a moment after the gateway has heard of the node. No reload is over by then.
const RELOAD_MS = TIMED ? patience(1000) : atLast(1000);

// Each message says when the one before it was sent.
const count = (source) => `spawn(fn ->
  Enum.reduce(Stream.iterate(0, &(&1 + 1)), 0, fn i, before ->
    now = System.os_time(:millisecond)
    TestPubSub.broadcast("${TOPIC}", "n", %{source: "${source}", i: i, before: before})
    Process.sleep(200)
    now
  end)
end)`;

class Reader {
  position = "";
  last = new Map(); // source -> its highest number since the last reload
  reloaded = 0;
  joins = 0;

  constructor(world, random) {
    Object.assign(this, { world, random });
  }

  join(conn) {
    const ref = `${++this.joins}`;
    conn.send([ref, ref, TOPIC, "phx_join", { recover: this.position }]);
  }

  joined({ position, recovered, repeated }) {
    this.position = position;
    this.world.counts[recovered ? (repeated ? "moved" : "recovered") : "reloads"]++;
    if (recovered) return;
    this.reloaded = Date.now();
    this.last.clear();
  }

  hear({ source, i, before }, text) {
    const last = this.last.get(source);
    const missing = last === undefined ? before > this.reloaded + RELOAD_MS : i > last + 1;
    if (missing) this.world.violations.push(`an untold gap after ${last}, last reload at ${this.reloaded}: ${text}`);
    this.last.set(source, Math.max(i, last ?? 0));
    this.world.counts.messages++;
  }

  async read(conn) {
    for (let text; !(text = await conn.inbox.take(3600000)).startsWith("(WS close"); ) {
      const [, ref, , event, payload] = JSON.parse(text);
      if (event === "n") {
        this.position = ref;
        this.hear(payload, text);
      } else if (event === "drained" || (event === "phx_error" && payload.reason === "restart")) {
        continue; // The close follows (P-085).
      } else if (event === "phx_error") {
        this.world.counts.told++;
        this.join(conn);
      } else if (event === "phx_reply" && payload.status === "ok") this.joined(payload.response);
      else this.world.violations.push(`a frame that no reader asked for: ${text}`);
    }
  }

  // Stays for a while on any gateway, by WebSocket or by long polling through all of them.
  async visit() {
    const { random, world } = this;
    const way = random.pick([Conn, Conn, PollConn, NumberedConn]);
    const options = { through: world.open, loses: () => random.chance(0.1) };
    const conn = await way.open(random.pick(world.open), "vsn=2.0.0", options).catch(() => null);
    if (!conn) return sleep(100); // its gateway has just stopped
    this.join(conn);
    const reading = this.read(conn);
    await Promise.race([reading, sleep(random.below(4000))]);
    conn.terminate();
    await reading;
    return sleep(random.below(300));
  }
}

class Gaps {
  kinds = [this.cutLink, this.restartNode, this.passGateway];
  violations = [];
  counts = { messages: 0, told: 0, reloads: 0, recovered: 0, moved: 0, events: 0 };

  // gateways have CHANNEL and hear MyApp.PubSub, of which the node `member` is one. passing: a configuration like it.
  constructor(run, boots, member, gateways, passing) {
    Object.assign(this, { run, boots, member, gateways, passing, open: [...gateways] });
  }

  async startNode(name, source, peers) {
    const node = await this.boots.start(name);
    const connect = peers.map((peer) => `Node.connect(:"${peer.node}")`);
    await node.run(["TestPubSub.start()", ...connect, count(source)].join("\n"), BOOT_MS);
    return node;
  }

  async start() {
    this.news = await this.startNode("news", "news", [this.member]);
    await this.heardByAll(this.news);
  }

  heardByAll(node) {
    const members = () => node.run("TestPubSub.members(TestPubSub.group(1))");
    const hasAll = (text) => this.gateways.every((gateway) => text.includes(gateway.node));
    return eventually(async () => hasAll(await members()), `all gateways hear ${node.name}`);
  }

  async cutLink(random) {
    await this.news.run(`Node.disconnect(:"${random.pick(this.open).node}")`);
    await this.heardByAll(this.news);
  }

  async restartNode(random) {
    await this.guest?.kill(random.pick(["SIGTERM", "SIGKILL"]));
    this.guest = await this.startNode("guest", `guest${this.counts.events}`, [this.member, this.news]);
    await this.heardByAll(this.guest);
  }

  async passGateway(random) {
    const gateway = await this.run.gateway(this.passing, { name: "passing" });
    this.open.push(gateway);
    await sleep(2000 + random.below(3000));
    this.open.pop();
    await gateway.stop();
  }

  // Resolves when a position stays valid on each gateway for longer than a lost node is waited for.
  settle() {
    const join = async (gateway, recover) => {
      const conn = await Conn.open(gateway);
      conn.send(["1", "1", TOPIC, "phx_join", { recover }]);
      const { response } = (await conn.recvJson())[4];
      conn.terminate();
      return response;
    };
    const holds = async (gateway) => {
      const { position } = await join(gateway, "");
      await sleep(3500);
      return (await join(gateway, position)).recovered;
    };
    return eventually(async () => (await Promise.all(this.gateways.map(holds))).every(Boolean), "no more gaps");
  }

  // Whether each kind of event has happened, and readers have met both a loss and a recovery.
  hasHadAll() {
    const { events, told, recovered, moved } = this.counts;
    return events >= this.kinds.length && told > 0 && recovered + moved > 0;
  }

  // The pauses let positions become valid on other gateways. Unless the round is long, only the cheapest event repeats.
  async live(randoms, over, isLong) {
    const [random, ...others] = randoms;
    let reading = true;
    const readers = others.map(async (own) => {
      const reader = new Reader(this, own);
      while (reading) await reader.visit();
    });
    try {
      for (; !over(); this.counts.events++) {
        await sleep(1000 + random.below(7000));
        const event = isLong || !this.hasHadAll() ? this.kinds[this.counts.events % this.kinds.length] : this.cutLink;
        if (!over()) await event.call(this, random);
      }
      await this.settle();
    } finally {
      reading = false;
      await Promise.all(readers);
    }
  }
}

module.exports = { CHANNEL, Gaps };
