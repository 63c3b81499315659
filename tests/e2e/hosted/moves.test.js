// A deploy loses no push, and after a crash the gateway loses none that it holds.
// `make phoenix` runs this with Phoenix.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { eventually } = require("../harness");
const { MovesRig, PATIENT, V1, checkMoved, enlisted, whileWriting, writersOf } = require("../support/moves_rig");
const { settled } = require("../support/phoenix_client");

const CALLS = 'sockets: [{path: /socket, user_id_param: user, channels: [{topic: "api:*", event: api}]}]\n';
const SOON = { rejoinAfterMs: () => 100 };
const NULL_JOIN_REFS = {
  encode: ({ join_ref: joinRef, ref, topic, event, payload }, done) =>
    done(JSON.stringify([event === "phx_join" ? joinRef : null, ref, topic, event, payload])),
};
let rig;

before(async () => (rig = await MovesRig.start()));
after(() => rig?.run.stop());

// Replaces the node of each kind of client, on a gateway with calls and on one with workers.
async function deployAllKinds(t, overlap) {
  const old = await rig.onlyNode();
  const gateways = [
    await rig.gateway(t, { more: PATIENT + CALLS, overlap }),
    await rig.gateway(t, { workers: 2, overlap }),
  ];
  const kinds = [
    {},
    V1,
    { topics: ["room:bytes"] },
    { topics: ["room:1", "room:2", "room:bytes"] },
    { topics: ["kept:1"] },
    { topics: ["kept:1", "room:1"] },
    { params: { quick_rejoin: true }, rejoinAfterMs: () => 0 },
  ];
  const clients = (await Promise.all(gateways.map((gateway) => rig.clients(t, gateway, kinds)))).flat();
  const [caller] = await rig.clients(t, gateways[0], [{ params: { user: "ann" } }]);
  const calls = caller.socket.channel("api:lobby");
  let callErrors = 0;
  calls.onError(() => callErrors++);
  assert.equal((await settled(calls.join()))[0], "ok");
  clients.push(caller);
  const next = await rig.successor(...gateways);
  await next.run("Moves.tick()");
  await old.run("Moves.Store.set_save_ms(500)");
  await enlisted(old, ...gateways);
  await eventually(() => clients[0].writers[0].ticks.length > 0, "broadcasts arrive");

  await whileWriting(clients, () => old.kill("SIGTERM"));
  await rig.checkPushes(clients, next);
  checkMoved(clients);
  assert.deepEqual([callErrors, calls.isJoined()], [0, true]);
  assert.doesNotMatch(old.log(), /error/i);
  return { old, clients };
}

it("a planned stop loses no push, and no client joins before the old application has saved (H-7200)", async (t) => {
  const { old, clients } = await deployAllKinds(t, false);
  rig.checkSavedFirst(clients, old);
});

it("with overlap, a join waits only for its old channel's end, and so does the node (A-5320)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t, { overlap: true });
  const clients = await rig.clients(t, gateway, [{ ...SOON, topics: ["room:1", "room:2"] }, { topics: ["kept:1"] }]);
  const [quick] = await rig.clients(t, gateway, [SOON]);
  const next = await rig.successor(gateway);
  await enlisted(old, gateway);
  await old.run("Moves.shut(:slow)");
  const busy = clients.map((client) => client.writers[0]);
  for (const writer of busy) writer.push({ gate: "slow" });
  await eventually(async () => (await old.run("Moves.waiting(:slow)")) === "2", "the pushes run");

  await whileWriting(clients, async () => {
    old.process.kill("SIGTERM");
    await eventually(() => quick.writers[0].node === next.node, "an idle client has moved");
    await eventually(() => clients[0].writers[1].node === next.node, "so has a busy client's idle topic (H-5307)");
    for (const writer of busy) assert.ok(rig.ledger(writer).every(({ node }) => node === old.node));
    await old.run("Moves.open(:slow)");
    await old.exited;
  });
  await rig.checkPushes(clients, next);
  checkMoved(clients);
  for (const writer of writersOf(clients)) {
    const life = rig.ledger(writer).filter(({ what }) => !/^\d/.test(what));
    const expected = [`joined ${old.node}`, `ended:{:shutdown,:draining} ${old.node}`, `joined ${next.node}`];
    assert.deepEqual(
      life.map(({ what, node }) => `${what} ${node}`),
      expected,
    );
  }
});

it("with overlap, a planned stop loses no push and no reply either (H-5300, H-5302)", (t) => deployAllKinds(t, true));

it("the gateway's own stop warns an idle client, and serves a push that crosses the notice (P-7210)", async (t) => {
  await rig.onlyNode();
  const gateway = await rig.gateway(t);
  const [client] = await rig.clients(t, gateway, [{}]);
  const [writer] = client.writers;
  client.socket.conn.prependListener("message", (text) => `${text}`.includes("phx_error") && writer.push());
  await gateway.stop();
  await eventually(() => client.closes.length > 0, "it is closed");
  assert.deepEqual([writer.errors[0], client.closes[0]], [{ reason: "restart" }, 1012]);
  await eventually(() => rig.ran(writer).length > 0, "the push has run");
});

it("after a crash, a push that crosses phx_error follows a join with the same payload (H-5310)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t, { defaults: "1.0", more: "" });
  let doc = "first";
  const kinds = [{}, V1, NULL_JOIN_REFS, { topics: ["room:1", "room:bytes"] }].map((kind) => ({ ...SOON, ...kind }));
  const clients = await rig.clients(t, gateway, kinds);
  const [editor] = await rig.clients(t, gateway, [{ ...SOON, payload: () => ({ doc }) }]);
  const next = await rig.successor(gateway);
  const all = [...clients, editor];
  for (const { socket } of all) socket.conn.pause();
  await old.kill();
  await gateway.waitLine(/clients have lost their node/);
  doc = "second";
  for (const writer of [...writersOf(all), ...writersOf(all)]) writer.push();
  for (const { socket } of all) socket.conn.resume();

  await eventually(() => writersOf(all).every((writer) => writer.node === next.node), "all have moved");
  await rig.checkPushes(clients, next);
  checkMoved(all);
  const [writer] = editor.writers;
  writer.push();
  await eventually(() => writer.replies.length > 0, "the editor's reply");
  assert.deepEqual([writer.replies, rig.ran(writer)], [[3], [3]]);
  assert.equal(await gateway.metric("hosted_messages_dropped_total"), 2);
});

it("but not one of Absinthe, whose client sends it again itself (H-5310)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t);
  const clients = await rig.clients(t, gateway, [{ ...SOON, topics: ["__absinthe__:control"] }]);
  const [writer] = writersOf(clients);
  const next = await rig.successor(gateway);
  clients[0].socket.conn.pause();
  await old.kill();
  await gateway.waitLine(/clients have lost their node/);
  writer.push();
  clients[0].socket.conn.resume();
  await eventually(() => writer.node === next.node, "it has moved");
  await settled(writer.channel.push("write", { n: 1 }));
  assert.deepEqual(rig.ran(writer), [1]);
});
