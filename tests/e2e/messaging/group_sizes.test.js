// Presences and relay groups equal a plain list after every step, although many are handled in pieces. Their numbers
// are drawn around each threshold for which tests/data/thresholds.txt names this file.
// @again
"use strict";
const assert = require("node:assert/strict");
const { after, before, it } = require("node:test");
const { Presence } = require("phoenix");
const { Conn } = require("../client");
const { POSIX, Run, eventually } = require("../harness");
const { assertSame, countsAround, forSizes, thresholdsOf } = require("../support/sized_values");

const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
services:
  - {service: user_service, nodes: [svc@127.0.0.1], module: TestService.Supporter, function: get_config,
     args: [user_service]}
sockets: [{path: /socket, user_id_param: user_id, timeout_ms: 600000, channels: [{topic: "room:*"}]}]
presence: [{module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["room:*"]}]
`;

let run, svc, gateway;
let serial = 0;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  await svc.run("TestApp.Presence.start()");
  gateway = await run.gateway(SETTINGS + (POSIX ? "" : "workers: 2\n"));
});
after(() => run?.stop());

const forCounts = (ways, sources, check) =>
  forSizes(ways, (_, count) => countsAround(count), thresholdsOf("group_sizes", "Counts", sources), check);
const upTo = (count) => Array.from({ length: count }, (_, i) => i + 1);
const becomes = (read, want, what) => eventually(async () => assertSame(await read(), [...want].sort()) ?? true, what);

// Resolves with a client, and with a function that returns the key of each presence that it sees.
async function watch(topic) {
  const conn = await Conn.open(gateway, "user_id=watcher&vsn=2.0.0");
  let state = {};
  conn.send(["1", "1", topic, "phx_join", {}]);
  const keys = () => {
    for (const [, , , event, payload] of conn.inbox.items.splice(0).map((text) => JSON.parse(text))) {
      if (event === "presence_state") state = payload;
      if (event === "presence_diff") state = Presence.syncDiff(state, payload);
    }
    const all = Presence.list(state, (key, { metas }) => metas.map(() => key)).flat();
    return all.filter((key) => key !== "watcher").sort();
  };
  return { conn, keys };
}

// A user with many tabs has presences on both sides of a piece's end.
const KEYS = {
  "users with one presence": (n) => `u${n}`,
  "users with seven": (n) => `u${Math.floor(n / 7)}`,
  "one user": () => "u",
};

it("early and late clients see each presence of a node", () =>
  forCounts(KEYS, /^presence/, async (keyOf, count, r) => {
    const topic = `room:${serial++}`;
    const keys = upTo(count).map(keyOf);
    const clients = [await watch(topic)];
    await svc.run(`pids = for key <- ${JSON.stringify(keys)}, do: TestApp.Presence.track("${topic}", key, %{})
      Application.put_env(:test, :tracked, pids)`);
    await becomes(clients[0].keys, keys, "the early client sees all");
    clients.push(await watch(topic));
    for (const left of [count, r.below(count)]) {
      await svc.run(`{stay, go} = Enum.split(Application.get_env(:test, :tracked), ${left})
        Enum.each(go, &TestApp.Presence.untrack/1)
        Application.put_env(:test, :tracked, stay)`);
      for (const client of clients) await becomes(client.keys, keys.slice(0, left), `a client sees ${left}`);
    }
    for (const { conn } of clients) conn.terminate();
  }));

const relay = (at, name, args) => `:rpc.call(:"${at.node}", PhoenixGenApi.Relay, :${name}, [${args}])`;

async function membersAt(at, group) {
  const members = `case ${relay(at, "get_group_info", `"${group}"`)} do
    {:ok, info} -> Enum.join(Map.keys(info.members), " ")
    {:error, _} -> ""
  end`;
  return (JSON.parse(await svc.run(members)).match(/\S+/g) ?? []).sort();
}

it("each gateway has each member of a relay group, and none of a deleted one", () =>
  forCounts({ rpc: null }, /^relay/, async (_, count, r) => {
    const group = `group${serial++}`;
    const users = upTo(count).map((n) => `u${n}`);
    const create = (at, admin) => svc.run(relay(at, "create_group", `"${group}", :public, "${admin}", nil`));
    assert.equal(await create(gateway, "u1"), ":ok");
    await svc.run(`for n <- 2..${count}, do: ${relay(gateway, "join_group", `"${group}", "u#{n}", nil`)}; :ok`);
    const later = await run.gateway(`${SETTINGS}workers: 0\n`.replace("node: {", `$&gateways: [${gateway.node}], `), {
      name: group,
    });
    const allHave = async (want, what) => {
      for (const at of [gateway, later]) await becomes(() => membersAt(at, group), want, `${at.name} has ${what}`);
    };
    await allHave(users, "the members");
    const at = r.pick([gateway, later]);
    assert.equal(await svc.run(relay(at, "delete_group", `"${group}"`)), ":ok");
    assert.equal(await create(at, `u${count}`), ":ok");
    await allHave([`u${count}`], "the next group of that name");
    assert.equal(await svc.run(relay(at, "delete_group", `"${group}"`)), ":ok");
    await allHave([], "no group");
    await later.stop();
  }));
