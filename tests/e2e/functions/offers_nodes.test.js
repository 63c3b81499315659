// E-160: offers beside the cached answer of a nodes function, which functions share, and which may lack a canary.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, config, eventually, sleep } = require("../harness");
const rig = require("../support/two_releases");

// Each call waits until the test gives its answer, except those of one service, which are counted.
const HELD = `defmodule Held do
  def nodes(:excluded_asked), do: (File.write!("calls", "x", [:append]); [:"shop1@127.0.0.1"])
  def nodes(name), do: (Process.register(self(), name); receive do: (nodes -> Process.unregister(name); nodes))
  def answer(name, nodes), do: (pid = Process.whereis(name)) != nil and (
    ref = Process.monitor(pid); send(pid, nodes); receive do: ({:DOWN, ^ref, _, _, _} -> true))
  def push(gateway, service) do
    {:ok, all} = TwoReleases.get_config(service)
    all = Enum.map(all, &%{&1 | nodes: {Held, :nodes, [:"#{service}"]}})
    alias PhoenixGenApi.ConfigPusher
    config = ConfigPusher.from_service_config(service, [node()], all, config_version: TwoReleases.version())
    {:ok, _} = ConfigPusher.push(gateway, config)
  end
end`.replace(/\n/g, ";");
let run, gateway, old, canary;

before(async () => {
  run = await Run.start();
  gateway = await run.gateway(rig.settings(run, "gw", []), { name: "gw" });
  [old, canary] = [await rig.startShop(run, "shop1", 1), await rig.startShop(run, "shop2", 2)];
  for (const shop of [old, canary]) await shop.run(`${HELD}; :ok`);
});
after(() => run?.stop());

async function startService(t, name) {
  const service = `${name}_asked`;
  const conn = await (await Conn.open(gateway, "user_id=ann&vsn=2.0.0")).join();
  t.after(() => conn.terminate());
  const push = (shop) => shop.run(`Held.push(:"${gateway.node}", "${service}")`);
  await push(old);
  return {
    push,
    // Fails if a call is answered before the nodes function is.
    async send(request_type, ids, more = {}) {
      for (const id of ids)
        conn.send(["1", id, "api:lobby", "api", { service, request_type, request_id: id, args: { id, ...more } }]);
      assert.deepEqual(await conn.fence(), []);
    },
    answerNodes(...names) {
      const code = `Held.answer(:${service}, ${JSON.stringify(names.map((node) => `${node}@127.0.0.1`))})`;
      const isAsked = async () => (await old.run(code)) === "true" || (await canary.run(code)) === "true";
      return eventually(isAsked, "the nodes function is called");
    },
    async results(count) {
      const results = [];
      for (let frames = 0; frames < 2 * count; frames++) {
        const [, , , event, { result, error }] = await conn.recvJson();
        if (event === "api") results.push(error ?? `${result.node} ${result.value}`);
      }
      return results.sort();
    },
  };
}

for (const [name, what, cached, type, more] of [
  ["function", "a new function", ["shop1"], "new"],
  ["argument", "a new argument", ["shop1"], "list", { page: 2 }],
  ["gone", "a new function, if the cached list has a node that is down", ["shop1", "gone"], "new"],
])
  it(`asks for the nodes again for ${what}`, async (t) => {
    const service = await startService(t, name);
    await service.push(canary);
    await service.send("old", ["first"]);
    await service.answerNodes(...cached);
    assert.deepEqual(await service.results(1), ["shop1 first"]);
    await service.send(type, ["a", "b", "c"], more);
    await service.answerNodes(...cached, "shop2");
    assert.deepEqual(await service.results(3), ["shop2 a", "shop2 b", "shop2 c"]);
  });

it("asks again if the canary has come while the nodes function ran", async (t) => {
  const service = await startService(t, "overtaken");
  await service.send("old", ["first"]);
  await service.push(canary);
  await service.send("new", ["a"]);
  await service.answerNodes("shop1");
  await service.answerNodes("shop1", "shop2");
  assert.deepEqual(await service.results(2), ["shop1 first", "shop2 a"]);
});

it("refuses a call after one question if the nodes function leaves out the canary", async (t) => {
  await (await startService(t, "excluded")).push(canary);
  const call = await rig.byChannel(gateway);
  t.after(call.end);
  // While the gateway still learns the nodes' states, answers expire early.
  await eventually(async () => {
    fs.writeFileSync(`${run.dir}/calls`, "");
    for (let i = 0; i < 3; i++) assert.match((await call("excluded_asked", "new")).value, /unavailable/);
    assert.equal(fs.readFileSync(`${run.dir}/calls`, "utf8"), "xxx");
    return true;
  }, "each call asks once");
});

it("does not call a restarted node by its earlier push, whatever was called before (S-200)", async (t) => {
  const funs = (name) => `[TestService.Supporter.fun("${name}", :values, [], nodes: {Node, :list, []})]`;
  const main = `Application.put_env(:test_service, :extra, ${funs("pulled")}); TestNode.main()`;
  const own = await Run.start();
  t.after(() => own.stop());
  const first = await own.beam("svc", { main });
  const both = await own.gateway(config());
  await first.run(`TestPusher.push(:"${both.node}", TestPusher.config("user_service", "1", ${funs("pushed")}))`);
  const conn = await (await Conn.open(both)).join();
  const runs = async (name) => (await conn.call(name)).push.success;
  await eventually(() => runs("pushed"), "the pushed function runs");
  const linesBefore = both.lines.length;
  await first.kill();
  await both.waitLine(/link down/, 60000, linesBefore);
  await own.beam("svc", { main });
  await eventually(() => runs("pulled"), "the node is pulled again");
  // The gateway checks each call anyway until it has stored the list.
  for (let round = 0; round < 20; round++) {
    assert.deepEqual([await runs("pulled"), await runs("pushed")], [true, false]);
    await sleep(100);
  }
  await conn.close();
});
