// A deploy loses no push, and after a crash the gateway loses none that it holds for a client that stays.
// `make phoenix` runs this with Phoenix.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { eventually } = require("../harness");
const moves = require("../support/moves_rig");
const { settled } = require("../support/phoenix_client");

const { MovesRig, PATIENT, V1, checkClosed, checkMoved, enlisted, movedTo, whileWriting, writersOf } = moves;
const KEEP = { application: ", on_node_loss: keep" };
const CALLS = 'sockets: [{path: /socket, user_id_param: user, channels: [{topic: "api:*", event: api}]}]\n';
const SOON = { rejoinAfterMs: () => 100 };
const NULL_JOIN_REFS = {
  encode: ({ join_ref: joinRef, ref, topic, event, payload }, done) =>
    done(JSON.stringify([event === "phx_join" ? joinRef : null, ref, topic, event, payload])),
};
let rig;

before(async () => (rig = await MovesRig.start()));
after(() => rig?.run.stop());

it("a planned stop loses no push, and no client joins before the old application has saved (H-7200)", async (t) => {
  const old = await rig.onlyNode();
  const gateways = [await rig.gateway(t, { more: PATIENT + CALLS }), await rig.gateway(t, { workers: 2 })];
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
  rig.checkSavedFirst(clients, old);
});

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

it("a crash closes clients, but with keep a crossing push follows a join with its payload (H-5310)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t, KEEP);
  const usual = await rig.gateway(t);
  const closed = await rig.clients(t, usual, [{}]);
  let doc = "first";
  const kinds = [{}, V1, NULL_JOIN_REFS, { topics: ["room:1", "room:bytes"] }].map((kind) => ({ ...SOON, ...kind }));
  const clients = await rig.clients(t, gateway, kinds);
  const [editor] = await rig.clients(t, gateway, [{ ...SOON, payload: () => ({ doc }) }]);
  const next = await rig.successor(gateway, usual);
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
  await movedTo(closed, next);
  checkClosed(closed);
});

it("but not one of Absinthe, whose client sends it again itself (H-5310)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t, KEEP);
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
