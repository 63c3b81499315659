// `make demo`: epmd when none runs, the demo service node, the gateway with demo.yml, and a handful of calls with
// phoenix.js, each printed with its result. Then it stays up and says what to try next, until Ctrl-C; with ONCE=1 it ends,
// with a non-zero code if any answer was wrong.
"use strict";
const assert = require("node:assert/strict");
const { spawn, spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { Socket, WebSocket, name: CLIENT } = require("./client");
const { deploy } = require("./demo_deploy");
const { followVotes } = require("./demo_live");
const { BINARY, BeamNode, Child, ROOT, eventually, freePort, httpGet, within } = require("../../tests/e2e/harness");

// Tests give their demo another folder and other ports, so that they can run beside this one.
const DIR = process.env.DEMO_DIR || path.join(ROOT, "build", "demo");
const PORT = Number(process.env.DEMO_PORT || 4000);
const ADMIN_PORT = Number(process.env.DEMO_ADMIN_PORT || 9568);
const COOKIE_FILE = path.join(DIR, ".erlang.cookie");
// The path of a Unix socket must be short.
const CTL_SOCKET = DIR.length < 90 && path.join(path.relative(ROOT, DIR), "ctl.sock");
const ONCE = process.env.ONCE === "1";
const children = [];
const say = (text) => console.log(text);

// A random cookie, made at the first run and kept in build/.
function cookie() {
  fs.mkdirSync(DIR, { recursive: true });
  if (!fs.existsSync(COOKIE_FILE)) fs.writeFileSync(COOKIE_FILE, crypto.randomBytes(24).toString("hex"), { mode: 0o400 });
  return COOKIE_FILE;
}

const env = { ...process.env, HOME: DIR };

async function startEpmd() {
  const runs = () => spawnSync("epmd", ["-names"], { env, stdio: "ignore" }).status === 0;
  if (runs()) return say("epmd        runs already");
  const epmd = spawn("epmd", ["-address", "127.0.0.1"], { env, stdio: "ignore", detached: true });
  children.push({ name: "epmd", kill: () => epmd.kill("SIGTERM") });
  await eventually(runs, "epmd answers");
  say("epmd        started on the loopback address");
}

function start(child) {
  children.push(child);
  return child;
}

async function startService() {
  const args = ["--name", "demo_service@127.0.0.1", "-pa", path.join(ROOT, "build/erl"), "--erl", "-start_epmd false"];
  const service = start(new BeamNode("demo_service", "elixir", [...args, "-e", "DemoService.main()"], { env, cwd: DIR, detached: true }));
  say(`service     ${await service.waitLine(/offers \d+ functions/, 30000)}`);
}

const isFree = (port) =>
  new Promise((resolve) => {
    const server = net.createServer().once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });

// demo.yml with its ports. Where somebody else has 4000, Phoenix perhaps, the gateway gets another one.
async function configFile() {
  const text = fs.readFileSync(path.join(__dirname, "demo.yml"), "utf8");
  const file = path.join(DIR, "beamgate.yml");
  const port = (await isFree(PORT)) ? PORT : await freePort();
  if (port !== PORT) say(`gateway     port ${PORT} is taken, so it gets ${port}`);
  const admin = (await isFree(ADMIN_PORT)) ? ADMIN_PORT : await freePort();
  fs.writeFileSync(file, text.replace("@PORT@", port).replace("@ADMIN_PORT@", admin));
  return { file, port, admin };
}

async function startGateway() {
  const { file, port, admin } = await configFile();
  const own = CTL_SOCKET ? { ...env, RUNTIME_DIRECTORY: DIR } : env;
  const gateway = start(new Child("beamgate", BINARY, ["--cookie-file", cookie(), file], { env: own, cwd: ROOT, detached: true }));
  gateway.exited.then(() => {
    if (!gateway.stopping) console.error(`demo: the gateway has ended; its last lines:\n${gateway.log(5)}`);
    stop(gateway.stopping ? 0 : 1);
  });
  const ready = async () => {
    if (gateway.exit) throw new Error("the gateway ended");
    return (await httpGet(port, "/ready")).status === 200;
  };
  await eventually(ready, "the gateway is ready", 20000).catch((e) => {
    throw new Error(`${e.message}\n${gateway.log()}`);
  });
  say(`gateway     beamgate@127.0.0.1 with ${path.relative(ROOT, file)} on http://127.0.0.1:${port}/\n`);
  return { port, admin };
}

// [request_type, args, what the Response's result or error must be, null for no Response at all]
const user = (id, more) => ({ id, name: `User Number ${id}`, email: `user${id}@example.com`, ...more });
const post = (id) => ({ id, title: `Post ${id}`, published_on: `2026-03-0${id}`, author: { name: "Ada" } });
const CALLS = [
  ["echo", { msg: "hello, beamgate" }, { result: "hello, beamgate" }],
  ["add", { a: 19, b: 23 }, { result: 42 }],
  ["list_posts", {}, { result: [post(1), post(2)] }],
  ["get_user", { user_id: "7" }, { result: user("7", { v: 2 }) }],
  ["get_user", { user_id: "nobody" }, { error: "not_found" }],
  ["whoami", {}, { result: { user_id: "demo_user" }, some: true }],
  ["echo_async", { msg: "later" }, { result: "later", async: true }],
  ["notify", { msg: "fire and forget" }, null],
  ["echo", {}, { error: 'missing or nil argument "msg" in "echo"', reply: 'missing or nil argument "msg" in "echo"' }],
  ["no_such_function", {}, { error: "unsupported function: no_such_function version latest" }],
];

function connect(port) {
  const socket = new Socket(`ws://127.0.0.1:${port}/socket`, { transport: WebSocket, params: { user_id: "demo_user" } });
  socket.connect();
  return socket;
}

const settled = (push) =>
  new Promise((resolve) => {
    for (const how of ["ok", "error", "timeout"]) push.receive(how, (response) => resolve({ how, response }));
  });

function checkResponse(got, want) {
  if (want.error) return assert.equal(got.error, want.error);
  assert.equal(got.success, true);
  const result = want.some ? Object.fromEntries(Object.keys(want.result).map((k) => [k, got.result[k]])) : got.result;
  assert.deepEqual(result, want.result);
}

// One call; prints what went and what came.
async function call(channel, responses, [request_type, args, want], id) {
  const request = { service: "demo", request_type, request_id: id, args };
  if (want?.error) say("   (this call is meant to fail)");
  say(`-> ${JSON.stringify(request)}`);
  const reply = await within(10000, settled(channel.push("phoenix_gen_api", request)), `reply to ${request_type}`);
  const last = () => responses.filter((r) => r.request_id === id).at(-1);
  if (want?.async) await eventually(() => last() && !last().async, "the asynchronous result");
  for (const r of responses.filter((r) => r.request_id === id)) say(`<- ${JSON.stringify(r)}`);
  if (want?.reply || want === null) say(`<- reply ${reply.how}: ${reply.response}`);
  if (want === null) return assert.equal(last(), undefined, "none has no Response");
  if (want.reply) assert.deepEqual(reply, { how: "error", response: want.reply });
  checkResponse(last(), want);
}

async function makeCalls(port) {
  const socket = connect(port);
  const channel = socket.channel("api:demo", {});
  const responses = [];
  channel.on("phoenix_gen_api", (r) => responses.push(r));
  const join = await within(10000, settled(channel.join()), "join of api:demo");
  assert.equal(join.how, "ok", JSON.stringify(join));
  say(`joined api:demo on /socket with ${CLIENT} as demo_user\n`);
  let wrong = 0;
  for (const [i, wanted] of CALLS.entries()) {
    await call(channel, responses, wanted, `demo-${i + 1}`).catch((e) => {
      wrong++;
      say(`   WRONG: ${e.message.split("\n")[0]}`);
    });
  }
  socket.disconnect();
  say(`\n${CALLS.length - wrong} of ${CALLS.length} answers were right`);
  return wrong;
}

const curlLine = (port) =>
  `curl 'http://127.0.0.1:${port}/api/demo/get_user?user_id=me' -H 'Content-Type: application/json' -d '{"user_id":"7"}'`;

// The same function over plain HTTP, by the line that is printed. Returns how many answers were wrong.
async function callByHttp(port) {
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: '{"user_id":"7"}' };
  const curl = spawnSync("sh", ["-c", curlLine(port)], { encoding: "utf8", env: { ...env, no_proxy: "127.0.0.1" } });
  const body = curl.status === 127 ? (await httpGet(port, "/api/demo/get_user?user_id=me", request)).body : curl.stdout;
  say(`\n-> ${curlLine(port)}\n<- ${body}`);
  if (body.includes('"name":"User Number 7"')) return 0;
  say("   WRONG");
  return 1;
}

function whatNext(port, admin) {
  say(`
What to try next:
  open    http://127.0.0.1:${port}/                 a page to join, choose a function and see the frames
  watch   http://127.0.0.1:${admin}/                 the admin port: the same page with a Live tab, and /metrics
  socket  ws://127.0.0.1:${port}/socket/websocket   topic api:demo, event phoenix_gen_api
  http    ${curlLine(port)}
  mcp     http://127.0.0.1:${port}/mcp?user_id=me   the address for an AI agent
${CTL_SOCKET ? `  look    ${path.relative(ROOT, BINARY)} ctl -s ${CTL_SOCKET} health\n` : ""}  paste   into node, in this folder:

  const { Socket, WebSocket: transport } = require("./rel/demo/client"); const s = new Socket("ws://127.0.0.1:${port}/socket", { transport, params: { user_id: "me" } }); s.connect(); const c = s.channel("api:demo"); c.on("phoenix_gen_api", console.log); c.join().receive("ok", () => c.push("phoenix_gen_api", { service: "demo", request_type: "get_user", request_id: "1", args: { user_id: "7" } }));

The functions are in erl_src/demo_service.ex. Ctrl-C ends everything.`);
}

let stopping = false;
async function stop(code) {
  if (stopping) return;
  stopping = true;
  for (const child of children.reverse()) {
    child.stopping = true;
    if (child instanceof Child) await child.kill("SIGTERM", 8000).catch(() => child.kill("SIGKILL"));
    else child.kill();
  }
  process.exit(code);
}

async function main() {
  cookie();
  await startEpmd();
  await startService();
  const { port, admin } = await startGateway();
  const wrong = (await makeCalls(port)) + (await callByHttp(port));
  await followVotes(() => connect(port), say);
  await deploy({ start, say, env, dir: DIR, cookieFile: cookie() });
  if (ONCE) return stop(wrong ? 1 : 0);
  whatNext(port, admin);
}

// Whatever way this ends, nothing that it started stays behind.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => stop(0));
process.stdout.on("error", () => stop(1));
process.on("exit", () => {
  for (const child of children) {
    if (!(child instanceof Child)) child.kill();
    else if (!child.exit) child.process.kill("SIGKILL");
  }
});
main().catch((e) => {
  console.error(`demo: ${e.message}`);
  stop(1);
});
