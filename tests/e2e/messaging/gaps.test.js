// A client with positions is told when it may have missed a broadcast (B-205, B-210), histories outlive what is no gap
// (B-209, B-211), and PubSubs of different names share nothing (B-026, B-027). With PHOENIX_APP the nodes run the real
// phoenix_pubsub. Each case has a cluster of its own, and they run side by side.
// @partly-timed
// @posix
"use strict";
const assert = require("node:assert/strict");
const path = require("node:path");
const { describe, it } = require("node:test");
const { Conn } = require("../client");
const { ROOT, Run, TIMED, config, eventually, sleep } = require("../harness");

const REAL = Boolean(process.env.PHOENIX_APP);
const CHANNELS = `    id: "user:{user_id}"
    channels:
      - {topic: "news:*", broadcasts: true, history: {size: 100}}
      - {topic: "price:*", broadcasts: true, history: {last_only: true}}\n`;
const settings = `${config().replace("    channels:\n", CHANNELS)}pubsub: {names: [MyApp.PubSub]}\n`;
const CLUB = '{topic: "club:*", event: club, broadcasts: true, history: {size: 100}, relay: {group: "{topic_rest}"}}';
const withGroups = settings.replace("    channels:\n", `$&      - ${CLUB}\n`);
// Nothing but PubSub makes this gateway dial the node.
const slowToReturn = settings
  .replace("reconnect_max_ms: 500", "reconnect_max_ms: 600000")
  .replace(/^services:\n(?: .*\n)*/m, "")
  .replace("PubSub]}", "PubSub], nodes: [svc@127.0.0.1]}");

const startReal = (name) => `Code.prepend_path("${process.env.MIX_BUILD_PATH}/lib/phoenix_pubsub/ebin")
  Phoenix.PubSub.Application.start(:normal, [])
  {:ok, _} = Supervisor.start_link([{Phoenix.PubSub, name: ${name}, pool_size: 2}], strategy: :one_for_one)`;

function startPubSub(node, name = "MyApp.PubSub") {
  if (!REAL) return node.run("TestPubSub.start(2)");
  return node.run(`test = self()
    spawn(fn -> ${startReal(name)}; send(test, :started); Process.sleep(:infinity) end)
    receive do: (:started -> :ok)`);
}

// Returns when the gateways that are connected have read the broadcast.
function say(node, topic, n, { event = "n", dispatcher = "Phoenix.PubSub", name = "MyApp.PubSub" } = {}) {
  const message = `%{__struct__: Phoenix.Socket.Broadcast, topic: "${topic}", event: "${event}", payload: %{n: ${n}}}`;
  let code = `TestPubSub.send_all("${topic}", ${message}, ${dispatcher})`;
  if (REAL) code = `Phoenix.PubSub.broadcast(${name}, "${topic}", ${message}, ${dispatcher})`;
  else if (name !== "MyApp.PubSub") code = `App.Endpoint.broadcast("${topic}", "${event}", %{n: ${n}})`;
  return node.run(`:ok = ${code}\nfor node <- Node.list(:hidden), do: :rpc.call(node, :erlang, :node, [], 1000)`);
}

function hears(node, gateway, group = "MyApp.PubSub.Adapter_2") {
  const members = () => node.run(`for pid <- :pg.get_members(Phoenix.PubSub, ${group}), do: node(pid)`);
  return eventually(async () => (await members()).includes(gateway.node), `${gateway.name} hears ${node.name}`);
}

// Returns the reply, and the frames that follow it at once.
async function join(gateway, topic, recover = "", user) {
  const conn = await Conn.open(gateway, user && `user_id=${user}&vsn=2.0.0`);
  conn.send(["1", "1", topic, "phx_join", recover === null ? {} : { recover }]);
  const [reply, ...frames] = (await conn.fence()).map((frame) => JSON.parse(frame));
  return { conn, ...reply[4].response, numbers: frames.map((frame) => frame[4].n) };
}

// Each attempt closes its connections, because a user may have only so many.
function gapEnds(gateway) {
  const recovers = async () => {
    const first = await join(gateway, "news:1");
    const second = await join(gateway, "news:1", first.position);
    await Promise.all([first.conn.close(), second.conn.close()]);
    return second.recovered;
  };
  return eventually(recovers, "a new position holds");
}

const next = async ({ conn }) => (await conn.recvJson()).slice(3);
const PHX_ERROR = ["phx_error", { reason: "channel_crash" }];

// Returns when svc knows the node as a member.
async function becomeMember(node, svc) {
  await node.run(`Node.connect(:"${svc.node}")`);
  await Promise.all([hears(node, svc), hears(svc, node)]);
}

// The processes on a node that wait for new members on behalf of a gateway.
const WATCHERS = `(for pid <- Process.list(), {:monitors, list} <- [Process.info(pid, :monitors)],
  {:process, {Phoenix.PubSub, node()}} in list, do: pid)`;
const watchers = async (node) => Number(await node.run(`length(${WATCHERS})`));
const isWatched = (node) => eventually(async () => (await watchers(node)) === 1, `${node.name} is watched`);

function inCluster(title, test, text = settings) {
  it(title, async () => {
    const run = await Run.start();
    try {
      const svc = await run.beam("svc");
      await startPubSub(svc);
      const one = await run.gateway(text, { name: "one" });
      await hears(svc, one);
      await test({ run, svc, one });
    } finally {
      await run.stop();
    }
  });
}

describe("gaps", { concurrency: 3 }, () => {
  inCluster("a cut link ends the channels with positions, which do not recover", async ({ svc, one }) => {
    const [ann, plain] = [await join(one, "news:1"), await join(one, "news:1", null)];
    await say(svc, "news:1", 1);
    const [, position] = await ann.conn.recvJson();
    await one.freeze();
    await svc.run(`Node.disconnect(:"${one.node}")\n:sys.get_state(Phoenix.PubSub)`);
    await say(svc, "news:1", 2);
    one.thaw();
    await hears(svc, one);
    await say(svc, "news:1", 3);
    assert.deepEqual(await next(ann), PHX_ERROR);
    assert.equal((await join(one, "news:1", position)).recovered, false);
    assert.deepEqual([await next(plain), await next(plain)], [["n", { n: 1 }], ["n", { n: 3 }]]);
  });

  inCluster("a member of a relay group stays accepted when a node starts (R-117)", async ({ run, svc, one }) => {
    const relay = (fun, args) => svc.run(`:rpc.call(:"${one.node}", PhoenixGenApi.Relay, :${fun}, ["c", ${args}])`);
    assert.equal(await relay("create_group", ':private, "boss", nil'), ":ok");
    assert.equal(await relay("join_group", '"ann", nil'), "{:ok, :pending}");
    assert.equal(await relay("accept_member", '"boss", "ann"'), ":ok");
    const ann = await join(one, "club:c", "", "ann");
    const third = await run.beam("third");
    await startPubSub(third);
    await third.run(`Node.connect(:"${svc.node}")`);
    assert.deepEqual(await next(ann), PHX_ERROR);
    await hears(third, one);
    await gapEnds(one); // The end of the gap would end the next channel too.
    const again = await join(one, "club:c", ann.position, "ann");
    const request = { service: "relay", request_type: "relay_msg", request_id: "r" };
    again.conn.send(["1", "2", "club:c", "club", { ...request, args: { group_id: "c", message: "hi" } }]);
    const [, answer] = await next(again);
    assert.deepEqual([answer.error, answer.success], [null, true]);
  }, withGroups);

  inCluster("a node that starts is a gap, one that stops in order is none", async ({ run, svc, one }) => {
    const ann = await join(one, "news:1");
    await say(svc, "price:1", 7);
    const third = await run.beam("third");
    await startPubSub(third);
    await third.run(`Node.connect(:"${svc.node}")`);
    await hears(third, one);
    await say(third, "news:1", 1);
    assert.deepEqual(await next(ann), PHX_ERROR);
    const price = await join(one, "price:1");
    assert.deepEqual([price.recovered, price.numbers], [false, [7]]);

    await gapEnds(one);
    const bob = await join(one, "news:1");
    await third.run(`for group <- :pg.which_groups(Phoenix.PubSub),
      do: :pg.leave(Phoenix.PubSub, group, :pg.get_local_members(Phoenix.PubSub, group))`); // as its application stops
    await one.waitLine(/no member of PubSub any more.*third@/);
    await third.kill();
    await one.waitLine(/link down.*third@/);
    await say(svc, "news:1", 2);
    assert.deepEqual(await next(bob), ["n", { n: 2 }]);
    assert.equal((await join(one, "news:1", bob.position)).recovered, true);
  });

  inCluster("a member that is gone before it was reached is a gap", async ({ run, svc, one }) => {
    const job = await run.beam("job");
    await startPubSub(job);
    const ann = await join(one, "news:1");
    await one.freeze();
    await becomeMember(job, svc);
    await say(job, "news:1", 2);
    await job.kill();
    await eventually(async () => !(await svc.run("Node.list()")).includes("job@"), "job is gone");
    one.thaw();
    assert.deepEqual(await next(ann), PHX_ERROR);
    await gapEnds(one);
    assert.equal((await join(one, "news:1", ann.position)).recovered, false);
  });

  inCluster("nobody recovers while a member does not send to the gateway", async ({ run, svc, one }) => {
    const job = await run.beam("job");
    await startPubSub(job);
    await job.run(`Node.set_cookie(:"${one.node}", :another)`);
    const ann = await join(one, "news:1");
    await becomeMember(job, svc);
    assert.deepEqual(await next(ann), PHX_ERROR);
    await sleep(3500); // longer than a member may be unlisted
    const bob = await join(one, "news:1");
    await say(job, "news:1", 2);
    assert.equal((await join(one, "news:1", bob.position)).recovered, false);

    await job.run(`Node.set_cookie(:"${one.node}", Node.get_cookie())`);
    await hears(job, one);
    assert.deepEqual(await next(bob), PHX_ERROR);
    await gapEnds(one);
    assert.equal((await join(one, "news:1", bob.position)).recovered, false);
  });

  inCluster("a node has one watcher, which outlives its pg and ends with the link", async ({ svc, one }) => {
    await isWatched(svc);
    await svc.run(`:persistent_term.put(:watcher, hd(${WATCHERS}))`);
    if (!REAL) await svc.run("TestPubSub.restart_scope()");
    await hears(svc, one);
    await isWatched(svc);
    one.stopping = true;
    await one.kill();
    const isAlive = () => svc.run("Process.alive?(:persistent_term.get(:watcher))");
    await eventually(async () => (await isAlive()) === "false", "the watcher has ended");
    assert.equal(await watchers(svc), 0);
  });

  inCluster("the only node is heard again soon, whatever the pause between attempts is", async ({ svc, one }) => {
    let ms;
    // Each short connection doubles the pause, so the last one is 12.8 s at least.
    for (let cuts = 0; cuts < 9; cuts++) {
      const [from, cut] = [one.lines.length, Date.now()];
      await svc.run(`Node.disconnect(:"${one.node}")`);
      await one.waitLine(/is a member of PubSub/, 5000, from);
      ms = Date.now() - cut;
    }
    if (TIMED) assert.ok(ms < 8000, `${ms} ms`);
  }, slowToReturn);

  inCluster("a new gateway has the histories, and its death is no gap", async ({ run, svc, one }) => {
    await sleep(7000); // a position holds elsewhere if its gateway has heard everything for five seconds
    const ann = await join(one, "news:1");
    for (const n of [1, 2]) await say(svc, "news:1", n);
    await say(svc, "price:1", 7);
    const two = await run.gateway(settings, { name: "two" });
    await hears(svc, two);
    await say(svc, "news:1", 3);
    const [moved, price] = [await join(two, "news:1", ann.position), await join(two, "price:1")];
    assert.deepEqual([moved.recovered, moved.repeated, moved.numbers], [true, true, [1, 2, 3]]);
    assert.deepEqual([price.recovered, price.numbers], [true, [7]]);

    two.stopping = true;
    await two.kill();
    await one.waitLine(/link down.*two@/);
    const back = await join(one, "news:1", ann.position);
    assert.deepEqual([back.recovered, back.numbers], [true, [1, 2, 3]]);
  });

  inCluster("another PubSub or dispatcher reaches nobody who is not its own", async ({ run, svc, one }) => {
    const standin = JSON.stringify(path.join(ROOT, "tests", "hosted", "standin.exs"));
    const app = await run.beam("app1", { main: `Code.require_file(${standin}); TestNode.main()` });
    await one.waitLine(/ready for clients/);
    const hosted = await Conn.open(one, "user=u1&vsn=2.0.0");
    const listen = async () => {
      const conn = await Conn.open(one, "user_id=u1&vsn=2.0.0", { path: "/own/websocket" });
      return conn.join("news:1");
    };
    let own = await listen();
    await app.run('App.Endpoint.broadcast("news:1", "n", %{n: 1})');
    await say(svc, "news:1", 2, { dispatcher: "MyApp.ToNobody" });
    assert.deepEqual(await next({ conn: own }), PHX_ERROR);
    await own.join("news:1", "2");
    await say(svc, "news:1", 3);
    assert.deepEqual(await next({ conn: own }), ["n", { n: 3 }]);
    await one.waitLine(/dispatcher of its own.*MyApp.ToNobody/);

    await say(svc, "user:u1", 0, { event: "disconnect" });
    assert.equal((await own.closed).code, 1001);
    assert.deepEqual(await hosted.fence(), []);
    own = await listen();
    await app.run('App.Endpoint.broadcast("user:u1", "disconnect", %{})');
    assert.equal((await hosted.closed).code, 1001);
    assert.deepEqual(await own.fence(), []);
  }, `${settings.replace("path: /socket", "path: /own")}
applications: [{nodes: ["app1@127.0.0.1"], endpoint: App.Endpoint}]\n`);
});
