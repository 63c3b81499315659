// `make bench ONLY=crowds`: broadcasts, presence and relay groups at their extremes. Each case has a gateway and a node of its own, and
// says how long it took, what was lost, and the longest turn of the loop, for which all other clients wait. CASES=presence runs some.
"use strict";
const { execFileSync } = require("node:child_process");
const os = require("node:os");
const { RawConn } = require("../e2e/client");
const { Run, eventually, sleep } = require("../e2e/harness");
const { watchTurns } = require("./turns");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {address: 127.0.0.1, port: @PORT@}
pubsub: {names: [MyApp.PubSub], nodes: [svc@127.0.0.1], max_broadcast_bytes: 262144}
presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["room:*"], meta: {online_at: "{joined_at}"}}]
security: {admin_actions: [relay]}
sockets:
  - path: /socket
    user_id_param: user_id
    max_channels: 10000
    channels:
      - {topic: "news:*", broadcasts: true}
      - {topic: "room:*"}
      - {topic: "chat:*", relay: {group: all, create: public}}
limits: {connects_per_s_per_address: 1000000, max_connections_per_address: 100000, joins_per_s: 1000000, messages_per_s: 1000000}\n`;
const GATEWAY = ':"beamgate@127.0.0.1"';
const CPUS = os.cpus().length;
const range = (n) => Array.from({ length: n }, (_, i) => i);

// Clients that read everything and look at nothing.
class Crowd {
  clients = [];
  heardAt = 0;

  constructor(gateway) {
    this.gateway = gateway;
  }

  async connect(n) {
    while (this.clients.length < n) {
      const raw = await RawConn.open(this.gateway, `user_id=user${this.clients.length}&vsn=2.0.0`);
      raw.socket.removeAllListeners("data").on("data", () => (this.heardAt = Date.now()));
      this.clients.push(raw);
    }
  }

  join(topic) {
    for (const raw of this.clients) raw.send({ payload: `["1","1","${topic}","phx_join",{}]` });
  }

  // Longer than the gateway remembers a turn.
  async quiet() {
    do await sleep(2100);
    while (Date.now() - this.heardAt < 2100);
  }
}

// A case prepares, and returns what is to be measured.
const listeners = (n, code) => async ({ crowd, svc }) => {
  await crowd.connect(n);
  crowd.join("news:1");
  return () => svc.run(code);
};
const say = (payload) => `TestPubSub.broadcast("news:1", "e", ${payload})`;
const flood = (payload) => `from = System.monotonic_time(:millisecond)
  for step <- 1..200 do
    for n <- 1..100, do: ${say(payload)}
    Process.sleep(max(0, from + step * 10 - System.monotonic_time(:millisecond)))
  end; :ok`;
const SHORT = '%{text: "The quick brown fox jumps over the lazy dog", n: n}';
const long = (bytes) => say(`%{text: String.duplicate("x", ${bytes})}`);

const CASES = {
  "20,000 broadcasts in 2 s, to 100 clients": listeners(100, flood(SHORT)),
  "20,000 broadcasts in 2 s, to 1,000 clients": listeners(1000, flood(SHORT)),
  "20,000 broadcasts with a struct in 2 s, to 100 clients": listeners(100, flood("%{user: %{__struct__: User, id: n}}")),
  "10 broadcasts of 250 kB, to 1,000 clients": listeners(1000, `for _ <- 1..10, do: ${long(250000)}`),
  "a broadcast of 10 MB, which is too large": listeners(100, long(10000000)),
  "a broadcast of 10 MB that is allowed, to 100 clients": Object.assign(listeners(100, long(10000000)), { settings: SETTINGS.replace("262144", "16777216") }),
  "a client joins 10,000 topics, and gets a broadcast on each": async ({ crowd, svc, gateway }) => {
    await crowd.connect(1);
    return async () => {
      for (const i of range(10000)) crowd.join(`news:${i}`);
      await eventually(async () => (await gateway.metric("channel_joined")) === 10000, "all are joined");
      await svc.run(`for i <- 0..9999, do: TestPubSub.broadcast("news:#{i}", "e", %{}); :ok`);
    };
  },
  "a relay message to 100,000 channels of 5,000 clients": async ({ crowd, svc }) => {
    await crowd.connect(5000);
    for (const i of range(20)) crowd.join(`chat:${i}`);
    return () => svc.run(`{:ok, 100_000} = :rpc.call(${GATEWAY}, Beamgate, :relay, ["all", "somebody", "hello"])`);
  },
  "presence: 5,000 clients enter one room in 2 s": async ({ crowd }) => {
    await crowd.connect(5000);
    return async () => {
      for (const [i, raw] of crowd.clients.entries()) {
        raw.send({ payload: '["1","1","room:1","phx_join",{}]' });
        if (i % 25 === 0) await sleep(9);
      }
    };
  },
  "presence: 200 clients enter a room of 20,000": async ({ crowd, svc }) => {
    await crowd.connect(200);
    await svc.run(`for i <- 1..20_000, do: TestApp.Presence.track("room:1", "other#{i}", %{online_at: 1_798_000_000}); Process.sleep(2000)`);
    return () => crowd.join("room:1");
  },
  "presence: a node meets a gateway with 20,000": async ({ crowd, svc }) => {
    await crowd.connect(10);
    for (const i of range(2000)) crowd.join(`room:${i}`);
    await sleep(3000);
    return () => svc.run(`Node.disconnect(${GATEWAY}); Node.connect(${GATEWAY})`);
  },
};

async function measure(what, prepare) {
  const run = await Run.start();
  try {
    const [svc, peer] = await Promise.all([run.beam("svc"), run.beam("peer")]);
    await svc.run(`TestPubSub.start(); TestApp.Presence.start(); defmodule Jason, do: def(encode!(p), do: ~s({"user":{"id":#{p.user.id}}}))`);
    const gateway = await run.gateway(prepare.settings || SETTINGS, { via: CPUS > 1 ? ["taskset", "-c", `${CPUS - 1}`] : [] });
    await gateway.waitLine(/is a member of PubSub/);
    const crowd = new Crowd(gateway);
    const act = await prepare({ crowd, svc, gateway });
    await crowd.quiet();
    const stop = watchTurns(peer);
    const from = Date.now();
    await act();
    const done = Date.now();
    await crowd.quiet();
    const [turn, state] = [await stop(), await gateway.state()];
    const count = (name) => state.get(name) || 0;
    console.log(`  ${what}: ${((Math.max(done, crowd.heardAt) - from) / 1000).toFixed(1)} s, longest turn ${turn.toFixed(1)} ms, ` +
      `${count("broadcasts_dropped_total") + count("broadcasts_refused_total")} lost, ${crowd.clients.length - count("connections")} clients closed`);
    for (const raw of crowd.clients) raw.destroy();
  } finally {
    await run.stop();
  }
}

(async () => {
  // The gateway has the last processor for itself, or its turns would look long.
  if (CPUS > 1) execFileSync("taskset", ["-acp", `0-${CPUS - 2}`, `${process.pid}`]);
  console.log("crowds: until the last client has everything, and the longest turn of the loop (budget 5 ms)");
  for (const [what, prepare] of Object.entries(CASES)) if (what.includes(process.env.CASES || "")) await measure(what, prepare);
})().catch((e) => {
  console.error(e);
  process.exit(1);
});
