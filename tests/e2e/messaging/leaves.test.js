// What a join function returns shows in Presence, and comes back in its leave function (T-9800, P-9800..P-9802).
// The gateway has two workers, and clients come by WebSocket and by long polling.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Presence } = require("phoenix");
const { Conn } = require("../client");
const { Run, ctl, eventually } = require("../harness");
const { PollConn } = require("../support/poller");
const { startWorkers } = require("../support/workers_rig");

const GAME = `defmodule Game do
  def join(_topic, %{"role" => role}, client) do
    {:ok, %{role: if(role == "odd", do: {role}, else: role), user: %{name: client.user_id, hash: "SECRET"}}}
  end

  def leave(topic, {:shutdown, reason}, %{user: user}) do
    Enum.find(Stream.interval(20), fn _ -> not :persistent_term.get(:holds_leaves, false) end)
    :ets.insert(Game, {topic, "#{user.name} #{reason}"})
  end
end
Agent.start(fn -> :ets.new(Game, [:named_table, :public, :duplicate_bag]) end); :ok`;
const CHANNEL = `{topic: "game:*", event: api, join_module: Game, join_function: join, leave_function: leave,
         join_nodes: [svc@127.0.0.1], join_timeout_ms: 60000}`;
const PRESENCE = `presence:
  - {module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["game:*"],
     meta: {role: "{join.role}", name: "{join.user.name}"}}\n`;
let run, svc, gateway;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run(`TestApp.Presence.start(); ${GAME}`);
  const edit = (text) => text.replace("channels:\n", `channels:\n      - ${CHANNEL}\n`);
  gateway = await startWorkers(run, 2, { edit, more: `${PRESENCE}drain: {timeout_ms: 120000}\n` });
  await gateway.whole();
});
after(() => run?.stop());

async function enter(Transport, user, topic, role = "player") {
  const conn = await Transport.open(gateway, `user_id=${user}&vsn=2.0.0`);
  conn.send(["1", "1", topic, "phx_join", { role }]);
  assert.equal(JSON.parse(await conn.inbox.take())[4].status, "ok");
  return conn;
}

const leavesOf = async (topic) => JSON.parse(await svc.run(`:ets.select(Game, [{{"${topic}", :"$1"}, [], [:"$1"]}])`));
const awaitLeaves = (topic, want) =>
  eventually(async () => assert.deepEqual((await leavesOf(topic)).sort(), want) ?? true, `the leaves of ${topic}`);

it("shows the named values of each join to everybody, and no others", async () => {
  const conns = [
    await enter(Conn, "ann", "game:list", "odd"),
    await enter(PollConn, "bob", "game:list", "referee"),
    await enter(Conn, "cid", "game:list"),
  ];
  for (const conn of conns) {
    let there = {};
    while (Object.keys(there).length < conns.length) {
      const text = await conn.inbox.take();
      assert.doesNotMatch(text, /SECRET/);
      const [, , , event, payload] = JSON.parse(text);
      there = event === "presence_state" ? Presence.syncState(there, payload) : Presence.syncDiff(there, payload);
    }
    const shown = Presence.list(there, (_, { metas: [meta] }) => `${meta.name} ${meta.role}`).sort();
    assert.deepEqual(shown, ["ann null", "bob referee", "cid player"]);
  }
  const onNode = 'for {_, meta} <- TestApp.Presence.list("game:list"), do: meta.role';
  await eventually(async () => (await svc.run(onNode)) === '[nil, "referee", "player"]', "the node sees the roles");
  for (const conn of conns) conn.terminate();
});

it("calls the leave function once for a leave, a lost connection and a disconnect", async () => {
  const conns = [];
  for (const [Transport, user] of [[Conn, "ann"], [PollConn, "bob"], [Conn, "cid"], [PollConn, "dan"]])
    conns.push(await enter(Transport, user, "game:ways"));
  for (const conn of conns.slice(0, 2)) conn.send(["1", "2", "game:ways", "phx_leave", {}]);
  conns[2].terminate();
  await gateway.json("disconnect", "--user", "dan");
  await awaitLeaves("game:ways", ["ann left", "bob left", "cid closed", "dan closed"]);
  for (const conn of conns) conn.terminate();
});

it("calls it for the clients of an upgrade", async () => {
  await Promise.all([enter(Conn, "ann", "game:upgrade"), enter(PollConn, "bob", "game:upgrade")]);
  await gateway.json("upgrade");
  await awaitLeaves("game:upgrade", ["ann draining", "bob draining"]);
  assert.equal((await gateway.scrape()).get("beamgate_leave_failures_total"), 0);
});

it("`ctl upgrade` names a leave function that the new file has wrong (S-208)", async () => {
  const text = fs.readFileSync(gateway.file, "utf8");
  fs.writeFileSync(gateway.file, text.replace("leave_function: leave", "leave_function: laeve"));
  const { code, err } = await ctl(gateway, "upgrade");
  fs.writeFileSync(gateway.file, text);
  await gateway.json("upgrade");
  assert.equal(code, 0);
  assert.match(err, /health has a new error: The leave function Game.laeve\/3 is missing/);
});

it("waits for it in a stop", async () => {
  const conns = await Promise.all([enter(Conn, "ann", "game:stop"), enter(PollConn, "bob", "game:stop")]);
  await svc.run(":persistent_term.put(:holds_leaves, true)");
  const linesBefore = gateway.lines.length;
  const stopped = gateway.stop();
  await eventually(() => conns.every((conn) => conn.ws.readyState === 3), "the clients are closed");
  const inLeave = `Enum.count(Process.list(), &(inspect(Process.info(&1, :current_stacktrace)) =~ "Game, :leave"))`;
  await eventually(async () => Number(await svc.run(inLeave)) >= 2, "both leave functions run");
  const leavingWorkers = gateway.lines.slice(linesBefore).filter((line) => line.includes("leaving the cluster"));
  assert.ok(leavingWorkers.length < 2, "a worker has not waited for its leave function");
  await svc.run(":persistent_term.put(:holds_leaves, false)");
  await stopped;
  assert.deepEqual((await leavesOf("game:stop")).sort(), ["ann draining", "bob draining"]);
});
