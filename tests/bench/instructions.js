// `make bench ONLY=instructions`: the gateway's instructions for a call, by callgrind. CASES="busy bound" chooses
// cases. BASELINE names the last release, built with the same optimisation. With E2E_KEEP=1 the profiles stay.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const { setImmediate, setTimeout } = require("node:timers/promises");
const { promisify } = require("node:util");
const { Certs } = require("../e2e/certs");
const { Conn } = require("../e2e/client");
const { BINARY, ctl, eventually } = require("../e2e/harness");
const { NumberedConn } = require("../e2e/support/numbered_poller");
const { PollConn } = require("../e2e/support/poller");
const rig = require("./call_rig");
const { startNodes } = require("./many_nodes");
const { startPosters } = require("./posters");

const [CLIENTS, CALLS_EACH, WRITERS, PATIENCE_MS] = [64, 100, 100, 120000];
const SETTLING_MS = 11000; // For 10 s after news of a node, each call asks whether its node boots (E-9510).
const times = (count, fn) => Promise.all(Array.from({ length: count }, (_, i) => fn(i)));
// Callgrind is so slow that one address would use up its share of each turn, so each client has its own.
const connect = (gateway, count) =>
  times(count, async (i) => {
    const conn = await Conn.open(gateway, `user_id=u${i}&vsn=2.0.0`, { localAddress: `127.0.1.${i + 1}` });
    return conn.join();
  });
const control = (gateway, ...args) => promisify(execFile)("callgrind_control", [...args, `${gateway.process.pid}`]);

const pulling = (nodes, name, count) => (text) =>
  text
    .replace("bench_service@127.0.0.1", nodes.join(", "))
    .replace("function: configs", `function: ${name}`)
    .replace("args: [5]", `args: [${count}]`);

// Runs a gateway under callgrind, which counts only while `work` runs. `prepare` resolves with that function.
async function count({ run, pair, binary, service }, edit, prepare) {
  const name = `counted${run.children.length}x`;
  const file = `${run.dir}/${name}.out`;
  const via = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no", `--callgrind-out-file=${file}`];
  via.push("--toggle-collect=on_second", "--collect-atstart=yes"); // These chores grow with the time, not the calls.
  // On a busy machine, the gateway's first dial can time out under callgrind.
  const isLinked = async () => (await service.run(`Node.connect(:"${name}@127.0.0.1")`)) === "true";
  const [gateway] = await Promise.all([
    rig.startBeamgate(run, pair, name, edit, binary, via),
    eventually(isLinked, "the service has a link to the gateway", PATIENCE_MS),
  ]);
  await setTimeout(SETTLING_MS);
  const work = await prepare(gateway);
  await control(gateway, "-i", "on");
  await work();
  await control(gateway, "-i", "off");
  await gateway.stop();
  return Number(/^totals: (\d+)/m.exec(fs.readFileSync(file, "utf8"))[1]);
}

// A turn of the loop has a cost of its own. So that each run has the same turns, the gateway is paused while all send.
async function callAll(gateway, conns, type, rounds) {
  for (let round = 0; round < rounds; round++) {
    gateway.process.kill("SIGSTOP");
    const answers = times(conns.length, async (i) => {
      const { push } = await conns[i].call(type, { msg: `m${i}` }, { service: "bench_service" }, PATIENCE_MS);
      assert.equal(push.result, `m${i}`, JSON.stringify(push));
    });
    await setImmediate();
    gateway.process.kill("SIGCONT");
    await answers;
  }
}

async function countSyncCall(bench, edit, type, isSecure = false) {
  const all = await count(bench, edit, async (gateway) => {
    const conns = await connect(isSecure ? { port: gateway.securePort, ca: bench.ca } : gateway, CLIENTS);
    await callAll(gateway, conns, type, 10);
    return () => callAll(gateway, conns, type, CALLS_EACH);
  });
  return all / (CLIENTS * CALLS_EACH);
}

const INTERFACES = `\
  - {path: /open, auth: [{type: none}], channels: [{topic: "api:*", require_verified_user_id: false}]}
http_api: {path: /api, socket: /open}
mcp: {path: /mcp, socket: /open, functions: ["bench_service/echo"]}
services:`;
const LONE_CALLS = 500;

// Each of these resolves with a function that makes so many calls, one after another.
async function posts({ port }, path, body) {
  const { json, load } = await startPosters(port, path, [null], body);
  assert.match(JSON.stringify(json), /hello/);
  return load;
}

const pushes = (conn) => async (calls) => {
  while (calls-- > 0) {
    const call = { service: "bench_service", request_type: "echo", request_id: `r${calls}`, args: { msg: "hello" } };
    conn.send(["1", "2", "api:lobby", "api", call]);
    assert.match(await conn.inbox.take(PATIENCE_MS), /"result":"hello\.*"/);
    assert.match(await conn.inbox.take(PATIENCE_MS), /phx_reply/);
  }
};

const TOOL_CALL = { method: "tools/call", params: { name: "bench-service_echo", arguments: { msg: "hello" } } };
const CALLERS = {
  WebSocket: async (gateway) => pushes(await (await Conn.open(gateway)).join()),
  "long polling": async (gateway) => pushes(await (await PollConn.open(gateway, "user_id=u1&vsn=2.0.0")).join()),
  HTTP: (gateway) => posts(gateway, "/api/bench_service/echo", { msg: "hello" }),
  MCP: (gateway) => posts(gateway, "/mcp", { jsonrpc: "2.0", id: 1, ...TOOL_CALL }),
};

async function countLoneCall(bench, caller, calls = LONE_CALLS, edit = (text) => text) {
  const all = await count(bench, (text) => edit(text).replace(/^services:/m, INTERFACES), async (gateway) => {
    const call = await caller(gateway);
    await call(calls / 10);
    return () => call(calls);
  });
  return all / calls;
}

function countPolledCall(bench, way, bytes, calls) {
  const caller = async (gateway) => pushes(await (await way.open(gateway, "user_id=u1&vsn=2.0.0")).join());
  return countLoneCall(bench, caller, calls, pulling([bench.service.node], "padded_configs", bytes));
}

// Each client sends its `none` calls at once, and reads their acknowledgements.
function acknowledgeAll(conns, calls, typeOf) {
  return times(conns.length, async (i) => {
    for (let n = 0; n < calls; n++) {
      const call = { service: "bench_service", request_type: typeOf(i), request_id: `r${n}`, args: { msg: "m" } };
      conns[i].send(["1", `${n}`, "api:lobby", "api", call]);
    }
    for (let n = 0; n < calls; n++) assert.equal((await conns[i].recvJson(PATIENCE_MS))[4].status, "ok");
  });
}

// The node counts its calls, since asking the gateway would cost instructions.
async function watchEchoes(service) {
  const echo = "{:bench_service, :echo, 1}";
  await service.run(`:erlang.trace_pattern(${echo}, true, [:call_count])`);
  const echoes = async () => Number(await service.run(`elem(:erlang.trace_info(${echo}, :call_count), 1)`));
  return (wanted) => eventually(async () => (await echoes()) >= wanted, "all calls have run", PATIENCE_MS);
}

function countUnderFullBound(bench, nodes) {
  const bound = 'functions: [{match: "bench_service/*", max_running_per_node: 1}]\n';
  const edit = (text) => pulling(nodes, "spread_configs", nodes.length)(text) + bound;
  return countSyncCall(bench, edit, `echo_${nodes.length}_a`);
}

async function countQueuedCall(bench, functions, bounds) {
  const entries = Array.from({ length: bounds }, (_, i) => `{match: bench_service/none_${i + 1}, max_running: 2}`);
  const edit = (text) => `${pulling([bench.service.node], "none_configs", functions)(text)}functions: [${entries}]\n`;
  const all = await count(bench, edit, async (gateway) => {
    const conns = await connect(gateway, WRITERS);
    const haveRun = await watchEchoes(bench.service);
    return () => Promise.all([acknowledgeAll(conns, 30, (i) => `none_${1 + (i % bounds)}`), haveRun(WRITERS * 30)]);
  });
  return all / (WRITERS * 30);
}

// The calls are acknowledged while their node is away. What is counted begins with its return.
async function countWaitingCall(bench, calls) {
  const { service } = bench;
  const roomy = "requests:\n  async_queue: 100000\n"; // Calls without a node get a quarter of it.
  const edit = (text) => pulling([service.node], "none_configs", 1)(text).replace("requests:\n", roomy);
  const all = await count(bench, edit, async (gateway) => {
    const conns = await connect(gateway, WRITERS);
    const haveRun = await watchEchoes(service);
    await service.run(`Node.set_cookie(:"${gateway.node}", :other); Node.disconnect(:"${gateway.node}")`);
    await eventually(async () => !/\bup\b/.test((await ctl(gateway, "nodes")).out), "the node is away");
    await acknowledgeAll(conns, calls / WRITERS, () => "none_1");
    return async () => {
      await service.run(`Node.set_cookie(:"${gateway.node}", Node.get_cookie()); Node.connect(:"${gateway.node}")`);
      await haveRun(calls);
    };
  });
  return all / calls;
}

function lastRelease() {
  const binary = process.env.BASELINE || rig.buildRelease();
  assert.ok(binary, "this case needs a git clone, or the last release in BASELINE");
  return binary;
}

// A case resolves with its rows: a name, a figure, and its budget if it has one.
const CASES = {
  async busy(bench) {
    const binary = lastRelease();
    const count = (more, isSecure) => countSyncCall({ ...bench, ...more }, undefined, "echo", isSecure);
    const [plain, secure] = [await count({}, false), await count({}, true)];
    return [
      ["a busy call", plain],
      ["÷ the last release", plain / (await count({ binary }, false)), 1.01],
      ["the same with TLS", secure / (await count({ binary }, true)), 1.05],
    ];
  },
  async lone(bench) {
    const [before, rows] = [{ ...bench, binary: lastRelease() }, []];
    for (const [name, caller] of Object.entries(CALLERS)) {
      const [ours, theirs] = [await countLoneCall(bench, caller), await countLoneCall(before, caller)];
      rows.push([`a lone call by ${name}`, ours], ["÷ the last release", ours / theirs, 1.05]);
    }
    return rows;
  },
  async guarded(bench) {
    const hooked = (hook) => [hook, pulling([bench.service.node], "hooked_configs", hook)];
    const bounded = ["max_running", (text) => `${text}functions: [{match: "bench_service/*", max_running: 20}]\n`];
    const [before, rows] = [{ ...bench, binary: lastRelease() }, []];
    for (const [name, edit] of [...["before_execute", "result_encoder", "after_execute"].map(hooked), bounded]) {
      const [ours, theirs] = [await countSyncCall(bench, edit, "echo"), await countSyncCall(before, edit, "echo")];
      rows.push([`a busy call with ${name}`, ours], ["÷ the last release", ours / theirs, 1.1]);
    }
    return rows;
  },
  async numbered(bench) {
    const rows = [];
    for (const [bytes, calls] of [[5, LONE_CALLS], [200000, 50]]) {
      const plain = await countPolledCall(bench, PollConn, bytes, calls);
      const numbered = await countPolledCall(bench, NumberedConn, bytes, calls);
      rows.push([`a result of ${bytes} bytes by numbered polls`, numbered]);
      rows.push(["÷ without numbers", numbered / plain, 1.1]);
    }
    return rows;
  },
  async bound(bench) {
    const names = Array.from({ length: 30 }, (_, i) => `spread_${i + 1}@127.0.0.1`);
    await startNodes(bench.run, bench.service, names);
    const [few, many] = [await countUnderFullBound(bench, names.slice(0, 3)), await countUnderFullBound(bench, names)];
    return [["a call under a full bound, 3 nodes", few], ["30 nodes ÷ 3", many / few, 1.5]];
  },
  async queued(bench) {
    const [few, many] = [await countQueuedCall(bench, 500, 10), await countQueuedCall(bench, 5000, 100)];
    return [["a queued call, 500 functions and 10 bounds", few], ["ten times as many ÷ that", many / few, 1.5]];
  },
  async waiting(bench) {
    const [few, many] = [await countWaitingCall(bench, 1000), await countWaitingCall(bench, 10000)];
    return [["one of 1,000 calls that waited for a node", few], ["one of 10,000 ÷ that", many / few, 1]];
  },
};

const format = (figure) => (figure < 100 ? figure.toFixed(3) : Math.round(figure).toLocaleString("en"));

rig.measure(async (run) => {
  const certs = new Certs(run);
  const ca = certs.authority();
  const service = await rig.startService(run);
  const bench = { run, ca: ca.pem, pair: certs.leaf("bench", ca), service, binary: BINARY };
  console.log("| instructions | measured | budget |\n| --- | ---: | ---: |");
  for (const name of process.env.CASES?.split(" ") ?? Object.keys(CASES))
    for (const [what, figure, budget] of await CASES[name](bench))
      console.log(`| ${what} | ${format(figure)} | ${budget ? `${format(budget)} ` : ""}|`);
});
