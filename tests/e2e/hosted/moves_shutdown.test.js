// A deploy in which the old application ends before its clients join the next node, beside all that can delay that end.
// `make phoenix` runs this with Phoenix.
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { TIMED, ctl, eventually, httpGet, sleep } = require("../harness");
const { RELEASE } = require("../support/releases");
const moves = require("../support/moves_rig");

const { MovesRig, NOTICE, REAL, areTold, checkMoved, enlisted, many, movedTo, openSoon, waitAt } = moves;
const { whileWriting, writersOf } = moves;
const HAS_COWBOY = REAL && fs.existsSync(path.join(process.env.MIX_BUILD_PATH, "lib/plug_cowboy"));
const QUICK = { params: { quick_rejoin: true }, rejoinAfterMs: () => 0 };
const KINDS = [{}, QUICK, { topics: ["kept:1", "room:bytes"] }];
const STREAMS = `sockets: [{path: /api, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services:
  - {service: user_service, nodes: [@OLD@], module: TestService.Supporter, function: get_config, args: [user_service]}
`;
let rig;

before(async () => (rig = await MovesRig.start()));
after(() => rig?.run.stop());

const replace = (scene, stop) => rig.replace(scene, stop);

it("clients wait for a slow handler, and for a silent client only a second (H-7201, H-7202)", async (t) => {
  const scene = await rig.deploy(t, [{}, ...KINDS], { more: NOTICE });
  const [silent, ...clients] = scene.clients;
  silent.socket.conn.pause();
  clients[0].writers[0].push({ ms: 700 });
  await replace({ ...scene, clients });
  silent.socket.conn.resume();
  await movedTo([silent], scene.next);
  assert.doesNotMatch(scene.gateway.log(Infinity), /still busy|cannot be warned/);
});

it("on Cowboy too", { skip: !HAS_COWBOY && "needs Phoenix with plug_cowboy: make phoenix" }, async (t) => {
  await (await rig.onlyNode()).kill();
  await rig.node("a", { server: "cowboy" });
  await replace(await rig.deploy(t, KINDS));
});

it("clients are served while another application stops, and then get no notice (H-7200)", async (t) => {
  const scene = await rig.deploy(t, many(2));
  const { old, clients } = scene;
  await old.run("Moves.Late.start()");
  old.process.kill("SIGTERM");
  await waitAt(old, "late");
  await rig.checkPushes(clients, old);
  checkMoved(clients, 0);
  await rig.replaceWithoutNotice(scene, "another application has already stopped", () => openSoon(old, "late"));
});

it("the notice follows the page of a gateway that came earlier (H-7200)", async (t) => {
  const old = await rig.onlyNode();
  const first = await rig.gateway(t, { application: ", pages: true" });
  await first.waitLine(/ready for pages/, 60000, 0);
  const second = await rig.gateway(t);
  const clients = await rig.clients(t, second, KINDS);
  await old.run("Moves.shut(:page)");
  const page = httpGet(first.port, "/");
  await waitAt(old, "page");
  const next = await rig.successor(first, second);
  await enlisted(old, first, second);
  old.process.kill("SIGTERM");
  await sleep(1000); // The second gateway's sentinel ends now.
  checkMoved(clients, 0);
  await replace({ old, next, clients }, () => openSoon(old, "page"));
  assert.equal((await page).body, "done");
});

it("a function's stream on the node leaves the time for a notice (H-7200)", async (t) => {
  const old = await rig.onlyNode();
  const scene = await rig.deploy(t, KINDS, { more: NOTICE + STREAMS.replace("@OLD@", old.node) });
  const conn = await (await Conn.open(scene.gateway, undefined, { path: "/api/websocket" })).join();
  t.after(() => conn.terminate());
  await eventually(async () => (await conn.call("echo", { msg: "m" })).push.success, "the functions are there");
  const stream = { service: "user_service", request_type: "stream_ticks", request_id: "s", args: { ms: 600000 } };
  conn.send(["1", "s", "api:lobby", "api", stream]);
  while (!/"tick":1/.test(await conn.recv()));
  await replace(scene);
});

it("clients beyond the backlog wait too, and the log names the remedy (H-7201)", async (t) => {
  const scene = await rig.deploy(t, [...many(5), ...many(5, QUICK)], { application: ", rejoin_rate: 2" });
  await replace(scene);
  assert.match(scene.gateway.log(Infinity), /cannot be warned in advance.* clients=4 .*rejoin_rate to a third/);
});

it("a LiveView with the quick rejoin is not told early, but waits for the application's end (H-7203)", async (t) => {
  const { old, next, clients } = await rig.deploy(t, [{ ...QUICK, topics: ["lv:1"] }]);
  await old.run("Moves.Store.set_save_ms(500)");
  await old.kill("SIGTERM");
  await movedTo(clients, next);
  checkMoved(clients);
  rig.checkSavedFirst(clients, old);
});

it("an endless handler and an endless save hold up nobody for ever (H-7202, H-7203)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(2));
  await old.run("Moves.shut(:slow); Moves.shut(:save)");
  clients[0].writers[0].push({ gate: "slow" });
  await waitAt(old, "slow");
  old.process.kill("SIGTERM");
  await whileWriting([clients[1]], () => movedTo(clients, next));
  await waitAt(old, "save");
  await rig.checkPushes([clients[1]], next);
  assert.match(gateway.log(Infinity), /channels are still busy[^]*old node is still shutting down/);
  await old.kill();
});

// OTP 25 keeps its links for a second after its applications have ended.
it("clients do not wait for the link's end (H-7203)", { skip: !TIMED && "needs TIMED=1" }, async (t) => {
  const scene = await rig.deploy(t, [QUICK]);
  await replace(scene);
  const [ended, joined] = rig.ledger(scene.clients[0].writers[0]).filter(({ what }) => !/^\d/.test(what)).slice(1);
  assert.ok(joined.at - ended.at < 1000, `${joined.at - ended.at} ms, for a save of 500`);
});

it("a gateway that hangs is awaited only once (H-7200)", async (t) => {
  const old = await rig.onlyNode();
  const gateway = await rig.gateway(t);
  await enlisted(old, gateway);
  gateway.process.kill("SIGSTOP");
  await old.kill("SIGTERM").finally(() => gateway.process.kill("SIGCONT"));
  assert.equal(old.lines.filter((line) => /the shutdown waits/.test(line)).length, 1, old.log());
});

it("without a successor nobody is told early, and clients with keep outlast the restart (H-5305)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(3), { application: ", on_node_loss: keep" });
  assert.equal((await ctl(gateway, "cordon", next.node)).code, 0);
  await old.kill("SIGTERM");
  await whileWriting(clients, () => ctl(gateway, "uncordon", next.node));
  await rig.checkPushes(clients, next);
  checkMoved(clients);
});

it("an upgrade takes over clients that wait for the application's end (H-5306)", async (t) => {
  const { old, next, gateway, clients } = await rig.deploy(t, many(4), { workers: 2 });
  await old.run("Moves.Store.set_save_ms(500)");
  for (const writer of writersOf(clients)) writer.push({ ms: 1000 });
  old.process.kill("SIGTERM");
  await areTold(clients);
  await Promise.all([ctl(gateway, "upgrade"), old.exited]);
  await eventually(() => clients.every(({ closes }) => closes.length > 0), "all are closed");
  await rig.checkPushes(clients, next);
});

// The oldest sentinel waits, and the newest hook for SIGTERM.
for (const oldFirst of [true, false])
  it(`the last release shares a node, and comes ${oldFirst ? "first" : "last"}`, { skip: RELEASE.skip }, async (t) => {
    await (await rig.onlyNode()).kill();
    const old = await rig.onlyNode();
    const kinds = [{ binary: RELEASE.program }, {}];
    const gateways = [];
    for (const options of oldFirst ? kinds : kinds.reverse()) {
      gateways.push(await rig.gateway(t, options));
      await enlisted(old, ...gateways);
    }
    const clients = (await Promise.all(gateways.map((gateway) => rig.clients(t, gateway, KINDS)))).flat();
    await replace({ old, next: await rig.successor(...gateways), clients });
  });
