// What one call may do to others: a function that kills its node, that is slow, that returns too much, that is missing on some
// nodes, or whose stream has two producers. Each harms its own request and nothing else.
// @quick
// @portable
// @posix
"use strict";
const assert = require("node:assert/strict");
const { after, before, describe, it } = require("node:test");
const { Run, config, eventually, patience } = require("../harness");
const { Conn } = require("../client");

const GW = ":'beamgate@127.0.0.1'";
const nodes = {};
let run, gateway, service = 0;

before(async () => {
  run = await Run.start({ borrows: true });
  gateway = await run.gateway(config(), { wait: false });
  await eventually(async () => (await gateway.get("/health")).status === 200, "it listens");
});
after(() => run?.stop());

async function start(...names) {
  for (const name of names) {
    nodes[name] = await run.beam(name);
    assert.equal(await nodes[name].run(`:net_adm.ping(${GW})`), ":pong");
  }
}

// Offers TestService's function fn under a service of its own, on these nodes; gives the service's name.
async function offer(fn, on, { args = "[]", more = "", to = GW } = {}) {
  const name = `calls${++service}`;
  const list = on.map((n) => `:'${n}@127.0.0.1'`).join(", ");
  const fun = `TestPusher.fun("${name}", "f", :${fn}, ${args}, [nodes: [${list}], choose_node_mode: :round_robin ${more}])`;
  assert.equal(await nodes[on[0]].run(`TestPusher.push(${to}, TestPusher.config("${name}", "1", [${fun}]), [])`), "{:ok, :accepted}");
  return name;
}

const open = async (to = gateway) => (await Conn.open(to)).join();

describe("a client that comes before the functions", () => {
  it("is told to try again, not that they do not exist (E-034)", async () => {
    const conn = await open();
    const { push } = await conn.call("echo", { msg: "x" });
    const other = (await conn.call("echo", { msg: "x" }, { service: "nobody's" })).push;
    await start("svc", "svc2", "svc3");
    await eventually(async () => (await conn.call("echo", { msg: "x" })).push.success, "pulled");
    assert.deepEqual([push.error, push.can_retry], ["Service temporarily unavailable", true]);
    assert.deepEqual([/unsupported function/.test(other.error), other.can_retry], [true, false]);
    await conn.close();
  });
});

describe("a function that returns more than a message may have", () => {
  it("fails alone: links, other requests and the next node are left in peace", async () => {
    const conn = await open(), other = await open(), on = ["svc", "svc2", "svc3"];
    const more = ", timeout: 60_000"; // Their answers wait on the link behind the large one.
    const slow = await offer("slow", on, { args: '[{"ms", :num}]', more });
    const big = await offer("big", on, { args: '[{"n", :num}]', more });
    const lost = await gateway.metric("calls_nodedown_total");
    const running = Array.from({ length: 9 }, (_, i) => i);
    for (const i of running)
      other.send(["1", `${i}`, "api:lobby", "api", { service: slow, request_type: "f", request_id: `${i}`, args: { ms: 3000 } }]);
    const { push } = await conn.call("f", { n: 70_000_000 }, { service: big }, 20000);
    assert.deepEqual([push.error, push.code, push.can_retry], ["Result too large", "resource_exhausted", false]);
    for (const _ of running) {
      assert.equal((await other.recvJson(10000))[4].success, true);
      await other.recvJson();
    }
    assert.equal(await gateway.metric("calls_nodedown_total"), lost, "no link was cut");
    assert.equal((await conn.call("f", { n: 3 }, { service: big })).push.result, "xxx");
    await Promise.all([conn.close(), other.close()]);
  });
});

describe("a slow function", () => {
  it("does not keep others from its node (E-211)", async () => {
    const slow = await open(), other = await open();
    for (let round = 0; round < 3; round++) {
      for (let i = 0; i < 10; i++) {
        const payload = { service: "user_service", request_type: "slow_timeout", request_id: `${i}`, args: { ms: 600 } };
        slow.send(["1", `${i}`, "api:lobby", "api", payload]);
      }
      for (let i = 0; i < 20; i++) await slow.recvJson(5000);
      for (let i = 0; i < 20; i++) assert.equal((await other.call("echo", { msg: "x" })).push.result, "x");
    }
    assert.equal(await gateway.metric("breakers_opened_total"), 0);
    await Promise.all([slow.close(), other.close()]);
  });
});

describe("a function that some nodes do not have", () => {
  it("runs on those that do (E-182)", async () => {
    await nodes.svc2.run("defmodule OnlyHere do\n def f, do: {:ok, node()}\n end");
    const name = await offer("echo", ["svc", "svc2", "svc3"], { more: ", mfa: {OnlyHere, :f, []}" });
    const conn = await open();
    for (let i = 0; i < 12; i++) assert.equal((await conn.call("f", {}, { service: name })).push.result, "svc2@127.0.0.1");
    await conn.close();
  });
});

describe("a stream whose call is made again", () => {
  it("has one producer, although the first one goes on (E-182)", async () => {
    const twice = await run.gateway(`${config()}\nrequests:\n  fallback_on_exit: true\n`, { name: "twice" });
    // On svc the function cuts the links to all workers while its producer is at work, and before it returns.
    const code = `defmodule Cut do
        def f(info) when node() == :'svc@127.0.0.1' do
          spawn(fn -> TestService.stream_early(info) end)
          Process.sleep(200)
          {:ok, for(n <- Node.list(:hidden), String.starts_with?("#{n}", "twice"), do: Node.disconnect(n))}
        end

        def f(info), do: TestService.stream_early(info)
      end
      :net_adm.ping(:'twice@127.0.0.1')`;
    for (const n of ["svc", "svc2"]) await nodes[n].run(code);
    const more = ", mfa: {Cut, :f, []}, response_type: :stream, request_info: true, timeout: 20000";
    const name = await offer("stream_early", ["svc", "svc2"], { to: ":'twice@127.0.0.1'", more });
    const conn = await open(twice);
    for (let round = 0; round < 4; round++) {
      const id = `s${round}`, seen = [];
      conn.send(["1", id, "api:lobby", "api", { service: name, request_type: "f", request_id: id, args: {} }]);
      await conn.recvJson();
      await conn.recvJson();
      for (let more = true; more; ) {
        const push = (await conn.recvJson(10000))[4];
        assert.equal(push.success, true, JSON.stringify(push));
        if (typeof push.result === "string") seen.push(push.result);
        more = push.has_more;
      }
      assert.deepEqual(seen, Array.from({ length: 40 }, (_, i) => `svc2@127.0.0.1:${i}`));
      await eventually(async () => (await nodes.svc.run(":net_adm.ping(:'twice@127.0.0.1')")) === ":pong", "linked again");
    }
    assert.ok((await twice.metric("calls_nodedown_total")) > 0, "a call was cut");
    await conn.close();
  });
});

describe("a function that takes its node down", () => {
  it("does so once for one request (E-182)", async () => {
    const name = await offer("die", ["svc", "svc2", "svc3"]);
    const conn = await open();
    const { push } = await conn.call("f", {}, { service: name });
    assert.deepEqual([push.error, push.can_retry], ["Internal Server Error", false]);
    await new Promise((done) => setTimeout(done, patience(500))); // what must not happen has had its time
    const alive = await Promise.all(Object.values(nodes).map((n) => n.run("1", 2000).then(() => 1, () => 0)));
    assert.equal(alive.reduce((a, b) => a + b), 2);
    await conn.close();
  });
});
