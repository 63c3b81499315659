// What a gateway with workers has acknowledged holds when a worker drains or dies, and its workers are no trouble.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { LongPoll, Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { ROOT, Run, SANITIZED, atLast, eventually, httpGet } = require("../harness");
const { Conn } = require("../client");
const { settled } = require("../support/phoenix_client");
const { isRunning, startWorkers } = require("../support/workers_rig");

const ROOMS = '      - {topic: "room:*", event: api, relay: {group: "{topic_rest}", create: public}}\n';
const withRooms = (text) => text.replace(/event: api\n/, `$&${ROOMS}`);
const withoutServices = (text) => text.replace(/^services:\n(?: .*\n)+/m, "");
let run, svc;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc", { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` });
});
after(() => run?.stop());

const relay = (name, fun, args) => `:rpc.call(:"${name}@127.0.0.1", PhoenixGenApi.Relay, :${fun}, [${args}])`;

// Returns a client of each worker, the first worker's first. open(i) makes a connection.
async function onEachWorker(gateway, count, open) {
  const conns = [];
  for (let i = 0; Object.keys(conns).length < count; i++) {
    assert.ok(i < 100, "a worker gets no clients");
    const known = new Set((await gateway.json("clients")).map((client) => client.id));
    const conn = await open(i);
    conns[(await gateway.json("clients")).find((client) => !known.has(client.id)).worker - 1] ??= conn;
  }
  return conns;
}

async function replaced(gateway, pid) {
  await eventually(async () => (await gateway.whole()).every((w) => w.pid !== pid), "the successor is ready");
}

it("relay groups outlive the crashes of a lone worker, also after upgrades (R-8950)", async (t) => {
  const gateway = await startWorkers(run, 1, { name: "lone", edit: withRooms });
  t.after(() => gateway.stop());
  const change = async (fun, args) => assert.match(await svc.run(relay("lone", fun, args)), /^{?:ok/, fun);
  async function crashAndExpect(group, members) {
    await gateway.replaceAll();
    const found = await svc.run(`with {:ok, info} <- ${relay("lone", "get_group_info", `"${group}"`)},
      do: Enum.map_join(info.members, " ", fn {user, member} -> "#{user}:#{member.status}" end)`);
    assert.equal(found, members);
  }
  await change("create_group", '"board", :strict_private, "ann", nil');
  await change("create_group", '"doomed", :public, "ann", nil');
  for (const user of ["bob", "eve"]) await change("join_group", `"board", "${user}", nil`);
  await change("accept_member", '"board", "ann", "bob"');
  await change("delete_group", '"doomed"');
  await crashAndExpect("board", '"ann:active bob:active eve:pending"');

  // The manual tells a member that is a process to join again.
  await svc.run("Process.register(spawn(Process, :sleep, [:infinity]), :listener)");
  const listen = () => svc.run(relay("lone", "join_group", '"board", "bob", Process.whereis(:listener)'));
  await listen();
  await crashAndExpect("board", '"ann:active bob:active eve:pending"');
  await listen();
  const request = '%{user_id: "ann", request_id: "r", args: %{"group_id" => "board", "message" => "welcome back"}}';
  await svc.run(relay("lone", "handle_relay", `${request}, nil`));
  const inbox = () => svc.run("Process.info(Process.whereis(:listener), :messages)");
  await eventually(async () => /welcome back/.test(await inbox()), "the process gets the message");

  // These changes take more than a megabyte of the log, so it is compacted.
  await svc.run(`for _ <- 1..1800 do
    user = String.duplicate("x", 250)
    {:ok, _} = ${relay("lone", "join_group", '"board", user, nil')}
    :ok = ${relay("lone", "leave_group", '"board", user')}
  end; :ok`);
  await change("mute_member", '"board", "ann", "bob"');
  await crashAndExpect("board", '"ann:active bob:muted eve:pending"');

  await gateway.json("upgrade");
  await gateway.whole();
  await change("leave_group", '"board", "eve"');
  await crashAndExpect("board", '"ann:active bob:muted"');
  await crashAndExpect("doomed", "{:error, :not_found}");
});

it("a process that joins again after a lone worker's crash keeps its role, and gets messages (R-8950)", async (t) => {
  const more = "security: {admin_actions: [relay]}\n";
  const gateway = await startWorkers(run, 1, { name: "single", edit: withRooms, more });
  t.after(() => gateway.stop());
  const bot = 'fn -> receive do: ({:relay_message, _} -> IO.puts("bot has heard")) end';
  await svc.run(`Process.register(spawn(${bot}), :bot)`);
  const create = relay("single", "create_group", '"club", :private, "bot", Process.whereis(:bot)');
  assert.equal(await svc.run(create), ":ok");
  await gateway.replaceAll();
  assert.equal(await svc.run(create), "{:error, :already_exists}");
  assert.equal(await svc.run(relay("single", "join_group", '"club", "bot", Process.whereis(:bot)')), "{:ok, :active}");
  await svc.run(`{:ok, _} = :rpc.call(:"single@127.0.0.1", Beamgate, :relay, ["club", "ann", "hi"])`);
  await svc.waitLine(/bot has heard/);
});

const noLimit = SANITIZED && "a sanitizer needs unlimited address space: run it without SANITIZE";
it("a lone worker without address space for the copy still has groups (R-8950)", { skip: noLimit }, async (t) => {
  const gateway = await startWorkers(run, 1, { name: "tight", edit: withRooms });
  t.after(() => gateway.stop());
  const [{ pid }] = await gateway.whole();
  const usedKb = Number(/VmSize:\s+(\d+)/.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
  execFileSync("prlimit", [`--pid=${pid}`, `--as=${(usedKb + 128 * 1024) * 1024}`]);
  assert.equal(await svc.run(relay("tight", "create_group", '"board", :public, "ann", nil')), ":ok");
  await gateway.waitLine(/no copy of the groups is kept.*ulimit -v/);
  assert.equal(await svc.run(relay("tight", "join_group", '"board", "bob", nil')), "{:ok, :active}");
});

describe("a gateway with two workers", () => {
  let gateway;
  const pidOf = async (worker) => (await gateway.whole())[worker - 1].pid;
  const statuses = (name, group) =>
    svc.run(`with {:ok, info} <- ${relay(name, "get_group_info", `"${group}"`)},
      do: Enum.map_join(info.members, " ", fn {user, member} -> "#{user}:#{member.status}" end)`);

  before(async () => {
    const more = "http_api: {path: /api, socket: /socket, idempotency_ttl_ms: 4000}\ndrain: {timeout_ms: 600000}\n";
    gateway = await startWorkers(run, 2, { more, edit: withRooms });
  });
  after(() => gateway?.stop());

  it("tells the changes of groups that a draining worker makes (R-102, R-118)", async () => {
    for (const change of [
      relay("beamgate", "create_group", '"board", :strict_private, "ann", nil'),
      relay("beamgate", "create_group", '"doomed", :public, "ann", nil'),
      ...["bob", "eve"].flatMap((user) => [
        relay("beamgate", "join_group", `"board", "${user}", nil`),
        relay("beamgate", "accept_member", `"board", "ann", "${user}"`),
      ]),
    ])
      assert.match(await svc.run(change), /^:ok|^{:ok/, change);
    const [busy] = await onEachWorker(gateway, 2, async () => (await Conn.open(gateway)).join());
    const ticks = { service: "user_service", request_type: "stream_ticks", request_id: "own", args: { ms: 600000 } };
    busy.send(["1", "2", "api:lobby", "api", ticks]);
    while ((await busy.recvJson())[3] !== "phx_reply");
    const pid = await pidOf(1);
    process.kill(pid, "SIGTERM");
    await gateway.waitLine(/closing clients.* worker=1$/);
    try {
      for (const change of [
        relay("beamgate", "leave_group", '"board", "eve"'),
        relay("beamgate", "mute_member", '"board", "ann", "bob"'),
        relay("beamgate", "delete_group", '"doomed"'),
        relay("beamgate", "create_group", '"fresh", :public, "ann", nil'),
      ])
        assert.equal(await svc.run(change), ":ok", change);
    } finally {
      busy.terminate();
    }
    await replaced(gateway, pid);
    for (const name of ["beamgate", "beamgate-w2"]) {
      assert.equal(await statuses(name, "board"), '"ann:active bob:muted"');
      assert.equal(await statuses(name, "doomed"), "{:error, :not_found}");
      assert.equal(await statuses(name, "fresh"), '"ann:active"');
    }
  });

  it("keeps an accepted member who comes back after his worker's successor has started (R-119)", async () => {
    assert.equal(await svc.run(relay("beamgate", "create_group", '"club", :strict_private, "ann", nil')), ":ok");
    const join = async () => (await Conn.open(gateway, "user_id=joe&vsn=2.0.0")).join("room:club");
    for (const signal of ["SIGTERM", "SIGKILL"]) {
      const conn = await join();
      const accept = relay("beamgate", "accept_member", '"club", "ann", "joe"');
      if (signal === "SIGTERM") await eventually(async () => (await svc.run(accept)) === ":ok", "joe is accepted");
      const pid = await pidOf((await gateway.json("clients")).find((client) => client.user === "joe").worker);
      await eventually(async () => /joe/.test(await statuses("beamgate-w2", "club")), "both know him");
      process.kill(pid, signal);
      await conn.closed;
      await replaced(gateway, pid);
      for (const name of ["beamgate", "beamgate-w2"])
        assert.equal(await statuses(name, "club"), '"ann:active joe:active"', `${name} after ${signal}`);
    }
  });

  it("answers a change of a group only when the other worker has it (R-118)", async (t) => {
    const pid = await pidOf(2);
    t.after(() => process.kill(pid, "SIGCONT"));
    process.kill(pid, "SIGSTOP");
    const create = relay("beamgate", "create_group", '"shared", :public, "ann", nil');
    assert.equal(await svc.run(`{us, :ok} = :timer.tc(fn -> ${create} end); us > 2_000_000`), "true");
    process.kill(pid, "SIGCONT");
    await eventually(async () => (await statuses("beamgate-w2", "shared")) === '"ann:active"', "it has caught up");
  });

  it("says that the outcome is unknown when the worker of an Idempotency-Key has died (W-059)", async (t) => {
    const headers = { "content-type": "application/json", "idempotency-key": "k" };
    const body = JSON.stringify({ msg: "x" });
    const post = () => httpGet(gateway.port, "/api/user_service/echo?user_id=u1", { method: "POST", headers, body });
    const pids = (await gateway.whole()).map((w) => w.pid);
    t.after(() => svc.thaw());
    await svc.freeze();
    const begun = Date.now();
    const both = [post(), post()].map((answer) => answer.catch(() => ({})));
    assert.match((await Promise.race(both)).body, /still running/);
    for (const pid of pids) process.kill(pid, "SIGKILL");
    await eventually(() => !pids.some(isRunning), "the workers have ended");
    svc.thaw();
    for (const pid of pids) await replaced(gateway, pid);
    const again = await post();
    if (again.status !== 200 || Date.now() - begun < 4000) {
      assert.deepEqual([again.status, JSON.parse(again.body).can_retry], [409, false], again.body);
      assert.match(again.body, /outcome of this request is unknown/);
    }
    await eventually(async () => (await post()).status === 200, "the key ends with its ttl");
  });
});

describe("two gateways with workers that share no node (N-057)", () => {
  const both = [];
  before(async () => {
    for (const [name, other] of [
      ["ga", "gb"],
      ["gb", "ga"],
    ]) {
      const gateways = `  gateways: [${other}@127.0.0.1]\n`;
      const edit = (text) => withRooms(withoutServices(text)).replace("node:\n", `$&${gateways}`);
      both.push(await startWorkers(run, 2, { name, edit }));
    }
  });
  after(() => Promise.all(both.map((gateway) => gateway.stop())));

  async function assertAllHearAll(room) {
    const conns = [];
    for (const gateway of both) {
      const open = async (i) => {
        const conn = await Conn.open(gateway, `user_id=${gateway.name}${i}&vsn=2.0.0`);
        return eventually(() => conn.join(`room:${room}`), "a young worker lets clients create groups (R-103)");
      };
      conns.push(...(await onEachWorker(gateway, 2, open)));
    }
    const heard = conns.map(() => new Set());
    conns.forEach((conn, i) => conn.ws.on("message", (frame) => heard[i].add(JSON.parse(frame)[4].result?.message)));
    const request = (message) => ({
      service: "relay",
      request_type: "relay_msg",
      request_id: "r",
      args: { group_id: room, message },
    });
    await eventually(() => {
      conns.forEach((conn, i) => conn.send(["1", "2", `room:${room}`, "api", request(i)]));
      return heard.every((messages) => conns.every((_, i) => messages.has(i)));
    }, "each worker's client hears those of all others");
  }

  it("pass messages between all workers", () => assertAllHearAll("first"));

  it("do so after an upgrade, whose spare is no lost link (N-056)", async () => {
    await both[0].json("upgrade");
    await both[1].waitLine(/link down.*ga-w3@/);
    await assertAllHearAll("second");
    for (const gateway of both)
      assert.deepEqual(
        [...(await gateway.scrape()).keys()].filter((name) => /link_up\{.*ga-w3@/.test(name)),
        [],
      );
  });
});

it("a gateway's workers fit no pattern for nodes, and are listed once (N-056)", async () => {
  const more = `applications: [{nodes: ["shop*@*"], endpoint: App.Endpoint}]
discovery: {dns: [127.0.0.1], interval_ms: 100}\n`;
  const gateway = await startWorkers(run, 2, { name: "shop-gw", more });
  await gateway.whole();
  await gateway.waitLine(/link up.*shop-gw-w2@/);
  assert.deepEqual(
    (await gateway.json("applications")).filter((row) => /shop-gw/.test(row.node)),
    [],
  );
  assert.match((await httpGet(gateway.adminPort, "/ready")).body, /no connected node matches shop\*@\*/);
  await gateway.stop();

  const other = await startWorkers(run, 2, { name: "other", more });
  await other.whole();
  await eventually(async () => {
    const names = (await other.json("nodes")).map((row) => row.node).filter((name) => name.startsWith("other"));
    return names.sort().join() === "other-w2@127.0.0.1,other@127.0.0.1";
  }, "each worker is listed once");
  await other.stop();
});

describe("an upgrade under an application's clients (P-085)", () => {
  // A browser repeats a request when a kept connection turns out to be closed before any answer. Node.js does not.
  const usualFetch = globalThis.fetch;
  const isClosed = ({ cause }) => ["ECONNRESET", "EPIPE", "UND_ERR_SOCKET"].includes(cause?.code);
  const likeBrowser = (...args) =>
    usualFetch(...args).catch((error) => (isClosed(error) ? likeBrowser(...args) : Promise.reject(error)));
  before(() => (globalThis.fetch = likeBrowser));

  // The timers of its requests are never cleared, and would keep this program running.
  class Polling extends LongPoll {
    ajax(...args) {
      const usual = globalThis.setTimeout;
      globalThis.setTimeout = (...timer) => usual(...timer).unref();
      super.ajax(...args);
      globalThis.setTimeout = usual;
    }
  }

  // Has a client of phoenix.js push one slow event after another, and resolves with the outcomes.
  function keepPushing(url, transport, state) {
    const timing = { reconnectAfterMs: () => 50, rejoinAfterMs: () => atLast(0), timeout: 20000 };
    const socket = new Socket(url, { transport, ...timing });
    const channel = socket.channel("room:1");
    const client = { outcomes: [] };
    socket.connect();
    client.done = (async () => {
      await settled(channel.join());
      while (state.running) client.outcomes.push((await settled(channel.push("later", { ms: 300 })))[0]);
      await settled(channel.leave());
      socket.disconnect();
    })();
    return client;
  }

  for (const [what, name, sockets] of [
    ["a socket of the application", "own", ""],
    ["a socket that it shares with the gateway", "mixed", 'sockets: [{path: /socket, channels: [{topic: "api:*"}]}]\n'],
  ])
    it(`answers every push on ${what}`, async () => {
      const edit = (text) => withoutServices(text).replace(/^sockets:\n(?: .*\n)+/m, sockets);
      const more = "applications: [{nodes: [svc@127.0.0.1], endpoint: App.Endpoint}]\n";
      const gateway = await startWorkers(run, 1, { name, edit, more });
      const state = { running: true };
      const ways = [WebSocket, WebSocket, Polling, Polling];
      const clients = ways.map((transport) => keepPushing(gateway.url, transport, state));
      const served = (counts) =>
        eventually(() => clients.every((client, i) => client.outcomes.length > counts[i] + 1), "further replies");
      try {
        await served(clients.map(() => 0));
        await gateway.json("upgrade");
        await served(clients.map((client) => client.outcomes.length));
      } finally {
        state.running = false;
        await Promise.all(clients.map((client) => client.done));
      }
      assert.deepEqual(
        clients.map((client) => client.outcomes.filter((outcome) => outcome !== "ok")),
        ways.map(() => []),
      );
      await gateway.stop();
    });
});
