// What a service that was written for the Elixir gateway relies on: the order of a channel's calls, what becomes of
// linked processes, streams of real size, and answers that a client can act on.
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, config, eventually, sleep } = require("../harness");
const { Conn } = require("../client");

const CODE = `
defmodule Ways do
  def store(value, ms) do
    Process.sleep(ms)
    Agent.update(:stored, &(&1 ++ [value]))
    value
  end

  def store_user(info), do: store(info.user_id, 0)

  def gated(value) do
    Process.register(self(), String.to_atom(value))
    receive do: (:go -> store(value, 0))
  end

  def linked(how) do
    {:ok, pid} = Agent.start_link(fn -> 0 end)
    Agent.update(:stored, &[pid | &1])
    if how == "raise", do: raise("boom"), else: "done"
  end

  def linked_stream(how, %{stream_pid: pid}) do
    caller = self()

    Task.start_link(fn ->
      ref = Process.monitor(caller)
      receive do: ({:DOWN, ^ref, _, _, _} -> send(pid, {:last_result, "outlived"}))
    end)

    if how == "throw", do: throw({:ok, "started"}), else: {:ok, "started"}
  end

  def failing_stream(_info), do: linked("raise")

  def export(count, bytes, %{stream_pid: pid}) do
    text = String.duplicate("x", bytes)
    for n <- 1..count, do: send(pid, {:result, %{n: n, text: text}})
    send(pid, :complete)
    {:ok, "started"}
  end

  def export_later(count, bytes, info) do
    spawn(fn -> Process.sleep(50); export(count, bytes, info); store("sent", 0) end)
    {:ok, "started"}
  end

  def leader, do: Process.group_leader() == Process.whereis(:user)

  def configs do
    Agent.update(:leaders, &[leader() | &1])
    {:ok, []}
  end
end

defmodule Hanging do
  def configs, do: Agent.update(:stored, Kernel, :++, [[self()]]) && Process.sleep(:infinity)
end

Agent.start(fn -> [] end, name: :stored)
Agent.start(fn -> [] end, name: :leaders)
import TestService.Supporter, only: [fun: 4]
stream = [response_type: :stream, request_info: true, timeout: 60_000]
store = [{"value", :string}, {"ms", :num}]
size = [{"count", :num}, {"bytes", :num}]
TestService.Supporter.extra([
  fun("store", :plain, store, mfa: {Ways, :store, []}),
  fun("store_async", :plain, store, mfa: {Ways, :store, []}, response_type: :async),
  fun("store_user", :plain, [], mfa: {Ways, :store_user, []}, request_info: true),
  fun("gated", :plain, [{"value", :string}], mfa: {Ways, :gated, []}, timeout: 60_000),
  fun("gated_briefly", :plain, [{"value", :string}], mfa: {Ways, :gated, []}, timeout: 200),
  fun("linked", :plain, [{"how", :string}], mfa: {Ways, :linked, []}),
  fun("leader", :plain, [], mfa: {Ways, :leader, []}),
  fun("linked_stream", :plain, [{"how", :string}], [mfa: {Ways, :linked_stream, []}] ++ stream),
  fun("failing_stream", :plain, [], [mfa: {Ways, :failing_stream, []}] ++ stream),
  fun("export", :plain, size, [mfa: {Ways, :export, []}] ++ stream),
  fun("export_later", :plain, size, [mfa: {Ways, :export_later, []}] ++ stream)
])
TestService.Supporter.set_version("ways")`;

const service = (name, module) =>
  `  - {service: ${name}, nodes: ["svc@127.0.0.1"], module: ${module}, function: configs, required: false}\n`;

let run, svc, gateway;
let requests = 0;

// Returns the request id, which is also the ref.
function ask(conn, type, args = {}, topic = "api:lobby") {
  const id = `w${++requests}`;
  conn.send(["1", id, topic, "api", { service: "user_service", request_type: type, request_id: id, args }]);
  return id;
}

// The pushes of a stream that follow its acknowledgement and the result of its call.
async function piecesOf(conn, each = () => {}) {
  const pushes = [];
  while (pushes.at(-1)?.has_more !== false) {
    const frame = await conn.recvJson();
    if (frame[3] === "api") pushes.push(frame[4]);
    await each(pushes.length);
  }
  assert.equal(pushes.at(-1).error, null);
  return pushes.slice(2);
}

async function replies(conn, count) {
  const refs = [];
  while (refs.length < count) {
    const frame = await conn.recvJson();
    if (frame[3] === "phx_reply") refs.push(frame[1]);
  }
  return refs;
}

const open = async (gw = gateway) => (await Conn.open(gw)).join();
const stored = () => svc.run("Agent.get(:stored, & &1)");
const clear = () => svc.run("Agent.update(:stored, fn _ -> [] end)");
const alive = () => svc.run("Agent.get(:stored, & &1) |> Enum.count(&Process.alive?/1)");
const atGate = (name) =>
  eventually(async () => (await svc.run(`is_pid(Process.whereis(:${name}))`)) === "true", `${name} runs`);
const upTo = (count) => Array.from({ length: count }, (_, i) => i + 1);

describe("calls as the library makes them", () => {
  before(async () => {
    run = await Run.start();
    svc = await run.beam("svc");
    await svc.run(CODE);
    gateway = await run.gateway(config().replace("services:\n", `services:\n${service("leaders", "Ways")}`));
  });
  after(() => run?.stop());

  describe("in_order (E-012)", () => {
    let ordered;
    before(async () => {
      ordered = await run.gateway(config().replace("in_order: false", "in_order: true"), {
        name: "ordered",
      });
    });

    it("calls run and are answered in the order in which they were sent", async () => {
      await clear();
      const conn = await open(ordered);
      const ids = [60, 30, 0].map((ms, i) => ask(conn, "store", { value: `${i + 1}`, ms }));
      ids.push(ask(conn, "no_such_function"), ask(conn, "store_async", { value: "4", ms: 0 }));
      assert.deepEqual(await replies(conn, 5), ids);
      assert.equal((await conn.recvJson())[4].result, "4");
      assert.equal(await stored(), '["1", "2", "3", "4"]');
      await conn.close();
    });

    it("heartbeats, other channels and stops of streams do not wait", async () => {
      const conn = await (await open(ordered)).join("api:other");
      const first = ask(conn, "gated", { value: "first" });
      const stream = ask(conn, "export", { count: 1, bytes: 1 });
      await atGate("first");
      assert.deepEqual(await conn.fence(), []);
      const other = ask(conn, "echo", { msg: "x" }, "api:other");
      assert.deepEqual(await replies(conn, 1), [other]);
      conn.send(["1", "stop", "api:lobby", "api:stop", { request_id: stream }]);
      assert.equal((await conn.recvJson())[4].status, "ok");
      await svc.run("send(:first, :go)");
      assert.deepEqual(await replies(conn, 2), [first, stream]);
      const last = (await conn.recvJson())[4];
      assert.deepEqual([last.request_id, last.success, last.has_more], [stream, true, false]);
      await conn.close();
    });

    const inOrder = () => config().replace("in_order: false", "in_order: true");
    const leave = async (conn) => {
      conn.send(["1", "leave", "api:lobby", "phx_leave", {}]);
      while ((await conn.recvJson())[3] !== "phx_close");
    };
    const gauge = (gw, name, n) => eventually(async () => (await gw.metric(name)) === n, `${name} is ${n}`);

    // Three writes, of which the first waits at its gate.
    async function threeWrites(gw, gate) {
      await clear();
      const conn = await open(gw);
      ask(conn, "gated", { value: gate });
      ask(conn, "store", { value: "2", ms: 30 });
      ask(conn, "store_user");
      await atGate(gate);
      await conn.fence();
      return conn;
    }

    for (const [how, end] of Object.entries({ leave, close: (conn) => conn.close() })) {
      it(`waiting calls run in order and as their user after a ${how}`, async () => {
        const conn = await threeWrites(ordered, how);
        await end(conn);
        await gauge(ordered, "channel_joined", 0);
        assert.equal(await ordered.metric("requests_in_flight"), 3);
        await svc.run(`send(:${how}, :go)`);
        await gauge(ordered, "requests_in_flight", 0);
        assert.equal(await stored(), `["${how}", "2", "u1"]`);
        assert.equal(await ordered.metric("requests_kept_bytes"), 0);
        conn.terminate();
        await gauge(ordered, "client_users", 0);
      });
    }

    it("calls that outlive their channel count against the limit, and a drain waits for them", async () => {
      const gw = await run.gateway(`${inOrder()}requests:\n  max_in_flight_per_client: 3\n`, { name: "bounded" });
      const conn = await threeWrites(gw, "drained");
      await leave(conn);
      await conn.join();
      assert.equal((await conn.call("echo", { msg: "x" })).push.can_retry, true);
      await conn.close();
      const stopped = gw.stop();
      await gw.waitLine(/closing clients/);
      await sleep(300);
      await svc.run("send(:drained, :go)");
      await stopped;
      assert.equal(await stored(), '["drained", "2", "u1"]');
    });

    it("the timeout of a drain ends calls that outlive their channel", async () => {
      const gw = await run.gateway(`${inOrder().replace(/^drain:\n( .*\n)*/m, "")}drain:\n  timeout_ms: 300\n`, {
        name: "impatient",
      });
      await (await threeWrites(gw, "abandoned")).close();
      await gauge(gw, "channel_joined", 0);
      gw.stopping = true;
      assert.equal((await gw.kill("SIGTERM")).code, 4);
      assert.match(gw.log(), /giving up requests that still run.*without_channel=3/);
      assert.equal(await stored(), "[]");
    });

    it("with call_way: spawn a client that leaves cancels its waiting calls", async () => {
      const gw = await run.gateway(inOrder().replace("node:\n", "node:\n  call_way: spawn\n"), { name: "spawning" });
      const conn = await threeWrites(gw, "killed");
      await leave(conn);
      assert.equal(await gw.metric("requests_in_flight"), 0);
      await eventually(async () => (await svc.run("Process.whereis(:killed)")) === "nil", "the call is killed");
      assert.equal(await stored(), "[]");
      await conn.close();
      await gw.stop();
    });

    it("without the option a slow call holds up no other", async () => {
      const conn = await open();
      ask(conn, "gated", { value: "slow" });
      assert.equal((await conn.call("echo", { msg: "x" })).push.result, "x");
      await atGate("slow");
      await svc.run("send(:slow, :go)");
      await replies(conn, 1);
      await conn.close();
    });
  });

  describe("erpc, the default (E-187)", () => {
    it("what is linked to a call ends with it", async () => {
      await clear();
      const conn = await open();
      for (let i = 0; i < 20; i++) assert.equal((await conn.call("linked", { how: "return" })).push.result, "done");
      assert.equal((await conn.call("linked", { how: "raise" })).push.success, false);
      ask(conn, "failing_stream");
      await assert.rejects(piecesOf(conn), /Internal Server Error/);
      await eventually(async () => (await alive()) === "0", "no linked process is left");
      await conn.close();
    });

    it("a stream's linked producer lives on", async () => {
      const conn = await open();
      for (const how of ["return", "throw"]) {
        ask(conn, "linked_stream", { how });
        assert.equal((await piecesOf(conn))[0].result, "outlived");
      }
      assert.equal(await gateway.metric("calls_stale_total"), 0);
      await conn.close();
    });

    it("neither a timeout nor a client that leaves kills the function", async () => {
      await clear();
      const conn = await open();
      assert.equal((await conn.call("gated_briefly", { value: "late" })).push.success, false);
      ask(conn, "gated", { value: "left" });
      await Promise.all(["late", "left"].map(atGate));
      await conn.close();
      await eventually(async () => (await gateway.metric("requests_in_flight")) === 0, "the request is dropped");
      await svc.run("send(:late, :go); send(:left, :go)");
      await eventually(async () => /"late".*"left"|"left".*"late"/.test(await stored()), "both have done their work");
    });

    it("nothing waits behind rex, from a gateway's first call on", async () => {
      await svc.run(":sys.suspend(:rex)");
      try {
        const fresh = await run.gateway(config(), { name: "fresh" });
        for (const conn of [await open(), await open(fresh)]) {
          assert.equal((await conn.call("leader")).push.result, true);
          ask(conn, "linked_stream", { how: "return" });
          assert.equal((await piecesOf(conn))[0].result, "outlived");
          await conn.close();
        }
        await fresh.stop();
      } finally {
        await svc.run(":sys.resume(:rex)");
      }
    });

    it("what the first pull prints stays on its node", async () => {
      await eventually(async () => (await svc.run("Agent.get(:leaders, &Enum.uniq/1)")) === "[true]", "a pull");
    });

    it("a pull that has timed out is killed before it is repeated (S-8100)", async () => {
      await clear();
      const text = config()
        .replace("services:\n", `$&${service("hanging", "Hanging")}`)
        .replace(/(^pull:\n[^]*?timeout_ms:) \d+/m, "$1 1000");
      const gw = await run.gateway(text, { name: "pulling" });
      const pulls = () => svc.run("Agent.get(:stored, & &1) |> Enum.map(&Process.alive?/1)");
      await gw.waitLine(/functions not pulled.*service="hanging".*:timeout.*failures=2/);
      await eventually(async () => (await pulls()) === "[true]", "the first pull runs alone");
      await eventually(async () => (await pulls()) === "[false, true]", "the second one has taken its place");
      await gw.stop();
    });
  });

  describe("large streams (E-154)", () => {
    it("arrive when all of it is sent before the function returns", async () => {
      const conn = await open();
      ask(conn, "export", { count: 10000, bytes: 200 });
      assert.deepEqual((await piecesOf(conn)).slice(0, -1).map((p) => p.result.n), upTo(10000));
      await conn.close();
    });

    it("wait for a client that reads more slowly than they are sent", async () => {
      await clear();
      const conn = await open();
      conn.ws.pause();
      ask(conn, "export_later", { count: 400, bytes: 100000 });
      await eventually(async () => (await gateway.metric("requests_kept_bytes")) > 16e6, "a backlog");
      const other = await open();
      assert.equal((await other.call("echo", { msg: "x" })).push.result, "x");
      await other.close();
      conn.ws.resume();
      assert.deepEqual((await piecesOf(conn)).slice(0, -1).map((p) => p.result.n), upTo(400));
      assert.equal(await gateway.metric("requests_kept_bytes"), 0);
      await conn.close();
    });

    it("end with an error beyond the bound, and the log names the option", async () => {
      const small = await run.gateway(`${config()}requests:\n  max_stream_backlog_bytes: 10000\n`, { name: "small" });
      const conn = await open(small);
      ask(conn, "export", { count: 100, bytes: 200 });
      await assert.rejects(piecesOf(conn), /Internal Server Error/);
      await small.waitLine(/requests\.max_stream_backlog_bytes/);
      await conn.close();
      await small.stop();
    });
  });

  it("the refusal of a very large request bears its id, wherever that stands (E-020)", async () => {
    const conn = await open();
    const args = { msg: "x".repeat(3e6), request_id: "inner" };
    for (const payload of [{ request_id: "r1", args }, { args, request_id: "r1" }]) {
      conn.send(["1", "2", "api:lobby", "api", { service: "user_service", request_type: "echo", ...payload }]);
      const push = (await conn.recvJson())[4];
      assert.equal(push.request_id, "r1");
      assert.match(push.error, /exceeds maximum size/);
      assert.equal((await conn.recvJson())[4].status, "error");
    }
    await conn.close();
  });

  it("a client that waits as long as it is told is served (E-076)", async () => {
    const limit = "rate_limiter:\n  global_limits: [{key: user_id, max_requests: 1, window_ms: 1900}]\n";
    const limited = await run.gateway(config() + limit, { name: "limited" });
    const conn = await open(limited);
    const refusal = await eventually(async () => (await conn.call("echo", { msg: "x" })).push.error, "a refusal");
    await sleep(1000 * Number(/retry after (\d+) seconds/.exec(refusal)[1]));
    assert.equal((await conn.call("echo", { msg: "x" })).push.result, "x");
    await conn.close();
    await limited.stop();
  });

  it("a supporter that does not exist is not taken for a node that is down", async () => {
    const text = config()
      .replace("services:\n", `services:\n${service("missing", "NoSuchSupporter")}`)
      .replace("level: info", "level: debug");
    const gw = await run.gateway(text, { name: "missing", wait: false });
    const failures = () => {
      const lines = gw.lines.filter((line) => /service="missing".*hint=/.test(line));
      return lines.slice(lines.findIndex((line) => line.includes(":undef")));
    };
    await eventually(() => failures().length >= 3, "three failed pulls");
    for (const line of failures()) assert.match(line, /:undef.*function does not exist/);
    await gw.stop();
  });
});
