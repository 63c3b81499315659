// Channels of an application on its own nodes, by the stand-in of tests/hosted: what a gateway can see of Phoenix. The frames are
// those that Phoenix 1.8.12 sends for the same script (HC-01). Cases run in order, on one gateway and two nodes.
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const path = require("node:path");
const { promisify } = require("node:util");
const { after, before, describe, it } = require("node:test");
const { BINARY, Child, ROOT, Run, TIMED, atLast, config, eventually, freePort, patience, within } = require("../harness");
const { Conn } = require("../client");
const { PollConn } = require("../support/poller");
const { settled, spySocket } = require("../support/phoenix_client");

const STANDIN = path.join(ROOT, "tests", "hosted", "standin.exs");
// `gateway` shares the path /socket with the application, and `plain` has no sockets of its own.
const PLAIN = config("hosted.yml").replace(/^sockets:[^]*?(?=^applications:)/m, "");
let run, gateway, plain, apps, hanging;

// The node runs the stand-in, and what the tests tell it.
async function app(name) {
  const node = await run.beam(name, { main: `Code.require_file(${JSON.stringify(STANDIN)}); TestNode.main()` });
  apps[name] = node;
  return node;
}

const readyLines = (name) => gateway.lines.filter((l) => l.includes("ready for clients") && l.includes(name)).length;
const ready = (name, times = 1) => eventually(() => readyLines(name) >= times, `${name} takes clients`);

async function start(name) {
  const times = readyLines(name);
  await app(name);
  await ready(name, times + 1);
}

before(async () => {
  run = await Run.start();
  apps = {};
  run.env.PEERS = "app1@127.0.0.1";
  await app("app1");
  gateway = await run.gateway(`${config("hosted.yml")}control:\n  socket: ${run.dir}/ctl.sock\n`); // ready: a node takes clients
  assert.equal(readyLines("app1"), 1);
  plain = await run.gateway(PLAIN, { name: "plain" });
  hanging = hang();
  hanging.catch(() => {}); // its case tells
});
after(() => run?.stop());

// What a client sees whose only node stands still for a while: [how it is closed, how long that took, the answer to its
// next join, how many processes the room has then]. The gateway takes seconds to be sure, so this runs beside the other cases.
async function hang() {
  const node = await app("app3");
  const where = await run.gateway(config("hosted.yml").replace(/nodes: .*/, "nodes: [app3@127.0.0.1]"), { name: "beamgate3" });
  let conn = await Conn.open(where, "user=ann&vsn=2.0.0");
  conn.send(["1", "1", "room:hang", "phx_join", {}]);
  await conn.recvJson();
  await node.freeze();
  const from = Date.now();
  const end = [await conn.recv(30000), await conn.recv(30000)];
  const took = Date.now() - from;
  node.thaw();
  await eventually(() => where.lines.filter((l) => l.includes("ready for clients")).length === 2, "it is ready again");
  conn = await Conn.open(where, "user=ann&vsn=2.0.0");
  conn.send(["2", "2", "room:hang", "phx_join", {}]);
  const answer = await conn.recvJson();
  const members = () => node.run('length(:pg.get_members(:channels, "room:hang"))');
  await eventually(async () => (await members()) === "1", "the room's old process ends").catch(() => {});
  return { end, took, answer, members: await members() };
}

const reply = (jr, ref, topic, response, status = "ok") => [jr, ref, topic, "phx_reply", { status, response }];
const joined = (jr, topic, params = {}, role = null) => reply(jr, jr, topic, { user: "ann", role, params });
const binary = (kind, names, data) => Buffer.concat([Buffer.from([kind, ...names.map((n) => n.length)]), Buffer.from(names.join("") + data)]);

const DEEP = "Enum.reduce(1..10_000, 65, fn _, l -> [l] end)";

// What a client sends, and all that it gets before the next line.
const SCRIPT = [
  ["a heartbeat (A-014)", [null, "0", "phoenix", "heartbeat", {}], [reply(null, "0", "phoenix", {})]],
  ["a join whose channel pushes at once (HC-04)", ["1", "1", "room:1", "phx_join", { greet: true }],
    [joined("1", "room:1", { greet: true }), ["1", null, "room:1", "hello", { from: "server" }], [null, null, "room:1", "entered", { user: "ann" }]]],
  ["an event with a reply", ["1", "2", "room:1", "echo", { a: [1, null, 1.5, "x", { b: "é" }] }],
    [reply("1", "2", "room:1", { a: [1, null, 1.5, "x", { b: "é" }] })]],
  ["an error reply", ["1", "3", "room:1", "refuse", { no: 1 }], [reply("1", "3", "room:1", { no: 1 }, "error")]],
  ["a push", ["1", "4", "room:1", "push", { x: 1 }], [["1", null, "room:1", "pushed", { x: 1 }]]],
  ["a broadcast", ["1", "5", "room:1", "shout", { x: 2 }], [[null, null, "room:1", "shout", { x: 2 }]]],
  ["binary frames", binary(0, ["1", "6", "room:1", "bin"], "abc"), [binary(1, ["1", "6", "room:1", "ok"], "abc")]],
  ["an outdated join_ref", ["0", "7", "room:1", "echo", {}], []],
  ["assigns of the topic", ["8", "8", "guest:1", "phx_join", {}], [joined("8", "guest:1", {}, "guest")]],
  ["a topic without channel", ["9", "9", "nix", "phx_join", {}], [reply(null, "9", "nix", { reason: "unmatched topic" }, "error")]],
  ["a topic that is not joined", ["9", "10", "room:9", "echo", {}], [reply(null, "10", "room:9", { reason: "unmatched topic" }, "error")]],
  ["a join that is refused", ["11", "11", "room:deny", "phx_join", {}], [reply("11", "11", "room:deny", { reason: "unauthorized" }, "error")]],
  ["a join that crashes", ["12", "12", "room:crash", "phx_join", {}], [reply("12", "12", "room:crash", { reason: "join crashed" }, "error")]],
  ["a reply that only the application can encode (HC-07)", ["12", "12d", "room:date", "phx_join", {}],
    [reply("12", "12d", "room:date", { user: "ann", role: null, params: {}, at: "2026-01-02T03:04:05Z" })]],
  ["a second join of a topic", ["13", "13", "room:1", "phx_join", {}], [joined("13", "room:1"), ["1", "1", "room:1", "phx_close", {}]]],
  ["a channel that stops (HC-08)", ["8", "14", "guest:1", "stop", { why: "normal" }], [["8", "8", "guest:1", "phx_close", {}]]],
  ["a channel that crashes (HC-08)", ["13", "15", "room:1", "stop", {}], [["13", "13", "room:1", "phx_error", { reason: "channel_crash" }]]],
  ["a join without join_ref (P-052)", [null, "16", "room:1", "phx_join", {}], [reply(null, "16", "room:1", { user: "ann", role: null, params: {} })]],
  ["a leave", [null, "17", "room:1", "phx_leave", {}], [reply("16", "17", "room:1", {}), [null, null, "room:1", "phx_close", {}]]],
  ["a leave of what is not joined", ["16", "18", "room:1", "phx_leave", {}], [reply("16", "18", "room:1", {})]],
  ["a function channel on the same socket", ["19", "19", "api:x", "phx_join", {}], [reply("19", "19", "api:x", {})]],
];

const parse = (frame) => (typeof frame === "string" ? JSON.parse(frame) : frame);

const SHARED_ONLY = "a function channel on the same socket";

for (const [path, way] of ["a shared path", "the application's path"].flatMap((p) => [[p, Conn], [p, PollConn]]))
  describe(`the script of a client on ${path}, by ${way === Conn ? "WebSocket" : "long polling (A-020, A-023)"}`, () => {
    const shared = path === "a shared path";
    let conn;
    before(async () => (conn = await way.open(shared ? gateway : plain, "user=ann&vsn=2.0.0")));
    after(() => conn.terminate());
    for (const [what, message, expected] of SCRIPT) {
      if (what === SHARED_ONLY && !shared) continue;
      if (way === PollConn && Buffer.isBuffer(message)) continue; // Phoenix cannot send its reply in a poll.
      it(what, async () => {
        conn.send(message);
        const got = [];
        while (got.length < expected.length) got.push(parse(await conn.inbox.take()));
        assert.deepEqual(got, expected);
        if (way === Conn) assert.deepEqual(await conn.fence(), []);
      });
    }
  });

// A client of the application's own serializer, which reverses V2: the fields of a text frame, the bytes of a binary one.
const reversed = (frame) => (Buffer.isBuffer(frame) ? Buffer.from(frame).reverse() : JSON.stringify(JSON.parse(frame).reverse()));
async function openReversed(way, { query = "vsn=3.0.0", to = gateway, ...options } = {}) {
  const conn = await way.open(to, `user=ann&${query}`, options);
  const { inbox, send } = conn;
  const put = inbox.put.bind(inbox);
  inbox.put = (frame) => put(`${frame}`.startsWith("(") ? frame : reversed(frame));
  conn.send = (message) => send.call(conn, Buffer.isBuffer(message) ? reversed(message) : [...message].reverse());
  conn.v1 = false;
  return conn;
}

describe("an application's own serializer (H-057)", () => {
  // What is not as with V1 and V2.
  const other = {
    [SHARED_ONLY]: [reply(null, "19", "api:x", { reason: "unmatched topic" }, "error")],
  };
  const script = SCRIPT.map(([what, message, expected]) => [what, message, what in other ? other[what] : expected]).filter(([, , expected]) => expected);

  for (const [name, way, query] of [["for a version of its own", Conn, "vsn=3.0.0"], ["in place of V2", Conn, "vsn=2.0.0&reversed"], ["by long polling", PollConn, "vsn=3.0.0"]])
    describe(name, () => {
      let conn;
      before(async () => (conn = await openReversed(way, { query })));
      after(() => conn.terminate());
      for (const [what, message, expected] of script.filter(([, message]) => way === Conn || !Buffer.isBuffer(message)))
        it(what, async () => {
          conn.send(message);
          const got = [];
          while (got.length < expected.length) got.push(parse(await conn.inbox.take()));
          assert.deepEqual(got, expected);
          if (way === Conn) assert.deepEqual(await conn.fence(), []);
        });
    });

  const join = async (conn, topic = "room:own") => {
    conn.send(["1", "1", topic, "phx_join", {}]);
    assert.deepEqual(await conn.recvJson(), joined("1", topic));
    return conn;
  };

  it("keeps the order of a client's messages", async () => {
    const conn = await join(await openReversed(Conn));
    for (let n = 3; n < 100; n++) conn.send(n % 2 ? ["1", `${n}`, "room:own", "echo", { n }] : binary(0, ["1", `${n}`, "room:own", "bin"], `${n}`));
    for (let n = 3; n < 100; n++)
      assert.deepEqual(parse(await conn.recv()), n % 2 ? reply("1", `${n}`, "room:own", { n }) : binary(1, ["1", `${n}`, "room:own", "ok"], `${n}`));
    await conn.close();
  });

  it("gives the reply of a join before what its channel sends", async () => {
    const conn = await openReversed(Conn);
    for (let n = 0; n < 50; n++) conn.send([`${n}`, `${n}`, `room:own${n}`, "phx_join", { greet: true }]);
    const seen = {};
    for (let n = 0; n < 150; n++) {
      const [, , topic, event] = await conn.recvJson();
      (seen[topic] ??= []).push(event);
    }
    for (const events of Object.values(seen)) assert.deepEqual(events, ["phx_reply", "hello", "entered"]);
    await conn.close();
  });

  it("closes a client whose message it cannot decode", async () => {
    const conn = await join(await openReversed(Conn));
    conn.ws.send("no JSON");
    assert.equal((await conn.closed).code, 1011);
  });

  it("closes a client for whom it cannot encode", async () => {
    const conn = await openReversed(Conn);
    conn.send(["1", "1", "room:tuple", "phx_join", {}]);
    assert.equal((await conn.closed).code, 1011);
  });

  it("closes a client whose text is none", async () => {
    const conn = await openReversed(Conn);
    conn.ws.send(Buffer.from([0xff]), { binary: false });
    assert.equal((await conn.closed).code, 1007);
  });

  it("closes a client for whom its node has another after a deploy", async () => {
    const conn = await join(await Conn.open(gateway, "user=ann&vsn=2.0.0"));
    const times = readyLines("app1");
    await apps.app1.run(`:persistent_term.put(:serializer, App.ReverseSerializer); Node.disconnect(:"${gateway.node}")`);
    assert.equal((await conn.closed).code, 1012);
    await apps.app1.run(":persistent_term.erase(:serializer)");
    await ready("app1", times + 1);
  });
});

it("the application knows how its clients speak, and gets what it asks for of each kind", async () => {
  for (const [way, via, info] of [[Conn, "websocket", ["session"]], [PollConn, "longpoll", ["user_agent"]]]) {
    const conn = await way.open(gateway, "user=ann&vsn=2.0.0");
    conn.send(["1", "1", "room:via", "phx_join", {}]);
    conn.send(["1", "2", "room:via", "via", {}]);
    await conn.inbox.take();
    assert.deepEqual(parse(await conn.inbox.take()), reply("1", "2", "room:via", { via, info }));
    conn.terminate();
  }
});

describe("connecting", () => {
  for (const [what, query, status] of [
    ["is refused by the application (HC-02)", "reject=1&vsn=2.0.0", 403],
    ["is refused with a reason, answered by its error handler", "reject=busy&vsn=2.0.0", 429],
    ["is refused with a version that nobody speaks", "vsn=4.0.0", 403],
  ])
    it(what, () => assert.rejects(Conn.open(gateway, query), { status }));
});

describe("the answer of an error handler", () => {
  it("has its headers and body", async () => {
    const upgrade = { connection: "upgrade", upgrade: "websocket", "sec-websocket-version": "13", "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==" };
    const { status, headers, body } = await gateway.get("/socket/websocket?reject=busy&vsn=2.0.0", { headers: upgrade });
    assert.deepEqual([status, headers["retry-after"], body], [429, "5", "busy"]);
  });
});

describe("a broadcast of disconnect", () => {
  it("closes the sockets of that id on all gateways; the ids are the application's (HC-14, H-030)", async () => {
    const other = await run.gateway(config("hosted.yml"), { name: "beamgate2" });
    const conns = await Promise.all([0, 1, 2, 3].map((i) => Conn.open(i < 3 ? gateway : other, `user=${i ? "bob" : "eve"}&vsn=2.0.0`)));
    for (const conn of conns) await conn.fence(); // A socket subscribes to its id after the upgrade.
    await apps.app1.run('App.Endpoint.broadcast("user:bob", "disconnect", %{})');
    for (const conn of conns.slice(1)) assert.equal((await conn.closed).code, 1001);
    assert.deepEqual(await conns[0].fence(), []);
    await conns[0].close();
    await other.stop();
  });
});

describe("beamgate --application NODE --endpoint MODULE --port N", () => {
  it("serves the application without a file, and says how to reach it", async () => {
    const port = await freePort();
    const args = `--application app1@127.0.0.1 --endpoint App.Endpoint --port ${port} --name other@127.0.0.1`.split(" ");
    const other = run.add(new Child("other", BINARY, args, { env: run.env }));
    await other.waitLine(new RegExp(`ready for clients.*page=ws://localhost:${port}/socket`));
    const conn = await Conn.open({ port }, "user=ann&vsn=2.0.0");
    conn.send(["1", "1", "room:bye", "phx_join", {}]);
    assert.deepEqual(await conn.recvJson(), joined("1", "room:bye"));
    const [watch, ended] = ["put(:bye, receive do {:DOWN, _, _, _, why} -> why end)", "get(:bye, nil)"].map((call) => `:persistent_term.${call}`);
    await apps.app1.run(`me = self()
      spawn(fn -> send(me, {:watched, Process.monitor(hd(:pg.get_members(:channels, "room:bye")))}); ${watch} end)
      receive do {:watched, _} -> :ok end`);
    assert.equal((await other.kill("SIGTERM")).code, 0);
    assert.equal((await conn.closed).code, 1012);
    // Any other reason is an error in the application's log (HC-09, H-063).
    await eventually(async () => (await apps.app1.run(ended)) === "{:shutdown, :local_closed}", "the channel has ended as with its client");
  });
});

it("the transport is a process of the application's node (HC-18)", async () => {
  const conn = await Conn.open(plain, `user=ann&vsn=2.0.0&long=${"x".repeat(2000)}`);
  conn.send(["1", "1", "room:1", "phx_join", {}]);
  assert.deepEqual(await conn.recvJson(), joined("1", "room:1"));
  conn.send(["1", "2", "room:1", "local", {}]);
  assert.deepEqual(await conn.recvJson(), reply("1", "2", "room:1", { alive: true }));
  await conn.close();
});

// Whatever the application's processes send to a client's, they end that client at most.
const RAW = [
  ["iodata with an improper tail (HC-13)", '{:socket_push, :text, [?", ~c"ab" | "c\\""]}', "abc"],
  ["iodata that is 200 lists deep", '{:socket_push, :text, Enum.reduce(1..200, "1", fn _, l -> [l] end)}', 1],
  ["no iodata (HC-13)", "{:socket_push, :text, [256]}", 1011],
  ["iodata that is 10,000 lists deep (HC-13)", `{:socket_push, :text, [?", ${DEEP}, ?"]}`, "A"],
  ["deep lists that are no iodata", `{:socket_push, :text, [${DEEP}, 256]}`, 1011],
  ["a broadcast of disconnect (HC-19)", '%{__struct__: Phoenix.Socket.Broadcast, topic: "x", event: "disconnect", payload: nil}', 1001],
  ["exit signals that a transport traps (HC-19)", "(Process.exit(transport, :shutdown); Process.exit(transport, :odd); Process.exit(transport, :normal))", null],
  ["a signal that it does not (HC-19)", "Process.exit(transport, :kill)", 1006],
  ["the end of a process that is nobody's channel", "{:socket_close, spawn(fn -> nil end), :normal}", null],
  ["an answer to a join that nobody has asked", "{make_ref(), {:ok, %{}}}", null],
  ["a DOWN of a channel that watches itself", "{:DOWN, make_ref(), :process, spawn(fn -> nil end), :odd}", null],
  ["odd tuples", "{:socket_push, :text}", null],
  ["a call", "{:\"$gen_call\", {me, make_ref()}, :hello}", 1011],
  ["what LiveView sends during uploads", ":garbage_collect", null],
];

describe("a process of the application sends to the transport", () => {
  for (const [what, term, end] of RAW)
    it(what, async () => {
      const conn = await Conn.open(gateway, "user=ann&vsn=2.0.0");
      conn.send(["1", "1", "room:raw", "phx_join", {}]);
      assert.deepEqual(await conn.recvJson(), joined("1", "room:raw"));
      conn.send(["1", "2", "room:raw", "raw", { term }]);
      if (end > 1000) assert.equal((await conn.closed).code, end);
      else if (end) assert.deepEqual(await conn.recvJson(), end);
      if (end > 1000) return;
      conn.send(["1", "3", "room:raw", "echo", {}]);
      assert.deepEqual(await conn.recvJson(), reply("1", "3", "room:raw", {}));
      await conn.close();
    });
});

it("a process that is linked to the transport ends with its client (HC-20, H-062)", async () => {
  const link = "Process.flag(:trap_exit, true); Process.link(transport); send(me, :linked)";
  const term = `(spawn(fn -> ${link}; :persistent_term.put(:linked, receive do {:EXIT, _, why} -> why end) end); receive do :linked -> :nothing end)`;
  const conn = await Conn.open(gateway, "user=ann&vsn=2.0.0");
  conn.send(["1", "1", "room:raw", "phx_join", {}]);
  conn.send(["1", "2", "room:raw", "raw", { term }]);
  conn.send(["1", "3", "room:raw", "echo", {}]);
  assert.deepEqual([await conn.recvJson(), await conn.recvJson()], [joined("1", "room:raw"), reply("1", "3", "room:raw", {})]);
  await conn.close();
  await eventually(async () => (await apps.app1.run(":persistent_term.get(:linked, nil)")) === "{:shutdown, :local_closed}", "it has ended");
});

describe("a slow connect", () => {
  it("leaves room for those of other addresses (H-093)", async () => {
    await apps.app1.run("App.Gate.shut(:connect)");
    let done = 0;
    const slow = Array.from({ length: 200 }, async () => {
      const conn = await Conn.open(gateway, "user=eve&vsn=2.0.0&gate=connect").catch(() => null);
      done++;
      await conn?.close();
    });
    const waiting = "App.Gate.waiting(:connect)";
    await eventually(async () => Number(await apps.app1.run(waiting)) >= 64, "many are being decided");
    const other = await Conn.open(gateway, "user=ann&vsn=2.0.0", { localAddress: "127.0.0.2" });
    assert.equal(done, 0, "none came first"); // in one queue with a node's 128 places it would be 73 at least
    await apps.app1.run("App.Gate.open(:connect)");
    await other.close();
    await Promise.all(slow);
  });
});

it("a slow join keeps the order of a client's messages, and holds up no other client (HC-05, A-015)", async () => {
  const [conn, other] = await Promise.all([0, 1].map(() => Conn.open(gateway, "user=ann&vsn=2.0.0")));
  await apps.app1.run("App.Gate.shut(:join)");
  conn.send(["1", "1", "room:slow", "phx_join", { gate: "join" }]);
  conn.send(["1", "2", "room:slow", "echo", { n: 1 }]);
  conn.send(["3", "3", "api:x", "phx_join", {}]);
  other.send(["3", "3", "room:other", "phx_join", {}]);
  assert.deepEqual(await other.recvJson(), joined("3", "room:other"));
  assert.deepEqual(await conn.recvJson(), reply("3", "3", "api:x", {}));
  await apps.app1.run("App.Gate.open(:join)");
  assert.deepEqual(await conn.recvJson(), joined("1", "room:slow", { gate: "join" }));
  assert.deepEqual(await conn.recvJson(), reply("1", "2", "room:slow", { n: 1 }));
  await Promise.all([conn.close(), other.close()]);
});

describe("what operators see", () => {
  const ctl = async (...args) => JSON.parse((await promisify(execFile)(BINARY, ["ctl", "-s", `${run.dir}/ctl.sock`, "--json", ...args])).stdout);

  it("topics with client, state and node, by ctl and in the client's process", async () => {
    const conn = await Conn.open(gateway, "user=ops&vsn=2.0.0");
    conn.send(["1", "1", "room:raw", "phx_join", {}]);
    assert.equal((await conn.recvJson())[4].status, "ok");
    conn.send(["1", "2", "room:raw", "raw", { term: "receive do :go -> nil end" }]);
    conn.send(["1", "3", "room:raw", "phx_leave", {}]);
    conn.send(["5", "5", 'room:"é', "phx_join", {}]);
    assert.equal((await conn.recvJson())[2], 'room:"é');
    await apps.app1.run("App.Gate.shut(:shown)");
    conn.send(["4", "4", "room:slow", "phx_join", { gate: "shown" }]);
    await conn.join("api:fence", "6"); // The gateway has read what came before.

    const [{ id }] = await ctl("clients", "--user=ops");
    const row = (topic, state) => ({ client: id, topic, state, node: "app1@127.0.0.1", live_view: null });
    const rows = (await ctl("channels", `--client=${id}`)).sort((a, b) => (a.topic < b.topic ? -1 : 1));
    assert.deepEqual(rows, [row('room:"é', "joined"), row("room:raw", "leaving"), row("room:slow", "joining")]);
    assert.deepEqual(await ctl("channels", `--client=${id}`, "--topic=room:slow", "--node=app1@127.0.0.1"), [row("room:slow", "joining")]);
    assert.deepEqual(await ctl("channels", `--client=${id}`, "--node=app2@127.0.0.1"), []);

    const state = `:"${gateway.node}" |> :rpc.call(:erlang, :processes, []) |> Enum.map(&(try do :sys.get_state(&1) catch :exit, _ -> nil end)) |> Enum.find(&(&1[:user_id] == "ops" and &1[:kind] != :channel))`;
    assert.equal(await apps.app1.run(`s = ${state}; {s.node, s.hosted_topics}`),
      '{"app1@127.0.0.1", [{"room:slow", :joining}, {"room:\\"é", :joined}, {"room:raw", :leaving}]}');
    await apps.app1.run('for pid <- :pg.get_members(:channels, "room:raw"), do: send(pid, :go)');
    await apps.app1.run("App.Gate.open(:shown)");
    while ((await conn.recvJson())[2] !== "room:slow"); // The join must not be counted in a later case.
    await conn.close();
  });

  it("what was learned from the nodes, and before that what will be (H-010)", async () => {
    const node = "app1@127.0.0.1";
    const [app1, app2] = (await ctl("applications")).sort((a, b) => (a.node < b.node ? -1 : 1));
    assert.deepEqual([app1.state, app1.endpoint, app1.sockets], ["ready", "Elixir.App.Endpoint", "/socket"]);
    assert.deepEqual([app2.phoenix, app2.plug], [null, null]);
    assert.deepEqual([app2.state, app2.endpoint, app2.sockets], ["away", null, null]);
    const [socket] = await ctl("sockets");
    assert.deepEqual(socket, {
      node, path: "/socket", module: "Elixir.App.UserSocket", timeout_ms: 60000, max_frame_bytes: 10000000, origins: "any", connect_info: "session",
    });
    const { stdout } = await promisify(execFile)(BINARY, ["--check", gateway.file]);
    assert.match(stdout, /: good\napplications\[0\]: .* learned from app1@127.0.0.1, app2@127.0.0.1; see `beamgate ctl applications`/);
  });

  it("counters of joins that were accepted or refused", async () => {
    const before = await gateway.state();
    const moved = async () => {
      const now = await gateway.state();
      return ["joins", "join_refusals", "orphans"].map((name) => (now.get(`hosted_${name}_total`) || 0) - (before.get(`hosted_${name}_total`) || 0));
    };
    const conn = await Conn.open(gateway, "user=ann&vsn=2.0.0");
    conn.send(["2", "2", "room:deny", "phx_join", {}]);
    assert.equal((await conn.recvJson())[4].status, "error");
    conn.send(["3", "3", "room:2", "phx_join", {}]);
    assert.deepEqual(await conn.recvJson(), joined("3", "room:2"));
    assert.deepEqual(await moved(), [1, 1, 0]);
    await conn.close();
  });
});

describe("nodes that come and go", () => {
  let socket, frames, channel, feed, own;
  const where = async () => (await settled(channel.push("where", {})))[1].node;
  const joins = () => frames.received.items.filter((f) => f.includes('"params"')).length;

  before(async () => {
    ({ socket, frames } = spySocket(gateway, { params: { user: "ann" } }));
    channel = socket.channel("room:1", {});
    assert.equal((await settled(channel.join()))[0], "ok");
    assert.equal(await where(), "app1@127.0.0.1");
    feed = await Conn.open(gateway, "user=ann&vsn=2.0.0");
    feed.send(["1", "1", "room:feed", "phx_join", { since: 7 }]);
    assert.deepEqual(await feed.recvJson(), joined("1", "room:feed", { since: 7 }));
    own = await openReversed(Conn);
    for (const topic of ["room:own", "room:feed"]) {
      own.send(["1", "1", topic, "phx_join", {}]);
      assert.deepEqual(await own.recvJson(), joined("1", topic));
    }
  });
  after(() => socket.disconnect());

  // H-091: nothing but the answer to what it asks now.
  async function feedIsOn(node, ref) {
    feed.send(["1", ref, "room:feed", "where", {}]);
    assert.deepEqual(await feed.recvJson(), reply("1", ref, "room:feed", { node: `${node}@127.0.0.1` }));
  }

  // The client has joined once more, on that node, and its connection is the first one.
  async function movedTo(node, times) {
    await eventually(() => joins() === times, `it joins on ${node}`);
    assert.equal(await where(), `${node}@127.0.0.1`);
    assert.deepEqual(frames.closes, []);
  }

  it("a node that stops hands its clients on, and gets no others (HC-10, H-081, H-084)", async () => {
    await start("app2");
    await apps.app1.run("App.Endpoint.stop()");
    await movedTo("app2", 2);
    await eventually(() => gateway.metric("hosted_rejoins_total"), "the feed has moved, too");
    await feedIsOn("app2", "2");
    assert.equal((await own.closed).code, 1012); // The gateway cannot write what it reads.
    assert.equal(await gateway.metric("hosted_rejoins_total"), 1);
    const conn = await Conn.open(gateway, "user=ann&vsn=2.0.0");
    conn.send(["1", "1", "room:2", "phx_join", {}]);
    await conn.recvJson();
    conn.send(["1", "2", "room:2", "where", {}]);
    assert.deepEqual(await conn.recvJson(), reply("1", "2", "room:2", { node: "app2@127.0.0.1" }));
    await conn.close();
  });

  it("a node that dies, too; a join that it has not answered goes to the next (H-082, HC-11)", async () => {
    const times = readyLines("app1");
    await apps.app1.run("App.Endpoint.start()");
    await ready("app1", times + 1);
    await apps.app2.freeze();
    feed.send(["4", "4", "room:late", "phx_join", {}]);
    feed.send([null, "5", "phoenix", "heartbeat", {}]);
    await feed.join("api:fence", "6");
    await apps.app2.kill();
    assert.deepEqual([await feed.recvJson(), await feed.recvJson()], [reply(null, "5", "phoenix", {}), joined("4", "room:late")]);
    await movedTo("app1", 3);
    await feedIsOn("app1", "3");
    await feed.close();
  });
});

it("a deploy, node by node, costs none of 1,000 clients its connection, and no message is answered twice (H-081)", async (t) => {
  const clients = Array.from({ length: 1000 }, (_, i) => {
    const client = spySocket(gateway, { params: { user: `u${i}` } });
    return Object.assign(client, { channel: client.socket.channel(`room:${i}`, {}) });
  });
  let sending;
  t.after(() => {
    clearInterval(sending);
    for (const { socket } of clients) socket.disconnect();
  });
  // The timer of a message that is lost with its node would keep this process alive for as long as a join may take.
  const ask = (client) => client.channel.push("where", {}, 10000).receive("ok", ({ node }) => (client.node = node));
  const notOn = (name) => eventually(() => clients.every(({ node }) => node && !node.startsWith(name)), `none is on ${name}`);
  await start("app2");
  const joinings = clients.map((client) => settled(client.channel.join(atLast(0))));
  for (const joining of joinings) assert.equal((await joining)[0], "ok");
  sending = setInterval(() => clients.forEach(ask), 1000);
  await notOn("any yet");
  for (const name of ["app1", "app2"]) {
    await apps[name].run("App.Endpoint.stop()");
    await notOn(name);
    await apps[name].kill();
    if (name === "app1") await start(name);
  }
  clearInterval(sending);
  for (const { frames, channel } of clients) {
    assert.equal((await settled(channel.push("where", {})))[0], "ok");
    const replies = frames.received.items.map((frame) => JSON.parse(frame)).filter((frame) => frame[3] === "phx_reply");
    const nodes = replies.flatMap((frame) => frame[4].response.node ?? []);
    const moves = nodes.filter((node, i) => i && node !== nodes[i - 1]);
    const joins = replies.filter((frame) => frame[4].response.params);
    assert.deepEqual(frames.closes, []);
    assert.equal(new Set(replies.map((frame) => frame[1])).size, replies.length, "an answer for each message, at most");
    assert.equal(joins.length, 1 + moves.length, "a join for each move");
  }
});

it("a node that hangs loses its clients within seconds, and takes new ones when it goes on (H-082, A-057)", async () => {
  const { end, took, answer, members } = await hanging;
  assert.deepEqual(end, ['["1","1","room:hang","phx_error",{"reason":"channel_crash"}]', '(WS close code=1012 reason="")']);
  // The only node has 14 s, and another is looked for until 10 s after the error.
  if (TIMED) assert.ok(took < patience(26500), `${took} ms`);
  assert.deepEqual([answer, members], [joined("2", "room:hang"), "1"]);
});
