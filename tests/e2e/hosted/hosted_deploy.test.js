// Nodes of an application that are being prepared, lose the gateway's code, or are taken out of service.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { ROOT, Run, eventually, sleep } = require("../harness");
const { Conn } = require("../client");
const { PollConn } = require("../support/poller");
const { startWorkers } = require("../support/workers_rig");

const [A, B] = ["a@127.0.0.1", "b@127.0.0.1"];
const settings = (nodes) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
applications: [{nodes: [${nodes}], endpoint: App.Endpoint}]\n`;
const CLOSED = '(WS close code=1012 reason="")';
let run, a, b;

before(async () => {
  run = await Run.start();
  const main = `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()`;
  [a, b] = await Promise.all(["a", "b"].map((name) => run.beam(name, { main })));
});
after(() => run?.stop());

const take = async (conn) => JSON.parse(await conn.inbox.take());

async function joined(t, gateway, { way = Conn, topic = "room:1", query = "" } = {}) {
  const conn = await way.open(gateway, `vsn=2.0.0${query}`);
  t.after(() => conn.terminate());
  conn.send(["1", "1", topic, "phx_join", {}]);
  assert.equal((await take(conn))[4].status, "ok");
  return conn;
}

async function where(conn) {
  conn.send(["1", "2", "room:1", "where", {}]);
  return (await take(conn))[4].response.node;
}

it("clients that reconnect or move wait while the next node is being prepared (A-058)", async (t) => {
  const gateway = await run.gateway(settings([A]), { name: "deploy" });
  t.after(() => gateway.stop());
  const page = await joined(t, gateway, { topic: "lv:1" });
  const quick = await joined(t, gateway, { topic: "lv:1", query: "&quick_rejoin=true" });
  await b.run(":sys.suspend(:rex)");
  t.after(() => Promise.all([b.run(":sys.resume(:rex)"), a.run("App.Endpoint.start()")]));
  fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace(A, `${A}, ${B}`));
  gateway.process.kill("SIGHUP");
  await gateway.waitLine(/link up.*node="?b@/);
  await a.run("App.Endpoint.stop()");
  assert.equal(await page.recv(), CLOSED);

  const again = Promise.all([joined(t, gateway), joined(t, gateway, { way: PollConn })]);
  await Promise.race([again, sleep(2000)]); // longer than the wait after any loss
  assert.equal((await gateway.get("/socket/page", { method: "POST" })).status, 503);
  await b.run(":sys.resume(:rex)");
  assert.deepEqual(await Promise.all((await again).map(where)), [B, B]);
  assert.equal((await take(quick))[3], "moved");
});

it("a gateway that stops waits for the reply to a push (P-083)", async (t) => {
  const gateway = await run.gateway(settings([B]), { name: "stops" });
  const [busy, silent] = [await joined(t, gateway), await joined(t, gateway)];
  silent.send(["1", "2", "room:1", "silent", {}]);
  busy.send(["1", "2", "room:1", "echo", {}]);
  busy.send(["1", "3", "room:1", "later", { ms: 700 }]);
  await take(busy);
  const stopped = gateway.stop();
  const frames = [await take(busy), await take(busy)].map(([, ref, , event]) => `${event} ${ref}`);
  assert.deepEqual(frames, ["phx_reply 3", "phx_error 1"]);
  assert.deepEqual([(await busy.closed).code, (await silent.closed).code], [1012, 1012]);
  await stopped;
});

it("while it waits for a reply that never comes, it serves that client's calls (P-083)", async (t) => {
  const own = 'sockets: [{path: /socket, user_id_param: user, channels: [{topic: "api:*", event: api}]}]';
  const gateway = await run.gateway(settings([B]) + own, { name: "mixed" });
  const [typist, idle] = [await joined(t, gateway, { query: "&user=ann" }), await joined(t, gateway)];
  typist.send(["1", "2", "room:1", "silent", {}]);
  await typist.join();
  const [began, stopped] = [Date.now(), gateway.stop()];
  await idle.closed;
  const error = await typist.call("missing", {}).then(({ push }) => push.error, String);
  assert.ok(/unsupported function/.test(error) || Date.now() - began > 3000, error);
  await stopped;
});

it("that wait takes only a small part of a short drain (P-083)", async (t) => {
  const gateway = await run.gateway(`${settings([B])}drain: {timeout_ms: 2800}`, { name: "short" });
  const typist = await joined(t, gateway);
  typist.send(["1", "2", "room:1", "silent", {}]);
  await joined(t, gateway);
  await gateway.stop();
});

it("a gateway that starts holds clients until it knows the paths (A-058)", async (t) => {
  await b.run(":sys.suspend(:rex)");
  t.after(() => b.run(":sys.resume(:rex)"));
  const gateway = await run.gateway(settings([B]), { name: "starts", wait: false });
  t.after(() => gateway.stop());
  await gateway.waitLine(/link up.*node="?b@/);
  const both = Promise.all([joined(t, gateway), gateway.get("/other/websocket")]);
  await Promise.race([both, sleep(200)]);
  await b.run(":sys.resume(:rex)");
  const [conn, other] = await both;
  assert.deepEqual([await where(conn), other.status], [B, 404]);
});

it("each of the gateway's modules is loaded again after it has been removed (A-003)", async (t) => {
  const gateway = await run.gateway(settings([B]), { name: "removed" });
  t.after(() => gateway.stop());
  for (const part of ["", "_socket", "_request"]) {
    const from = gateway.lines.length;
    const loaded = `for {m, _} <- :code.all_loaded(), "#{m}" =~ ~r/^beamgate_host${part}_[0-9a-f]{8}$/`;
    assert.equal(await b.run(`${loaded}, do: :code.delete(m)`), "[true]");
    await gateway.waitLine(/ready for clients/, undefined, from);
    assert.equal(await where(await joined(t, gateway)), B);
  }
});

it("a cordoned node keeps its clients and gets no new ones, on all workers and after an upgrade (H-094)", async (t) => {
  const edit = (text) => settings([A, B]) + text.slice(text.indexOf("workers: 2"));
  const gateway = await startWorkers(run, 2, { edit, name: "cordon" });
  const prepared = (from) => gateway.lines.slice(from).filter((line) => line.includes("ready for clients")).length;
  const places = async () => {
    const conns = await Promise.all(Array.from({ length: 12 }, () => joined(t, gateway)));
    return [...new Set(await Promise.all(conns.map(where)))].sort();
  };
  const states = async () => (await gateway.json("applications")).map((row) => row.state);
  const findings = async () =>
    JSON.parse((await gateway.ctl("health")).out).checks.beamgate.findings.filter((f) => f.check === "cordon");
  await eventually(() => prepared(0) >= 4, "each worker has both nodes");

  assert.match((await gateway.ctl("cordon", "c@127.0.0.1")).err, /no node has this name/);
  await gateway.json("cordon", B);
  const old = [await joined(t, gateway), await joined(t, gateway, { way: PollConn })];
  assert.deepEqual(await places(), [A]);
  assert.deepEqual(await states(), ["ready", "cordoned"]);
  const [finding] = await eventually(async () => (await findings())[0] && findings(), "health warns");
  assert.deepEqual([finding.severity, finding.text.includes(B)], ["warning", true]);

  const worker = (await gateway.whole())[0].node;
  assert.equal(await a.run(`:rpc.call(:"${worker}", Beamgate, :cordon, [node()])`), ":ok");
  await assert.rejects(Conn.open(gateway, "vsn=2.0.0"), { status: 503 });
  assert.deepEqual(await Promise.all(old.map(where)), [A, A]);
  await gateway.json("uncordon", A);
  old.forEach((conn) => conn.terminate());

  await gateway.json("upgrade");
  assert.deepEqual(await places(), [A]);
  assert.deepEqual(await states(), ["ready", "cordoned"]);
  await gateway.json("uncordon", B);
  await eventually(async () => (await places()).includes(B), "the node gets clients");
  await eventually(async () => (await findings()).length === 0, "each worker has renewed its findings");
  await gateway.replaceAll();
  await eventually(async () => `${await states()}` === "ready,ready", "later workers know that too");
});
