// What clients see when parts of the cluster fail: killed, stopped and restarted nodes, a restarted epmd, a gateway that is
// killed or told to stop. The rule throughout: every accepted request gets exactly one terminal answer, in time.
// @posix
// @all-watchers
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { BINARY, Run, TIMED, atLast, config, eventually, patience, promptly, sleep, soon, within } = require("../harness");
const { Conn } = require("../client");

let run, gateway, svc;

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  gateway = await run.gateway(config());
});
after(() => run?.stop());

const linksUp = () => gateway.metric("links_up");
const works = async (conn) => (await conn.call("echo", { msg: "x" })).push.success;

// Sends n requests; gives their ids.
function sendMany(conn, n, type, args, tag) {
  const ids = Array.from({ length: n }, (_, i) => `${tag}${i}`);
  for (const id of ids) {
    const payload = { service: "user_service", request_type: type, request_id: id, args };
    conn.send(["1", id, "api:lobby", "api", payload]);
  }
  return ids;
}

// Waits for as many frames as these requests must bring: {id: {push: [...], reply: [...]}}.
async function answersTo(conn, ids, ms) {
  const answers = Object.fromEntries(ids.map((id) => [id, { push: [], reply: [] }]));
  for (let i = 0; i < 2 * ids.length; i++) {
    const f = await conn.recvJson(ms, `frame ${i} of ${2 * ids.length}`);
    const id = f[3] === "api" ? f[4].request_id : f[1];
    assert.ok(answers[id], `not asked for: ${JSON.stringify(f)}`);
    answers[id][f[3] === "api" ? "push" : "reply"].push(f[4]);
  }
  return answers;
}

function assertOnce(answers, check) {
  for (const [id, { push, reply }] of Object.entries(answers)) {
    assert.equal(push.length, 1, `${id}: ${JSON.stringify(push)}`);
    assert.equal(reply.length, 1, `${id}: ${JSON.stringify(reply)}`);
    check(push[0], id);
  }
}

// Gives svc the function "gated", which returns after openGate(). Gateways that start later know it.
const offerGated = () =>
  svc.run(`Code.ensure_loaded?(Gate) or defmodule Gate do
      def pass, do: (Process.register(self(), :gate); receive do: (:go -> {:ok, "passed"}))
    end
    gated = TestService.Supporter.fun("gated", :plain, [], mfa: {Gate, :pass, []}, timeout: 60_000)
    TestService.Supporter.extra([gated])`);
const atGate = () => eventually(async () => (await svc.run("Process.whereis(:gate)")) !== "nil", "it runs");
const openGate = () => svc.run("send(:gate, :go)");

// No call is answered while fn runs.
async function whileFrozen(fn) {
  await svc.freeze();
  await fn().finally(() => svc.thaw());
}

const failed = (push, id) => assert.deepEqual([push.success, push.error], [false, "Internal Server Error"], id);

describe("a service node that goes", () => {
  it("killed with calls in flight: each gets one error at once, and a restarted node is used again", async () => {
    const conn = await (await Conn.open(gateway)).join();
    assert.ok(await works(conn)); // Until the node is known to have the module, requests in flight are not yet calls.
    const ids = sendMany(conn, 50, "slow_long", { ms: 15000 }, "kill");
    await eventually(async () => (await gateway.metric("requests_in_flight")) === 50, "50 in flight");
    const began = Date.now();
    await svc.kill();
    assertOnce(await answersTo(conn, ids, 5000), failed);
    if (TIMED) assert.ok(Date.now() - began < patience(5000), "long before the 20 s of their timeout");
    const { push } = await conn.call("echo", { msg: "x" });
    assert.deepEqual([push.error, push.can_retry], ["Service temporarily unavailable", true], "while the node is away");
    svc = await run.beam("svc");
    await promptly(() => works(conn), "calls work again");
    assert.deepEqual(await conn.fence(), []);
    await conn.close();
  });

  it("stopped (SIGSTOP): calls end by their timeout, late answers are dropped, and it goes on after SIGCONT", async () => {
    const conn = await (await Conn.open(gateway)).join();
    assert.ok(await works(conn));
    await svc.freeze();
    const ids = sendMany(conn, 50, "slow_timeout", { ms: 1 }, "stop");
    assertOnce(await answersTo(conn, ids, 5000), (push, id) => assert.equal(push.error, "Call timed out", id));
    svc.thaw();
    await eventually(() => works(conn), "calls work again");
    await sleep(500);
    assert.deepEqual(await conn.fence(), [], "no late answer reaches the client");
    assert.equal(await gateway.metric("requests_in_flight"), 0);
    await conn.close();
  });

  it("killed and restarted under its name, three times, while clients call: each request has its one answer", async () => {
    const conn = await (await Conn.open(gateway)).join();
    for (let round = 0; round < 3; round++) {
      const ids = sendMany(conn, 20, "slow_long", { ms: 400 }, `before${round}_`);
      await sleep(100);
      await svc.kill();
      ids.push(...sendMany(conn, 20, "echo", { msg: "x" }, `while${round}_`));
      svc = await run.beam("svc");
      assertOnce(await answersTo(conn, ids, 8000), () => {});
      await eventually(() => works(conn), "calls work again");
    }
    assert.deepEqual(await conn.fence(), []);
    await conn.close();
  });

  it("falls over to the next node of the list when one is down (E-182 want)", async () => {
    const conn = await (await Conn.open(gateway)).join();
    for (let i = 0; i < 4; i++) assert.equal((await conn.call("fallback", { msg: "x" })).push.result, "x");
    await conn.close();
  });
});

describe("a client that goes", () => {
  it("leaves nothing behind when it disappears with calls in flight", async () => {
    const conn = await (await Conn.open(gateway)).join();
    const timeouts = await gateway.metric("calls_timeout_total");
    await whileFrozen(async () => {
      sendMany(conn, 20, "slow_long", { ms: 1 }, "gone");
      await eventually(async () => (await gateway.metric("requests_in_flight")) === 20, "20 in flight");
      conn.terminate();
      await eventually(async () => (await gateway.metric("requests_in_flight")) === 0, "forgotten");
      await eventually(async () => (await gateway.metric("channel_joined")) === 0, "channel gone (C-76)");
    });
    assert.equal(await gateway.metric("calls_timeout_total"), timeouts);
    await sleep(700); // the answers arrive now
    assert.equal((await gateway.get("/health")).status, 200);
  });

  it("gets no answer of a channel that it has left, and the next join is clean", async () => {
    const conn = await (await Conn.open(gateway)).join();
    await whileFrozen(async () => {
      sendMany(conn, 3, "slow_long", { ms: 1 }, "left");
      conn.send(["1", "9", "api:lobby", "phx_leave", {}]);
      assert.deepEqual((await conn.recvJson())[4], { status: "ok", response: {} });
      assert.equal((await conn.recvJson())[3], "phx_close");
      await conn.join("api:lobby", "2");
    });
    await sleep(400);
    assert.deepEqual(await conn.fence(), []);
    await conn.close();
  });
});

describe("epmd", () => {
  it("restarted: links and calls go on, and the name is there again within seconds (D-07)", async () => {
    const conn = await (await Conn.open(gateway)).join();
    const links = await linksUp();
    await run.epmd.kill();
    assert.ok(await works(conn), "without epmd");
    assert.equal(await linksUp(), links);
    await run.startEpmd();
    await promptly(() => run.epmdNames().includes("beamgate"), "registered again");
    const late = await run.beam("late");
    assert.equal(await late.run(":net_adm.ping(:'beamgate@127.0.0.1')"), ":pong");
    await late.kill();
    await conn.close();
  });

  it("already has the name: the second gateway says so and ends with a non-zero code (D-07)", async () => {
    const twin = await run.gateway(config(), { wait: false });
    twin.stopping = true;
    const exit = await within(soon(15000), twin.exited, () => `end of the twin\n${twin.log()}`);
    assert.notEqual(exit.code, 0);
    assert.match(twin.log(), /beamgate@127\.0\.0\.1/);
    assert.ok(await gateway.get("/health"), "the first one goes on");
  });
});

describe("a gateway that has run short of memory", () => {
  const library = path.join(path.dirname(BINARY), "short_memory.so");
  if (/-san\//.test(BINARY)) return; // A sanitizer has an allocator of its own; the plain build runs this case.
  const skip = !fs.existsSync(library) && "needs short_memory.so: make e2e T=faults";

  // libuv aborts if it cannot enlarge its table of descriptors, so the table grows beforehand. The gateway drops the
  // oldest of these connections when it has accepted more than 256.
  async function enlargeTable(gateway) {
    const port = Number(/port=(\d+)/.exec(await gateway.waitLine(/listening for nodes/))[1]);
    const sockets = Array.from({ length: 257 }, () => net.connect(port, "127.0.0.1").on("error", () => {}).resume());
    await Promise.any(sockets.map((socket) => new Promise((resolve) => socket.once("close", resolve))));
    for (const socket of sockets) socket.destroy();
  }

  it("answers with errors, closes clients, and still ends in good order", { skip }, async () => {
    for (let round = 0; round < 4; round++) {
      const flag = path.join(run.dir, `short${round}`);
      const poor = await run.gateway(config(), { name: `poor${round}`, env: { LD_PRELOAD: library, SHORT_MEMORY: flag } });
      await enlargeTable(poor);
      const conns = await Promise.all(Array.from({ length: 20 }, async () => (await Conn.open(poor)).join()));
      fs.writeFileSync(flag, "");
      for (let i = 0; i < 40; i++) {
        for (const conn of conns) sendMany(conn, 2, i % 2 ? "echo" : "fail_raise", { msg: "x" }, `s${i}_`);
        for (let k = 0; k < 5; k++) Conn.open(poor).then((c) => c.terminate(), () => {});
        await sleep(10);
      }
      await poor.stop(60000);
      const wrong = conns.flatMap((c) => c.inbox.items).filter((f) => /"async":false,"success":true,"result":null/.test(f));
      assert.deepEqual(wrong, [], "an error is no success");
    }
  });
});

describe("the gateway itself", () => {
  it("killed -9 and restarted inside the tick time: nodes find the new one (D-03, D-08)", async () => {
    const first = await run.gateway(config(), { name: "crashing" });
    assert.equal(await svc.run(":net_adm.ping(:'crashing@127.0.0.1')"), ":pong");
    first.stopping = true;
    await first.kill("SIGKILL");
    const second = await run.gateway(config(), { name: "crashing" });
    const conn = await (await Conn.open(second)).join();
    assert.ok(await works(conn));
    assert.equal(await svc.run(":net_adm.ping(:'crashing@127.0.0.1')"), ":pong");
    await conn.close();
    await second.stop();
  });

  it("told to stop (SIGTERM): sockets close with 1012, with a channel or without (P-074 want)", async () => {
    const stopping = await run.gateway(config(), { name: "stopping" });
    const joined = await (await Conn.open(stopping)).join();
    const bare = await Conn.open(stopping);
    const end = stopping.stop();
    assert.deepEqual(await within(soon(5000), joined.closed, "close"), { code: 1012, reason: "" });
    assert.deepEqual(await within(soon(5000), bare.closed, "close"), { code: 1012, reason: "" });
    await end;
    assert.ok(!run.epmdNames().includes("stopping"), "the name is free");
  });

  const goneWith = async (conn) => (await within(atLast(10000), conn.closed, "close")).code;

  it("told to stop: a client is closed when its request is answered, and new ones on it are to be tried again (P-083)", async () => {
    await offerGated();
    const stopping = await run.gateway(config(), { name: "busy" });
    const busy = await (await Conn.open(stopping)).join();
    const idle = await (await Conn.open(stopping)).join();
    sendMany(busy, 1, "gated", {}, "runs");
    await atGate();
    const end = stopping.stop();
    assert.equal(await goneWith(idle), 1012);
    const late = sendMany(busy, 1, "echo", { msg: "x" }, "late");
    assertOnce(await answersTo(busy, late), (push) =>
      assert.deepEqual([push.error, push.can_retry], ["Service temporarily unavailable", true]),
    );
    await openGate();
    assertOnce(await answersTo(busy, ["runs0"], patience(5000)), (push) => assert.equal(push.success, true));
    assert.equal(await goneWith(busy), 1012);
    await end;
  });

  it("told to stop: a stream goes on until it ends (P-083)", async () => {
    const patient = `${config()}drain: {stream_timeout_ms: 600000}\n`;
    const stopping = await run.gateway(patient, { name: "streaming" });
    const conn = await (await Conn.open(stopping)).join();
    const idle = await (await Conn.open(stopping)).join();
    sendMany(conn, 1, "stream_ticks", { ms: 50 }, "s");
    assert.equal((await conn.recvJson())[4].success, true); // The signal could overtake the request.
    const end = stopping.stop();
    assert.equal(await goneWith(idle), 1012);
    for (let i = 0; i < 10; i++) await conn.recvJson();
    conn.send(["1", "stop", "api:lobby", "api:stop", { request_id: "s0" }]);
    let frame;
    do frame = await conn.recvJson();
    while (frame[1] !== "stop");
    assert.equal(frame[4].status, "ok");
    assert.equal(await goneWith(conn), 1012);
    await end;
  });

  it("told to stop: what still runs after drain.timeout_ms is closed with 1012 as well", async () => {
    const stopping = await run.gateway(`${config()}\ndrain: {timeout_ms: 500}\n`, { name: "hurried" });
    const conn = await (await Conn.open(stopping)).join();
    sendMany(conn, 1, "slow_long", { ms: 15000 }, "long");
    await eventually(async () => (await stopping.metric("requests_in_flight")) === 1, "it runs");
    stopping.stopping = true;
    const end = stopping.kill("SIGTERM");
    assert.equal(await goneWith(conn), 1012);
    assert.equal((await end).code, 4);
  });

  it("told to stop: requests that other nodes handed over are answered, new ones are to be tried again (P-083)", async () => {
    await offerGated();
    const stopping = await run.gateway(config(), { name: "asked" });
    const execute = (type, args) => svc.run(`r = :rpc.call(:"asked@127.0.0.1", PhoenixGenApi.Executor, :execute!,
      [%PhoenixGenApi.Structs.Request{service: "user_service", request_type: "${type}", request_id: "r", args: ${args}}]); {r.success, r.can_retry}`);
    const runs = execute("gated", "%{}");
    await atGate();
    const end = stopping.stop();
    await stopping.waitLine(/closing clients/);
    assert.equal(await execute("echo", '%{"msg" => "x"}'), "{false, true}");
    await openGate();
    assert.equal(await runs, "{true, false}");
    await end;
  });

  it("told to stop: what other nodes handed over is given up at drain.timeout_ms", async () => {
    const stopping = await run.gateway(`${config()}\ndrain: {timeout_ms: 500}\n`, { name: "impatient" });
    const killed = svc.run(`:rpc.call(:"impatient@127.0.0.1", PhoenixGenApi.Executor, :execute!,
      [%PhoenixGenApi.Structs.Request{service: "user_service", request_type: "slow_long", request_id: "r", args: %{"ms" => 15000}}])`);
    await eventually(async () => (await stopping.metric("requests_in_flight")) === 1, "it runs");
    stopping.stopping = true;
    assert.equal((await stopping.kill("SIGTERM")).code, 4);
    assert.equal(await killed, "{:badrpc, {:EXIT, :killed}}");
  });

  it("told to stop behind a load balancer: /ready says no, and all else goes on for drain.delay_ms", async () => {
    const stopping = await run.gateway(`${config()}\ndrain: {delay_ms: 6000}\n`, { name: "balanced" });
    const before = await (await Conn.open(stopping)).join();
    assert.ok(await works(before));
    const end = stopping.stop();
    await eventually(async () => (await stopping.get("/ready")).status === 503, "the balancer is told");
    const later = await (await Conn.open(stopping)).join();
    assert.ok((await works(before)) && (await works(later)));
    assert.deepEqual(await Promise.all([goneWith(before), goneWith(later)]), [1012, 1012]);
    await end;
  });

  it("monitors from the cluster fire when it stops (D-17)", async () => {
    const stopping = await run.gateway(config(), { name: "monitored" });
    await svc.run(`:global.whereis_name(:x); parent = self(); Node.monitor(:'monitored@127.0.0.1', true)`);
    const down = svc.run(`ref = Process.monitor({:net_kernel, :'monitored@127.0.0.1'})
      receive do {:DOWN, ^ref, :process, _, reason} -> reason after 10000 -> :nothing end`, 15000);
    await sleep(200);
    await stopping.stop();
    assert.match(await down, /^:(noconnection|shutdown|normal)$/);
  });
});
