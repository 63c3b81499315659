// Clients see of a presence only what the application's fetch/2 returns.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Presence } = require("phoenix");
const { eventually } = require("../harness");
const { settled, spySocket } = require("../support/phoenix_client");
const { startTopics } = require("../support/topics_rig");

const sockets = [];
let run, svc, topics;

before(async () => ({ run, svc, topics } = await startTopics()));
after(() => {
  for (const socket of sockets) socket.disconnect();
  return run?.stop();
});

describe("presence", () => {
  // Returns a function that gives the metas by key, without phx_ref, and the frames that the client has got.
  async function enter(user_id, topic) {
    const { socket, frames } = spySocket(topics, { params: { user_id } });
    sockets.push(socket);
    const channel = socket.channel(topic);
    const presence = new Presence(channel);
    assert.equal((await settled(channel.join()))[0], "ok");
    const withoutRef = ({ phx_ref, ...meta }) => assert.ok(phx_ref) ?? meta;
    const list = () => Object.fromEntries(presence.list((key, { metas }) => [key, metas.map(withoutRef)]));
    return { list, heard: () => JSON.stringify(frames.received.items) };
  }

  // Waits for the keys, so that wrong metas fail at once.
  async function shows(client, want) {
    await eventually(() => Object.keys(want).every((key) => client.list()[key]), `${Object.keys(want)} are shown`);
    assert.deepEqual(client.list(), want);
  }

  const track = (topic, key, meta) => svc.run(`TestApp.Presence.track("${topic}", "${key}", ${meta}); :ok`);
  const OWN = [{ via: "gateway" }];

  it("shows what fetch/2 returns (T-006)", async () => {
    await svc.run(`defmodule Jason do
      def encode!(all), do: "{" <> Enum.map_join(all, ",", &entry/1) <> "}"
      defp entry({key, %{metas: [meta]}}), do: ~s("#{key}":{"metas":[{"phx_ref":"#{meta.phx_ref}"#{plan(meta)}}]})
      defp plan(%{plan: %{name: name}}), do: ~s(,"plan":"#{name}")
      defp plan(_), do: ""
    end`);
    await track("private:1", "invisible", "%{}");
    await track("private:1", "nina", '%{ip: "10.1.2.3", device: "phone"}');
    const ann = await enter("ann", "private:1");
    await shows(ann, { ann: OWN, nina: [{ device: "phone" }] });
    await track("private:1", "paul", '%{plan: %{__struct__: Plan, name: "gold"}}');
    await shows(ann, { ann: OWN, nina: [{ device: "phone" }], paul: [{ plan: "gold" }] });
    assert.match(ann.heard(), /nina/);
    assert.doesNotMatch(ann.heard(), /10\.1\.2\.3|invisible/);
  });

  it("asks fetch/2 again for each newcomer, and shows only the metas that it returns (T-006)", async (t) => {
    const hide = (devices) => svc.run(`:persistent_term.put(:hidden_devices, ~w(${devices}))`);
    t.after(() => hide(""));
    await hide("watch");
    for (const device of ["phone", "watch"]) await track("private:3", "nina", `%{device: "${device}"}`);
    await track("private:3", "paul", '%{device: "tablet"}');
    const ann = await enter("ann", "private:3");
    await eventually(() => ann.list().paul, "paul is shown");
    await hide("phone tablet");
    const bob = await enter("bob", "private:3");
    const all = { ann: OWN, bob: OWN, nina: [{ device: "watch" }] };
    await shows(bob, all);
    await eventually(() => assert.deepEqual(ann.list(), all) ?? true, "the earlier client sees the same");
    await enter("cid", "private:3");
    await shows(bob, { ...all, cid: OWN });
    assert.doesNotMatch(bob.heard(), /paul|phone/);
  });

  it("logs a key that fetch/2 has made up (T-006)", async () => {
    await enter("anonymous", "private:4");
    await topics.waitLine(/fetch.2 has returned a key that nobody is tracked under/);
  });

  it("shows nobody new while fetch/2 fails, and corrects the list by itself (T-8700)", async () => {
    await track("private:2", "nina", '%{ip: "10.1.2.3", device: "phone"}');
    const ann = await enter("ann", "private:2");
    await shows(ann, { ann: OWN, nina: [{ device: "phone" }] });
    await svc.run(":persistent_term.put(:fetch_fails, true)");
    await track("private:2", "invisible", '%{ip: "10.1.2.4"}');
    await enter("invisible", "private:2");
    const bob = await enter("bob", "private:2");
    await shows(bob, { ann: [{}], nina: [{}] });
    await svc.run(":persistent_term.put(:fetch_fails, false)");
    const all = { ann: OWN, bob: OWN, nina: [{ device: "phone" }] };
    for (const client of [ann, bob])
      await eventually(() => assert.deepEqual(client.list(), all) ?? true, "all see the same");
    assert.doesNotMatch(ann.heard() + bob.heard(), /10\.1\.2|invisible/);
  });

  it("gets its list from a fetch/2 that is always slow (T-006)", async () => {
    const ann = await enter("ann", "private:slow");
    await eventually(() => assert.deepEqual(ann.list(), { ann: OWN }) ?? true, "the list is shown");
  });
});
