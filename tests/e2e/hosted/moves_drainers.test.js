// If nothing has stopped, slow drainers go first, and no notice follows them (H-7206).
// `make phoenix` runs this with Phoenix.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const moves = require("../support/moves_rig");

const { MovesRig, checkClosed, checkMoved, many, movedTo, whileWriting, writersOf } = moves;
const PACED = { path: "/paced" };
const PAUSE_MS = 1000; // of that socket's drainer, whose batches have two channels
let rig;

before(async () => (rig = await MovesRig.start()));
after(() => rig?.run.stop());

const changing = () => ({ payload: () => ({ nonce: Math.random() }) }); // Only the notice saves such a client's pushes.
const endsOf = (notes, node) =>
  notes.filter((note) => note.node === node.node && note.what.startsWith("ended")).map(({ at }) => at);
const endsOfClients = (clients, node) => endsOf(writersOf(clients).flatMap((writer) => rig.ledger(writer)), node);

it("a slow drainer keeps its pace, and the clients of other sockets leave afterwards", async (t) => {
  const scene = await rig.deploy(t, [...many(3), ...many(3, PACED)]);
  const [clients, paced] = [scene.clients.slice(0, 3), scene.clients.slice(3)];
  await scene.old.run("Moves.add_own_channels(Moves.PacedSocket, 2)");
  const begun = Date.now();
  await rig.replaceWithoutNotice({ ...scene, clients }, "a slow drainer has run");
  await movedTo(paced, scene.next);
  checkClosed(paced);
  assert.ok(Math.min(...endsOfClients(clients, scene.old)) - begun >= 2 * PAUSE_MS, "channels of its own port count");
});

it("Phoenix's default drainer is slow from 10,000 LiveViews", async (t) => {
  const scene = await rig.deploy(t, many(1));
  await scene.old.run("Moves.add_own_channels(Phoenix.LiveView.Socket, 10_000)", 120000);
  await rig.replaceWithoutNotice(scene, "a slow drainer has run");
});

it("but it is not run early for other channels, however many it has", async (t) => {
  const scene = await rig.deploy(t, many(3, changing()));
  await scene.old.run("Moves.add_own_channels(Moves.Socket, 10_000)", 120000);
  await whileWriting(scene.clients, () => scene.old.kill("SIGTERM"));
  await rig.checkPushes(scene.clients, scene.next);
  checkMoved(scene.clients);
});

it("the node's log says so if it cannot count a drainer's channels", async (t) => {
  const scene = await rig.deploy(t, many(1));
  await scene.old.run("Process.unregister(Module.concat(Moves.Endpoint, Moves.PacedSocket))");
  await rig.replace(scene);
  assert.match(scene.old.log(Infinity), /cannot tell whether a socket's drainer is slow.*reason=.*noproc/);
});
