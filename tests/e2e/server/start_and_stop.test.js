// The first clients wait until the gateway can serve (P-4241), and only work holds its stop (P-4240).
// @check
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http2 = require("node:http2");
const net = require("node:net");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { LongPoll, Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { BINARY, Child, ROOT, Run, TIMED, eventually, freePort, httpGet, newestDefaults, sleep } = require("../harness");
const { Conn } = require("../client");
const { libraries } = require("../support/own_port");
const { Poller } = require("../support/poller");
const { QUICK } = require("../support/run_rig");
const { begin } = require("../../hosted/table/page_rows");

const settings = (more, node = "app@127.0.0.1") => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@, ready_path: /ready, http2: true}
applications: [{nodes: [${node}], endpoint: Stopping.Endpoint, pages: true}]
sockets: [{path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}]
services:
  - {service: user_service, nodes: [${node}], module: TestService.Supporter, function: get_config, args: [user_service]}
http_api: {path: /api}
${more}\n`;
const JSON_TYPE = { "content-type": "application/json" };
const ROOM = ["1", "1", "room:1", "phx_join", {}];
// A parent that holds the port as systemd does, and restarts the gateway at SIGHUP.
const HOLDER = `use IO::Socket::INET; $^F = 3;
  $held = IO::Socket::INET->new(LocalAddr => "127.0.0.1:" . shift, Listen => 1024, ReuseAddr => 1) or die;
  $SIG{HUP} = sub { $again = 1; kill TERM, $pid }; $SIG{TERM} = sub { kill TERM, $pid };
  do { $again = 0; $pid = fork or do { @ENV{LISTEN_FDS, LISTEN_PID} = (1, $$); exec @ARGV }; waitpid $pid, 0 } while $again;
  exit($? != 0)`;
let run, other;
let gateways = 0;

async function startApplication(name, command, ready) {
  const port = await freePort();
  const node = ["--name", `${name}@127.0.0.1`, "--cookie", run.cookie, "-pz", `${ROOT}/build/erl`];
  const script = path.join(ROOT, "tests/hosted/stopping_node.exs");
  const [program, ...args] = [...command, "elixir", ...node, "--no-halt", "-r", script];
  const env = { ...run.env, ...QUICK, ...(process.env.PHOENIX_APP && { ERL_LIBS: libraries() }), PORT: `${port}` };
  const child = run.add(new Child(name, program, args, { env, cwd: run.dir }));
  await child.waitLine(ready, 120000);
  return Object.assign(child, { port });
}

async function start(text, options) {
  const gateway = await run.gateway(text, { name: `gateway${++gateways}`, ...options });
  const isWhole = () => gateway.lines.filter((line) => /ready for pages/.test(line)).length >= Math.max(gateway.pids().length - 1, 1);
  await eventually(isWhole, "each worker has the application");
  return gateway;
}

before(async () => {
  run = await Run.start();
  await startApplication("app", [], /has started/);
  other = await start(settings(""));
});
after(() => run?.stop());

const inRoom = async (to) => (await Conn.open(to, "vsn=2.0.0", { path: "/live/websocket" })).join("room:1");
const inLobby = async (to) => (await Conn.open(to)).join();
const call = (type, args) => ["1", "2", "api:lobby", "api", { service: "user_service", request_type: type, request_id: "r", args }];
const post = (to, type, args, headers) =>
  begin(to.port, `/api/user_service/${type}?user_id=u1`, { method: "POST", headers: { ...JSON_TYPE, ...headers } }).end(JSON.stringify(args)).answered;

function fallAsleep(t, conn) {
  conn.ws._socket.pause();
  t.after(() => conn.ws.terminate());
  return conn;
}

async function pollingInRoom(t, to) {
  const poller = await new Poller(to, "vsn=2.0.0", "/live/longpoll").open();
  t.after(() => poller.close());
  await poller.send([ROOM]);
  assert.equal((await poller.poll()).messages[0][4].status, "ok");
  return poller;
}

async function stopWithin(t, gateway, ms) {
  const began = Date.now();
  await gateway.stop().finally(() => t.diagnostic(`the stop took ${Date.now() - began} ms`));
  if (TIMED) assert.ok(Date.now() - began < ms, `${Date.now() - began} ms`);
}

for (const workers of [1, 2]) {
  const text = settings(workers > 1 ? `workers: ${workers}` : "");

  describe(`a stop with ${workers} worker(s)`, { concurrency: TIMED ? 1 : 3 }, () => {
    it("does not wait for sleeping clients or a closed tab", async (t) => {
      const gateway = await start(text);
      const sleepers = [fallAsleep(t, await inRoom(gateway)), fallAsleep(t, await inLobby(gateway))];
      (await (await new Poller(gateway).open()).join()).close();
      const line = net.connect(gateway.port, "127.0.0.1").on("error", () => {});
      t.after(() => line.destroy());
      line.write("GET /ready HTTP/1.1\r\n");
      await once(line, "connect");
      await stopWithin(t, gateway, 1500);
      assert.match(gateway.log(), /no work is left/);
      for (const conn of sleepers) conn.ws._socket.resume();
      for (const conn of sleepers) assert.equal((await conn.closed).code, 1012);
    });

    it("ends the polls of sessions that it does not know", async (t) => {
      const gateway = await start(text);
      const poller = Object.assign(await pollingInRoom(t, other), { to: gateway });
      await poller.request("OPTIONS");
      const poll = poller.request("GET");
      await gateway.get("/ready");
      await stopWithin(t, gateway, 1500);
      assert.equal((await poll).status, 503);
    });

    it("interrupts streams after drain.stream_timeout_ms", async (t) => {
      const gateway = await start(text);
      const conn = await inLobby(gateway);
      conn.send(call("stream_ticks", { ms: 600000 }));
      while (!/"tick":1/.test(await conn.recv()));
      const stream = await post(gateway, "stream_ticks", { ms: 600000 }, { accept: "text/event-stream" });
      const page = await begin(gateway.port, "/events").end().answered;
      const [began, chunks, broken] = [Date.now(), stream.toArray(), assert.rejects(page.toArray())];
      await stopWithin(t, gateway, 4500);
      assert.ok(Date.now() - began >= 3000);
      assert.match(conn.inbox.items.join(), /Stream producer is gone.*phx_error.*drained/);
      assert.match((await chunks).join(""), /Stream producer is gone/);
      await broken;
    });

    it("waits for a call, and then for a polling client to fetch its answer", async (t) => {
      const gateway = await start(text);
      const poller = await (await new Poller(gateway).open()).join();
      t.after(() => poller.close());
      await poller.send([call("slow_long", { ms: 1500 })]);
      const stopped = gateway.stop();
      await sleep(2800);
      assert.equal((await poller.poll()).messages[0][4].success, true);
      await stopped;
    });

    it("waits for the reply to a push by long polling", async (t) => {
      const gateway = await start(text);
      const poller = await pollingInRoom(t, gateway);
      await poller.send([["1", "2", "room:1", "text", { bytes: 1, ms: 1500 }]]);
      const [{ messages }] = await Promise.all([poller.poll(), gateway.stop()]);
      assert.deepEqual(messages[0][4].response, { text: "x" });
    });

    it("waits for a call by HTTP/2, and for its body", async (t) => {
      const gateway = await start(text);
      const session = http2.connect(`http://127.0.0.1:${gateway.port}`);
      t.after(() => session.destroy());
      const request = session.request({ ":method": "POST", ":path": "/api/user_service/slow_long?user_id=u1", ...JSON_TYPE });
      await once(session.request({ ":path": "/ready" }).resume(), "end");
      const [stopped, response] = [gateway.stop(), once(request, "response")];
      await sleep(1300);
      request.resume().end('{"ms": 1300}');
      assert.equal((await response)[0][":status"], 200);
      await stopped;
    });
  });

  it(`restarts on a held port refuse nobody, with ${workers} worker(s)`, async (t) => {
    const to = { port: await freePort() };
    const options = { name: `held${workers}`, via: ["perl", "-e", HOLDER, `${to.port}`], wait: false };
    const gateway = Object.assign(await run.gateway(text.replace("@PORT@", to.port), options), to);
    await gateway.ready();
    await eventually(() => inRoom(to), "the application is served");
    const browsers = Array.from({ length: TIMED ? 12 : 0 }, () => browse(t, to));
    const outcomes = [];
    const ask = () => {
      outcomes.push(Conn.open(to, "vsn=2.0.0", { path: "/live/websocket" }).then((conn) => conn.ws.terminate(), String));
      outcomes.push(post(to, "echo", { msg: "m" }).then((response) => (response.resume().statusCode === 200 ? undefined : `call: ${response.statusCode}`), String));
    };
    const haveJoined = () => eventually(() => browsers.every((socket) => socket.channels[0].isJoined()), "all have joined");
    for (let restart = 0; restart < (TIMED ? 5 : 1); restart++) {
      await haveJoined();
      fallAsleep(t, await inRoom(to));
      const from = gateway.lines.length;
      const count = (pattern) => gateway.lines.slice(from).filter((line) => pattern.test(line)).length;
      gateway.process.kill("SIGHUP");
      await eventually(() => count(/closing clients with 1012/) === workers, "the stop has begun");
      const asking = setInterval(ask, 100);
      await eventually(() => count(/ready for pages/) === workers, "the successor serves").finally(() => clearInterval(asking));
      await Promise.all(outcomes);
    }
    await haveJoined();
    const refused = (await Promise.all(outcomes)).filter(Boolean);
    const polling = browsers.filter((socket) => socket.transport === LongPoll).length;
    t.diagnostic(`${refused.length} of ${outcomes.length} requests refused; ${polling} of ${browsers.length} clients poll`);
    assert.ok(outcomes.length > 0);
    assert.deepEqual({ refused, polling }, { refused: [], polling: 0 });
    await gateway.stop();
  });
}

function browse(t, to) {
  const socket = new Socket(`ws://127.0.0.1:${to.port}/live`, { transport: WebSocket, longPollFallbackMs: 2500 });
  t.after(() => socket.disconnect());
  socket.connect();
  socket.channel("room:1").join();
  return socket;
}

it("without its nodes, a start answers operators first, and clients after two seconds", async () => {
  const [admin, began] = [await freePort(), Date.now()];
  const gateway = await run.gateway(settings(`admin: {port: ${admin}}`, "absent@127.0.0.1"), { wait: false });
  await gateway.waitLine(/msg="started"/);
  assert.equal((await httpGet(admin, "/ready")).status, 503);
  if (TIMED) assert.ok(Date.now() - began < 1000);
  assert.equal((await gateway.get("/ready")).status, 503);
  assert.ok(Date.now() - began >= 2000);
});

it("under run, stalled clients leave the application its time", async (t) => {
  const command = [BINARY, "run", "--defaults", newestDefaults(), "--workers", "2", "--"];
  const under = await startApplication("under", command, /the port is open/);
  const sleeper = fallAsleep(t, await inRoom(under));
  sleeper.send(["1", "2", "room:1", "text", { bytes: 700000, ms: 0 }]);
  await eventually(() => sleeper.ws._socket.readableLength > 0, "the reply begins");
  const download = await begin(under.port, "/large").end().answered;
  t.after(() => download.destroy());
  const began = Date.now();
  under.process.kill("SIGTERM");
  await under.waitLine(/the application has stopped/);
  t.diagnostic(`the application had stopped after ${Date.now() - began} ms`);
  assert.doesNotMatch(under.log(Infinity), /drain.timeout_ms is over/);
  assert.match(under.log(Infinity), /closing clients that have stalled/);
});
