// Relay groups as PhoenixGenApi has them (R-): its guide with phoenix.js clients, the same groups on two gateways, and an
// Elixir node that uses them by rpc.
// @quick
// @portable
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, config, eventually, sleep } = require("../harness");
const { Conn, Inbox } = require("../client");
const { PollConn } = require("../support/poller");
const { settled, spySocket } = require("../support/phoenix_client");

// The guide's ChatChannel joins the group of its topic; rooms come into being with their first client.
const channels = `
      - {topic: "chat:*", event: chat, relay: {group: "{topic_rest}"}}
      - {topic: "room:*", event: chat, relay: {group: "{topic_rest}", create: public}}
      - {topic: "secret:*", event: chat, relay: {group: "{topic_rest}", create: strict_private}}
`;
const groups = `
relay_groups:
  client_functions: [relay_msg, group_info, leave_group, join_group, accept_member, mute_member]
security:
  admin_actions: [relay]
`;
const text = config().replace(/(event: api)\n/, `$1${channels}`) + groups;

let run, svc, gateways;
const clients = [];

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  const withAllFunctions = text.replace("mute_member", "$&, unmute_member, create_group, delete_group");
  gateways = await Promise.all([run.gateway(text, { name: "gw1" }), run.gateway(withAllFunctions, { name: "gw2" })]);
  // A process that keeps what it is sent, and says it when asked.
  await svc.run(`
    defmodule Member do
      def start, do: spawn(fn -> loop([]) end)
      defp loop(got) do
        receive do
          {:tell, pid} -> send(pid, {:got, Enum.reverse(got)}); loop(got)
          :stop -> :ok
          m -> loop([m | got])
        end
      end
      def event(name, _measurements, metadata, _config), do: send(:events, {List.last(name), metadata})
      def only_polite(%{args: %{"message" => "rude"}}, _config), do: {:error, :rude}
      def only_polite(request, config), do: {:ok, request, config}
      def got(name) do
        send(name, {:tell, self()})
        receive do {:got, got} -> got after 5000 -> :timeout end
      end
    end
    for name <- [:admin, :events], do: Process.register(Member.start(), name)
    :ok`);
  // As the guide has it.
  await svc.run(`:ok = :rpc.call(:"gw1@127.0.0.1", PhoenixGenApi.ConfigDb, :add, [%PhoenixGenApi.Structs.FunConfig{
    request_type: "send_message", service: "chat_service", nodes: :local, mfa: {PhoenixGenApi.Relay, :handle_relay, []},
    arg_types: %{"group_id" => :string, "message" => [type: :string, max_bytes: 2000]}, arg_orders: ["group_id", "message"],
    response_type: :sync, check_permission: :any_authenticated, version: "1.0.0"}])`);
});
after(() => {
  for (const c of clients) c.leave();
  return run?.stop();
});

// What PhoenixGenApi.Relay answers on a gateway, as Elixir prints it. self: the node's process of that name.
const relay = (gw, fun, args) => svc.run(`:rpc.call(:"gw${gw}@127.0.0.1", PhoenixGenApi.Relay, :${fun}, [${args}])`);
const admin = "Process.whereis(:admin)";

class Client {
  constructor(gw, user) {
    Object.assign(this, { user, answers: new Inbox(), messages: new Inbox() });
    Object.assign(this, spySocket(gateways[gw - 1], { params: { user_id: user } }));
    clients.push(this);
  }

  async join(topic) {
    this.channel = this.socket.channel(topic, {});
    this.channel.on("chat", (payload) => (payload.result?.from_user_id ? this.messages : this.answers).put(payload));
    this.outcome = await settled(this.channel.join());
    return this;
  }

  // Resolves with the answer. The sender's copy is a message like any other.
  async send(group_id, message, { service = "relay", request_type = "relay_msg", request_id = `m${Math.random()}` } = {}) {
    this.channel.push("chat", { service, request_type, request_id, args: { group_id, message } });
    return this.answers.take(5000, `answer for ${this.user}`);
  }

  async ask(request_type, args) {
    this.channel.push("chat", { service: "relay", request_type, request_id: "ask", args });
    const { success, result, error } = await this.answers.take(5000, `answer to ${request_type}`);
    return success ? result : error;
  }

  async message() {
    return (await this.messages.take(5000, `message for ${this.user}`)).result;
  }

  // Nothing came before an answer that is asked for now.
  async quiet() {
    assert.equal(await this.ask("group_info", { group_id: "no such group" }), "not_found");
    assert.deepEqual(this.messages.items, []);
  }

  leave() {
    this.socket.disconnect();
  }
}

const client = (gw, user, topic) => new Client(gw, user).join(topic);
const members = async (gw, group) =>
  (await relay(gw, "get_group_info", `"${group}"`)).match(/"\w+" => %\{/g)?.map((m) => m.split('"')[1]).sort().join(" ") ?? "";

describe("the library's guide", () => {
  it("a message reaches all members, the sender after his answer (R-051..R-053, R-073, R-082, R-0991)", async () => {
    assert.equal(await relay(1, "create_group", `"room_1", :public, "admin", ${admin}`), ":ok");
    assert.equal(await relay(1, "create_group", `"room_1", :public, "admin", ${admin}`), "{:error, :already_exists}");
    const [ann, bob] = [await client(1, "ann", "chat:room_1"), await client(1, "bob", "chat:room_1")];
    assert.deepEqual([ann.outcome, bob.outcome], [["ok", {}], ["ok", {}]]);
    const guide = { service: "chat_service", request_type: "send_message", request_id: "msg_1" };
    const answer = await ann.send("room_1", "Hello everyone!", guide);
    assert.deepEqual(answer, {
      error: null, async: false, success: true, request_id: "msg_1", can_retry: false, has_more: false,
      result: { recipients_count: 3, status: "relayed", targeted_count: 3 },
    });
    const copy = await ann.messages.take();
    assert.deepEqual(copy, await bob.messages.take());
    assert.match(copy.result.timestamp, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$/);
    assert.deepEqual(
      { ...copy, result: { ...copy.result, timestamp: "" } },
      { ...answer, result: { from_user_id: "ann", group_id: "room_1", message: "Hello everyone!", timestamp: "" } },
    );
    const order = ann.frames.received.items.map((f) => JSON.parse(f)).slice(-3).map((f) => f[4].status ?? Object.keys(f[4].result)[0]);
    assert.deepEqual(order, ["recipients_count", "ok", "from_user_id"]);
    await eventually(async () => (await svc.run("Member.got(:admin) |> length()")) === "1", "the process has its copy");
    assert.match(
      await svc.run("Member.got(:admin)"),
      /^\[relay_message: %PhoenixGenApi\.Structs\.Response\{.*"message" => "Hello everyone!"/,
    );
    ann.leave();
    bob.leave();
    await eventually(async () => (await members(1, "room_1")) === "admin", "they are no members any more (R-060)");
  });

  it("hooks of its FunConfig run on the nodes that it names (R-073)", async () => {
    await svc.run(`:ok = :rpc.call(:"gw1@127.0.0.1", PhoenixGenApi.ConfigDb, :add, [%PhoenixGenApi.Structs.FunConfig{
      request_type: "polite", service: "chat_service", nodes: [node()], mfa: {PhoenixGenApi.Relay, :handle_relay, []},
      arg_types: %{"group_id" => :string, "message" => :string}, arg_orders: ["group_id", "message"], response_type: :sync,
      timeout: 5000, before_execute: {Member, :only_polite}}])`);
    const ann = await client(1, "ann", "room:polite");
    const polite = { service: "chat_service", request_type: "polite" };
    assert.equal((await ann.send("polite", "hello", polite)).result.status, "relayed");
    assert.equal((await ann.message()).message, "hello");
    assert.equal((await ann.send("polite", "rude", polite)).error, "hook rejected: :rude");
    await ann.quiet();
    ann.leave();
  });

  it("refuses the join of a group that does not exist (R-074)", async () => {
    const ann = await client(1, "ann", "chat:nowhere");
    assert.deepEqual(ann.outcome, ["error", { reason: ":not_found" }]);
    ann.leave();
  });

  it("private groups: members wait for acceptance, and may be muted (R-083..R-088, R-094)", async () => {
    assert.equal(await relay(1, "create_group", `"room_3", :strict_private, "admin", ${admin}`), ":ok");
    const bob = await client(1, "bob", "chat:room_3");
    assert.equal((await bob.send("room_3", "x")).error, "Pending membership: wait for acceptance");
    assert.equal(await relay(1, "accept_member", '"room_3", "bob", "bob"'), "{:error, :not_admin}");
    assert.equal(await relay(1, "accept_member", '"room_3", "admin", "bob"'), ":ok");
    assert.equal((await bob.send("room_3", "x")).success, true);
    assert.equal((await bob.message()).message, "x");
    assert.equal(await relay(1, "mute_member", '"room_3", "admin", "bob"'), ":ok");
    assert.equal((await bob.send("room_3", "y")).error, "You are muted and cannot send messages");
    assert.equal(await relay(1, "unmute_member", '"room_3", "admin", "bob"'), ":ok");
    assert.equal(await relay(1, "leave_group", '"room_3", "bob"'), ":ok");
    assert.equal((await bob.send("room_3", "z")).error, "Not a member of this group");
    assert.equal(await relay(1, "delete_group", '"room_3"'), ":ok"); // his channel stays, since he has left
    assert.equal((await bob.send("room_3", "z")).error, "Group not found");
    await bob.quiet();
    bob.leave();
  });
});

describe("clients", () => {
  it("act as the user behind their socket, and see only their own groups (R-072)", async () => {
    const [ann, bob] = [await client(1, "ann", "room:own"), await client(1, "bob", "room:other")];
    assert.deepEqual(Object.keys((await ann.ask("group_info", { group_id: "own" })).members), ["ann"]);
    assert.equal(await bob.ask("group_info", { group_id: "own" }), "user_not_in_group");
    bob.channel.push("chat", { service: "relay", request_type: "relay_msg", request_id: "x", user_id: "ann", args: { group_id: "own", message: "I am ann" } });
    assert.equal((await bob.answers.take()).error, "Not a member of this group");
    assert.match(await bob.ask("delete_group", { group_id: "own" }), /^unsupported function: delete_group/);
    assert.equal(await bob.ask("join_group", { group_id: "own" }), "active");
    assert.equal(await bob.ask("leave_group", { group_id: "own" }), "ok");
    await ann.quiet();
    for (const c of [ann, bob]) c.leave();
  });

  it("create a group, in which only its admin accepts, mutes and deletes (R-072)", async () => {
    const [ann, bob, eve] = await Promise.all(["ann", "bob", "eve"].map((user) => client(2, user, "room:hall")));
    const club = { group_id: "club" };
    const aboutBob = { ...club, user_id: "bob" };
    const create = (who, group_type) => who.ask("create_group", { ...club, group_type });
    assert.equal(await create(ann, "secret"), "invalid group_type");
    await eventually(async () => (await create(ann, "strict_private")) === "ok", "the gateways have met");
    assert.equal(await create(bob, "public"), "already_exists");

    assert.equal(await bob.ask("join_group", club), "pending");
    assert.equal(await bob.ask("accept_member", aboutBob), "not_admin");
    assert.equal(await ann.ask("accept_member", aboutBob), "ok");
    assert.equal(await bob.ask("mute_member", { ...club, user_id: "ann" }), "not_admin");
    assert.equal(await ann.ask("mute_member", aboutBob), "ok");
    assert.equal(await bob.ask("unmute_member", aboutBob), "not_admin");
    assert.equal((await bob.send("club", "unheard")).error, "You are muted and cannot send messages");
    assert.equal(await ann.ask("unmute_member", aboutBob), "ok");
    assert.equal((await bob.send("club", "heard")).success, true);
    assert.equal((await ann.message()).message, "heard");

    assert.equal(await eve.ask("delete_group", club), "user_not_in_group");
    assert.equal(await bob.ask("delete_group", club), "not_admin");
    assert.equal(await ann.ask("delete_group", club), "ok");
    assert.equal(await ann.ask("delete_group", club), "not_found");
    assert.equal((await bob.send("club", "late")).error, "Group not found");
    for (const c of [ann, bob, eve]) c.leave();
  });

  it("get messages of any length, by WebSocket and by long polling (R-051)", async () => {
    const ann = await client(1, "ann", "room:long");
    const poller = await (await PollConn.open(gateways[0], "user_id=bob&vsn=2.0.0")).join("room:long");
    for (const length of [10, 900, 5000, 70000, 200000]) {
      const message = { text: "ä\"\n".repeat(length / 5) };
      assert.equal((await ann.send("long", message)).result.recipients_count, 2);
      assert.deepEqual((await ann.message()).message, message);
      const [joinRef, ref, topic, event, payload] = JSON.parse(await poller.inbox.take(5000, `${length} characters`));
      assert.deepEqual([joinRef, ref, topic, event, payload.result.message], ["1", null, "room:long", "chat", message]);
    }
    poller.send(["1", "2", "room:long", "phx_leave", {}]);
    await poller.inbox.take(5000, "reply to the leave");
    poller.terminate();
    ann.leave();
  });

  it("join a hundred groups by request, and no more (R-063)", async () => {
    await svc.run('for i <- 1..100, do: :ok = :rpc.call(:"gw1@127.0.0.1", PhoenixGenApi.Relay, :create_group, ["h#{i}", :public, "u", nil]); :ok', 60000);
    const cid = await client(1, "cid", "room:cid");
    const answers = [];
    for (let i = 1; i <= 100; i++) answers.push(await cid.ask("join_group", { group_id: `h${i}` }));
    assert.deepEqual([...new Set(answers.slice(0, 99)), answers[99]], ["active", "too_many_groups"]);
    cid.leave();
    await svc.run('for i <- 1..100, do: :ok = :rpc.call(:"gw1@127.0.0.1", PhoenixGenApi.Relay, :delete_group, ["h#{i}"]); :ok', 60000);
  });
});

describe("by rpc", () => {
  it("relays for a member, and answers malformed requests with errors (R-056, R-057, R-099)", async () => {
    const request = '%{args: %{"group_id" => "room_1", "message" => %{a: 1}}, user_id: "admin", request_id: "r1"}';
    assert.match(await relay(1, "handle_relay", `${request}, nil`), /result: %\{.*"recipients_count" => 1.*success: true/);
    assert.match(await relay(1, "handle_relay", "%{}, nil"), /success: false, error: "Group not found"/);
    assert.match(await relay(1, "join_group", '"room_1", :bob, nil'), /function_clause/);
    assert.match(await svc.run("Member.got(:admin) |> List.last()"), /"message" => %\{"a" => 1\}/);
  });

  it("makes the library's telemetry events (R-023)", async () => {
    const attach = "[\"t\", [[:phoenix_gen_api, :relay, :accepted], [:phoenix_gen_api, :relay, :delivered], [:phoenix_gen_api, :relay, :rejected]], &Member.event/4]";
    assert.equal(await svc.run(`:rpc.call(:"gw1@127.0.0.1", PhoenixGenApi.Telemetry, :attach_many, ${attach})`), ":ok");
    for (const user of ["admin", "nobody"])
      await relay(1, "handle_relay", `%{args: %{"group_id" => "room_1"}, user_id: "${user}", request_id: "t1"}, nil`);
    await eventually(async () => (await svc.run("length(Member.got(:events))")) === "3", "three events");
    assert.equal(
      await svc.run("Member.got(:events)"),
      '[accepted: %{group_id: "room_1", request_id: "t1", targeted: 1}, ' +
        'delivered: %{delivered: 1, group_id: "room_1", request_id: "t1", targeted: 1}, ' +
        'rejected: %{group_id: nil, reason: "Not a member of this group"}]',
    );
  });

  it("a node speaks without being a member (R-112)", async () => {
    const bob = await client(1, "bob", "room:talk");
    assert.equal(await svc.run(':rpc.call(:"gw1@127.0.0.1", Beamgate, :relay, ["talk", "news", "hi"])'), "{:ok, 1}");
    const { from_user_id, message } = await bob.message();
    assert.deepEqual([from_user_id, message], ["news", "hi"]);
    assert.equal(await svc.run(':rpc.call(:"gw1@127.0.0.1", Beamgate, :relay, ["none", "news", "hi"])'), "{:error, :not_found}");
    bob.leave();
  });

  it("a member without a process gets messages on all his sockets, those to come as well (R-111)", async () => {
    assert.equal(await relay(1, "create_group", '"all", :public, "bot", nil'), ":ok");
    const [one, other] = [await client(1, "dan", "room:dan1"), await client(2, "dan", "room:dan2")];
    assert.equal(await relay(1, "join_group", '"all", "dan", nil'), "{:ok, :active}");
    const say = (text) => svc.run(`:rpc.call(:"gw1@127.0.0.1", Beamgate, :relay, ["all", "bot", "${text}"])`);
    await eventually(async () => (await say("first")) === "{:ok, 2}", "both sockets are connected");
    const third = await client(1, "dan", "room:dan3");
    await eventually(async () => (await say("last")) === "{:ok, 3}", "the new socket, too");
    for (const c of [one, other, third]) {
      let message;
      do ({ message } = await c.message());
      while (message !== "last");
      c.leave();
    }
    assert.equal(await relay(1, "delete_group", '"all"'), ":ok");
  });

  it("a member without a process gets each message once, also on the channel of the group (R-111)", async () => {
    assert.equal(await relay(1, "create_group", '"twice", :public, "dan", nil'), ":ok");
    const dan = await client(1, "dan", "room:first");
    const say = (text) => svc.run(`:rpc.call(:"gw1@127.0.0.1", Beamgate, :relay, ["twice", "bot", "${text}"])`);
    await say("first");
    assert.equal((await dan.message()).message, "first");
    const channel = dan.socket.channel("chat:twice", {});
    const got = [];
    channel.on("chat", ({ result }) => got.push(result.message));
    assert.equal((await settled(channel.join()))[0], "ok");
    await say("second");
    await eventually(() => got.length === 1, "on the channel of the group");
    await dan.quiet();
    channel.leave(); // phoenix.js confirms that by itself, before the gateway has seen it.
    await dan.quiet();
    await say("third");
    assert.equal((await dan.message()).message, "third");
    assert.deepEqual(got, ["second"]);
    dan.leave();
    assert.equal(await relay(1, "delete_group", '"twice"'), ":ok");
  });

  it("members without a process may join channels while their group is taken apart (R-060)", async () => {
    assert.equal(await relay(1, "create_group", '"huge", :public, "boss", nil'), ":ok");
    await svc.run(`for i <- 1..60000, do: :erpc.cast(:"gw1@127.0.0.1", PhoenixGenApi.Relay, :join_group, ["huge", "u#{i}", nil])\n:ok`, 60000);
    assert.equal(await relay(1, "join_group", '"huge", "dan", nil'), "{:ok, :active}"); // the last of them
    const dans = Array.from({ length: 50 }, () => new Client(1, "dan"));
    await eventually(() => dans.every(({ socket }) => socket.isConnected()), "connected");
    const deleted = relay(1, "delete_group", '"huge"');
    for (const [i, dan] of dans.entries()) {
      dan.socket.channel(`room:dan${i}`, {}).join();
      await sleep(1);
    }
    assert.equal(await deleted, ":ok");
    for (const dan of dans) dan.leave();
  });

  it("a message may be nested deeply (R-056)", async () => {
    assert.equal(await relay(1, "create_group", `"deep", :public, "admin", ${admin}`), ":ok");
    const deep = "Enum.reduce(1..200, 1, fn _, inner -> [inner] end)";
    assert.equal(await svc.run(`:rpc.call(:"gw1@127.0.0.1", Beamgate, :relay, ["deep", "bot", ${deep}])`), "{:ok, 1}");
    const last = () => svc.run("inspect(Member.got(:admin) |> List.last(), limit: :infinity)");
    await eventually(async () => /message.*\[{200}1\]{200}/.test(await last()), "the copy follows the answer");
    assert.equal(await relay(1, "delete_group", '"deep"'), ":ok");
  });

  it("members may have ids that are no text, and others are shown them all the same (R-001)", async () => {
    const bob = await client(1, "bob", "room:odd");
    assert.equal(await relay(1, "join_group", '"odd", <<"a", 255>>, nil'), "{:ok, :active}");
    assert.deepEqual(Object.keys((await bob.ask("group_info", { group_id: "odd" })).members).sort(), ["a\ufffd", "bob"]);
    assert.equal(await relay(1, "delete_group", '"odd"'), ":ok");
    bob.leave();
  });

  it("a channel of another gateway may be the process (R-110)", async () => {
    const eve = await client(2, "eve", "room:eve");
    const pid = `hd(for p <- :rpc.call(:"gw2@127.0.0.1", :erlang, :processes, []),
      inspect(:rpc.call(:"gw2@127.0.0.1", :erlang, :process_info, [p, :dictionary])) =~ "room:eve", do: p)`;
    assert.equal(await relay(1, "join_group", `"room_1", "eve", ${pid}`), "{:ok, :active}");
    assert.equal(await svc.run(':rpc.call(:"gw1@127.0.0.1", Beamgate, :relay, ["room_1", "bot", "far"])'), "{:ok, 2}");
    assert.equal((await eve.message()).message, "far");
    eve.leave();
    await eventually(async () => (await members(1, "room_1")) === "admin", "eve has left with her channel");
  });

  it("tells all members of a large group, in pieces (R-012)", async () => {
    assert.equal(await relay(1, "create_group", '"large", :public, "u0", nil'), ":ok");
    const count = await svc.run(`
      for i <- 1..1500, do: {:ok, :active} = :rpc.call(:"gw1@127.0.0.1", PhoenixGenApi.Relay, :join_group, ["large", "u#{i}", nil])
      {:ok, info} = :rpc.call(:"gw1@127.0.0.1", PhoenixGenApi.Relay, :get_group_info, ["large"])
      {map_size(info.members), info.members["u1500"].status, info.members["u0"].roles}`, 60000);
    assert.equal(count, "{1501, :active, MapSet.new([:admin])}");
    const besideKilledCalls = await svc.run(`
      kept = :erpc.send_request(:"gw1@127.0.0.1", PhoenixGenApi.Relay, :get_group_info, ["large"])
      ids = for _ <- 1..20, do: :erlang.spawn_request(:"gw1@127.0.0.1", PhoenixGenApi.Relay, :get_group_info, ["large"], [])
      for id <- ids, do: (receive do {:spawn_reply, ^id, :ok, pid} -> Process.exit(pid, :kill) end)
      {:ok, info} = :erpc.receive_response(kept)
      map_size(info.members)`, 60000);
    assert.equal(besideKilledCalls, "1501");
    assert.equal(await relay(1, "delete_group", '"large"'), ":ok");
  });

  it("tells its state (R-019, R-020, R-022)", async () => {
    assert.equal(await relay(1, "table", ""), ":phoenix_gen_api_relay_groups");
    const status = () => svc.run('GenServer.call({PhoenixGenApi.RelayServer, :"gw1@127.0.0.1"}, :status)');
    await eventually(async () => (await status()).includes("group_count: 1,"), "the rooms have gone");
    assert.match(
      await status(),
      /group_count: 1, groups: \[%\{.*group_id: "room_1".*monitored_memberships: 1, status: :ok/,
    );
  });
});

describe("several gateways", () => {
  it("have the same groups, and each member gets each message once (R-100..R-105, R-120, R-124)", async () => {
    await eventually(async () => (await members(2, "room_1")) === "admin", "gw2 knows the group of gw1");
    const all = [await client(1, "ann", "room:both"), await client(2, "bob", "room:both"), await client(2, "cid", "room:both")];
    for (const gw of [1, 2])
      await eventually(async () => (await members(gw, "both")) === "ann bob cid", `all members on gw${gw}`);
    for (let i = 0; i < 20; i++) assert.equal((await all[1].send("both", i)).result.recipients_count, 3);
    for (const c of all)
      for (let i = 0; i < 20; i++) assert.deepEqual((await c.message()).message, i);
    for (const c of all) await c.quiet();
    all.forEach((c) => c.leave());
    for (const gw of [1, 2])
      await eventually(async () => (await relay(gw, "get_group_info", '"both"')) === "{:error, :not_found}", "the room has gone");
  });

  it("a gateway that starts learns what there is (R-103)", async () => {
    const third = await run.gateway(text, { name: "gw3" });
    await eventually(async () => (await members(3, "room_1")) === "admin", "the third gateway knows the group");
    await third.stop();
  });

  it("a client of a gateway that has just started takes over no group (R-103)", async () => {
    assert.equal(await relay(1, "create_group", '"mine", :strict_private, "boss", nil'), ":ok");
    const fifth = await run.gateway(text, { name: "gw5", wait: false });
    let conn, reply;
    while (!conn) conn = await Conn.open(fifth, "user_id=eve&vsn=2.0.0").catch(() => sleep(1));
    while (reply?.status !== "ok") {
      conn.send(["1", "1", "secret:mine", "phx_join", {}]);
      reply = (await conn.recvJson())[4];
      if (reply.status === "error") assert.deepEqual(reply.response, { reason: ":not_ready" });
    }
    await eventually(async () => (await members(1, "mine")).includes("eve"), "gw1 has heard of the join");
    assert.match(await relay(1, "get_group_info", '"mine"'), /group_type: :strict_private.*"boss" =>.*"eve" =>.*status: :pending/);
    assert.equal(await relay(1, "delete_group", '"mine"'), ":ok");
    await fifth.stop();
  });

  it("members are still what they were when their gateway is restarted (R-102)", async () => {
    const third = await run.gateway(text, { name: "gw3" });
    const from = gateways.push(third);
    await eventually(async () => (await members(3, "room_1")) === "admin", "the third gateway knows the groups");
    const [ann, , mut] = [await client(from, "ann", "secret:s"), await client(from, "bob", "secret:s"), await client(from, "mut", "secret:s")];
    for (const user_id of ["bob", "mut"]) assert.equal(await relay(3, "accept_member", `"s", "ann", "${user_id}"`), ":ok");
    assert.equal(await relay(3, "mute_member", '"s", "ann", "mut"'), ":ok");
    const statuses = async () => (await relay(2, "get_group_info", '"s"')).match(/status: :\w+/g)?.join();
    await eventually(async () => (await statuses()) === "status: :active,status: :active,status: :muted", "gw2 knows them");
    clients.filter((c) => [ann, mut].includes(c)).forEach((c) => (c.socket.endPoint = `${gateways[1].url}/websocket`));
    await third.stop();
    gateways.pop();
    const back = await client(2, "mut", "secret:s");
    assert.equal((await back.send("s", "let me")).error, "You are muted and cannot send messages");
    assert.equal(await statuses(), "status: :active,status: :active,status: :muted");
    for (const c of [...clients]) if (["ann", "bob", "mut"].includes(c.user)) c.leave();
    assert.equal(await relay(2, "delete_group", '"s"'), ":ok");
  });

  it("a gateway ends at once with members whose socket has several channels (R-111)", async () => {
    const fourth = await run.gateway(`${text}\ndrain: {delay_ms: 600000}\n`, { name: "gw4" });
    gateways.push(fourth);
    assert.equal(await relay(1, "join_group", '"room_1", "fay", nil'), "{:ok, :active}");
    const fay = await client(gateways.length, "fay", "room:fay0");
    for (let i = 1; i < 9; i++) await settled(fay.socket.channel(`room:fay${i}`, {}).join());
    await eventually(async () => (await svc.run(':rpc.call(:"gw4@127.0.0.1", Beamgate, :relay, ["room_1", "bot", "hi"])')) === "{:ok, 2}", "fay is connected");
    fourth.stopping = true;
    const signals = setInterval(() => fourth.process.kill("SIGTERM"), 200); // Those of the first second are one (N-096).
    await fourth.exited.finally(() => clearInterval(signals));
    assert.equal((await fourth.exited).code, 4, fourth.log());
    assert.equal(fourth.sanitizerReport(), "");
  });
});
