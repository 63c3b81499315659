// A broadcast that cannot be delivered ends the channels that miss it, so that no client goes on behind a gap.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { startTopics } = require("../support/topics_rig");

let run, svc, topics, broadcast;

before(async () => ({ run, svc, topics, broadcast } = await startTopics()));
after(() => run?.stop());

it("a binary broadcast ends the channel of a client that cannot read it, and is not replayed (B-8700)", async () => {
  const old = await Conn.open(topics, "user_id=u1&vsn=1.0.0");
  const other = await (await Conn.open(topics)).join("kept:1");
  const join = async (recover) => {
    old.send({ topic: "kept:1", event: "phx_join", payload: { recover }, ref: "1" });
    return (await old.recvJson()).payload.response;
  };
  const { position } = await join("");
  await broadcast("kept:1", "bytes", "{:binary, <<255>>}");
  await broadcast("kept:1", "behind the gap");
  assert.equal((await old.recvJson()).event, "phx_error");
  assert.ok(Buffer.isBuffer(await other.recv()));
  assert.equal((await other.recvJson())[3], "behind the gap");
  assert.equal((await join(position)).recovered, false);
  await broadcast("kept:1", "next");
  assert.equal((await old.recvJson()).event, "next");
  await Promise.all([old.close(), other.close()]);
});

describe("a large broadcast (B-8700)", () => {
  const ofBytes = (bytes) => `%{rows: String.duplicate("x", ${bytes})}`;

  it("arrives up to 1 MiB", async () => {
    const conn = await (await Conn.open(topics)).join("list:1");
    await broadcast("list:1", "rows", ofBytes(1000000));
    await broadcast("list:1", "next");
    assert.equal((await conn.recvJson())[4].rows?.length, 1000000);
    await conn.close();
  });

  it("beyond that ends the channels of its topic, and no others", async () => {
    const conn = await (await (await Conn.open(topics)).join("list:2", "2")).join("list:3", "3");
    await broadcast("list:2", "rows", ofBytes(1100000));
    await broadcast("list:2", "behind the gap");
    assert.deepEqual((await conn.recvJson()).slice(2, 4), ["list:2", "phx_error"]);
    await broadcast("list:3", "other");
    assert.deepEqual((await conn.recvJson()).slice(2, 4), ["list:3", "other"]);
    await conn.close();
  });

  it("that cannot be read ends only the channels that would have got it", async () => {
    const conn = await (await (await Conn.open(topics)).join("list:4", "4")).join("list:5", "5");
    const deep = "Enum.reduce(1..600, 0, &%{&1 => &2})";
    const plain = `{:forward_to_local, "list:5", {:saved, ${deep}}, Phoenix.PubSub}`;
    await svc.run(`for pid <- :pg.get_members(Phoenix.PubSub, MyApp.PubSub.Adapter), node(pid) != node() do
      send(pid, ${plain})
    end; :ok`);
    await broadcast("internal", "saved", deep);
    await broadcast("list:4", "saved", deep);
    await broadcast("list:5", "other");
    const next = async () => (await conn.recvJson()).slice(2, 4).join(" ");
    assert.deepEqual([await next(), await next()].sort(), ["list:4 phx_error", "list:5 other"]);
    await conn.close();
  });

  it("that each join repeats ends the channels again only after a pause (B-8702)", async () => {
    const conn = await (await Conn.open(topics)).join("list:6", "1");
    await broadcast("list:6", "rows", ofBytes(1100000));
    assert.equal((await conn.recvJson())[3], "phx_error");
    await conn.join("list:6", "2");
    await broadcast("list:6", "rows", ofBytes(1100000));
    await broadcast("list:6", "meanwhile");
    assert.equal((await conn.recvJson())[3], "meanwhile");
    assert.equal((await conn.recvJson())[3], "phx_error");
    await conn.close();
  });
});
