// The first clients wait until the gateway can serve (P-4241), and only work holds its stop (P-4240).
// @partly-timed
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const http = require("node:http");
const http2 = require("node:http2");
const net = require("node:net");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { LongPoll, Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { BINARY, Child, ROOT, Run, TIMED, eventually, freePort, httpGet, sleep } = require("../harness");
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
const RUN = [BINARY, "run", "--workers", "2"];
const NEEDS_PACE = { skip: !TIMED && "its reader must keep its pace: TIMED=1" };
const ROOM = ["1", "1", "room:1", "phx_join", {}];
// A parent that holds the port as systemd does, and restarts the gateway at SIGHUP.
const HOLDER = `use IO::Socket::INET; $^F = 3;
  $held = IO::Socket::INET->new(LocalAddr => "127.0.0.1:" . shift, Listen => 1024, ReuseAddr => 1) or die;
  $SIG{HUP} = sub { $again = 1; kill TERM, $pid }; $SIG{TERM} = sub { kill TERM, $pid };
  do {
    $again = 0;
    $pid = fork or do { @ENV{LISTEN_FDS, LISTEN_PID} = (1, $$); exec @ARGV };
    waitpid $pid, 0;
  } while $again;
  exit($? != 0)`;
let run, application, other;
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

const countLines = (child, pattern, from = 0) => child.lines.slice(from).filter((line) => pattern.test(line)).length;

async function start(text) {
  const gateway = await run.gateway(text, { name: `gateway${++gateways}` });
  const workers = Math.max(gateway.pids().length - 1, 1);
  await eventually(() => countLines(gateway, /ready for pages/) >= workers, "each worker has the application");
  return gateway;
}

before(async () => {
  run = await Run.start();
  application = await startApplication("app", [], /has started/);
  other = await start(settings(""));
});
after(() => run?.stop());

const connect = (to) => Conn.open(to, "vsn=2.0.0", { path: "/live/websocket" });
const inRoom = async (to) => (await connect(to)).join("room:1");
const inLobby = async (to) => (await Conn.open(to)).join();
const pathOf = (type) => `/api/user_service/${type}?user_id=u1`;

function call(type, args) {
  return ["1", "2", "api:lobby", "api", { service: "user_service", request_type: type, request_id: "r", args }];
}

function post(to, type, args, headers) {
  const request = begin(to.port, pathOf(type), { method: "POST", headers: { ...JSON_TYPE, ...headers } });
  return request.end(JSON.stringify(args)).answered;
}

async function subscribed(to) {
  const conn = await inLobby(to);
  conn.send(call("stream_ticks", { ms: 600000 }));
  while (!/"tick":1/.test(await conn.recv()));
  return conn;
}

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

// As behind a proxy, the next request may reach any worker. The gateway has accepted its connection.
async function reconnect(poller) {
  poller.agent.destroy();
  poller.agent = new http.Agent({ keepAlive: true });
  await poller.request("OPTIONS");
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
      const conn = await subscribed(gateway);
      const stream = await post(gateway, "stream_ticks", { ms: 600000 }, { accept: "text/event-stream" });
      const page = await begin(gateway.port, "/events").end().answered;
      const [began, chunks, broken] = [Date.now(), stream.toArray(), assert.rejects(page.toArray())];
      await stopWithin(t, gateway, 4500);
      assert.ok(Date.now() - began >= 3000);
      assert.match(conn.inbox.items.join(), /Stream producer is gone.*phx_error.*drained/);
      assert.match((await chunks).join(""), /Stream producer is gone/);
      await broken;
    });
  });

  describe(`a stop beside requests, with ${workers} worker(s)`, { concurrency: TIMED ? 1 : 3 }, () => {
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

    it("waits for slow replies, whichever worker has the push or the poll", async (t) => {
      const gateway = await start(text);
      const pollers = await Promise.all(Array.from({ length: 8 }, () => pollingInRoom(t, gateway)));
      await Promise.all(pollers.map(reconnect));
      await Promise.all(pollers.map((each, i) => each.send([["1", "2", "room:1", "text", { bytes: i, ms: 5500 }]])));
      await Promise.all(pollers.map(reconnect));
      const polls = Promise.all(pollers.map((each) => each.poll()));
      await gateway.get("/ready");
      const [answers] = await Promise.all([polls, gateway.stop()]);
      for (const [i, { messages }] of answers.entries()) assert.equal(messages[0][4].response.text, "x".repeat(i));
    });

    it("does not wait for polling clients that have their replies, or cannot come back", async (t) => {
      const gateway = await start(text);
      const answered = await Promise.all(Array.from({ length: 4 }, () => pollingInRoom(t, gateway)));
      const proxied = await (await new Poller(gateway).open()).join();
      await Promise.all(answered.map(reconnect));
      const polls = answered.map((each) => each.request("GET"));
      const notice = proxied.poll().finally(() => proxied.close());
      await gateway.get("/ready");
      // Workers hear of the stop one after another, and serve until then. So the application waits for the last.
      await application.freeze();
      const allClose = eventually(() => countLines(gateway, /closing clients with 1012/) === workers, "all close");
      await Promise.all([stopWithin(t, gateway, 1500), allClose.finally(() => application.thaw())]);
      assert.equal((await notice).messages[0][3], "phx_error");
      // If another worker has ended the session, Phoenix opens a new one, which the drain refuses with 500.
      for (const { status, json } of await Promise.all(polls)) assert.match(`${json?.status ?? status}`, /500|503/);
    });

    it("waits for a call by HTTP/2, and for its body", async (t) => {
      const gateway = await start(text);
      const session = http2.connect(`http://127.0.0.1:${gateway.port}`);
      t.after(() => session.destroy());
      const request = session.request({ ":method": "POST", ":path": pathOf("slow_long"), ...JSON_TYPE });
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
    const haveJoined = () => browsers.every((socket) => socket.channels[0].isJoined());
    const outcomes = [];
    for (let restart = 0; restart < (TIMED ? 5 : 1); restart++) {
      await eventually(haveJoined, "all have joined");
      fallAsleep(t, await inRoom(to));
      outcomes.push(...(await restartUnderTraffic(gateway, workers)));
    }
    await eventually(haveJoined, "all have joined");
    const refused = outcomes.filter(({ reason }) => reason).map(({ reason }) => reason.message);
    const polling = browsers.filter((socket) => socket.transport === LongPoll).length;
    t.diagnostic(`${refused.length} of ${outcomes.length} requests refused; ${polling} of ${browsers.length} poll`);
    assert.ok(outcomes.length > 0);
    if (!TIMED && wasSlowToStart(gateway)) t.skip("a start took over two seconds: run it on a quiet machine");
    else assert.deepEqual({ refused, polling }, { refused: [], polling: 0 });
    await gateway.stop();
  });
}

// Returns how the handshakes and calls have settled that came ten times a second meanwhile.
async function restartUnderTraffic(gateway, workers) {
  const [from, rounds] = [gateway.lines.length, []];
  const allLog = (pattern) => eventually(() => countLines(gateway, pattern, from) === workers, `${pattern}`);
  const handshake = async () => (await connect(gateway)).ws.terminate();
  const echo = async () => assert.equal((await post(gateway, "echo", { msg: "m" })).resume().statusCode, 200);
  gateway.process.kill("SIGHUP");
  await allLog(/closing clients with 1012/);
  const asking = setInterval(() => rounds.push(Promise.allSettled([handshake(), echo()])), 100);
  await allLog(/ready for pages/).finally(() => clearInterval(asking));
  return (await Promise.all(rounds)).flat();
}

// Such a gateway is right to refuse its first clients.
function wasSlowToStart(gateway) {
  const lastTime = (pattern) => Date.parse(gateway.lines.findLast((line) => pattern.test(line)).split(" ")[0]);
  return lastTime(/ready for pages|msg="ready"/) - lastTime(/msg="stopped"/) > 2000;
}

function browse(t, to) {
  const socket = new Socket(`ws://127.0.0.1:${to.port}/live`, { transport: WebSocket, longPollFallbackMs: 2500 });
  t.after(() => socket.disconnect());
  socket.connect();
  socket.channel("room:1").join();
  return socket;
}

for (const ms of [0, 300]) it(`streams last for ${ms} ms, and until their batch (P-083)`, async () => {
  const gateway = await start(settings(`drain: {stream_timeout_ms: ${ms}, batch: 1, interval_ms: 400}`));
  const conns = await Promise.all([1, 2, 3].map(() => subscribed(gateway)));
  const [began, stopped] = [Date.now(), gateway.stop()];
  for (const conn of conns) while (!/Stream producer is gone/.test(await conn.recv()));
  assert.ok(Date.now() - began >= ms + 800);
  await stopped;
});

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
  const under = await startApplication("under", [...RUN, "--"], /the port is open/);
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
  assert.match(under.log(Infinity), /closing clients that have stalled.* hint=".*over HTTP/);
});

it("under run, a download may pause while the drain has time to spare", async () => {
  const under = await startApplication("pause", [...RUN, "--drain-timeout-ms", "27000", "--"], /the port is open/);
  const download = await begin(under.port, "/large").end().answered;
  under.process.kill("SIGTERM");
  await sleep(4000);
  assert.equal(Buffer.concat(await download.toArray()).length, 20000000);
});

it("under run, a slow download is finished", NEEDS_PACE, async () => {
  const under = await startApplication("slow", [...RUN, "--drain-timeout-ms", "60000", "--"], /the port is open/);
  const download = await begin(under.port, "/large").end().answered;
  under.process.kill("SIGTERM");
  let bytes = 0;
  for await (const piece of download) {
    bytes += piece.length;
    await sleep(piece.length / 2500);
  }
  assert.equal(bytes, 20000000);
});
