// A node that has Phoenix.PubSub without Phoenix, beside one that has both.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, config, eventually } = require("../harness");

let run, svc, plain, gateway;

before(async () => {
  run = await Run.start();
  [svc, plain] = await Promise.all([run.beam("svc"), run.beam("plain")]);
  await svc.run(`TestPubSub.start(); Node.connect(:"plain@127.0.0.1")`);
  await plain.run("TestPubSub.start(1, phoenix: false)");
  gateway = await run.gateway(`${config()}\npubsub: {names: [MyApp.PubSub]}\n`);
  for (const name of ["svc", "plain"]) await gateway.waitLine(new RegExp(`node is a member of PubSub.*${name}@`));
});
after(() => run?.stop());

it("each gets a service's broadcasts in order, by a dispatcher that it has (B-031)", async () => {
  for (const node of [plain, svc]) await node.run(`TestPubSub.subscribe("user:7")`);
  const workers = await plain.run("TestPubSub.workers()");
  await svc.run(`for n <- 1..40,
    do: :ok = :rpc.call(:"${gateway.node}", Beamgate, :broadcast, ["user:7", "n", %{n: n}])`);
  const heard = `Enum.map(TestPubSub.heard("user:7"), & &1.payload["n"]) == Enum.to_list(1..40)`;
  for (const node of [plain, svc])
    await eventually(async () => (await node.run(heard)) === "true", `heard on ${node.name}`);
  assert.equal(await plain.run("TestPubSub.workers()"), workers);
  assert.equal(await svc.run(`TestPubSub.dispatchers("user:7")`), "[Phoenix.Channel.Server]");
});
