// What clients miss while they change gateways (B-206): two Elixir nodes that broadcast all the time, two gateways, and clients who
// also call functions and see each other on the same channel.
// @timed its gateways must stand still for a set time, and no longer
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Presence } = require("phoenix");
const { Conn } = require("../client");
const { Run, config, eventually, sleep } = require("../harness");
const { settled, spySocket } = require("../support/phoenix_client");

const LISTENS = 9000; // until a gateway can help clients of others: five seconds after it has met everybody, which takes two or three
const settings = config()
  .replace("services:", `pubsub: {names: [MyApp.PubSub]}\npresence:\n  - {module: TestApp.Presence, pubsub: TestApp.PubSub, topics: ["room:*"]}\n\nservices:`)
  .replace("    channels:\n", "    timeout_ms: 600000\n$&") // Only phoenix.js sends heartbeats.
  .replace("channels:\n", 'channels:\n      - {topic: "room:*", event: api, broadcasts: true, history: {size: 2000}}\n');
const gateways = {};
const nodes = {};
const clients = [];
let run;

const start = async (name) => (gateways[name] = await run.gateway(settings, { name }));

before(async () => {
  run = await Run.start();
  for (const name of ["svc", "other"]) nodes[name] = await run.beam(name);
  await nodes.svc.run(`Node.connect(:"other@127.0.0.1")`);
  for (const node of Object.values(nodes)) await node.run("TestPubSub.start()\nTestApp.Presence.start()");
  await Promise.all(["one", "two"].map(start));
  for (const gateway of Object.values(gateways))
    for (const node of Object.keys(nodes)) await gateway.waitLine(new RegExp(`member of PubSub.*${node}@.*MyApp`));
  // Both nodes say 0, 1, 2... to the room, twenty times a second.
  for (const node of Object.values(nodes))
    await node.run(`spawn(fn -> for i <- Stream.iterate(0, & &1 + 1) do
      TestPubSub.broadcast("room:1", "n", %{from: node(), i: i})
      Process.sleep(50)
    end end)`);
});
after(() => {
  for (const { socket } of clients) socket.disconnect();
  return run?.stop();
});

// As docs/messages.md shows it.
async function enter(gateway, user_id) {
  const { socket } = spySocket(gateway, { params: { user_id } });
  const client = { socket, position: "", joins: [], heard: {} };
  client.channel = socket.channel("room:1", () => ({ recover: client.position }));
  client.presence = new Presence(client.channel);
  client.channel.on("n", ({ from, i }, ref) => {
    client.position = ref || client.position;
    (client.heard[from] ||= []).push(i);
  });
  client.channel.join().receive("ok", (reply) => {
    client.joins.push([reply.recovered, reply.repeated]);
    client.position = reply.position;
  });
  clients.push(client);
  await eventually(() => client.joins.length === 1, "joined");
  return client;
}

// Waits for a position that holds on the gateway, and returns it. None does for some seconds after a node or a gateway
// has been slow to answer (B-206).
const holdsOn = (gateway, getPosition) =>
  eventually(async () => {
    const position = await getPosition();
    const { conn, recovered } = await join(gateway, position);
    conn.terminate();
    return recovered && position;
  }, `a position holds on ${gateway.name}`);

async function newPosition(gateway) {
  const { conn, position } = await join(gateway, "");
  conn.terminate();
  return position;
}

const move = (client, to) => (client.socket.endPoint = `${to.url}/websocket`);
const hears = (client) => {
  const before = Object.values(client.heard).flat().length;
  return eventually(() => Object.values(client.heard).flat().length > before + 10, "hears more");
};

// Of each node every number since the first, whatever came twice.
function missed({ heard }) {
  assert.equal(Object.keys(heard).length, 2);
  return Object.entries(heard).flatMap(([from, numbers]) => {
    const [seen, first, last] = [new Set(numbers), Math.min(...numbers), Math.max(...numbers)];
    return Array.from({ length: last - first }, (_, i) => first + i).filter((i) => !seen.has(i)).map((i) => `${from} ${i}`);
  });
}

it("is nothing when all gateways are restarted, one after the other", async () => {
  await sleep(LISTENS);
  const [ann, bob] = [await enter(gateways.one, "ann"), await enter(gateways.two, "bob")];
  await hears(bob);
  for (const [name, other] of [["one", "two"], ["two", "one"]]) {
    await holdsOn(gateways[other], () => ann.position);
    for (const client of [ann, bob]) move(client, gateways[other]);
    await gateways[name].stop();
    await Promise.all([ann, bob].map(hears));
    await start(name);
    await sleep(LISTENS);
    for (const client of [ann, bob]) {
      assert.deepEqual((await settled(client.channel.push("api", { service: "user_service", request_type: "echo", request_id: "1", args: { msg: "hi" } })))[0], "ok");
      await eventually(() => client.presence.list((id) => id).sort().join() === "ann,bob", "they see each other");
    }
  }
  assert.deepEqual(ann.joins, [[undefined, undefined], [true, true], [true, true]]);
  assert.deepEqual(bob.joins, [[undefined, undefined], [true, true]]);
  for (const client of [ann, bob]) assert.deepEqual(missed(client), []);
});

it("is nothing when a load balancer sends clients back and forth", async () => {
  const ann = await enter(gateways.one, "ann");
  for (const to of [gateways.two, gateways.one, gateways.two]) {
    await hears(ann);
    await holdsOn(to, () => ann.position);
    const { length } = ann.joins;
    move(ann, to);
    ann.socket.conn.terminate();
    await eventually(() => ann.joins.length > length, "joined again");
  }
  await hears(ann);
  assert.deepEqual(missed(ann), []);
  assert.deepEqual(ann.joins.slice(1), Array(3).fill([true, true]));
});

it("is told when a gateway that has broadcast was lost without a word, also by its successor", async () => {
  const ann = await enter(gateways.one, "ann");
  await nodes.svc.run(`:ok = :rpc.call(:"two@127.0.0.1", Beamgate, :broadcast, ["room:2", "n", %{}])`);
  await hears(ann);
  const { position } = ann;
  gateways.two.stopping = true;
  await gateways.two.kill();
  await eventually(() => ann.joins.length >= 2, "joined again");
  assert.deepEqual(ann.joins[1], [false, undefined]);
  await start("two");
  for (const gateway of Object.values(gateways)) assert.equal((await join(gateway, position)).recovered, false);
});

// The next ones have clusters of their own.
const plain = settings.replace(/presence:\n.*\n/, "");

async function join(gateway, recover) {
  const conn = await Conn.open(gateway);
  conn.send(["1", "1", "room:1", "phx_join", { recover }]);
  return { conn, ...(await conn.recvJson())[4].response };
}

it("is nothing where no node has a PubSub and one gateway is left", async () => {
  const own = await Run.start();
  try {
    const svc = await own.beam("svc");
    const [one, two] = [await own.gateway(plain, { name: "one" }), await own.gateway(plain, { name: "two" })];
    await sleep(LISTENS);
    const position = await holdsOn(two, () => newPosition(one));
    await one.stop();
    await svc.run(`:ok = :rpc.call(:"two@127.0.0.1", Beamgate, :broadcast, ["room:1", "n", %{}])`);
    const { conn, recovered } = await join(two, position);
    assert.deepEqual([recovered, (await conn.recvJson())[3]], [true, "n"]);
  } finally {
    await own.stop();
  }
});

// For another gateway too much waits while it stands still, so it never gets some.
it("is told when a gateway has dropped what a service broadcast through it", async () => {
  const own = await Run.start();
  try {
    const svc = await own.beam("svc");
    const text = plain.replace("node:\n", "node:\n  max_output_bytes: 1048576\n");
    const [one, two] = [await own.gateway(text, { name: "one" }), await own.gateway(text, { name: "two" })];
    await sleep(3000); // they find each other
    const say = (n, size) => svc.run(`x = String.duplicate("x", ${size})
      for i <- 1..${n}, do: :ok = :rpc.call(:"one@127.0.0.1", Beamgate, :broadcast, ["room:1", "n", %{i: i, x: x}])`);
    const { conn, position } = await join(two, "");
    await say(1, 1);
    assert.equal((await conn.recvJson())[3], "n");
    assert.equal((await join(two, position)).recovered, true);
    const stays = await (await Conn.open(two)).join("room:1"); // without positions
    await two.freeze();
    await say(60, 200000);
    two.thaw();
    const isError = (frame) => JSON.parse(frame)[3] === "phx_error";
    await eventually(async () => (await say(1, 1)) && (await stays.fence()).some(isError), "the gap is told (B-8700)");
    assert.ok(isError((await conn.fence()).at(-1)));
    assert.equal((await join(two, position)).recovered, false);
    await one.stop();
  } finally {
    await own.stop();
  }
});

it("comes as fast as each client reads, and others are served meanwhile", async () => {
  const own = await Run.start();
  try {
    const svc = await own.beam("svc");
    await svc.run("TestPubSub.start()");
    const one = await own.gateway(`${plain.replace("size: 2000", "size: 10000")}\nlimits: {max_buffered_bytes: 262144}\n`, { name: "one" });
    await one.waitLine(/member of PubSub/);
    await holdsOn(one, () => newPosition(one)); // A new member is a gap until it sends to the gateway (B-205).
    const { conn, position } = await join(one, "");
    await svc.run(`for i <- 1..5000, do: TestPubSub.broadcast("room:1", "n", %{i: i})`);
    while ((await conn.recvJson())[4].i < 5000);
    const many = await Promise.all(Array.from({ length: 50 }, () => Conn.open(one)));
    for (const client of many) {
      client.ws.pause();
      client.send(["1", "1", "room:1", "phx_join", { recover: position }]);
    }
    await conn.fence();
    await svc.run(`TestPubSub.broadcast("room:1", "n", %{i: 5001})`); // waits behind the others
    for (const client of many) {
      client.ws.resume();
      assert.equal((await client.recvJson())[4].response.recovered, true);
      for (let i = 1; i <= 5001; i++) assert.equal((await client.recvJson())[4].i, i);
    }
  } finally {
    await own.stop();
  }
});

it("is told when a node's broadcast is on its way to one gateway, and has come to the other", async () => {
  const own = await Run.start();
  try {
    const [svc, third] = [await own.beam("svc", { flags: "+zdbbl 1" }), await own.beam("third")];
    const members = async () => (await svc.run(":pg.get_members(Phoenix.PubSub, TestPubSub.group(1)) |> Enum.map(&node/1)")).match(/\w+(?=@)/g);
    await svc.run(`TestPubSub.start()\nNode.connect(:"third@127.0.0.1")`);
    const one = await own.gateway(plain, { name: "one" });
    await eventually(async () => (await members()).length === 2, "a member");
    await third.run("TestPubSub.start()");
    await eventually(async () => (await members()).length === 3, "a member");
    const two = await own.gateway(plain, { name: "two" });
    await eventually(async () => (await members()).length === 4, "a member");
    assert.deepEqual(await members(), ["two", "third", "one", "svc"]); // who joined last is served first
    await sleep(LISTENS);
    const ann = { position: await holdsOn(two, () => newPosition(one)) };
    const bob = await join(two, ann.position);
    assert.equal(bob.recovered, true);

    // The third node reads nothing from the first one: who sends there is suspended.
    await third.run(`{_, port} = List.keyfind(:erlang.system_info(:dist_ctrl), :"svc@127.0.0.1", 0)\n:ok = :inet.setopts(port, active: false)`);
    await svc.run(`spawn(fn -> send({:nobody, :"third@127.0.0.1"}, :binary.copy("x", 20_000_000)) end)`);
    await eventually(() => svc.run("Enum.any?(Process.list(), &Process.info(&1, :status) == {:status, :suspended})").then((s) => s === "true"), "suspended");
    await sleep(200);
    await svc.run(`spawn(fn -> TestPubSub.broadcast("room:1", "n", %{}) end)`);
    assert.equal((await bob.conn.recvJson())[3], "n");
    await sleep(6000);
    const late = await join(one, ann.position);
    assert.deepEqual([late.recovered, (await join(two, late.position)).recovered], [true, false]);
    await third.run(`{_, port} = List.keyfind(:erlang.system_info(:dist_ctrl), :"svc@127.0.0.1", 0)\n:ok = :inet.setopts(port, active: true)`);
    assert.equal((await late.conn.recvJson())[3], "n");
  } finally {
    await own.stop();
  }
});

// As a virtual machine that is paused: for seven seconds nothing goes on there, nor do its clocks, while the others talk.
it("is told when the other gateway's machine has just stood still", async (t) => {
  const LD_PRELOAD = "/usr/$LIB/faketime/libfaketime.so.1";
  if (spawnSync("true", { env: { LD_PRELOAD } }).stderr.length) return t.skip("needs the package libfaketime");
  const own = await Run.start();
  const clock = path.join(own.dir, "clock");
  fs.writeFileSync(clock, "+0");
  const env = { LD_PRELOAD, FAKETIME_TIMESTAMP_FILE: clock, FAKETIME_NO_CACHE: "1" };
  try {
    const svc = await own.beam("svc");
    await svc.run("TestPubSub.start()");
    const [one, two] = [await own.gateway(plain, { name: "one" }), await own.gateway(plain, { name: "two", env })];
    await sleep(LISTENS);
    await svc.run(`spawn(fn -> for i <- Stream.iterate(0, & &1 + 1) do
      TestPubSub.broadcast("room:1", "n", %{i: i})
      Process.sleep(5)
    end end)`);
    const ann = await join(one, "");
    await two.freeze();
    const since = Date.now();
    await sleep(7000);
    fs.writeFileSync(clock, `-${(Date.now() - since) / 1000}`);
    two.thaw();
    const answers = [];
    while (Date.now() < since + 10000) {
      const [, position, , , { i }] = JSON.parse((await ann.conn.fence()).at(-1) ?? (await ann.conn.recv()));
      await sleep(30);
      const bob = await join(two, position);
      const next = bob.recovered ? (await bob.conn.recvJson())[4].i : i;
      assert.ok(next <= i + 1, `${next} after ${i}, ${Date.now() - since} ms after the beginning`);
      answers.push(bob.recovered);
      bob.conn.close();
    }
    assert.ok(answers.includes(false));
  } finally {
    await own.stop();
  }
});
