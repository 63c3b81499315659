// A disconnect reaches a gateway that is not connected yet. A hidden Elixir node stands in for that one: it has
// Beamgate.disconnect/1 and no other function of that module.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Run, config, eventually } = require("../harness");
const { Conn } = require("../client");
const { awaitQuestions, recordQuestions } = require("../support/node_questions");

const text = config().replace("    channels:\n", '    id: "users:{user_id}"\n    channels:\n');
let run, svc, gateway, connect;

// Gives a function that connects a user there and gives another, which tells whether the user was disconnected.
async function standIn() {
  const old = await run.beam("old", { flags: "-hidden" });
  await old.run(`defmodule Beamgate do def disconnect(id), do: (:persistent_term.put(id, true); 1) end
    Node.connect(:"${svc.node}")`);
  return (user) => async () => (await old.run(`:persistent_term.get("users:${user}", false)`)) === "true";
}

before(async () => {
  run = await Run.start();
  svc = await recordQuestions(await run.beam("svc"));
  connect = await standIn();
  gateway = await run.gateway(`${text}requests: {max_in_flight_per_client: 4}\n`);
});
after(() => run?.stop());

it("a disconnect by Beamgate.broadcast/3 reaches the clients of the other gateway (B-109)", async () => {
  const [annIsOut, bobIsOut] = [await connect("ann"), await connect("bob")];
  const broadcast = (user, event) =>
    svc.run(`:rpc.call(:"${gateway.node}", Beamgate, :broadcast, ["users:${user}", "${event}", %{}])`);
  // The gateway knows of the other one when it asks what that is (B-107).
  await awaitQuestions(gateway, svc, ':rpc, :call, [:"old@127.0.0.1", Beamgate, :gateway | _]');
  assert.equal(await broadcast("bob", "news"), ":ok");
  assert.equal(await broadcast("ann", "disconnect"), ":ok");
  await eventually(annIsOut, "the other gateway disconnects the user");
  assert.ok(!(await Promise.race([bobIsOut(), new Promise((resolve) => setTimeout(resolve, 300))])));
});

it("refused requests are counted by channel, socket and user", async () => {
  const open = async (user) => (await (await Conn.open(gateway, `user_id=${user}&vsn=2.0.0`)).join("api:a"));
  const ask = (conn, topic, n) => {
    const request = { service: "user_service", request_type: "slow_long", args: { ms: 20000 } };
    for (let i = 0; i < n; i++) conn.send(["1", `${topic}${i}`, topic, "api", { ...request, request_id: topic + i }]);
    return conn.fence();
  };
  const conns = await Promise.all(["channel", "socket", "user", "user"].map(open));
  await ask(conns[0], "api:a", 5);
  await conns[1].join("api:b");
  await ask(conns[1], "api:a", 3);
  await ask(conns[1], "api:b", 3);
  await ask(conns[2], "api:a", 4);
  await ask(conns[3], "api:a", 3);
  const state = await gateway.state();
  const counts = ["channel", "socket", "user", "client"].map((scope) => state.get(`limit_${scope}_in_flight_total`));
  for (const conn of conns) conn.terminate();
  assert.deepEqual(counts, [1, 2, 3, 6]);
});
