// Presence beside trackers that have other options than the defaults (T-026, T-027). The periods need the real
// Phoenix.Tracker, which `make phoenix` has.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, config, eventually, sleep } = require("../harness");
const { settled, spySocket } = require("../support/phoenix_client");

const PRESENCE = 'presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["room:*"]}]';
const settings = (...names) =>
  config()
    .replace("services:", `${PRESENCE}\nservices:`)
    .replace("channels:\n", 'channels:\n      - {topic: "room:*", event: api}\n')
    .replace('["svc@127.0.0.1"]', JSON.stringify(names.map((name) => `${name}@127.0.0.1`)));
const skip = !process.env.PHOENIX_APP && "needs the real Phoenix and PhoenixGenApi: make phoenix";
const sockets = [];
let run;

before(async () => {
  run = await Run.start();
});
after(() => {
  for (const socket of sockets) socket.disconnect();
  return run?.stop();
});

// A node with one user and these options, and a gateway with another. diffs are those that the gateway's client gets.
async function pair(name, options) {
  const node = await run.beam(name);
  await node.run(`Code.prepend_path("${process.env.MIX_BUILD_PATH}/lib/phoenix_pubsub/ebin")
    Code.require_file("${ROOT}/tests/hosted/tracker.exs"); :ok`, 60000);
  await node.run(`TestApp.Presence.start(1, ${options}); TestApp.Presence.track("room:1", "nina", %{}); :ok`);
  const gateway = await run.gateway(settings(name), { name: `gw_${name}` });
  const { socket } = spySocket(gateway, { params: { user_id: "ann" } });
  const channel = socket.channel("room:1");
  const [joins, leaves] = [[], []];
  sockets.push(socket);
  channel.on("presence_state", (state) => joins.push(...Object.keys(state)));
  channel.on("presence_diff", (diff) => {
    joins.push(...Object.keys(diff.joins));
    leaves.push(...Object.keys(diff.leaves));
  });
  assert.equal((await settled(channel.join()))[0], "ok");
  const listed = () => node.run('for {key, _} <- TestApp.Presence.list("room:1"), do: key');
  await eventually(async () => joins.includes("nina") && (await listed()).includes("ann"), "they see each other");
  return { listed, leaves };
}

describe("trackers with other options", { concurrency: true }, () => {
  it("a node that speaks rarely keeps its users (T-026)", { skip }, async () => {
    const { leaves } = await pair("slow", "broadcast_period: 5000");
    await sleep(64000); // its heartbeats are 55 s apart
    assert.deepEqual(leaves, []);
  });

  it("a node that waits briefly keeps the gateway's users (T-026)", { skip }, async () => {
    const { listed } = await pair("fast", "broadcast_period: 200");
    for (const end = Date.now() + 12000; Date.now() < end; await sleep(100)) assert.match(await listed(), /ann/);
  });

  it("the size of the pool is chosen anew when a node goes (T-027)", async () => {
    const [wide, narrow] = await Promise.all(["wide", "narrow"].map((name) => run.beam(name)));
    const start = (node, size) =>
      node.run(`spawn(fn ->
        :pg.start(Phoenix.PubSub)
        :ets.insert(:ets.new(TestApp.Presence, [:named_table]), {:pool_size, ${size}})
        :pg.join(Phoenix.PubSub, TestApp.PubSub.Adapter, self())
        Process.sleep(:infinity)
      end); :ok`);
    await start(narrow, 2);
    const gateway = await run.gateway(settings("wide", "narrow"), { name: "pool" });
    const sizes = () => [...gateway.log(1000).matchAll(/as many shards.*pool_size=(\d+)/g)].map((m) => m[1]).join();
    await eventually(() => sizes() === "2", "the size of the first node");
    await start(wide, 4);
    await gateway.waitLine(/tracker are not known.*wide@/, 30000);
    assert.equal(sizes(), "2");
    await narrow.kill();
    await eventually(() => sizes() === "2,4", "the size of the node that is left");
  });
});
