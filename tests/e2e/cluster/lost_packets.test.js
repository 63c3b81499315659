// A few seconds of lost packets end no channel and no call (D-3000, D-27). Under `make phoenix` the same happens to the
// application's own port and to the library's own gateway.
// @timed a node must answer within the gateway's deadline
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { describe, it } = require("node:test");
const { ROOT, Run, eventually, freePort, sleep } = require("../harness");
const { Conn } = require("../client");
const { realNode, serviceSource } = require("../../gen_api/service");
const { OWN_PORT, startCompared } = require("../support/own_port");
const { LINK_PEERS, losePackets } = require("../support/packet_loss");

const HEAD = 'node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}\nlisten: {port: @PORT@}\n';
const KERNEL = { skip: !fs.existsSync("/proc/sys/net/ipv4/tcp_rto_max_ms") && "needs Linux 6.15 or later" };
const LIBRARY = { skip: !process.env.PHOENIX_GEN_API && "needs it: make phoenix" };
const STAND_IN = { main: `Code.require_file("${ROOT}/tests/hosted/standin.exs"); TestNode.main()` };

async function newRun(t) {
  const run = await Run.start();
  t.after(() => run.stop());
  return run;
}

async function joined(server) {
  const conn = await Conn.open(server);
  conn.send(["1", "1", "room:1", "phx_join", {}]);
  assert.equal((await conn.recvJson())[4].status, "ok");
  return conn;
}

// The node loses the packets of its peer. Meanwhile it broadcasts, and the client pushes. The worst case for a gateway
// is that its own question, which it asks once a second, is the first packet to be lost.
async function keepsItsChannel(conn, node, endpoint, peers) {
  const refs = Array.from({ length: 20 }, (_, i) => `push ${i}`);
  const lost = node.run(`:timer.apply_after(800, ${endpoint}, :broadcast, ["room:1", "news", %{}])
    ${losePackets(peers, 4500)}`);
  await sleep(1200);
  for (const ref of refs) {
    conn.send(["1", ref, "room:1", "where", {}]);
    await sleep(150);
  }
  assert.equal(await lost, "1");
  assert.deepEqual(await conn.recvJson(30000), [null, null, "room:1", "news", {}]);
  const answer = { status: "ok", response: { node: node.node } };
  for (const ref of refs) assert.deepEqual(await conn.recvJson(30000), ["1", ref, "room:1", "phx_reply", answer]);
}

describe("a channel outlasts 4.5 s of lost packets", { concurrency: true }, () => {
  it("on the own port", OWN_PORT, async (t) => {
    const app = await startCompared(await newRun(t), "app");
    const conn = await joined(app);
    await keepsItsChannel(conn, app, "Compared.Endpoint", `[{{127, 0, 0, 1}, ${conn.ws._socket.localPort}}]`);
  });

  it("between the gateway and one of two nodes (D-3000)", KERNEL, async (t) => {
    const run = await newRun(t);
    const [a, b] = await Promise.all([run.beam("a", STAND_IN), run.beam("b", STAND_IN)]);
    await b.run("App.Endpoint.stop()");
    const gateway = await run.gateway(`${HEAD}applications: [{nodes: [${a.node}, ${b.node}], endpoint: App.Endpoint}]`);
    const conn = await joined(gateway);
    await b.run("App.Endpoint.start()");
    await gateway.waitLine(/ready for clients.*node=b@/);
    await keepsItsChannel(conn, a, "App.Endpoint", LINK_PEERS);
  });
});

const TICKS = 40;
const ROWS = [
  { name: "sync", does: "Process.sleep(2000); {:ok, :done}", config: "timeout: 25_000" },
  { name: "async", does: "Process.sleep(2000); {:ok, :done}", config: "timeout: 25_000, response_type: :async" },
  {
    name: "ticks",
    params: "info",
    does: `s = stream(info)
      spawn(fn -> for(i <- 1..${TICKS}, do: Process.sleep(250) && send_result(s, i)); send_complete(s) end)
      :started`,
    config: "timeout: 25_000, response_type: :stream, request_info: true",
  },
];

// Starts all rows' functions. Resolves at the first answer, with a function that awaits the results of all.
async function startCalls(gateway) {
  const conn = await (await Conn.open(gateway)).join();
  const results = { ticks: [], async: [], sync: [] };
  let isComplete = false;
  const hear = async () => {
    const [, , , event, response] = await conn.recvJson(30000);
    if (event !== "api") return;
    assert.equal(response.success, true, JSON.stringify(response));
    const { request_id: name, result } = response;
    if (result === "done" || Number.isInteger(result)) results[name].push(result);
    isComplete ||= name === "ticks" && !response.has_more;
  };
  for (const name of Object.keys(results))
    conn.send(["1", name, "api:lobby", "api", { service: "table", request_type: name, request_id: name }]);
  await eventually(() => conn.inbox.items.length > 0, "the first answer");
  return async () => {
    while (!isComplete || !results.sync.length || !results.async.length) await hear();
    return results;
  };
}

it("calls and a stream outlast eight seconds, as behind the library's gateway (D-27)", LIBRARY, async (t) => {
  const run = await newRun(t);
  const [svc, library] = await Promise.all([realNode(run, "svc"), realNode(run, "library")]);
  await svc.run(serviceSource(ROWS));
  library.port = await freePort();
  await library.run(`Compatibility.Gateway.start(${library.port}, :"${svc.node}")`);
  const pulled = `match?({:ok, _}, PhoenixGenApi.ConfigDb.get_fast("table", "ticks"))`;
  await eventually(async () => (await library.run(pulled)) === "true", "the library has pulled");
  const ours = await run.gateway(`${HEAD}sockets:
  - {path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api, in_order: false}]}
services: [{service: table, nodes: [${svc.node}], module: Table, function: configs}]`);
  const endings = await Promise.all([library, ours].map(startCalls));
  assert.equal(await svc.run(losePackets(LINK_PEERS, 8000), 30000), "2");
  const all = { ticks: Array.from({ length: TICKS }, (_, i) => i + 1), async: ["done"], sync: ["done"] };
  assert.deepEqual(await endings[0](), all, "the library");
  assert.deepEqual(await endings[1](), all, "beamgate");
});
