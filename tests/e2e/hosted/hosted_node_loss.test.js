// What a client of an application sees when it loses its node without a notice, by applications[].on_node_loss
//
// @timed its clients must move within the gateway's deadline
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { ROOT, Run, eventually, sleep } = require("../harness");
const { Conn } = require("../client");
const { PollConn, Poller } = require("../support/poller");

const settings = (policy, more = "") => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", reconnect_max_ms: 500}
listen: {port: @PORT@}
applications: [{nodes: [a@127.0.0.1, b@127.0.0.1], endpoint: App.Endpoint, on_node_loss: ${policy},
  rejoin_topics: ["room:feed"]}]\n${more}\n`;
const POLICIES = ["auto", "keep", "close"];
const CLOSED = '(WS close code=1012 reason="")';
const MOVED = [null, null, "beamgate", "moved", {}];
const lost = (ref, topic) => [ref, ref, topic, "phx_error", { reason: "channel_crash" }];

// Each client has its query, its topics, and what it gets by auto, keep and close.
const CLIENTS = {
  "a plain channel": ["", ["room:1"], [CLOSED, [lost("0", "room:1")], CLOSED]],
  "a LiveView": ["", ["room:1", "lv:1"], [CLOSED, [lost("0", "room:1"), lost("1", "lv:1")], CLOSED]],
  "a LiveView with the quick rejoin": [
    "&quick_rejoin=true",
    ["lv:2", "lv:1"],
    [...Array(2).fill([MOVED, lost("0", "lv:2"), lost("1", "lv:1")]), CLOSED],
  ],
  "a topic of rejoin_topics": ["", ["room:feed"], [[], [], CLOSED]],
  "no topic": ["", [], [[], [], CLOSED]],
  "a user whom the next node refuses": ["&user=eve", ["room:feed"], [CLOSED, CLOSED, CLOSED]],
};

const gateways = {};
const conns = {};
let run, a, b, v1, poller, waiting, bridged;

const node = (name) =>
  run.beam(name, { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });
const parse = (frame) => JSON.parse(frame);

async function joined(way, to, query, topics) {
  const conn = await way.open(to, `vsn=2.0.0${query}`);
  for (const [i, topic] of topics.entries()) {
    conn.send([`${i}`, `${i}`, topic, "phx_join", {}]);
    assert.equal(parse(await conn.inbox.take())[4].status, "ok");
  }
  return conn;
}

// All clients connect to the node a. Then the endpoint of b starts, and a stops in a way that gives no notice.
before(async () => {
  run = await Run.start();
  [a, b] = await Promise.all([node("a"), node("b")]);
  await b.run(':persistent_term.put(:banned, ["eve"]); App.Endpoint.stop()');
  const shared = 'sockets: [{path: /socket, channels: [{topic: "api:*"}]}]';
  for (const policy of POLICIES) gateways[policy] = await run.gateway(settings(policy), { name: policy });
  gateways.shared = await run.gateway(settings("auto", shared), { name: "shared" });
  for (const policy of POLICIES)
    for (const [what, [query, topics]] of Object.entries(CLIENTS))
      conns[`${policy} ${what}`] = await joined(Conn, gateways[policy], query, topics);
  v1 = await Conn.open(gateways.keep, "vsn=1.0.0");
  v1.send({ topic: "room:1", event: "phx_join", payload: {}, ref: "1", join_ref: "1" });
  await v1.recvJson();
  bridged = await joined(PollConn, gateways.shared, "", ["room:1", "room:feed", "api:1"]);
  poller = await new Poller(gateways.auto, "vsn=2.0.0").open();
  await b.run("App.Endpoint.start()");
  for (const gateway of Object.values(gateways)) await gateway.waitLine(/ready for clients.*node=b@/);
  waiting = poller.request("GET");
  await a.run("System.stop()");
  await a.exited;
  for (const gateway of Object.values(gateways)) await gateway.waitLine(/link down.*node="a@/);
});
after(() => {
  poller?.close();
  bridged?.terminate();
  return run?.stop();
});

for (const [column, policy] of POLICIES.entries())
  describe(policy, () => {
    for (const [what, [, topics, outcomes]] of Object.entries(CLIENTS))
      it(`${what} ${outcomes[column] === CLOSED ? "is closed" : "stays"}`, async () => {
        const conn = conns[`${policy} ${what}`];
        if (outcomes[column] === CLOSED) return assert.equal(await conn.recv(), CLOSED);
        for (const frame of outcomes[column]) assert.deepEqual(await conn.recvJson(), frame);
        if (!topics.includes("room:feed")) conn.send(["0", "8", "room:feed", "phx_join", {}]);
        if (!topics.includes("room:feed")) assert.equal((await conn.recvJson())[4].status, "ok");
        conn.send(["0", "9", "room:feed", "where", {}]);
        assert.deepEqual((await conn.recvJson())[4].response, { node: "b@127.0.0.1" });
      });
  });

it("a client of V1 hears of it in V1", async () => {
  const { topic, event, ref } = await v1.recvJson();
  assert.deepEqual([topic, event, ref], ["room:1", "phx_error", "1"]);
});

it("the polls of a session on that node get an empty 503 (A-022)", async () => {
  await waiting; // Phoenix may have ended it before the gateway has.
  await eventually(async () => {
    const { status, text } = await poller.request("GET");
    return status === 503 && text === "";
  }, "503");
});

it("those of a client that numbers its messages get 410, since it would repeat the others (A-022)", async () => {
  for (const [method, query] of Object.entries({ GET: "phx:ack=0", POST: "phx:seq=1" }))
    assert.deepEqual((await poller.request(method, { query })).json, { status: 410 });
});

it("a session of the gateway's long polling stays, and is opened anew on the next node (A-023)", async () => {
  assert.deepEqual(parse(await bridged.inbox.take()), lost("0", "room:1"));
  bridged.send(["1", "9", "room:feed", "where", {}]);
  assert.deepEqual(parse(await bridged.inbox.take())[4].response, { node: "b@127.0.0.1" });
});

it("without another node heartbeats are answered, no join is refused, and the client is closed", async () => {
  const conn = conns["keep a plain channel"];
  const from = gateways.keep.lines.length;
  await b.kill();
  await gateways.keep.waitLine(/clients have lost their node/, 10000, from);
  conn.send([null, "h", "phoenix", "heartbeat", {}]);
  conn.send(["7", "7", "room:late", "phx_join", {}]);
  assert.deepEqual(await conn.recvJson(), [null, "h", "phoenix", "phx_reply", { status: "ok", response: {} }]);
  assert.equal(await conn.recv(15000), CLOSED); // A move waits 7.5 s for a node.
  await assert.rejects(Conn.open(gateways.keep, "vsn=2.0.0"), { status: 503 });
});

it("a message that comes in the turn in which the node dies changes nothing about the close", async () => {
  const gateway = gateways.close;
  const from = gateway.lines.length;
  a = await node("a");
  await gateway.waitLine(/ready for clients.*node=a@/, undefined, from);
  const conn = await joined(Conn, gateway, "", ["room:1"]);
  await gateway.freeze();
  await a.kill("SIGKILL");
  conn.send(["0", "9", "room:1", "where", {}]);
  await sleep(100);
  gateway.thaw();
  assert.equal(await conn.recv(), CLOSED);
});
