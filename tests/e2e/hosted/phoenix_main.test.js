// The phoenix.js and the endpoint of Phoenix's main branch: numbered polls on a line that loses them (L-090), and
// resumable sockets (A-7101). The endpoint's own port is the control.
// @needs make phoenix PHOENIX=main
"use strict";
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { runInThisContext } = require("node:vm");
const { WebSocket } = require("ws");
const { LINUX_ONLY, ROOT, Run, ctl, eventually, freePort } = require("../harness");
const { random } = require("../support/attack");
const { awaitTypes } = require("../support/descriptions");
const { Tab, allShow } = require("../support/followers");
const { startLossyProxy } = require("../support/lossy_proxy");
const { libraries } = require("../support/own_port");
const { settled } = require("../support/phoenix_client");
const { compileClient } = require("../support/till");

const skip = process.env.PHOENIX !== "main" && "needs Phoenix's main branch: make phoenix PHOENIX=main";
const SEED = Number(process.env.SEED || 1);
const ROUNDS = 40;
const TRANSPORTS = ["WebSocket", "long polling"];
const SETTINGS = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
applications: [{nodes: [app@127.0.0.1], endpoint: Next.Endpoint}]
services: [{service: board, nodes: [app@127.0.0.1], module: Board, function: get_config}]
sockets:
  - {path: /shared, auth: [{type: application}], channels: [{topic: api}]}
  - {path: /own, auth: [{type: param, param: user}], channels: [{topic: api}]}
`;
let run, app, gateways, phoenix, generated;

async function startApp() {
  const sources = ["erl_src/lib/beamgate/service.ex", "erl_src/lib/beamgate/service", "tests/data/exposed/board.ex"];
  execFileSync("elixirc", ["-o", `${run.dir}/ebin`, ...sources], { cwd: ROOT });
  fs.mkdirSync(`${run.dir}/database`);
  const port = await freePort();
  const main = `Code.prepend_path("${run.dir}/ebin"); Code.require_file("${ROOT}/tests/hosted/main_branch.exs")
    TestNode.main()`;
  const flags = `-env OWN_PORT ${port} -env ERL_LIBS ${libraries()} -kernel start_pg true`;
  return Object.assign(await run.beam("app", { main, flags, ms: 180000 }), { port });
}

// Joins a topic through a lossy proxy. `joins` counts the successful joins, so a lost session shows there.
async function join(t, servers, path, transport, topic) {
  const proxy = await startLossyProxy(
    servers.map(({ port }) => port),
    random(SEED),
  );
  const user = randomUUID();
  const way = transport === "WebSocket" ? { resumable: true } : { transport: phoenix.LongPoll };
  const patient = { timeout: 60000, resumeAfterMs: () => 5, reconnectAfterMs: () => 50, rejoinAfterMs: () => 50 };
  const socket = new phoenix.Socket(`ws://127.0.0.1:${proxy.port}${path}`, { ...way, ...patient, params: { user } });
  const client = { proxy, user, socket, channel: socket.channel(topic), joins: 0 };
  t.after(() => {
    client.channel.leave(1);
    socket.disconnect();
    proxy.close();
  });
  socket.connect();
  client.channel.join().receive("ok", () => client.joins++);
  await eventually(() => client.joins > 0, "it has joined");
  return client;
}

function assertSurvived({ proxy, joins }, transport) {
  assert.equal(joins, 1);
  if (transport !== "WebSocket") assert.ok(Math.min(...Object.values(proxy.lost)) > 0, JSON.stringify(proxy.lost));
}

async function countsOnce(t, servers, path, transport) {
  const client = await join(t, servers, path, transport, "room:1");
  const [wanted, replies, pushes] = [Array.from({ length: 2 * ROUNDS }, (_, n) => n + 1), [], []];
  client.channel.on("counted", ({ count }) => pushes.push(count));
  for (let round = 0; round < ROUNDS; round++)
    for (const [, { count }] of await Promise.all([1, 2].map(() => settled(client.channel.push("count", {})))))
      replies.push(count);
  assert.deepEqual([replies, pushes], [wanted, wanted]);
  assertSurvived(client, transport);
}

async function callsAndFollows(t, path, transport) {
  const client = await join(t, gateways, path, transport, "api");
  const api = generated.createClient(client.channel);
  fs.writeFileSync(`${run.dir}/database/${client.user}`, "first");
  await app.run(":erlang.trace_pattern({Board, :put, 2}, :restart, [:call_count])");
  const tab = new Tab(api, "board/mine");
  t.after(() => tab.close());
  const shows = (wanted) => allShow([tab], ({ title }) => title === wanted, wanted);
  await shows("first");
  for (let n = 1; n <= ROUNDS; n++) await api.call("board/put", { title: `${n}` }, { retries: 0 });
  await shows(`${ROUNDS}`);
  assert.equal(await app.run("elem(:erlang.trace_info({Board, :put, 2}, :call_count), 1)"), `${ROUNDS}`);
  assertSurvived(client, transport);
}

describe("Phoenix's main branch", { skip }, () => {
  before(async () => {
    globalThis.WebSocket = WebSocket;
    phoenix = require(`${process.env.DEPS_DIR}/phoenix/priv/static/phoenix.cjs.js`);
    run = await Run.start();
    app = await startApp();
    await app.run("Code.ensure_loaded!(Board); :erlang.trace_pattern({Board, :put, 2}, true, [:call_count])");
    const workers = LINUX_ONLY ? "" : "workers: 2";
    gateways = [await run.gateway(SETTINGS), await run.gateway(SETTINGS + workers, { name: "other" })];
    for (const gateway of gateways) await gateway.waitLine(/ready for clients/);
    generated = runInThisContext(compileClient(await awaitTypes(gateways[0], "--client")));
  });
  after(() => run?.stop());

  for (const transport of TRANSPORTS) {
    it(`the control: each push runs once on the own port, by ${transport}`, (t) =>
      countsOnce(t, [app], "/app", transport));

    for (const path of ["/app", "/shared"])
      it(`each push to the application runs once on ${path}, by ${transport}`, (t) =>
        countsOnce(t, gateways, path, transport));

    for (const path of ["/own", "/shared"])
      it(`each call runs once and a live result follows on ${path}, by ${transport}`, (t) =>
        callsAndFollows(t, path, transport));

    for (const path of ["/app", "/shared"])
      it(`a client that the gateway disconnects joins again on ${path}, by ${transport}`, async (t) => {
        const client = await join(t, [gateways[0]], path, transport, "room:1");
        const since = Date.now();
        const { code, out, err } = await ctl(gateways[0], "disconnect", `users:${client.user}`);
        assert.equal(code, 0, out + err);
        await eventually(() => client.joins === 2, "it has joined again");
        assert.ok(Date.now() - since < 14000, "before the gateway has forgotten the session");
      });
  }

  it("a resumable socket joins again after a lost connection, and resumes only on the own port", async (t) => {
    const counts = [];
    for (const server of [app, gateways[0]]) {
      const { proxy, socket, channel } = await join(t, [server], "/shared", "WebSocket", "room:1");
      await settled(channel.push("count", {}));
      const { ws } = socket.conn;
      proxy.cut();
      await eventually(() => socket.conn?.ws && socket.conn.ws !== ws && socket.conn.ready, "it has a new WebSocket");
      counts.push((await settled(channel.push("count", {})))[1].count);
    }
    assert.deepEqual(counts, [2, 1]);
  });
});
