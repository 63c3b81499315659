// A worker that stands still, also inside a shared table, makes answers late but not wrong (W-7502 to W-7505).
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Child, ROOT, Run, eventually, sleep } = require("../harness");
const { startWorkers } = require("../support/workers_rig");

const SERVICE = `defmodule Starved do
  def gated(name) do
    IO.puts("#{name} runs")
    Enum.find(Stream.interval(10), fn _ -> File.exists?(name) end)
    IO.puts("#{name} returns")
    name
  end

  def home(_), do: "#{node()}"

  def push(gateway, version, nodes) do
    fun = &%{TestService.Supporter.fun(&1, nil, [{"k", :string}], [timeout: 60_000] ++ &2) | service: "starved"}
    functions = [
      fun.("gated", mfa: {Starved, :gated, []}),
      fun.("brief", mfa: {Starved, :gated, []}, timeout: 2000),
      fun.("told", mfa: {Starved, :gated, []}, response_type: :none),
      fun.("home", mfa: {Starved, :home, []}, nodes: nodes, choose_node_mode: {:sticky, "k"})
    ]
    :ok = elem(TestPusher.push(gateway, TestPusher.config("starved", version, functions)), 0)
  end
end`;
let run, gateway, svc, other;

before(async () => {
  run = await Run.start();
  execFileSync("cc", [`-I${ROOT}/include`, "-o", `${run.dir}/hold_lock`, `${ROOT}/tests/torture/hold_lock.c`]);
  [svc, other] = await Promise.all([run.beam("svc"), run.beam("other")]);
  await Promise.all([svc, other].map((node) => node.run(SERVICE)));
  gateway = await startWorkers(run, 1, { more: "http_api: {path: /api}\n" });
  await svc.run(`Starved.push(:"${gateway.node}", "1", [node()])`);
});
after(() => run?.stop());

const openGate = (name) => fs.writeFileSync(`${run.dir}/${name}`, "");
const missedLocks = () => gateway.metric("shared_lock_failures_total");

function call(name, k, key) {
  const headers = { "content-type": "application/json", ...(key && { "idempotency-key": key }) };
  return gateway.get(`/api/starved/${name}?user_id=ann`, { method: "POST", headers, body: JSON.stringify({ k }) });
}

// Calls `act` while another process holds the table's lock, and frees the lock once the worker has missed it.
async function whileLocked(table, act) {
  const folder = `/proc/${gateway.process.pid}/fd`;
  const isShared = (fd) => fs.existsSync(`${folder}/${fd}`) && /counters/.test(fs.readlinkSync(`${folder}/${fd}`));
  const args = [`${folder}/${fs.readdirSync(folder).find(isShared)}`, table];
  const missed = await missedLocks();
  const holder = run.add(new Child("holder", `${run.dir}/hold_lock`, args));
  await holder.waitLine(/locked/);
  try {
    await act();
    await eventually(async () => (await missedLocks()) > missed, "the worker has missed the lock");
  } finally {
    holder.process.stdin.end();
    await holder.exited;
  }
}

it("a call that ends while the keys are locked is replayed afterwards", async () => {
  const first = call("gated", "order", "order");
  await svc.waitLine(/order runs/);
  await whileLocked("keys", () => openGate("order"));
  assert.equal((await first).body, '"order"');
  const { status, body, headers } = await call("gated", "order", "order");
  assert.deepEqual([status, body, headers["idempotent-replayed"]], [200, '"order"', "true"]);
});

it("a new key gets 503 while the keys are locked, and runs once when it is tried again", async () => {
  openGate("new");
  await whileLocked("keys", async () => {
    const { status, body } = await call("gated", "new", "new");
    assert.deepEqual([status, JSON.parse(body).can_retry], [503, true]);
    assert.equal((await call("home", "without a key")).status, 200);
  });
  assert.equal((await call("gated", "new", "new")).status, 200);
  await svc.waitLine(/new returns/);
  assert.equal(svc.lines.filter((line) => line === "new runs").length, 1);
});

it("sticky values keep their node while their records are locked", async () => {
  const values = [..."abcdefghijklmnop"];
  for (const k of values) await call("home", k);
  for (const node of [svc, other])
    await node.run(`Starved.push(:"${gateway.node}", "2", [:"${svc.node}", :"${other.node}"])`);
  let fresh = 0;
  const reachesOther = async () => assert.match((await call("home", `${fresh++}`)).body, /other/) ?? true;
  await eventually(reachesOther, "the second node serves");
  const conn = await (await Conn.open(gateway, "vsn=2.0.0&user_id=ann")).join();
  const frames = [];
  await whileLocked("sticky", async () => {
    for (const k of values)
      conn.send(["1", k, "api:lobby", "api", { service: "starved", request_type: "home", request_id: k, args: { k } }]);
    frames.push(...(await conn.fence()));
  });
  const homes = () => frames.flatMap((frame) => JSON.parse(frame)[4].result ?? []);
  await eventually(async () => frames.push(...(await conn.fence())) && homes().length === values.length, "all answers");
  assert.deepEqual([...new Set(homes())], [svc.node]);
  await conn.close();
});

it("an answer that came in time counts, although the worker stood still beyond the timeout", async () => {
  const [, worker] = gateway.pids();
  const answer = call("brief", "paused");
  await svc.waitLine(/paused runs/);
  process.kill(worker, "SIGSTOP");
  openGate("paused");
  await svc.waitLine(/paused returns/);
  await sleep(2100);
  process.kill(worker, "SIGCONT");
  assert.equal((await answer).body, '"paused"');
});

// Like the ticks of a long pause, a message lies before the link's end, so one read does not find that. A batch would
// hide the fault, since it is written by a timer, which waits after a standstill.
it("a call that came during a standstill waits for a new link, if the node has closed the old one", async (t) => {
  const edit = (text) => text.replace("node:\n", "$&  call_way: spawn\n");
  const paused = await startWorkers(run, 0, { name: "paused", edit });
  t.after(() => paused.stop());
  await svc.run(`Starved.push(:"${paused.node}", "1", [node()])`);
  const conn = await (await Conn.open(paused, "vsn=2.0.0&user_id=ann")).join();
  const tell = (k) =>
    conn.send(["1", k, "api:lobby", "api", { service: "starved", request_type: "told", request_id: k, args: { k } }]);
  for (const name of ["before", "during"]) openGate(name);
  tell("before");
  await svc.waitLine(/before returns/);
  await sleep(200); // The answer has been read, so the pause begins in an idle loop.
  await paused.freeze();
  await sleep(2100);
  tell("during");
  await svc.run(`send({:nobody, :"${paused.node}"}, :tick); Process.sleep(100)`);
  assert.equal(await svc.run(`Node.disconnect(:"${paused.node}")`), "true");
  await sleep(100);
  paused.thaw();
  await svc.waitLine(/during runs/);
  await conn.close();
});
