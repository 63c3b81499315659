// `make bench ONLY=large`: the longest turn of the loop for the largest messages that the default limits allow, plain,
// compressed and with TLS, and results also by HTTP, by MCP and by long polling. CASES=result runs some.
"use strict";
const { once } = require("node:events");
const WebSocket = require("ws");
const { Certs } = require("../e2e/certs");
const { Conn } = require("../e2e/client");
const { Run, config, freePort, sleep } = require("../e2e/harness");
const { post } = require("../e2e/support/http_client");
const { NumberedConn } = require("../e2e/support/numbered_poller");
const { PollConn } = require("../e2e/support/poller");
const { watchTurns } = require("./turns");

const ROW = '%{id: i, name: "User #{i * 7919}", email: "user#{i * 104729}@example.com"}';
const ROW_BYTES = 78; // at most, as JSON
const SERVICE = `defmodule Large do
  def rows(n), do: for(i <- 1..n, do: ${ROW})
  def result(n), do: {:ok, :persistent_term.get(n)}
  def feed(n, %{stream_pid: pid}), do: (send(pid, {:last_result, :persistent_term.get(n)}) && {:ok, 0})
  def configs(service) do
    {:ok, all} = TestService.Supporter.get_config(service)
    big = Enum.find(all, &(&1.request_type == "big"))
    rows = %{big | request_type: "rows", mfa: {Large, :result, []}, timeout: 60_000}
    feed = %{rows | request_type: "feed", mfa: {Large, :feed, []}, response_type: :stream, request_info: true}
    {:ok, [big, rows, feed]}
  end
end`.replaceAll("\n", "; ").replaceAll("do; ", "do ");

const settings = (port, pair) => `${config().match(/^node:\n(?: .*\n)+/m)[0]}
services: [{service: user_service, nodes: [svc@127.0.0.1], module: Large, function: configs, args: [user_service]}]
listen: {address: 127.0.0.1, port: @PORT@}
listeners: [{address: 127.0.0.1, port: ${port}, tls_certificate: ${pair.crt}, tls_key: ${pair.key}}]
pubsub: {names: [MyApp.PubSub], nodes: [svc@127.0.0.1]}
sockets:
  - {path: /socket, user_id_param: user_id, compress: true, timeout_ms: 600000,
    channels: [{topic: "api:*", event: api}, {topic: "news:*", broadcasts: true}]}
  - {path: /open, auth: [{type: none}], channels: [{topic: "api:*", require_verified_user_id: false}]}
http_api: {path: /api, socket: /open}
mcp: {path: /mcp, socket: /open, functions: ["user_service/*"]}
limits: {bytes_per_s: 1000000000, bytes_per_s_per_address: 1000000000}
`;

async function open(url, options) {
  const ws = new WebSocket(`${url}/socket/websocket?user_id=u1&vsn=2.0.0`, { maxPayload: 0, ...options });
  const conn = new Conn(ws);
  await once(ws, "open");
  await conn.join();
  return conn.join("news:1", "2");
}

// requests(n) returns the path, the body and the headers of each request.
function byHttp(gateway, requests) {
  const call = async (n, bytes) => {
    for (const [path, body, headers] of requests(n)) {
      const { size, status } = await post(gateway, path, body, { authorization: null, ...headers });
      if (size < bytes * 0.8 && status !== 409) throw new Error(`not the large result: ${status}`);
    }
  };
  return { post: call, terminate() {} };
}

async function receive(conn, bytes) {
  const text = await conn.inbox.take(60000);
  if (text.length < bytes * 0.8) throw new Error(`not the large message: ${text.slice(0, 300)}`);
}

async function result(conn, type, n, bytes) {
  if (conn.post) return conn.post(n, bytes);
  const call = { service: "user_service", request_type: type, request_id: "r", args: { n } };
  conn.send(["1", "9", "api:lobby", "api", call]);
  await receive(conn, bytes);
  await conn.inbox.take();
}

async function cases(svc) {
  const count = (bytes) => Math.floor(bytes / ROW_BYTES);
  const all = { "result, a string of 66 MB": (conn) => result(conn, "big", 66e6, 66e6) };
  for (const mb of [1, 8, 24, 66]) {
    const n = count(mb * 1e6);
    await svc.run(`:persistent_term.put(${n}, Large.rows(${n}))`, 60000);
    all[`result, ${mb} MB of rows`] = (conn) => result(conn, "rows", n, mb * 1e6);
  }
  all["broadcast, 256 KB of rows"] = async (conn) => {
    await svc.run(`TestPubSub.broadcast("news:1", "e", %{rows: Large.rows(${count(230e3)})})`);
    await receive(conn, 230e3);
  };
  const row = (_, i) => ({ id: i, name: `User ${i * 7919}`, email: `user${i * 104729}@example.com` });
  const rows = Array.from({ length: count(2e6) }, row);
  const incoming = (message) => async (conn) => {
    conn.send(message);
    await conn.recvJson(60000); // Fails if the message is refused with a close.
  };
  all["incoming, 2 MB of rows"] = incoming(JSON.stringify([null, "9", "phoenix", "heartbeat", { rows }]));
  const call = { service: "user_service", request_type: "big", request_id: "r", args: { n: 1, rows } };
  all["incoming, the same in a call"] = incoming(JSON.stringify(["1", "9", "api:lobby", "api", call]));
  return all;
}

async function main(run) {
  const certs = new Certs(run);
  const [ca, port, svc] = [certs.authority(), await freePort(), await run.beam("svc")];
  await svc.run(`TestPubSub.start(); ${SERVICE}; :ok`, 60000);
  const gateway = await run.gateway(settings(port, certs.leaf("bench", ca)));
  await gateway.waitLine(/is a member of PubSub/);
  const other = await run.gateway(settings(await freePort(), certs.leaf("other", ca)), { name: "other" });
  await other.waitLine(/found another gateway/);
  const ways = {
    plain: () => open(`ws://127.0.0.1:${gateway.port}`, { perMessageDeflate: false }),
    compressed: () => open(`ws://127.0.0.1:${gateway.port}`, { perMessageDeflate: true }),
    TLS: () => open(`wss://127.0.0.1:${port}`, { perMessageDeflate: false, ca: ca.pem }),
  };
  const waysOfResults = {
    ...ways,
    HTTP: () => byHttp(gateway, (n) => [["/api/user_service/rows", { n }]]),
    "stream item": () => byHttp(gateway, (n) => [["/api/user_service/feed", { n }]]),
    "kept and repeated": () =>
      byHttp(gateway, (n) => Array(2).fill(["/api/user_service/rows", { n }, { "idempotency-key": `k${n}` }])),
    MCP: () =>
      byHttp(gateway, (n) => {
        const params = { name: "user-service_rows", arguments: { n } };
        return [["/mcp", { jsonrpc: "2.0", id: 1, method: "tools/call", params }]];
      }),
    "long polling": async () => (await PollConn.open(gateway, "user_id=u1&vsn=2.0.0")).join(),
    "numbered poll": async () => (await NumberedConn.open(gateway, "user_id=u1&vsn=2.0.0")).join(),
    "forwarded poll": async () => (await PollConn.open(gateway, "user_id=u1&vsn=2.0.0", { through: [other] })).join(),
  };
  console.log("large: the longest turn of the loop in milliseconds (budget 20)");
  for (const [what, act] of Object.entries(await cases(svc))) {
    if (!what.includes(process.env.CASES || "")) continue;
    const figures = [];
    for (const [way, connect] of Object.entries(/result, (8|24|66) MB/.test(what) ? waysOfResults : ways)) {
      const conn = await connect();
      await sleep(2000 - (Number(process.hrtime.bigint() / 1000000n) % 1000)); // The meter forgets whole seconds.
      const longest = watchTurns(svc);
      await act(conn);
      figures.push(`${(await longest()).toFixed(1)} ${way}`);
      conn.terminate();
    }
    console.log(`  ${what}: ${figures.join(", ")}`);
  }
}

Run.start()
  .then((run) => main(run).finally(() => run.stop()))
  .catch((e) => {
    console.error(e);
    process.exit(1);
  });
