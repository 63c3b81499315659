// `call_way: batch` beside `erpc` on one node (E-188).
// @unwatched it looks into the messages that carry calls, and has traces of its own
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, Run, config, ctl, eventually, freePort } = require("../harness");
const { RELEASE } = require("../support/releases");
const { awaitRunner, countRunners, runnersOf } = require("../support/runners");
const rig = require("../support/workers_rig");

const SOURCE = `
defmodule Batches do
  def batched?, do: Enum.any?(elem(Process.info(self(), :monitored_by), 1), &(node(&1) == node()))

  def ends(how, text) do
    case how do
      "return" -> {:ok, if(:seq_trace.get_token() == [] and Process.get() == [], do: text)}
      "error" -> {:error, text}
      "throw" -> throw({:ok, text})
      "raise" -> raise(text)
      "exit" -> exit({:gone, text})
      "normal" -> Process.exit(self(), :normal)
      "kill" -> Process.exit(self(), :kill)
      "link" -> spawn_link(fn -> exit({:gone, text}) end) && Process.sleep(:infinity)
      "undef" -> apply(Batches, :nowhere, [text])
      "badrpc" -> {:badrpc, text}
      "deep" -> {:ok, Enum.reduce(1..300, text, fn _, inner -> [inner] end)}
      "litter" -> litter(text)
      "heap" -> Process.put(:heap, Enum.to_list(1..600_000)) == nil && {:ok, text}
      "hang" -> Process.sleep(3000)
      "task" -> Task.async(fn -> exit({:gone, text, Enum.to_list(1..500_000)}) end) |> Task.await(:infinity)
      "greedy" -> Enum.to_list(1..5_000_000) |> length()
      "parent" -> shake_watchers(text)
    end
  end

  def ends(how, text, times), do: ends(how, String.duplicate(text, times))

  defp litter(text) do
    Process.put(:owner, text)
    :seq_trace.set_token(:label, text)
    {:monitored_by, watchers} = Process.info(self(), :monitored_by)
    for pid <- [self() | watchers], junk <- [~c"hi", {1, [2]}, {:nodedown, :a@b}, {:sent, 1, 2}], do: send(pid, junk)
    {:ok, text}
  end

  defp shake_watchers(text) do
    {:monitored_by, watchers} = Process.info(self(), :monitored_by)
    for pid <- watchers, node(pid) == node(), do: Process.link(pid) && Process.exit(pid, :shutdown)
    exit(text)
  end

  def locked(name) do
    :ets.new(String.to_atom(name), [:named_table])
    String.duplicate("x", 17_000)
  end

  def spin, do: spin()

  def context(_text) do
    keys = [:group_leader, :priority, :trap_exit, :dictionary, :links, :messages, :min_heap_size, :message_queue_data]
    inspect({Process.info(self(), keys), :seq_trace.get_token()})
  end

  def watched(how, bytes) do
    caller = self()

    spawn(fn ->
      Process.flag(:trap_exit, true)
      if how == "link", do: Process.link(caller), else: Process.monitor(caller)
      send(caller, :watching)
      reason = receive do: ({:EXIT, _, reason} -> reason; {:DOWN, _, _, _, reason} -> reason)
      Agent.update(:seen, &[reason | &1])
    end)

    receive do: (:watching -> String.duplicate("x", bytes))
  end

  def gated(bytes) do
    caller = self()
    Agent.update(:seen, &[caller | &1])
    receive do: (:go -> String.duplicate("x", bytes))
  end
end`;

const SETUP = `
# A task's crash report carries its large reason. Under a heap limit a few of these end the node's Logger for good, and
# each later task then passes the limit while it formats its own report.
:logger.add_primary_filter(:no_reports, {&:logger_filters.domain/2, {:stop, :sub, [:otp]}})
Agent.start(fn -> [] end, name: :seen)
import TestService.Supporter, only: [fun: 4]
ends = [{"how", :string}, {"text", :string}, {"times", :num}]
TestService.Supporter.extra([
  fun("batched", :plain, [], mfa: {Batches, :batched?, []}),
  fun("ends", :plain, ends, mfa: {Batches, :ends, []}, timeout: 60_000),
  fun("ends_soon", :plain, ends, mfa: {Batches, :ends, []}, timeout: 100),
  fun("context", :plain, [{"text", {:string, 100_000}}], mfa: {Batches, :context, []}),
  fun("watched", :plain, [{"how", :string}, {"bytes", :num}], mfa: {Batches, :watched, []}),
  fun("gated", :plain, [{"bytes", :num}], mfa: {Batches, :gated, []}, timeout: 60_000),
  fun("gated_retry", :plain, [{"bytes", :num}], mfa: {Batches, :gated, []}, timeout: 60_000, retry: {:same_node, 2}),
  fun("locked", :plain, [{"name", :string}], mfa: {Batches, :locked, []}, timeout: 60_000)
])
TestService.Supporter.set_version("batches")`;

const ROOMY = `requests: {detail_error: true, max_in_flight_per_client: 10000}
limits: {messages_per_s: 1000000, bytes_per_s: 100000000, bytes_per_s_per_address: 100000000}\n`;
const withWay = (text, way) => text.replace("node:\n", `node:\n  call_way: ${way}\n`);
const settings = (way) => withWay(config(), way) + ROOMY;

let run, svc, erpc, batch;
let requests = 0;

const open = async (gateway, user = "u1") => (await Conn.open(gateway, `user_id=${user}&vsn=2.0.0`)).join();
const isBatched = async (conn) => (await conn.call("batched")).push.result;
const seen = async (node = svc) => Number(await node.run("Agent.get(:seen, &length/1)"));
const RELEASE_ALL = "for pid <- Agent.get_and_update(:seen, &{&1, []}), do: send(pid, :go)";

async function openBatched(gateway = batch) {
  const conn = await open(gateway);
  await eventually(() => isBatched(conn), "calls go to a runner");
  return conn;
}

// Sends the calls in one write, and returns their ids.
function askAll(conn, calls) {
  conn.ws._socket.cork();
  const ids = calls.map(([type, args, more]) => {
    const id = `b${++requests}`;
    const request = { service: "user_service", request_type: type, request_id: id, args, ...more };
    conn.send(["1", id, "api:lobby", "api", request]);
    return id;
  });
  conn.ws._socket.uncork();
  return ids;
}

// Returns the next answers by their ids, of which none may come twice.
async function answers(conn, count) {
  const pushes = new Map();
  for (let replies = 0; replies < count; ) {
    const [, , , event, payload] = await conn.recvJson();
    if (event === "phx_reply") replies++;
    else if (pushes.has(payload.request_id)) assert.fail(`${payload.request_id} is answered twice`);
    else pushes.set(payload.request_id, payload);
  }
  assert.equal(pushes.size, count);
  return pushes;
}

const times = (count, call) => Array(count).fill(call);
const allSucceed = (pushes) => [...pushes.values()].every((push) => push.success);

async function startService(name, options) {
  const node = await run.beam(name, options);
  // The first node compiles the module. The others load it without a file's name, as if they had compiled it too.
  const compile = `{:module, _, code, _} = ${SOURCE.trim()}; File.write!("batches", code)`;
  await node.run(svc ? '{:module, _} = :code.load_binary(Batches, [], File.read!("batches"))' : compile);
  await node.run(SETUP);
  return node;
}

const gatewayFor = (name) => run.gateway(settings("batch").replace("svc@", `${name}@`), { name: `for_${name}` });

before(async () => {
  run = await Run.start();
  svc = await startService("svc");
  [erpc, batch] = await Promise.all(["erpc", "batch"].map((name) => run.gateway(settings(name), { name })));
});
after(() => run?.stop());

describe("both ways give the same (E-188)", () => {
  const ENDS = "return error throw raise exit normal kill link undef badrpc deep heap task parent".split(" ");
  const keyOf = (line) => `${/msg="[^"]*"/.exec(line)} ${/request_id="[^"]*"/.exec(line)}`;

  // Returns the warnings by their message and request.
  function warningsOf(lines) {
    const warnings = lines.filter((line) => /level=(warning|error)/.test(line)).reverse();
    const varying = /^\S+|\b(conn|\w+_ms|operation)=\S+| suppressed=\d+/g;
    return new Map(warnings.map((line) => [keyOf(line), line.replace(varying, "")]));
  }

  // Eight clients each take their own lock again as soon as they have their answer.
  async function lockFailures(gateway) {
    async function client(name) {
      const conn = await open(gateway, name);
      let failures = 0;
      for (let i = 0; i < 50; i++) failures += !(await conn.call("locked", { name })).push.success;
      await conn.close();
      return failures;
    }
    return Promise.all([..."abcdefgh"].map(client));
  }

  // One user's functions end in every way while the calls of a stranger wait.
  async function observe(node, gateway, ends) {
    const [from, pushes] = [gateway.lines.length, []];
    const [conn, stranger] = [await open(gateway), await open(gateway, "stranger")];
    askAll(stranger, times(20, ["gated_retry", { bytes: 1 }]));
    await eventually(async () => (await seen(node)) === 20, "all wait");
    for (const count of [1, 40000])
      for (const [type, how] of [...ends.map((name) => ["ends", name]), ["ends_soon", "hang"]])
        pushes.push((await conn.call(type, { how, text: "x", times: count }, { request_id: how + count })).push);
    const reasons = []; // Only an operator sees those of crashes.
    for (const how of ends) {
      const args = JSON.stringify({ how, text: "x", times: 1 });
      const { out, err } = await ctl(gateway, "call", "user_service", "ends", args, "--user", "u1");
      reasons.push(out + err);
    }
    const locks = await lockFailures(gateway);
    const runs = await seen(node);
    await node.run(RELEASE_ALL);
    const strangerIsServed = allSucceed(await answers(stranger, 20));
    await gateway.state();
    await Promise.all([conn.close(), stranger.close()]);
    return { pushes, reasons, locks, runs, strangerIsServed, lines: warningsOf(gateway.lines.slice(from)) };
  }

  async function compare(node, theirs, ours, ends) {
    await (await openBatched(ours)).close();
    const runner = await node.run(runnersOf(ours.name));
    const { lines: theirLines, ...expected } = await observe(node, theirs, ends);
    assert.deepEqual([expected.runs, expected.strangerIsServed, expected.locks], [20, true, times(8, 0)]);
    for (const [i, how] of ends.entries())
      if (how === "task") assert.match(expected.reasons[i], /\{:gone, "x", \[1, 2/);
    const { lines: ourLines, ...got } = await observe(node, ours, ends);
    assert.deepEqual(got, expected);
    // The log allows only so many lines in ten seconds, so time decides which of the later ones appear.
    const common = [...theirLines.keys()].filter((key) => ourLines.has(key));
    assert.ok(common.length >= 5, common.join("\n"));
    for (const key of common) assert.equal(ourLines.get(key), theirLines.get(key));
    assert.equal(await node.run(runnersOf(ours.name)), runner);
    const bytes = await node.run(`[runner] = ${runnersOf(ours.name)}
      [memory: memory, binary: binaries] = Process.info(runner, [:memory, :binary])
      memory + Enum.sum(for {_, size, _} <- binaries, size > 20_000, do: size)`);
    assert.ok(Number(bytes) < 1e6, `the runner has ${bytes} bytes`);
    assert.equal(await theirs.metric("calls_batched_total"), 0);
    assert.ok((await ours.metric("calls_batched_total")) > 400);
  }

  async function onNode(name, flags, check) {
    const node = await startService(name, { flags });
    const start = (way) => run.gateway(settings(way).replace("svc@", `${name}@`), { name: `${way}_${name}` });
    const gateways = await Promise.all(["erpc", "batch"].map(start));
    try {
      await check(node, ...gateways);
    } finally {
      await node.kill();
      await Promise.all(gateways.map((gateway) => gateway.stop()));
    }
  }

  // Returns the rounds of the run queue that each of 30 calls takes on a busy node with one scheduler. A process that
  // spins gets one turn in each round. With erpc a call takes one round, in which its process waits for its turn.
  async function roundsOfCalls(node, gateway) {
    const conn = await openBatched(gateway);
    askAll(await open(gateway), [["gated", { bytes: 1 }]]);
    await eventually(async () => (await seen(node)) === 1, "a call is open");
    const ask = async (count) => {
      for (let i = 0; i < count; i++) await conn.call("echo", { msg: "x" });
    };
    await ask(10); // The runner needs a few calls to notice that the node is busy.
    await node.run(`[runner] = ${runnersOf(gateway.name)}
      Process.register(tracer = spawn(Process, :sleep, [:infinity]), :tracer)
      :erlang.trace(spawn(Batches, :spin, []), true, [:running, :strict_monotonic_timestamp, tracer: tracer])
      :erlang.trace(runner, true, [:receive, :send, :strict_monotonic_timestamp, tracer: tracer])`);
    await ask(30);
    const events = await node.run(`ref = :erlang.trace_delivered(:all)
      receive do: ({:trace_delivered, _, ^ref} -> :ok)
      {:messages, traces} = Process.info(Process.whereis(:tracer), :messages)
      Enum.map_join(Enum.sort_by(traces, &elem(&1, tuple_size(&1) - 1)), fn
        {_, _, :receive, {_, [_ | _]}, _} -> "<"
        {_, _, :in, _, _} -> "."
        {_, _, :send, {_, [_ | _]}, _, _} -> ">"
        _ -> ""
      end)`);
    return [...events.matchAll(/<(\.*)>/g)].map(([, turns]) => turns.length);
  }

  it("on an idle node", () => onNode("idle", "", (...parts) => compare(...parts, ENDS)));

  it("on a node with a heap limit", () =>
    onNode("limited", "+hmax 8000000", (...parts) => compare(...parts, [...ENDS, "greedy", ...times(3, "task")])));

  it("on a busy node, and as soon", () =>
    onNode("busy", "+S 1", async (node, theirs, ours) => {
      // A busy node may answer the question about @spec too late, and the two gateways would then warn differently.
      for (const gateway of [theirs, ours]) {
        await (await open(gateway)).call("ends", { how: "return", text: "x", times: 1 });
        await gateway.waitLine(/module="Elixir.Batches" reason="it was compiled in memory/);
      }
      await node.run("for _ <- 1..10, do: spawn(Batches, :spin, [])");
      await compare(node, theirs, ours, ENDS.filter((how) => !["heap", "task"].includes(how)));
      assert.deepEqual(await roundsOfCalls(node, ours), times(30, 1));
    }));

  it("on a node that becomes overloaded, where the runner never waits behind the whole run queue", () =>
    onNode("overloaded", "+S 1", async (node, _theirs, ours) => {
      const conn = await openBatched(ours);
      await node.run(`[runner] = ${runnersOf(ours.name)}
        Process.register(tracer = spawn(Process, :sleep, [:infinity]), :tracer)
        :erlang.trace_pattern({:erlang, :process_flag, 2}, [{[:priority, :normal], [], []}], [])
        Process.flag(:priority, :high)
        for _ <- 1..400, do: spawn(Batches, :spin, [])
        :erlang.trace(runner, true, [:call, tracer: tracer])`);
      for (let i = 0; i < 6; i++) assert.equal((await conn.call("echo", { msg: "x" })).push.result, "x");
      assert.equal(await node.run("Process.info(Process.whereis(:tracer), :messages)"), "{:messages, []}");
    }));
});

describe("a function cannot tell", () => {
  it("its process looks the same, with small and large arguments", async () => {
    const [theirs, ours] = [await open(erpc), await openBatched()];
    const context = async (conn, bytes) => (await conn.call("context", { text: "x".repeat(bytes) })).push.result;
    const expected = await context(theirs, 1);
    assert.match(expected, /priority: :normal/);
    for (const bytes of [1, 4000, 4100, 100000]) assert.equal(await context(ours, bytes), expected);
    await Promise.all([theirs.close(), ours.close()]);
  });

  it("it has its own trace label, and none of another call", async () => {
    const traces = `opentelemetry: {endpoint: "http://127.0.0.1:${await freePort()}"}\n`;
    const env = { OTEL_TRACES_SAMPLER: "parentbased_always_off" };
    const gateway = await run.gateway(settings("batch") + traces, { name: "traced", env });
    const conn = await openBatched(gateway);
    const traceOf = (i) => (i % 2 ? `${i}`.padStart(32, "0") : undefined);
    const more = (i) => ({ traceparent: traceOf(i) && `00-${traceOf(i)}-00000000000000a1-01` });
    for (let round = 0; round < 2; round++) {
      const ids = askAll(
        conn,
        Array.from({ length: 10 }, (_, i) => ["trace_label", {}, more(i)]),
      );
      const pushes = await answers(conn, ids.length);
      for (const [i, id] of ids.entries()) assert.equal(pushes.get(id).result?.split("-")[1], traceOf(i));
    }
    await conn.close();
    await gateway.stop();
  });

  it("links and monitors get the exit reason of erpc", async () => {
    const conn = await openBatched();
    for (const how of ["link", "monitor"])
      for (const bytes of [3, 100000]) {
        assert.equal((await conn.call("watched", { how, bytes })).push.result.length, bytes);
        await eventually(seen, "the watcher has heard");
        const shape = "[{_, class, text}] = Agent.get_and_update(:seen, &{&1, []}); {class, byte_size(text)}";
        assert.equal(await svc.run(shape), `{:return, ${bytes}}`);
      }
    await conn.close();
  });
});

describe("the runner", () => {
  const RUNNER = `hd(${runnersOf("batch")})`;

  it("takes many calls in few messages, and answers while others never end", async () => {
    const conn = await openBatched();
    const before = await batch.metric("link_packets_out_total");
    askAll(conn, [...times(100, ["gated", { bytes: 1 }]), ...times(100, ["echo", { msg: "x" }])]);
    assert.ok(allSucceed(await answers(conn, 100)));
    const packets = (await batch.metric("link_packets_out_total")) - before;
    assert.ok(packets < 100, `${packets} packets`);
    await eventually(async () => (await seen()) === 100, "all wait");
    await svc.run(RELEASE_ALL);
    assert.ok(allSucceed(await answers(conn, 100)));
    await conn.close();
  });

  it("answers system messages, and so does the link's guard (E-2201)", async () => {
    const conn = await openBatched();
    for (const label of ["call_runner", "link_guard"]) {
      const asked = `[pid] = ${runnersOf("batch@").replace("call_runner", label)}
        {:status, ^pid, _, _} = :sys.get_status(pid)
        {:sys.suspend(pid), :sys.resume(pid), :sys.get_state(pid), Process.alive?(pid)}`;
      assert.equal(await svc.run(asked), `{:ok, :ok, %{gateway: :"${batch.node}"}, true}`);
    }
    assert.ok(await isBatched(conn));
    await conn.close();
  });

  it("gets no copy of a large argument or result, but a shared binary", async () => {
    const conn = await openBatched();
    await svc.run(`runner = ${RUNNER}
      note = fn note, most -> receive do
        {:trace, _, :receive, {tag, _, :process, _, {tag, <<_::binary>>}}} -> note.(note, most)
        {:trace, _, :receive, message} -> note.(note, max(most, :erlang.external_size(message)))
        {:most, to} -> send(to, {:most, most})
      end end
      Process.register(tracer = spawn(fn -> note.(note, 0) end), :tracer)
      :erlang.trace(runner, true, [:receive, {:tracer, tracer}])`);
    assert.ok((await conn.call("context", { text: "x".repeat(100000) })).push.success);
    assert.equal((await conn.call("ends", { how: "return", text: "x", times: 1e6 })).push.result.length, 1e6);
    assert.ok(await isBatched(conn));
    const most = await svc.run(`ref = :erlang.trace_delivered(:all)
      receive do: ({:trace_delivered, _, ^ref} -> send(:tracer, {:most, self()}))
      receive do: ({:most, most} -> most)`);
    assert.ok(most > 0 && most < 1000, `a message of ${most} bytes`);
    await conn.close();
  });

  it("is killed: each call has one answer and has run once despite retry, and a new runner follows", async () => {
    const conn = await openBatched();
    askAll(conn, times(20, ["gated_retry", { bytes: 1 }]));
    await eventually(async () => (await seen()) === 20, "all wait");
    await svc.run(`Process.exit(${RUNNER}, :kill)`);
    for (const push of (await answers(conn, 20)).values())
      assert.deepEqual([push.success, push.can_retry, /:rpc_exit/.test(push.error)], [false, false, true]);
    await batch.waitLine(/the process that runs calls on a node has ended.*reason=":killed"/);
    assert.equal(await svc.run("Agent.get(:seen, & &1) |> Enum.count(&Process.alive?/1)"), "20");
    assert.ok((await conn.call("echo", { msg: "x" })).push.success);
    await eventually(() => isBatched(conn), "a new runner");
    assert.equal(await seen(), 20);
    await svc.run(RELEASE_ALL);
    assert.deepEqual(await conn.fence(), []);
    assert.equal(await countRunners(svc, "batch"), 1);
    await conn.close();
  });

  it("holds no process up, and sends an answer only when its process has ended", async () => {
    const conn = await openBatched();
    askAll(conn, [["gated", { bytes: 17000 }]]);
    await eventually(seen, "the call waits");
    const ended = `{runner, [pid]} = {${RUNNER}, Agent.get(:seen, & &1)}
      {ref, true} = {Process.monitor(pid), :erlang.suspend_process(runner)}
      ${RELEASE_ALL}
      ended = receive do: ({:DOWN, ^ref, _, _, _} -> true), after: (10_000 -> false)
      :erlang.resume_process(runner) and ended`;
    assert.equal(await svc.run(ended), "true");
    assert.ok(allSucceed(await answers(conn, 1)));
    await conn.close();
  });

  it("is given a bounded number of calls, and the rest go by erpc", async (t) => {
    // After each pull, a gateway's own questions about @spec would take some of the runner's places.
    const withoutSpecs = settings("batch").replace("requests: {", "$&spec_arguments: false, ");
    const gateway = await run.gateway(withoutSpecs, { name: "bounded" });
    t.after(() => gateway.stop());
    const conn = await openBatched(gateway);
    await svc.run(`{runner, caller} = {hd(${runnersOf("bounded")}), self()}
      hold = fn -> :erlang.suspend_process(runner); send(caller, :held); receive do: (:go -> :ok) end
      Process.register(spawn(hold), :holder)
      receive do: (:held -> :ok)`);
    askAll(conn, times(4200, ["batched", {}]));
    const results = async (count) => new Set([...(await answers(conn, count)).values()].map((push) => push.result));
    assert.deepEqual(await results(4200 - 4096), new Set([false]));
    await svc.run("send(:holder, :go)");
    assert.deepEqual(await results(4096), new Set([true]));
    assert.ok(await isBatched(conn));
    await conn.close();
  });

  it("empties its mailbox while the link is busy", async () => {
    const conn = await openBatched();
    askAll(conn, times(50, ["gated", { bytes: 15000 }]));
    await eventually(async () => (await seen()) === 50, "all wait");
    await batch.freeze();
    // The kernel's buffers cannot take these 50 MB. Once the port holds them, the next message keeps the link busy.
    const busy = `{runner, nobody} = {${RUNNER}, {:nobody, :"${batch.node}"}}
      refs = for pid <- Agent.get(:seen, & &1), do: Process.monitor(pid)
      megabyte = :binary.copy(<<0::8000>>, 1000)
      port = :erlang.system_info(:dist_ctrl)[elem(nobody, 1)]
      until = &Enum.find(Stream.interval(1), fn _ -> &1.() end)
      spawn(fn -> send(nobody, List.duplicate(megabyte, 50)) end)
      until.(fn -> elem(Port.info(port, :queue_size), 1) > 1_000_000 end)
      spawn(fn -> send(nobody, [megabyte, megabyte]) end)
      until.(fn -> :erlang.send(nobody, :probe, [:nosuspend]) == :nosuspend end)
      ${RELEASE_ALL}
      for ref <- refs, do: receive(do: ({:DOWN, ^ref, _, _, _} -> :ok))
      until.(fn -> Process.info(runner, :status) in [status: :waiting, status: :suspended] end)
      {Process.info(runner, :status), :erlang.send(nobody, :probe, [:nosuspend])}`;
    assert.equal(await svc.run(busy).finally(() => batch.thaw()), "{{:status, :waiting}, :nosuspend}");
    assert.ok(allSucceed(await answers(conn, 50)));
    await conn.close();
  });

  it("ends with its link, and leaves its functions running", async () => {
    const conn = await openBatched();
    const runner = await svc.run(RUNNER);
    askAll(conn, [["gated", { bytes: 1 }]]);
    await eventually(seen, "the call waits");
    await svc.run(`Node.disconnect(:"${batch.node}")`);
    assert.ok(!allSucceed(await answers(conn, 1)));
    await eventually(async () => !(await svc.run(runnersOf("batch"))).includes(runner), "the runner has ended");
    assert.equal(await svc.run("Agent.get(:seen, & &1) |> Enum.all?(&Process.alive?/1)"), "true");
    await svc.run(RELEASE_ALL);
    await eventually(() => isBatched(conn), "the next link has a runner");
    await conn.close();
  });
});

it("strangers each get their own answers beside functions that make mistakes", async () => {
  await (await openBatched()).close();
  const KINDS = ["return", "raise", "throw", "kill", "litter", "link", "deep", "error", "return"];
  async function stranger(user) {
    const conn = await open(batch, user);
    for (let round = 0; round < 4; round++) {
      const calls = KINDS.map((how, i) => ({ how, text: `<${user}.${round}.${i}>`, times: i === 8 ? 2000 : 1 }));
      const ids = askAll(
        conn,
        calls.map((args) => ["ends", args]),
      );
      const pushes = await answers(conn, ids.length);
      for (const [i, { how, text, times: count }] of calls.entries()) {
        const push = pushes.get(ids[i]);
        if (["return", "throw", "litter"].includes(how)) assert.equal(push.result, text.repeat(count));
        else assert.deepEqual([push.success, push.error.includes(text)], [false, how === "error"]);
      }
    }
    await conn.close();
  }
  await Promise.all(Array.from({ length: 40 }, (_, i) => stranger(`s${i}`)));
  assert.equal(await batch.metric("requests_in_flight"), 0);
});

describe("nodes", () => {
  it("one that cannot load the code is called by erpc, and the log says so", async () => {
    const node = await startService("closed");
    // The node has no compiler, and gets bytecode with another first word.
    await node.run(`:code.del_path(:compiler); :code.purge(:compile); :code.delete(:compile)
      rex = Process.whereis(:rex)
      Process.unregister(:rex)
      spoil = &:erlang.binary_to_term(String.replace(:erlang.term_to_binary(&1), "FOR1", "FOR2"))
      serve = fn -> receive do: (request -> send(rex, spoil.(request))) end
      Process.register(spawn(fn -> Stream.run(Stream.repeatedly(serve)) end), :rex)`);
    const gateway = await gatewayFor("closed");
    const conn = await open(gateway);
    assert.equal(await isBatched(conn), false);
    await gateway.waitLine(/a node cannot run calls in batches.*missing, :compile.*calls go by erpc/);
    assert.equal(await isBatched(conn), false);
    await conn.close();
    await gateway.stop();
    await node.kill();
  });

  it("one without room for a process refuses those calls only, and one that stops answers all", async () => {
    const node = await startService("full", { flags: "+P 1024" });
    const gateway = await gatewayFor("full");
    const conn = await openBatched(gateway);
    askAll(conn, times(1100, ["ends", { how: "hang", text: "", times: 1 }]));
    const refused = [...(await answers(conn, 1100)).values()].filter((push) => !push.success);
    assert.ok(refused.length > 0 && refused.length < 500, `${refused.length} are refused`);
    assert.ok(refused.every((push) => push.can_retry));
    askAll(conn, times(20, ["gated", { bytes: 1 }]));
    await eventually(async () => (await seen(node)) === 20, "all wait");
    assert.equal((await node.kill("SIGTERM")).code, 0);
    assert.ok([...(await answers(conn, 20)).values()].every((push) => !push.success && !push.can_retry));
    assert.doesNotMatch(gateway.lines.join("\n"), /runs calls on a node has ended/);
    await conn.close();
    await gateway.stop();
  });
});

describe("workers", () => {
  // prepare(gateway, program) runs while clients call, before the upgrade.
  async function upgradesUnderLoad(name, first, prepare) {
    const program = path.join(run.dir, name);
    rig.install(first.program, program);
    const edit = (text) => withWay(text, first.way);
    const gateway = await rig.startWorkers(run, 2, { name, binary: program, edit });
    const crowd = new rig.Crowd(gateway, 20, 20);
    try {
      await crowd.served();
      await prepare(gateway, program);
      await gateway.json("upgrade");
      await awaitRunner(svc, name, () => crowd.served());
    } finally {
      await crowd.stop();
    }
    crowd.assertFaultless();
    assert.doesNotMatch(gateway.lines.join("\n"), /runs calls on a node has ended/);
    await gateway.stop();
    await eventually(async () => (await countRunners(svc, name)) === 0, "no runner is left");
  }

  it("each has a runner, and an upgrade fails no call", () =>
    upgradesUnderLoad("several", { program: BINARY, way: "batch" }, () =>
      eventually(async () => (await countRunners(svc, "several")) === 2, "two runners"),
    ));

  const { program, skip } = RELEASE;

  it("a gateway of the last release is upgraded, and a second upgrade brings batches", { skip }, () =>
    upgradesUnderLoad("upgraded", { program, way: "erpc" }, async (gateway, installed) => {
      rig.install(BINARY, installed);
      await gateway.json("upgrade");
      fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace("way: erpc", "way: batch"));
    }),
  );

  it("a gateway of the last release shares the node", { skip }, async () => {
    const old = await run.gateway(config(), { name: "old", binary: program });
    await (await openBatched()).close();
    const crowds = [old, batch].map((gateway) => new rig.Crowd(gateway, 10, 10));
    try {
      for (let round = 0; round < 5; round++) await Promise.all(crowds.map((crowd) => crowd.served()));
    } finally {
      await Promise.all(crowds.map((crowd) => crowd.stop()));
    }
    for (const crowd of crowds) crowd.assertFaultless();
    assert.deepEqual([await countRunners(svc, "old"), await countRunners(svc, "batch")], [1, 1]);
    await old.stop();
  });
});
