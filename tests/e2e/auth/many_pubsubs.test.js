// A gateway that is told no PubSub hears logouts on each one that it finds. If there are too many, it says so (B-8701).
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { POSIX, Run, ctl, eventually } = require("../harness");
const { threshold } = require("../support/thresholds");

const MOST = threshold("pubsub.c", "FOUND_MAX");
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
services:
  - {service: user_service, nodes: [svc@127.0.0.1], module: TestService.Supporter, function: get_config,
     args: [user_service]}
sockets: [{path: /socket, id: "users:{user_id}", user_id_param: user_id, channels: [{topic: "api:*"}]}]
`;

let run, svc, gateways;

const group = (n) => `:"Elixir.App#{${n}}.PubSub.Adapter"`;
const startPubSubs = (range) =>
  svc.run(`for n <- ${range}, do: :pg.join(Phoenix.PubSub, ${group("n")}, spawn(Process, :sleep, [:infinity]))`);
const membersOf = (n) => `Enum.reject(:pg.get_members(Phoenix.PubSub, ${group(n)}), &(node(&1) == node()))`;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run(":pg.start(Phoenix.PubSub)");
  await startPubSubs(`1..${MOST}`);
  gateways = [await run.gateway(`${SETTINGS}workers: 0\n`, { name: "alone" })];
  if (!POSIX) gateways.push(await run.gateway(`${SETTINGS}workers: 2\n`, { name: "many" }));
});
after(() => run?.stop());

it("a logout on any of the PubSubs closes its sockets", async () => {
  const processes = POSIX ? 1 : 3;
  const allHaveJoined = `Enum.all?(1..${MOST}, fn n -> length(${membersOf("n")}) == ${processes} end)`;
  await eventually(async () => (await svc.run(allHaveJoined)) === "true", "the gateways have joined each PubSub");
  const open = (gateway) => Array.from({ length: MOST }, (_, i) => Conn.open(gateway, `user_id=${i + 1}&vsn=2.0.0`));
  const conns = await Promise.all(gateways.flatMap(open));
  await svc.run(`for n <- 1..${MOST}, member <- ${membersOf("n")} do
    message = %{__struct__: Phoenix.Socket.Broadcast, topic: "users:#{n}", event: "disconnect", payload: %{}}
    send(member, {:forward_to_local, message.topic, message, Phoenix.Channel.Server})
  end`);
  for (const conn of conns) assert.match(await conn.recv(), /^\(WS close code=1001/);
  for (const gateway of gateways) assert.equal((await gateway.get("/ready")).status, 200);
});

it("with one more, the gateway is not ready until the file names one", async () => {
  await startPubSubs(`[${MOST + 1}]`);
  for (const gateway of gateways) {
    // Each worker learns of the PubSub by itself, so both checks are of one answer.
    const saysWhy = (answer) => /set pubsub\.names/.test(answer.body) && answer;
    assert.equal((await eventually(async () => saysWhy(await gateway.get("/ready")), "it says why")).status, 503);
    await eventually(async () => /too\s+many\s+PubSubs/.test((await ctl(gateway, "health")).out), "health says why");
  }
  await run.gateway(`${SETTINGS}pubsub: {names: [App1.PubSub]}\n`, { name: "named" });
});
