// One message, many clients: two Elixir nodes with PubSub, of which the gateways are told one, and two gateways that nobody has told
// of each other.
// @quick
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, afterEach, before, beforeEach, describe, it } = require("node:test");
const { BINARY, ROOT, Run, WORKERS, config, ctl, eventually, freePort, sleep } = require("../harness");
const { Conn } = require("../client");
const { PollConn } = require("../support/poller");
const { spySocket } = require("../support/phoenix_client");

let run, svc, other, one, two, text;
const GROUP = "MyApp.PubSub.Adapter";
const nodes = () => [svc, other];
const gateways = () => [one, two];

before(async () => {
  run = await Run.start();
  [svc, other] = await Promise.all([run.beam("svc"), run.beam("other")]);
  await svc.run(`Node.connect(:"other@127.0.0.1")`);
  await Promise.all(nodes().map((node) => node.run("TestPubSub.start(3)")));
  text = `${config().replace("    channels:\n", '    timeout_ms: 600000\n' + // Listeners send no heartbeats.
    '    id: "users:{user_id}"\n    channels:\n      - {topic: "news:*", broadcasts: true}\n' +
    '      - {topic: "feed:*", broadcasts: true, history: {size: 5}}\n' +
    '      - {topic: "brief:*", broadcasts: true, history: {size: 5, ttl_s: 1}}\n' +
    '      - {topic: "user:{user_id}", require_user: true, broadcasts: true}\n' +
    '      - {topic: "price:*", broadcasts: true, history: {last_only: true}}\n')}
pubsub: {names: [MyApp.PubSub], max_broadcast_bytes: 100000}\n`;
  [one, two] = await Promise.all(["one", "two"].map((name) => run.gateway(text, { name })));
});
after(() => run?.stop());

const membersOf = async (node, group) => (await node.run(`TestPubSub.members(${group})`)).match(/[\w-]+(?=@)/g);
const withWorkers = (name) => Array.from({ length: WORKERS || 1 }, (_, i) => (i ? `${name}-w${i + 1}` : name));
const EVERYBODY = [...withWorkers("one"), "other", "svc", ...withWorkers("two")].sort().join();
const allMembers = (node, group) =>
  eventually(async () => (await membersOf(node, group)).sort().join() === EVERYBODY, `all in ${group} on ${node.name}`);

// A node sends through any group of its pool.
async function inAllGroups(node) {
  for (const group of [GROUP, `${GROUP}_2`, `${GROUP}_3`]) await allMembers(node, group);
}

// When this has run, the gateways have read what the node has broadcast before.
const UNTIL_READ = "for node <- Node.list(:hidden), do: Node.ping(node)";

async function listener(gateway, topic = "news:1", query) {
  const conn = await Conn.open(gateway, query);
  conn.send(conn.v1 ? { topic, event: "phx_join", payload: {}, ref: "1" } : ["1", "1", topic, "phx_join", {}]);
  assert.match(await conn.recv(), /"status":"ok"/);
  return conn;
}

describe("gateways", () => {
  it("find each other through a node that they share (B-107)", async () => {
    await Promise.any(gateways().map((gateway) => gateway.waitLine(/found another gateway/)));
  });

  it("are members of each group, on nodes and in pools that nobody has told them (B-020, B-108)", async () => {
    for (const node of nodes()) await inAllGroups(node);
  });
});

it("gateways that share no node are told of each other, also without epmd", async () => {
  const [ports, names] = [await Promise.all([freePort(), freePort()]), ["three", "four"]];
  const group = `    channels:\n      - {topic: "room:*", require_user: true, relay: {group: "{topic_rest}", create: public}}\n`;
  const start = (name, i) => {
    const node = `node:\n  epmd: false\n  listen_port: ${ports[i]}\n  gateways: ["${names[1 - i]}@127.0.0.1:${ports[1 - i]}"]\n`;
    const lonely = config().replace("node:\n", node).replace("    channels:\n", group).replace(/^services:\n(?: .*\n)*/m, "");
    return run.gateway(`${lonely}\ncontrol: {socket: ${path.join(run.dir, `${name}.sock`)}}\n`, { name });
  };
  const [three, four] = await Promise.all(names.map(start));
  const conn = await listener(three, "room:1");
  const groups = () => execFileSync(BINARY, ["ctl", "-s", path.join(run.dir, "four.sock"), "groups"], { encoding: "utf8" });
  await eventually(() => /\b1\b.*public/.test(groups()), "the group is known on the other");
  await conn.close();
  await Promise.all([three.stop(), four.stop()]);
});

describe("a broadcast", () => {
  let conns;
  before(async () => {
    conns = await Promise.all([listener(one), listener(one), listener(two), listener(two, "news:2")]);
  });
  after(() => Promise.all(conns.map((c) => c.close())));

  // Each sender draws a group of the pool.
  it("of any node reaches each client on the topic once (B-003, B-300)", async () => {
    for (const node of nodes()) {
      const each = `Task.await(Task.async(fn -> TestPubSub.broadcast("news:1", "n", %{:i => i, "from" => node()}) end))`;
      await node.run(`for i <- 1..20, do: ${each}`);
      for (const conn of conns.slice(0, 3)) {
        const seen = new Set();
        for (let i = 0; i < 20; i++) {
          const [joinRef, ref, topic, event, payload] = await conn.recvJson();
          assert.deepEqual([joinRef, ref, topic, event, payload.from], [null, null, "news:1", "n", `${node.name}@127.0.0.1`]);
          seen.add(payload.i);
        }
        assert.equal(seen.size, 20);
      }
    }
    for (const conn of conns) assert.deepEqual(await conn.fence(), []);
  });

  it("by rpc to one gateway reaches the clients of all, and the nodes, once (B-025)", async () => {
    for (const node of nodes()) await node.run(`TestPubSub.subscribe("news:1")`);
    const payload = `%{text: "hé", list: [1, nil, true, 1.5], at: ~D[2026-12-24]}`;
    assert.equal(await svc.run(`:rpc.call(:"two@127.0.0.1", Beamgate, :broadcast, ["news:1", "hi", ${payload}])`), ":ok");
    for (const conn of conns.slice(0, 3))
      assert.deepEqual(await conn.recvJson(), [null, null, "news:1", "hi", { text: "hé", list: [1, null, true, 1.5], at: "2026-12-24" }]);
    for (const conn of conns) assert.deepEqual(await conn.fence(), []);
    for (const node of nodes()) {
      // Those of the test before may still be on their way.
      const hi = `for %{event: "hi"} = m <- TestPubSub.heard("news:1"), do: m`;
      const heard = await eventually(async () => (await node.run(hi)).replace("[]", ""), `heard on ${node.name}`);
      assert.equal(heard.match(/Broadcast/g).length, 1);
      assert.match(heard, /"at" => "2026-12-24"|"at" => "2026/);
    }
  });

  it("of a function reaches its caller's topic and user, as docs/messages.md shows it (B-301, B-304)", async () => {
    // This node lacks the package; manual_exposed runs the example with @expose.
    const modules = fs.readFileSync(path.join(ROOT, "docs/messages.md"), "utf8").replace(/^ {2}(use|@spec|@expose) .*/gm, "")
      .match(/^defmodule MyApp\.(Clients|Chat) [^]*?^end$/gm);
    await svc.run(`${modules.join("\n").replace(/beamgate@[\d.]+/, one.node)}
      config = TestService.Supporter.fun("chat", :say, [{"room", :string}, {"text", :string}], request_info: true, mfa: {MyApp.Chat, :say, []})
      :ok = :rpc.call(:"${one.node}", PhoenixGenApi.ConfigDb, :add, [%{config | service: "chat"}])`);
    const [caller, device] = [await (await listener(one)).join(), await listener(two, "user:u1")];
    caller.send(["1", "2", "api:lobby", "api", { service: "chat", request_type: "chat", request_id: "r", args: { room: "1", text: "hello" } }]);
    const said = [null, null, "news:1", "said", { from: "u1", text: "hello" }];
    for (const conn of conns.slice(0, 3)) assert.deepEqual(await conn.recvJson(), said);
    assert.deepEqual(await device.recvJson(), [null, null, "user:u1", "sent", { room: "1" }]);
    const own = [await caller.recvJson(), await caller.recvJson(), await caller.recvJson()];
    assert.deepEqual(own.filter((frame) => frame[2] === "news:1"), [said]);
    for (const conn of [...conns, caller, device]) assert.deepEqual(await conn.fence(), []);
    await Promise.all([caller.close(), device.close()]);
  });

  it("that no client can be sent ends the topic's channels, and the next arrives after a new join", async () => {
    for (const bad of [`%{text: String.duplicate("x", 200_000)}`, "self()", "%{pid: self()}", "[1]"]) {
      const answer = await svc.run(`:rpc.call(:"one@127.0.0.1", Beamgate, :broadcast, ["news:1", "bad", ${bad}])`);
      assert.match(answer, /^\{:error, "/, bad);
      await svc.run(`TestPubSub.send_all("news:1", %{__struct__: Phoenix.Socket.Broadcast, topic: "news:1", event: "bad", payload: ${bad}}, Phoenix.PubSub)`);
      for (const conn of conns.slice(0, 3)) {
        assert.deepEqual((await conn.recvJson()).slice(2, 4), ["news:1", "phx_error"], bad);
        await conn.join("news:1");
      }
    }
    await svc.run(`TestPubSub.send_all("news:1", %{__struct__: Phoenix.Socket.Broadcast, topic: "news:1", event: "good", payload: %{}}, Phoenix.PubSub)`);
    for (const conn of conns.slice(0, 3)) assert.deepEqual(await conn.recvJson(), [null, null, "news:1", "good", {}]);
    for (const gateway of gateways()) {
      const refused = () => gateway.metric("broadcasts_refused_total");
      // Only a worker with a client on the topic looks at the payload (B-303).
      const isWhole = (n) => n >= 4 && n <= 4 * WORKERS && n % 4 === 0;
      if (WORKERS) await eventually(async () => isWhole(await refused()), "workers with listeners have refused them");
      else assert.equal(await refused(), 4);
      assert.ok(gateway.lines.some((l) => /topic="?news:1.*bytes are more than pubsub\.max_broadcast_bytes/.test(l)), gateway.log());
    }
  });

  it("with structs has the JSON that its application gives them, and its place among the others (B-0231)", async () => {
    await svc.run(`defmodule Jason do
      def encode!(%{u: %{__struct__: User, id: id}}), do: ~s({"u":{"id":\#{id}}})
    end`);
    const payload = `if(rem(i, 3) == 0, do: %{u: %{__struct__: User, id: i, secret: 1}}, else: %{i: i})`;
    await svc.run(`for i <- 1..30, do: TestPubSub.broadcast_in(${GROUP}, "news:1", "s", ${payload})`);
    for (const conn of conns.slice(0, 3))
      for (let i = 1; i <= 30; i++) assert.deepEqual((await conn.recvJson())[4], i % 3 === 0 ? { u: { id: i } } : { i });
  });

  it("of bytes is a binary frame for V2, and phx_error for V1 (P-033, B-302)", async () => {
    const old = await listener(one, "news:1", "user_id=u1&vsn=1.0.0");
    await svc.run(`TestPubSub.broadcast("news:1", "b", {:binary, <<1, 2, 255>>})`);
    for (const conn of conns.slice(0, 3)) assert.deepEqual(await conn.recv(), Buffer.from("\x02\x06\x01news:1b\x01\x02\xff", "latin1"));
    assert.equal((await old.recvJson()).event, "phx_error");
    await old.close();
  });

  it("to topics that nobody has joined is passed over, and clients are served meanwhile (B-303)", async () => {
    const before = await one.metric("broadcasts_total");
    const caller = await (await Conn.open(one)).join();
    let [calls, done] = [0, false];
    const flood = svc.run(`for i <- 1..50_000, do: TestPubSub.broadcast("news:nobody", "n", %{i: i})`, 60000).finally(() => (done = true));
    while (!done || !calls) {
      await caller.call("echo", { msg: "still here" });
      calls++;
    }
    await flood;
    assert.equal(await one.metric("broadcasts_total"), before);
    for (const conn of conns) assert.deepEqual(await conn.fence(), []);
    await caller.close();
  });

  it("comes before the disconnect that follows it (B-009)", async () => {
    for (const kind of [Conn, PollConn, Conn, PollConn]) {
      const conn = await kind.open(one, "user_id=u8&vsn=2.0.0");
      conn.send(["1", "1", "news:1", "phx_join", {}]);
      assert.match(await conn.inbox.take(), /"status":"ok"/);
      const messages = `[{"news:1", "bye", %{u: %{__struct__: User, id: 1}}}, {"news:1", "bye", %{}}, {"users:u8", "disconnect", %{}}]`;
      await svc.run(`for {topic, event, payload} <- ${messages}, do: TestPubSub.broadcast_in(${GROUP}, topic, event, payload)`);
      for (const payload of [{ u: { id: 1 } }, {}]) assert.deepEqual(JSON.parse(await conn.inbox.take()), [null, null, "news:1", "bye", payload]);
      assert.match(await conn.inbox.take(), /WS close/);
    }
  });

  it("of disconnect closes the sockets of a user on all gateways", async () => {
    for (const tell of [
      `TestPubSub.broadcast("users:u7", "disconnect", %{})`,
      `:rpc.call(:"one@127.0.0.1", Beamgate, :broadcast, ["users:u7", "disconnect", %{}])`,
    ]) {
      const sockets = await Promise.all(gateways().map((g) => Conn.open(g, "user_id=u7&vsn=2.0.0")));
      assert.equal(await other.run(tell), ":ok");
      for (const socket of sockets) assert.equal((await socket.closed).code, 1001);
    }
  });
});

it("a topic that keeps only its last message gives it to whoever lacks it (B-209)", async () => {
  // Whether the client has recovered, and the prices that it gets.
  let position = "", worker, visits = 0;
  const visit = async (gateway) => {
    const conn = await Conn.open(gateway, `user_id=visit${++visits}&vsn=2.0.0`);
    conn.send(["1", "1", "price:1", "phx_join", { recover: position }]);
    const [[, , , , { response }], ...prices] = (await conn.fence()).map((frame) => JSON.parse(frame));
    position = prices.at(-1)?.[1] ?? response.position;
    if (WORKERS) worker = (await ctl(gateway, "--json", "clients", `--user=visit${visits}`)).json[0].worker;
    await conn.close();
    return [response.recovered, ...prices.map((frame) => frame[4].n)];
  };
  const say = (...prices) => svc.run(`for n <- [${prices}], do: TestPubSub.send_all("price:1",
      %{__struct__: Phoenix.Socket.Broadcast, topic: "price:1", event: "price", payload: %{n: n}}, Phoenix.PubSub)
    ${UNTIL_READ}`);
  assert.deepEqual(await visit(one), [undefined]);
  await say(1, 2, 3);
  assert.deepEqual(await visit(one), [true, 3]);
  const [first, again] = [worker, await visit(one)];
  // Another worker cannot tell this message from an equal one that followed it, so it repeats it (B-206).
  assert.deepEqual(again, worker === first ? [true] : [true, 3]);
  await say(4, 5);
  assert.deepEqual(await visit(two), [true, 5]);
  position = "";
  assert.deepEqual(await visit(one), [true, 5]);
  await say("self()"); // which is refused, so 5 is only the last known price
  assert.deepEqual(await visit(one), [false, 5]);
});

describe("a phoenix.js client that lost its connection", () => {
  let socket, position, got, joins;
  const say = (n, topic = "feed:1") => svc.run(`TestPubSub.broadcast("${topic}", "n", %{n: ${n}}); ${UNTIL_READ}`);
  // As docs/messages.md shows it.
  const listen = async (gateway, topic = "feed:1") => {
    ({ socket } = spySocket(gateway));
    [position, got, joins] = ["", [], []];
    const channel = socket.channel(topic, () => ({ recover: position }));
    channel.on("n", ({ n }, ref) => {
      position = ref || position;
      got.push(n);
    });
    channel.join().receive("ok", (reply) => {
      joins.push(reply.recovered);
      position = reply.position;
    });
    await eventually(() => joins.length === 1, "joined");
  };
  // Nobody listens at port 1.
  const cut = async (whileAway) => {
    const [joined, home] = [joins.length, socket.endPoint];
    socket.endPoint = "ws://127.0.0.1:1/socket/websocket";
    socket.conn.terminate();
    await eventually(() => !socket.isConnected(), "cut");
    await whileAway();
    socket.endPoint = home;
    await eventually(() => joins.length > joined, "joined again");
  };
  beforeEach(() => listen(one));
  afterEach(() => socket.disconnect());

  it("gets what it has missed, once and in order (B-203, B-310)", async () => {
    await say(1);
    await eventually(() => got.length === 1, "the first");
    await cut(async () => {
      for (const n of [2, 3, 4]) await say(n);
    });
    await say(5);
    await eventually(() => got.length === 5, "all");
    assert.deepEqual([got, joins], [[1, 2, 3, 4, 5], [undefined, true]]);
  });

  it("is told when there was too much (B-202, B-310)", async () => {
    await cut(async () => {
      for (const n of [1, 2, 3, 4, 5, 6]) await say(n);
    });
    await say(7);
    await eventually(() => got.length === 1, "the next");
    assert.deepEqual([got, joins], [[7], [undefined, false]]);
  });

  it("is told when it was away for too long (B-310)", async () => {
    socket.disconnect();
    await listen(one, "brief:1");
    await cut(async () => {
      for (const n of [1, 2]) await say(n, "brief:1");
      await sleep(1100);
    });
    assert.deepEqual([got, joins], [[], [undefined, false]]);
  });

  it("is told of a broadcast that the gateway could not read (B-205)", async () => {
    const deep = "Enum.reduce(1..300, %{}, fn _, inner -> %{inner: inner} end)";
    await cut(() => svc.run(`TestPubSub.broadcast("feed:1", "n", ${deep}); ${UNTIL_READ}`));
    assert.deepEqual(joins, [undefined, false]);
  });

  it("is told when the gateway may have missed something itself (B-205)", async () => {
    await cut(async () => {
      for (const [i, name] of withWorkers("one").entries()) {
        await other.run(`Node.disconnect(:"${name}@127.0.0.1")`);
        await one.waitLine(new RegExp(`link down.*other@${WORKERS ? `.* worker=${i + 1}$` : ""}`));
      }
    });
    assert.deepEqual(joins, [undefined, false]);
  });
});

describe("whatever comes and goes", () => {
  const reaches = async (gateway, node) => {
    const conn = await listener(gateway);
    await node.run(`TestPubSub.broadcast("news:1", "still", %{})`);
    assert.deepEqual(await conn.recvJson(), [null, null, "news:1", "still", {}]);
    await conn.close();
  };

  it("a node's pg that is started anew has the gateways again (K-026, B-305)", async () => {
    await svc.run("TestPubSub.restart_scope()");
    await inAllGroups(svc);
    for (const gateway of gateways()) await reaches(gateway, svc);
  });

  it("gateways that stop or die leave the nodes' pg and PubSub alone (G-007)", async () => {
    const processes = () => Promise.all(nodes().map((n) => n.run("{TestPubSub.scope(), TestPubSub.workers()}")));
    const before = await processes();
    for (const end of Array.from({ length: 10 }, (_, i) => (i % 2 ? "SIGKILL" : "SIGTERM"))) {
      two.stopping = true;
      await two.kill(end);
      for (const node of nodes()) await eventually(async () => !(await membersOf(node, GROUP)).includes("two"), "gone");
      two = await run.gateway(text, { name: "two" });
      for (const node of nodes()) await inAllGroups(node);
    }
    assert.deepEqual(await processes(), before);
    await reaches(two, other);
  });

  it("a gateway that has started anew knows no position from before (B-205, B-310)", async () => {
    let joins = 0;
    const join = async (gateway, recover) => {
      const user = `anew${++joins}`;
      const conn = await Conn.open(gateway, `user_id=${user}&vsn=2.0.0`);
      conn.send(["1", "1", "feed:1", "phx_join", { recover }]);
      const [, , , , { response }] = await conn.recvJson();
      const worker = WORKERS && (await ctl(gateway, "--json", "clients", `--user=${user}`)).json[0].worker;
      await conn.close();
      return { ...response, worker };
    };
    const { position, worker } = await join(two, "");
    // Another worker may not have been connected to this one at the position's time, and then says false (B-206).
    for (let answers = 0; answers < 6; ) {
      assert.ok(joins < 200, "the worker gets no clients");
      const again = await join(two, position);
      if (again.worker !== worker) continue;
      assert.equal(again.recovered, true);
      answers++;
    }
    await Promise.all(gateways().map((gateway) => gateway.stop())); // Nobody is left to copy from (B-211).
    two = await run.gateway(text, { name: "two" });
    assert.equal((await join(two, position)).recovered, false);
    one = await run.gateway(text, { name: "one" });
    for (const node of nodes()) await inAllGroups(node);
  });

  it("a node whose PubSub starts late, with a pool of its own size, is heard (B-300, B-305)", async () => {
    for (const pool of [1, 4]) {
      const late = await run.beam(`late${pool}`);
      await late.run(`for node <- ~w(svc one two), do: Node.connect(:"#{node}@127.0.0.1"); Process.sleep(200); TestPubSub.start(${pool})`);
      const last = `TestPubSub.group(${pool})`;
      for (const name of withWorkers("one"))
        await eventually(async () => (await membersOf(late, last)).includes(name), `${name} is in ${last}`);
      await reaches(one, late);
      await late.kill();
    }
  });
});
