// Only the members of a private relay group get the broadcasts and presences of its topic.
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { startTopics } = require("../support/topics_rig");

let run, svc, topics, broadcast;

before(async () => ({ run, svc, topics, broadcast } = await startTopics()));
after(() => run?.stop());

it("a pending member may join only a topic that has neither broadcasts nor presence (R-8700)", async () => {
  const relay = (fun, args) => svc.run(`:rpc.call(:"${topics.node}", PhoenixGenApi.Relay, :${fun}, [${args}])`);
  async function join(user, topic) {
    const conn = await Conn.open(topics, `user_id=${user}&vsn=2.0.0`);
    conn.send(["1", "1", topic, "phx_join", {}]);
    const { status, response } = (await conn.recvJson())[4];
    await conn.close();
    return response.reason ?? status;
  }
  const joins = async (user) => [await join(user, "heard:board"), await join(user, "seen:board")];
  assert.equal(await relay("create_group", '"board", :strict_private, "boss", nil'), ":ok");
  assert.deepEqual(await joins("eve"), [":pending", ":pending"]);
  assert.doesNotMatch(await relay("get_group_info", '"board"'), /eve/);
  assert.equal(await join("eve", "relayed:board"), "ok");

  assert.equal(await relay("join_group", '"board", "bob", nil'), "{:ok, :pending}");
  assert.deepEqual(await joins("bob"), [":pending", ":pending"]);
  assert.equal(await relay("accept_member", '"board", "boss", "bob"'), ":ok");
  assert.deepEqual(await joins("bob"), ["ok", "ok"]);
});

it("a member who is removed from a private group stops hearing its topic (R-8700)", async () => {
  const relay = (fun, args) => svc.run(`:rpc.call(:"${topics.node}", PhoenixGenApi.Relay, :${fun}, [${args}])`);
  await relay("create_group", '"staff", :strict_private, "boss", nil');
  await relay("create_group", '"hall", :public, "boss", nil');
  await relay("join_group", '"staff", "bob", nil');
  await relay("accept_member", '"staff", "boss", "bob"');
  const conn = await Conn.open(topics, "user_id=bob&vsn=2.0.0");
  for (const topic of ["heard:staff", "relayed:staff", "heard:hall"]) await conn.join(topic, topic);
  for (const group of ["staff", "hall"]) assert.equal(await relay("leave_group", `"${group}", "bob"`), ":ok");
  await broadcast("heard:staff", "secret");
  await broadcast("heard:hall", "news");
  assert.deepEqual((await conn.recvJson()).slice(2, 4), ["heard:staff", "phx_error"]);
  assert.deepEqual((await conn.recvJson()).slice(2, 4), ["heard:hall", "news"]);
  await conn.close();
});
