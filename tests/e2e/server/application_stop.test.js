// What an application hears of its stop: behind a separate gateway (U-3000), and under `beamgate run` (N-3000).
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { BINARY, Child, ROOT, Run, atLast, eventually, freePort, within } = require("../harness");
const { Conn } = require("../client");
const { OWN_PORT } = require("../support/own_port");
const { QUICK, connects, descendants, inTerminal } = require("../support/run_rig");
const { begin } = require("../../hosted/table/page_rows");

const NEVER_MS = "600000";
const separate = (node) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
applications: [{nodes: [${node}], endpoint: Stopping.Endpoint, pages: true}]
`;
const streams = (node) => `sockets:
  - {path: /socket, user_id_param: user_id, channels: [{topic: "api:*", event: api}]}
services:
  - {service: user_service, nodes: ["${node}"], module: TestService.Supporter, function: get_config,
     args: [user_service]}
drain: {node_stream_timeout_ms: 300}
`;
// The function of this stream does not return.
const INLINE = `TestService.Supporter.extra([TestService.Supporter.fun("inline", :slow, [{"ms", :num}],
  response_type: :stream, timeout: 300_000)])`.replace("\n", "");
const RUN = [BINARY, "run", "--drain-timeout-ms", NEVER_MS];
const [STARTED, OPEN] = [/has started/, /the port is open/];
const GONE = "Stream producer is gone";
let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

// `wrap` makes the command of the application's words, and `ready` is the line after which it serves.
async function start(name, wrap, ready) {
  const port = await freePort();
  const node = ["--name", `${name}@127.0.0.1`, "--cookie", run.cookie, "-pz", `${ROOT}/build/erl`];
  const [program, ...args] = wrap(["elixir", ...node, "--no-halt", "-r", `${ROOT}/tests/hosted/stopping_node.exs`]);
  const libraries = process.env.PHOENIX_APP ? { ERL_LIBS: path.join(process.env.MIX_BUILD_PATH, "lib") } : {};
  const env = { ...run.env, ...QUICK, ...libraries, PORT: `${port}`, SHELL: "/bin/sh" };
  const app = run.add(new Child(name, program, args, { env, cwd: run.dir }));
  await app.waitLine(ready, 120000);
  return Object.assign(app, { port });
}

async function openHandler(port, ends) {
  const conn = await Conn.open({ port }, `ends=${ends}`, { path: "/handler/websocket" });
  conn.send("open");
  assert.equal(await conn.recv(), "open");
  return conn;
}

// Stops the application while a page, a channel and two handlers are open on that port. Returns what they have heard.
async function stop(app, port) {
  const conn = await (await Conn.open({ port }, "vsn=2.0.0", { path: "/live/websocket" })).join("room:1");
  const [itself, later] = [await openHandler(port, "itself"), await openHandler(port, "later")];
  const response = await begin(port, "/events").end().answered;
  app.process.kill("SIGTERM");
  const pieces = await within(atLast(30000), response.toArray(), "the page's end");
  await app.waitLine(/the application has stopped/);
  assert.equal((await app.exited).code, 0, app.log());
  const channel = /channel ends with (.*)/.exec(app.log(Infinity))?.[1];
  const handlers = [await itself.recv(), await itself.closed, await later.recv(), (await later.closed).code];
  const endings = app.log(Infinity).match(/(?<=the handler ends ).*/g)?.sort();
  return { page: pieces.join(""), channel, code: (await conn.closed).code, handlers, endings };
}

const AS_ALONE = { page: "data: hello\n\ndata: goodbye\n\n", channel: "{:shutdown, :draining}", code: 1012,
  handlers: ["cursor 42", { code: 4001, reason: "resume" }, "cursor 43", 1012],
  endings: ["after its push with :shutdown", "by itself with :normal"] };

// The same while two streams of functions run, which must not hold up the stop. Returns their errors.
async function stopWithStreams(app, gateway) {
  const conn = await (await Conn.open(gateway)).join();
  await eventually(async () => (await conn.call("echo", { msg: "m" })).push.success, "the functions are there");
  for (const type of ["inline", "stream_ticks"]) {
    const stream = { service: "user_service", request_type: type, request_id: type, args: { ms: 600000 } };
    conn.send(["1", type, "api:lobby", "api", stream]);
  }
  while (!/"tick":1/.test(await conn.recv()));
  const heard = await stop(app, gateway.port);
  const errors = [];
  while (errors.length < 2) {
    const [, , , event, response] = await conn.recvJson();
    if (event === "api" && !response.success) errors.push(response.error);
  }
  assert.deepEqual(heard, AS_ALONE);
  return errors.sort();
}

// Closes the terminal of a command, which has the application's words at its end.
async function endsWithItsTerminal(name, command, ready) {
  const terminal = await start(name, (words) => inTerminal([...command, ...words]), ready);
  const pids = descendants(terminal.process.pid).filter((pid) => !/epmd/.test(commandOf(pid)));
  try {
    assert.equal(await connects(terminal.port), true);
    await terminal.kill("SIGKILL");
    await eventually(() => !pids.some(commandOf), "all processes have ended");
    assert.equal(await connects(terminal.port), false);
  } finally {
    for (const pid of pids.filter(commandOf)) process.kill(pid, "SIGKILL");
  }
}

describe("a page, a channel and handle_shutdown/1 hear of the stop", { concurrency: 2 }, () => {
  it("on the own port", OWN_PORT, async () => {
    const app = await start("alone", (words) => words, STARTED);
    assert.deepEqual(await stop(app, app.port), { ...AS_ALONE, handlers: [...AS_ALONE.handlers.slice(0, 3), 1000] });
  });

  it("behind a separate gateway, where a function's stream has only its own time (U-3000)", async () => {
    const app = await start("behind", ([elixir, ...words]) => [elixir, "-e", INLINE, ...words], STARTED);
    const gateway = await run.gateway(separate("behind@127.0.0.1") + streams("behind@127.0.0.1"), { wait: false });
    await gateway.waitLine(/ready for pages/);
    assert.deepEqual(await stopWithStreams(app, gateway), ["Internal Server Error", GONE]);
  });

  it("under run with workers, where a function's stream has no more (N-3000)", async () => {
    const file = path.join(run.dir, "streams.yml");
    fs.writeFileSync(file, streams("${BEAMGATE_NODE}"));
    const command = [...RUN, "--workers", "2", "--config", file, "--"];
    const app = await start("under", ([elixir, ...words]) => [...command, elixir, "-e", INLINE, ...words], OPEN);
    assert.deepEqual(await stopWithStreams(app, app), [GONE, GONE]);
  });
});

// Sends SIGTERM to the child while 40 channels are open on the paced socket. Returns the closes in each second.
async function closesPerSecond(child, port) {
  const open = async (_, i) => (await Conn.open({ port }, "vsn=2.0.0", { path: "/paced/websocket" })).join(`room:${i}`);
  const conns = await Promise.all(Array.from({ length: 40 }, open));
  const [begun, counts] = [performance.now(), []];
  child.stopping = true;
  child.process.kill("SIGTERM");
  for (const { code, second } of await Promise.all(conns.map((conn) => timedClose(conn, begun)))) {
    assert.equal(code, 1012);
    counts[second] = (counts[second] ?? 0) + 1;
  }
  await child.exited;
  return Array.from(counts, (count) => count ?? 0);
}

async function timedClose(conn, begun) {
  const { code } = await conn.closed;
  return { code, second: Math.floor((performance.now() - begun) / 1000) };
}

// A slow machine can only delay a close, so no second may be ahead of the pace.
function assertPace(t, counts) {
  t.diagnostic(`closes in each second: ${counts}`);
  let closed = 0;
  for (const [second, count] of counts.entries()) assert.ok((closed += count) <= 8 * (second + 1), `${counts}`);
}

describe("a socket's drainer of 8 a second paces the stop (P-083)", { concurrency: 2 }, () => {
  it("on the own port", OWN_PORT, async (t) => {
    const app = await start("paced", (words) => words, STARTED);
    assertPace(t, await closesPerSecond(app, app.port));
  });

  it("under run, where the workers share it", async (t) => {
    const app = await start("paced_under", (words) => [...RUN, "--workers", "2", "--", ...words], OPEN);
    assertPace(t, await closesPerSecond(app, app.port));
    assert.doesNotMatch(app.log(Infinity), /too short/);
  });

  it("of a separate gateway, whose log says when its timeout is too short", async (t) => {
    await start("paced_behind", (words) => words, STARTED);
    const stopWithin = async (timeoutMs) => {
      const text = `${separate("paced_behind@127.0.0.1")}drain: {timeout_ms: ${timeoutMs}}\nworkers: 1\n`;
      const gateway = await run.gateway(text, { name: `within${timeoutMs}`, wait: false });
      await gateway.waitLine(/ready for pages/);
      return { gateway, counts: await closesPerSecond(gateway, gateway.port) };
    };
    assertPace(t, (await stopWithin(NEVER_MS)).counts);
    const { gateway, counts } = await stopWithin(4000);
    assert.match(gateway.log(Infinity), /too short for .* drainer.* path="\/paced" channels=40 .*needed_ms=5334/);
    assert.ok(counts[0] <= 16, `${counts}`);
  });
});

describe("the application stops when its terminal is closed", { concurrency: 2 }, () => {
  it("without the gateway", OWN_PORT, () => endsWithItsTerminal("plain", [], STARTED));
  it("under run (N-3001)", () => endsWithItsTerminal("hung", [...RUN, "--"], OPEN));
});

// A process that has ended has none.
function commandOf(pid) {
  try {
    return fs.readFileSync(`/proc/${pid}/cmdline`, "utf8");
  } catch {
    return "";
  }
}
