// A node that stops in order finishes its calls, and calls avoid a node that is cordoned or silent.
// @partly-timed a node stops as soon as its calls have ended
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { BINARY, BeamNode, Child, ROOT, TIMED, config, ctl, eventually, freePort, promptly } = require("../harness");
const pagesRig = require("../support/pages_rig");
const { RELEASE: LAST_RELEASE } = require("../support/releases");
const { startWorkers } = require("../support/workers_rig");

// Starts the application of tests/support/elixir/ledger.ex.
const CODE = `
spawn(fn -> :ets.new(:ledger_gates, [:public, :named_table]) && Process.sleep(:infinity) end)
:ok = :application.load({:application, :ledger, mod: {Ledger, []}})
:ok = Application.start(:ledger)`;

const NO_WAIT = "drain: {node_timeout_ms: 0}\n";
const RELEASE = "for {pid} <- :ets.tab2list(:ledger_gates), do: send(pid, :go)";
const ENLISTED = `length(for {{:env, a, _}, e} <- :ets.tab2list(:ac_tab), is_tuple(e), "#{a}" =~ "drain", do: a)`;
const ENLISTING = `Enum.any?(Process.list(), fn pid ->
  {_, stack} = Process.info(pid, :current_stacktrace) || {:gone, []}
  Enum.any?(stack, &(elem(&1, 1) in [:enlist, :watch_signals]))
end)`;
const STOPPING = /node is stopping.*node="old@/;
const WAITS = /beamgate: the shutdown waits up to [\d.]+ s for the calls(, streams and clients| and streams) of /;
const ONLY_CALLS = "drain: {node_timeout_ms: 600000}\n";
const LONG = "drain: {node_timeout_ms: 600000, node_stream_timeout_ms: 600000}\n";
const APIS = `http_api: {path: /api, socket: /socket}\nmcp: {path: /mcp, socket: /socket, functions: ["*/*"]}\n`;

let run, svc;
let requests = 0;

const ledger = () => fs.readFileSync(path.join(run.dir, "ledger"), "utf8").split("\n").slice(0, -1).sort();
const open = async (gateway, options) => (await Conn.open(gateway, `user_id=u${++requests}&vsn=2.0.0`, options)).join();
const waiting = (node, count) =>
  eventually(async () => Number(await node.run(":ets.info(:ledger_gates, :size)")) === count, `${count} calls wait`);

const forLedger = (text, way = "batch") =>
  text
    .replace("node:\n", `node:\n  call_way: ${way}\n`)
    .replace(/ {4}module: [^]*?\n\n/, "    module: Ledger\n    function: configs\n    args: []\n\n");

async function startNode(name, options) {
  const node = await run.beam(name, options);
  await node.run(CODE);
  return node;
}

async function startOld(t, options) {
  const old = await startNode("old", options);
  fs.writeFileSync(path.join(run.dir, "ledger"), "");
  t.after(() => old.kill());
  return old;
}

async function startGateway(t, name, more, way) {
  const gateway = await run.gateway(forLedger(config(), way) + more, { name });
  t.after(() => gateway.exit || gateway.stop());
  return gateway;
}

// An entry is written before the hook for SIGTERM is installed.
async function enlisted(node, count) {
  await eventually(async () => Number(await node.run(ENLISTED)) >= count, `the node knows ${count} gateways`);
  await eventually(async () => (await node.run(ENLISTING)) === "false", "the hooks are installed");
}

async function ask(gateway, type, id, options) {
  const conn = await open(gateway, options);
  const request = { service: "user_service", request_type: type, request_id: id, args: { id } };
  conn.send(["1", id, "api:lobby", "api", request]);
  return conn;
}

// Skips replies, acknowledgements and the first chunks of a stream.
async function lastAnswer(conn) {
  for (;;) {
    const [, , , event, push] = await conn.recvJson();
    if (event === "api" && !push.has_more && (push.result || !push.success)) return conn.close().then(() => push);
  }
}

function post(gateway, route, body) {
  const headers = { "content-type": "application/json", accept: "application/json, text/event-stream" };
  return gateway.get(`${route}?user_id=u${++requests}`, { method: "POST", headers, body: JSON.stringify(body) });
}

async function tool(gateway, id) {
  const params = { name: "user-service_sync", arguments: { id } };
  return post(gateway, "/mcp", { jsonrpc: "2.0", id: 1, method: "tools/call", params });
}

async function leave(gateway, conn) {
  await conn.close();
  await eventually(async () => (await gateway.metric("requests_in_flight")) === 0, "the request has ended");
}

async function whereCallsGo(gateway, type = "anywhere") {
  const conn = await open(gateway);
  const nodes = new Set();
  for (let i = 0; i < 10; i++) nodes.add((await conn.call(type, { id: "new" })).push.result);
  await conn.close();
  return [...nodes].sort();
}

before(async () => {
  run = await pagesRig.startRun({ borrows: true });
  svc = await startNode("svc");
});
after(() => run?.stop());

it("finishes every kind of call of several gateways and workers, and gets no new one (E-2210)", async (t) => {
  const old = await startOld(t);
  const ways = await Promise.all(["erpc", "rex", "spawn"].map((way) => startGateway(t, way, LONG, way)));
  const workers = await startWorkers(run, 2, { edit: forLedger, more: `${APIS}${LONG}` });
  t.after(() => workers.stop());
  const gateways = [...ways, workers];
  const [ids, answers] = [[], []];
  for (const gateway of gateways)
    for (const type of ["sync", "async", "none", "stream"]) {
      const id = `${gateway.name}-${type}`;
      const conn = await ask(gateway, type, id);
      ids.push(id, ...(type === "sync" ? [`after ${id}`] : []));
      if (type === "none") t.after(() => conn.terminate());
      else answers.push(() => lastAnswer(conn));
    }
  const responses = [post(workers, "/api/user_service/sync", { id: "http" }), tool(workers, "mcp")];
  await waiting(old, 18);
  await enlisted(old, 4);

  old.process.kill("SIGTERM");
  for (const gateway of gateways) {
    await gateway.waitLine(STOPPING);
    await eventually(async () => (await whereCallsGo(gateway)).join() === svc.node, "calls go to the other node");
  }
  const upgrade = workers.json("upgrade");
  await eventually(() => workers.lines.filter((line) => /worker started/.test(line)).length > 2, "an upgrade runs");
  await old.run(RELEASE);
  for (const answer of answers) assert.equal((await answer()).result, old.node);
  for (const response of await Promise.all(responses)) assert.match(response.body, /old@127/);
  assert.equal((await old.exited).code, 0);
  await upgrade;
  const written = ledger().filter((id) => id !== "new");
  assert.deepEqual(written, [...ids, "http", "after http", "mcp", "after mcp"].sort());
});

it("waits for a function whose client has left, and then runs the node's own shutdown_func (E-2211)", async (t) => {
  const old = await startOld(t);
  await old.run("Application.put_env(:kernel, :shutdown_func, {Ledger, :goodbye})");
  const gateway = await startGateway(t, "left", LONG);
  const conn = await ask(gateway, "sync", "left");
  await waiting(old, 1);
  await enlisted(old, 1);
  await leave(gateway, conn);
  await old.run("System.stop()");
  await gateway.waitLine(STOPPING);
  await old.run(`Process.sleep(300); ${RELEASE}`);
  await promptly(() => old.exit, "the node stops");
  assert.deepEqual(ledger(), ["goodbye shutdown", "left"]);
});

it("the only node stops under load, and each call has either been answered or not run (E-2212)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "alone", LONG);
  const pushes = new Map();
  async function client() {
    const conn = await open(gateway);
    while (!old.exit) {
      const id = `call${++requests}`;
      pushes.set(id, (await conn.call("slow", { id })).push);
      if (!pushes.get(id).success) break;
    }
    await conn.close();
  }
  const clients = Promise.all(Array.from({ length: 20 }, client));
  await enlisted(old, 1);
  await eventually(() => pushes.size > 20, "calls are answered");
  old.process.kill("SIGTERM");
  await promptly(() => old.exit, "the node stops");
  await clients;
  assert.deepEqual(ledger(), [...pushes.keys()].filter((id) => pushes.get(id).success).sort());
  assert.deepEqual([...pushes.values()].filter((push) => !push.success && !push.can_retry), []);
});

it("a call waits for a node that is asked for its @spec, rather than go to one that stops (E-2215)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "patient", `requests: {spec_arguments: true}\n${LONG}`);
  const running = await ask(gateway, "sync", "running");
  await waiting(old, 1);
  await enlisted(old, 1);
  await svc.freeze();
  t.after(() => svc.thaw());
  old.process.kill("SIGTERM");
  await gateway.waitLine(STOPPING);
  const conn = await ask(gateway, "anywhere", "new");
  await open(gateway).then((other) => other.close()).finally(() => svc.thaw());
  assert.equal((await lastAnswer(conn)).result, svc.node);
  running.terminate();
});

it("a node that stops stays for a call that waits for another node in vain (E-2215)", async (t) => {
  const old = await startOld(t);
  const stuck = await run.beam("new");
  t.after(() => stuck.kill());
  const gateway = await startGateway(t, "let_down", `discovery: {nodes: [new@127.0.0.1]}\n${LONG}`);
  const running = await ask(gateway, "sync", "running");
  await waiting(old, 1);
  await Promise.all([enlisted(old, 1), enlisted(stuck, 1)]);
  await stuck.freeze(); // It cannot say whether it has the function's module.
  old.process.kill("SIGTERM");
  await gateway.waitLine(STOPPING);
  const conn = await ask(gateway, "replaced", "new");
  await open(gateway).then((other) => other.close());
  await old.run(RELEASE);
  assert.equal((await lastAnswer(running)).result, old.node);
  assert.equal((await lastAnswer(conn)).result, old.node);
  await old.exited;
});

it("a node that waits comes before one that is still in its boot script (E-2216)", async (t) => {
  const old = await startOld(t);
  await old.run(`
    {:script, name, steps} = :erlang.binary_to_term(File.read!("#{:code.root_dir()}/bin/start_clean.boot"))
    write = {:function, 1, :write, 1, [{:clause, 1, [{:var, 1, :_}], [], [{:atom, 1, :booting}]}]}
    {:ok, _, beam} = :compile.forms([{:attribute, 1, :module, Ledger}, write], [:export_all])
    more = [{:code, :load_binary, [Ledger, [], beam]}, {:erlang, :display, [:up]}, {:timer, :sleep, [:infinity]}]
    steps = Enum.drop(steps, -1) ++ for(call <- more, do: {:apply, call})
    File.write!("endless.boot", :erlang.term_to_binary({:script, name, steps}))`);
  const args = ["-name", "new@127.0.0.1", "-start_epmd", "false", "-noshell", "-boot", "endless"];
  const booting = run.add(new Child("new", "erl", args, { env: run.env, cwd: run.dir }));
  t.after(() => booting.kill());
  await booting.waitLine(/^up/);
  const gateway = await startGateway(t, "booting", `discovery: {nodes: [new@127.0.0.1]}\n${LONG}`);
  const running = await ask(gateway, "sync", "running");
  t.after(() => running.terminate());
  await waiting(old, 1);
  await enlisted(old, 1);
  const hasSaid = `is_tuple(:rpc.call(:"new@127.0.0.1", :application, :get_env, [:kernel, :shutdown_func]))`;
  const isKnown = async () => (await whereCallsGo(gateway, "replaced")) && (await old.run(hasSaid)) === "true";
  await eventually(isKnown, "the gateway has had the status of the new node");
  old.process.kill("SIGTERM");
  await gateway.waitLine(STOPPING);
  assert.deepEqual(await whereCallsGo(gateway, "replaced"), [old.node]);
  await old.run(RELEASE);
  await old.exited;
  assert.deepEqual(await whereCallsGo(gateway, "replaced"), ["booting"]);
});

it("stops after the timeout, and a call and a stream that cannot finish are told so (E-2213)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "bounded", "drain: {node_timeout_ms: 500}\n");
  const conns = [await ask(gateway, "sync", "call"), await ask(gateway, "stream", "stream")];
  await waiting(old, 2);
  await enlisted(old, 1);
  old.process.kill("SIGTERM");
  await promptly(() => old.exit, "the node stops");
  await gateway.waitLine(/a node stops although calls or streams are still running there.*calls=1 .*node_timeout_ms/);
  for (const conn of conns) assert.equal((await lastAnswer(conn)).success, false);
});

it("does not wait for a pull that hangs (S-8100)", async (t) => {
  const old = await startOld(t);
  const hanging = `services:\n  - {service: slow, nodes: ["${old.node}"], module: Hanging, function: configs}\n`;
  await old.run(`defmodule Hanging do
    def configs, do: :ets.insert(:ledger_gates, {self()}) && Process.sleep(:infinity)
  end`);
  const text = forLedger(config())
    .replace("services:\n", hanging)
    .replace(/(^pull:\n[^]*?timeout_ms:) \d+/m, "$1 1000");
  const gateway = await run.gateway(text + ONLY_CALLS, { name: "pulling" });
  t.after(() => gateway.exit || gateway.stop());
  await gateway.waitLine(/functions not pulled.*service="slow".*:timeout.*failures=2/);
  await waiting(old, 1);
  await enlisted(old, 1);
  old.process.kill("SIGTERM");
  await eventually(() => old.exit, "the node stops");
});

it("streams that never end hold a node only briefly, and its log says that it waits (E-2213)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "streams", ONLY_CALLS);
  const left = await ask(gateway, "inline", "left");
  await waiting(old, 1);
  await leave(gateway, left);
  const conns = [await ask(gateway, "stream", "stream"), await ask(gateway, "inline", "inline")];
  await waiting(old, 3);
  await enlisted(old, 1);
  old.process.kill("SIGTERM");
  await eventually(() => old.exit, "the node stops");
  assert.equal(old.exit.code, 0);
  assert.equal(old.lines.filter((line) => WAITS.test(line)).length, 1, old.log());
  for (const conn of conns) assert.equal((await lastAnswer(conn)).success, false);
  assert.doesNotMatch(gateway.lines.join("\n"), /still running/);
});

for (const how of ["SIGTERM", "System.stop()"])
  it(`a gateway or worker that starts during the wait after ${how} sends no call there (E-2253)`, async (t) => {
    const old = await startOld(t);
    const first = await startGateway(t, "first", ONLY_CALLS);
    const workers = await startWorkers(run, 2, { edit: forLedger, more: ONLY_CALLS });
    t.after(() => workers.stop());
    const running = await ask(first, "async", "running");
    await waiting(old, 1);
    await enlisted(old, 1);
    await (how === "SIGTERM" ? old.process.kill(how) : old.run(how));
    await first.waitLine(STOPPING);
    await workers.json("upgrade");
    for (const gateway of [await startGateway(t, "late", ONLY_CALLS), workers]) {
      const push = await lastAnswer(await ask(gateway, "slow", "only there"));
      assert.deepEqual([push.success, push.can_retry], [false, true]);
      assert.deepEqual(await whereCallsGo(gateway), [svc.node]);
    }
    await old.run(RELEASE);
    assert.equal((await lastAnswer(running)).result, old.node);
    await promptly(() => old.exit, "the node stops");
  });

const { program, skip } = LAST_RELEASE;
for (const how of ["SIGTERM", "System.stop()"])
  for (const [which, programs] of [["first", [program, BINARY]], ["last", [BINARY, program]]])
    it(`waits once after ${how} for this release and the last, which came ${which} (E-2254)`, { skip }, async (t) => {
      const old = await startOld(t);
      const [gateways, conns] = [[], []];
      for (const [i, binary] of programs.entries()) {
        gateways.push(await run.gateway(forLedger(config()) + ONLY_CALLS, { name: `release${i}`, binary }));
        t.after(() => gateways[i].stop());
        conns.push(await ask(gateways[i], "async", `release${i}`));
        await enlisted(old, i + 1);
      }
      await waiting(old, 2);
      await old.run(`:erlang.trace_pattern({:erlang, :register, 2}, [{[:beamgate_awaits_calls, :_], [], []}])
        tracer = spawn(fn -> for _ <- 1..9, do: receive(do: (_ -> Ledger.write("a wait"))) end)
        :erlang.trace(:new, true, [:call, {:tracer, tracer}])`);
      await (how === "SIGTERM" ? old.process.kill(how) : old.run(how));
      for (const gateway of gateways) await gateway.waitLine(STOPPING);
      await old.run(RELEASE);
      for (const conn of conns) assert.equal((await lastAnswer(conn)).result, old.node);
      await promptly(() => old.exit, "the node stops");
      assert.deepEqual(ledger(), ["a wait", "release0", "release1"]);
    });

it("a gateway closes a node after half of its own time, although another gateway has more (E-2212)", async (t) => {
  const old = await startOld(t);
  const patient = await startGateway(t, "patient", ONLY_CALLS);
  const hasty = await startGateway(t, "hasty", "drain: {node_timeout_ms: 200}\n");
  const running = await ask(patient, "async", "running");
  t.after(() => running.terminate());
  await lastAnswer(await ask(hasty, "slow", "first"));
  await waiting(old, 1);
  await enlisted(old, 2);
  old.process.kill("SIGTERM");
  await promptly(async () => (await lastAnswer(await ask(hasty, "slow", "next"))).can_retry, "calls are refused");
  await old.run(RELEASE);
  await old.exited;
});

it("the only node takes no call for which it has less than 5 s left (E-2212)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "short", "drain: {node_timeout_ms: 4999}\n");
  const running = await ask(gateway, "async", "running");
  t.after(() => running.terminate());
  await waiting(old, 1);
  await enlisted(old, 1);
  old.process.kill("SIGTERM");
  await gateway.waitLine(STOPPING);
  const push = await lastAnswer(await ask(gateway, "slow", "late"));
  assert.deepEqual([push.success, push.can_retry], [false, true]);
});

it("a node that no list names gets no hook before it has served a client (E-2210)", async (t) => {
  const old = await startOld(t);
  const text = forLedger(config()).replace("node:\n", "node:\n  connect_services: true\n") + ONLY_CALLS;
  const gateway = await run.gateway(text, { name: "mesh" });
  t.after(() => gateway.stop());
  await old.run(`:erlang.trace(Process.whereis(:init), true, [:receive]); :pong = Node.ping(:"mesh@127.0.0.1")
    for _ <- 1..4, do: receive(do: ({:trace, _, :receive, {_, :get_status}} -> :ok))
    :erlang.trace(Process.whereis(:init), false, [:receive])`);
  assert.equal(await old.run("Application.get_env(:kernel, :shutdown_func)"), "nil");
  await lastAnswer(await ask(gateway, "slow", "first"));
  await enlisted(old, 1);
});

it("is not held up by gateways that hang, die, or lack the option (E-2214)", async (t) => {
  const old = await startOld(t);
  const [hangs, dies, plain] = await Promise.all(
    ["hangs", "dies", "plain"].map((name) => startGateway(t, name, name === "plain" ? NO_WAIT : LONG)),
  );
  const conns = await Promise.all([hangs, dies, plain].map((gateway) => ask(gateway, "sync", gateway.name)));
  await waiting(old, 3);
  await enlisted(old, 2);
  await hangs.freeze();
  try {
    old.process.kill("SIGTERM");
    await dies.waitLine(STOPPING);
    dies.stopping = true;
    await dies.kill();
    await promptly(() => old.exit, "the node stops");
  } finally {
    hangs.thaw();
    for (const conn of conns) conn.terminate();
  }
});

for (const ends of ["left", "late"])
  it(`tells a function that has timed out from one whose client has left: ${ends} ends (E-2211)`, async (t) => {
    const old = await startOld(t);
    const gateway = await startGateway(t, ends, LONG);
    assert.equal((await lastAnswer(await ask(gateway, "brief", "late"))).success, false);
    await waiting(old, 1);
    await old.run(":persistent_term.put(:late, :ets.first(:ledger_gates)); :ets.delete_all_objects(:ledger_gates)");
    const conn = await ask(gateway, "sync", "left");
    await waiting(old, 1);
    await enlisted(old, 1);
    await leave(gateway, conn);
    await old.run(ends === "left" ? RELEASE : "send(:persistent_term.get(:late), :go)");
    await eventually(() => ledger().includes(ends), "one function ends");
    old.process.kill("SIGTERM");
    await gateway.waitLine(STOPPING);
    if (ends === "late") await old.run(`Process.sleep(300); ${RELEASE}`);
    await promptly(() => old.exit, "the node stops");
    assert.ok(ledger().includes("left"));
  });

it("after SIGTERM, a function can still use the application controller (E-2250)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "controller", LONG);
  const conn = await ask(gateway, "configure", "configure");
  await waiting(old, 1);
  await enlisted(old, 1);
  old.process.kill("SIGTERM");
  await gateway.waitLine(STOPPING);
  await old.run(RELEASE);
  assert.equal((await lastAnswer(conn)).result, old.node);
  await promptly(() => old.exit, "the node stops");
});

it("a node serves on while a trap of SIGTERM runs, and waits afterwards (E-2250)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "trap", LONG);
  await lastAnswer(await ask(gateway, "slow", "first"));
  await enlisted(old, 1);
  await old.run(`System.trap_signal(:sigterm, fn -> Ledger.gated("trap") && :ok end)`);
  old.process.kill("SIGTERM");
  await waiting(old, 1);
  const conn = await ask(gateway, "async", "second");
  await waiting(old, 2);
  await old.run("send(Process.whereis(:erl_signal_server), :go)");
  await gateway.waitLine(STOPPING);
  await old.run(RELEASE);
  assert.equal((await lastAnswer(conn)).result, old.node);
  await promptly(() => old.exit, "the node stops");
});

it("does not wait for a gateway that another of its name has replaced (E-2214)", async (t) => {
  const old = await startOld(t);
  const first = await startGateway(t, "same", LONG);
  await lastAnswer(await ask(first, "slow", "first"));
  await enlisted(old, 1);
  await first.stop();
  await lastAnswer(await ask(await startGateway(t, "same", NO_WAIT), "slow", "second"));
  const timed = "{m, f} = Application.get_env(:kernel, :shutdown_func); elem(:timer.tc(m, f, [:shutdown]), 0)";
  const microseconds = Number(await old.run(timed));
  if (TIMED) assert.ok(microseconds < 2000000, "less than the time for a silent gateway");
  await old.kill("SIGTERM");
  assert.doesNotMatch(old.log(), WAITS);
});

it("the only node gets no call or hook after its wait, however long it takes to stop (E-2212)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "closed", LONG);
  await lastAnswer(await ask(gateway, "slow", "first"));
  await enlisted(old, 1);
  await old.run(":persistent_term.put(:slow_stop, true)");
  old.process.kill("SIGTERM");
  await waiting(old, 1);
  await old.run("Process.sleep(3200)");
  for (const type of ["slow", "sync"]) {
    const push = await lastAnswer(await ask(gateway, type, type));
    assert.deepEqual([push.success, push.can_retry], [false, true]);
  }
  assert.equal(await old.run(":persistent_term.get(:hooked, false)"), "false");
});

async function refusesOnlyNode(gateway) {
  const push = await lastAnswer(await ask(gateway, "slow", "too late"));
  assert.deepEqual([push.success, push.can_retry], [false, true]);
}

it("a gateway that has hung sends no call that the node would not wait for (E-2214)", async (t) => {
  const old = await startOld(t);
  const [hung, patient] = await Promise.all(["hangs_first", "patient"].map((name) => startGateway(t, name, LONG)));
  await lastAnswer(await ask(hung, "slow", "first"));
  const running = await ask(patient, "async", "running");
  await waiting(old, 1);
  await enlisted(old, 2);
  await hung.freeze();
  try {
    old.process.kill("SIGTERM");
    await old.waitLine(WAITS); // The node writes this when it has given up on the first answer.
  } finally {
    hung.thaw();
  }
  await hung.waitLine(STOPPING);
  await refusesOnlyNode(hung);
  await old.run(RELEASE);
  assert.equal((await lastAnswer(running)).result, old.node);
});

it("the only node gets no call once a permanent application has ended (E-2211)", async (t) => {
  const old = await startOld(t);
  const gateway = await startGateway(t, "crash", LONG);
  await lastAnswer(await ask(gateway, "slow", "first"));
  await enlisted(old, 1);
  await old.run(`:persistent_term.put(:slow_stop, true)
    File.write!("vital", "")
    :ok = :application.load({:application, :vital, mod: {SlowBoot, "vital"}})
    :ok = Application.start(:vital, :permanent)
    Process.exit(Process.whereis(SlowBoot.Repo), :kill)`);
  await waiting(old, 1);
  await gateway.waitLine(STOPPING);
  await refusesOnlyNode(gateway);
});

it("the only node gets no call if it stops while the gateway enlists (E-2253)", async (t) => {
  const old = await startOld(t);
  await old.run(":persistent_term.put(:slow_stop, true); :sys.suspend(:application_controller)");
  const gateway = await startGateway(t, "enlists", LONG);
  assert.equal((await lastAnswer(await ask(gateway, "slow", "first"))).result, old.node);
  await eventually(async () => (await old.run(ENLISTING)) === "true", "the gateway's entry is held up");
  await old.run("System.stop()");
  await waiting(old, 1);
  await gateway.waitLine(STOPPING);
  await refusesOnlyNode(gateway);
});

async function startWithPages(t, drain) {
  const old = await pagesRig.startNode(run, "old");
  t.after(() => old.kill());
  await old.run(CODE);
  const application = `applications: [{nodes: ["${old.node}"], pages: true, endpoint: Pages.Endpoint, wait_ms: 0}]\n`;
  const text = forLedger(config()).replace("path: /socket", "path: /calls") + application + drain;
  const gateway = await run.gateway(text, { name: "pages" });
  t.after(() => gateway.stop());
  await eventually(async () => (await gateway.get("/nothing")).status === 404, "pages are served");
  return { old, gateway };
}

// The call of a patient gateway keeps the node in its wait.
it("the only node gets no pages late in its wait, since they would prolong its stop (E-2251)", async (t) => {
  const { old, gateway } = await startWithPages(t, "");
  const conn = await ask(await startGateway(t, "patient", LONG), "async", "long");
  await waiting(old, 1);
  await enlisted(old, 2);
  old.process.kill("SIGTERM");
  await eventually(async () => (await gateway.get("/nothing")).status === 503, "pages are refused");
  await old.run(RELEASE);
  assert.equal((await lastAnswer(conn)).result, old.node);
});

for (const how of ["SIGTERM", "System.stop()"])
  it(`the only node serves pages and sockets while it waits after ${how} (E-2251)`, async (t) => {
    const { old, gateway } = await startWithPages(t, LONG);
    const conn = await ask(gateway, "async", "long", { path: "/calls/websocket" });
    await waiting(old, 1);
    await enlisted(old, 1);
    await (how === "SIGTERM" ? old.process.kill(how) : old.run(how));
    await gateway.waitLine(STOPPING);
    await old.run("Process.sleep(1200)"); // The gateway probes the node meanwhile.
    assert.equal((await gateway.get("/nothing")).status, 404);
    await (await Conn.open(gateway, "vsn=2.0.0", { path: "/live/websocket" })).close();
    await old.run(RELEASE);
    assert.equal((await lastAnswer(conn)).result, old.node);
    await promptly(() => old.exit, "the node stops");
  });

it("a gateway that stops waits for a function whose client has left, but not to its timeout (E-2252)", async (t) => {
  const old = await startOld(t);
  const patient = await startGateway(t, "patient", LONG);
  const hasty = await startGateway(t, "hasty", "drain: {node_timeout_ms: 600000, timeout_ms: 3000}\n");
  const conns = [await ask(patient, "sync", "patient"), await ask(hasty, "sync", "hasty")];
  await waiting(old, 2);
  await Promise.all([leave(patient, conns[0]), leave(hasty, conns[1])]);
  const stopped = patient.stop();
  await hasty.stop();
  assert.equal(hasty.exit.code, 0);
  assert.match(hasty.lines.join("\n"), /functions whose clients have left are still running.*calls=1/);
  assert.ok(!patient.exit);
  await old.run(RELEASE);
  await stopped;
  assert.doesNotMatch(patient.lines.join("\n"), /still running/);
});

it("a node without Elixir finishes its calls (E-2210)", async (t) => {
  fs.writeFileSync(
    path.join(run.dir, "Elixir.Ledger.erl"),
    `-module('Elixir.Ledger'). -export([slow/1]).
     slow(_) -> io:format("running~n"), await_stop(), timer:sleep(2000), node().
     await_stop() -> timer:sleep(10), is_pid(whereis(beamgate_awaits_calls)) orelse await_stop().`,
  );
  const boot = `{ok, M, B} = compile:file("Elixir.Ledger.erl", [binary]), code:load_binary(M, "", B),
    spawn(fun W() -> case [E || {{env, _, 'erlang@127.0.0.1'}, E} <- ets:tab2list(ac_tab)] of
      [] -> timer:sleep(10), W(); _ -> io:format("enlisted~n") end end), io:format("up~n")`;
  const args = ["-name", "old@127.0.0.1", "-start_epmd", "false", "-noshell", "-eval", boot];
  const old = run.add(new Child("old", "erl", args, { env: run.env, cwd: run.dir }));
  t.after(() => old.kill());
  await old.waitLine(/^up/);
  const conn = await ask(await startGateway(t, "erlang", LONG), "slow", "erlang");
  await Promise.all([old.waitLine(/^running/), old.waitLine(/^enlisted/)]);
  old.process.kill("SIGTERM");
  assert.equal((await lastAnswer(conn)).result, "old@127.0.0.1");
  assert.equal((await old.exited).code, 0);
});

const OWN_HANDLER = `defmodule Handler do
  def init(_), do: {:ok, nil}
  def handle_event(_, state), do: {System.stop(), state}
end
:gen_event.swap_handler(:erl_signal_server, {:erl_signal_handler, []}, {Handler, []})`;

for (const [whose, code] of [["OTP's", ""], ["its own", OWN_HANDLER]])
  it(`an application under beamgate run finishes its calls, with ${whose} handler of SIGTERM (E-2210)`, async (t) => {
    const [port, file] = [await freePort(), path.join(run.dir, "run.yml")];
    const functions = forLedger(config()).match(/^sockets:[^]*?(?=^pull:)/m)[0];
    fs.writeFileSync(file, functions.replace("path: /socket", "path: /calls").replace("svc@", "old@") + LONG);
    fs.writeFileSync(path.join(run.dir, "ledger.exs"), `${CODE}\n${code}`);
    fs.writeFileSync(path.join(run.dir, "ledger"), "");
    const application = `Code.eval_file("ledger.exs"); Code.eval_file("${ROOT}/tests/hosted/table/run_node.exs")`;
    const main = `${application}; TestNode.main()`;
    const command = ["elixir", "--name", "old@127.0.0.1", "-pa", path.join(ROOT, "build/erl"), "-e", main];
    const options = { env: { ...run.env, PORT: `${port}`, PHX_SERVER: "true" }, cwd: run.dir };
    const args = ["run", "--drain-timeout-ms", "600000", `--drain-delay-ms=${code ? 0 : 1000}`];
    const app = run.add(new BeamNode("run", BINARY, [...args, "--config", file, "--", ...command], options));
    t.after(() => app.kill());
    await app.waitLine(/=> ready/);
    await app.waitLine(/the port is open/);
    const conn = await ask({ port }, "sync", "run", { path: "/calls/websocket" });
    const other = await startGateway(t, "other", ONLY_CALLS);
    const otherConn = await ask(other, "async", "other");
    await waiting(app, 2);
    await enlisted(app, 2);
    const signalledAt = performance.now();
    app.process.kill("SIGTERM");
    await other.waitLine(STOPPING); // The other gateway's time runs during the drain, but not its delay (E-2255).
    if (!code) assert.ok(performance.now() - signalledAt >= 990, "the node serves other gateways during the delay");
    await app.waitLine(code ? STOPPING : /closing clients/);
    const late = await startGateway(t, "late", ONLY_CALLS);
    assert.equal((await lastAnswer(await ask(late, "slow", "late"))).can_retry, true); // E-2253
    await app.run(`Process.sleep(500); ${RELEASE}`);
    if (!code) assert.doesNotMatch(app.log(), STOPPING);
    assert.equal((await lastAnswer(otherConn)).result, "old@127.0.0.1");
    assert.equal((await lastAnswer(conn)).result, "old@127.0.0.1");
    await promptly(() => app.exit, "the application stops");
    assert.deepEqual([app.exit.code, ledger()], [0, ["after run", "other", "run"]]);
  });

it("a cordoned or silent node is the last choice for calls (E-2216)", async (t) => {
  // Both nodes finish their start, since only then are they equal whatever their age (N-0491).
  const main = "System.no_halt(true); spawn(&TestNode.main/0)";
  await svc.kill();
  svc = await startNode("svc", { main });
  const old = await startOld(t, { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); ${main}` });
  const more = `applications: [{nodes: ["${old.node}"], endpoint: App.Endpoint, paths: [/live]}]
control: {socket: ${run.dir}/cordon.sock}\n`;
  const gateway = await startGateway(t, "cordon", more);
  const both = () => eventually(async () => (await whereCallsGo(gateway)).length === 2, "both nodes get calls");
  await both();
  assert.equal((await ctl(gateway, "cordon", old.node)).code, 0);
  assert.deepEqual(await whereCallsGo(gateway), [svc.node]);
  assert.equal((await lastAnswer(await ask(gateway, "slow", "last choice"))).result, old.node);
  assert.equal((await ctl(gateway, "uncordon", old.node)).code, 0);
  await both();
  const shows = (state) => eventually(async () => state.test((await ctl(gateway, "applications")).out), `${state}`);
  await shows(/ready/); // only a node that was ready becomes silent
  await old.freeze();
  try {
    await shows(/silent/);
    assert.deepEqual(await whereCallsGo(gateway), [svc.node]);
  } finally {
    old.thaw();
  }
  await both();
});
