// The callers of `make bench ONLY=overload`: 500 users who call at a steady rate, whatever the answers do. This process
// is one of their `parts`. It is sent a plan, says when it is ready, is told to begin, and sends back its calls.
"use strict";
const crypto = require("node:crypto");
const { EventEmitter, once } = require("node:events");
const net = require("node:net");
const { setImmediate } = require("node:timers/promises");
const { eventually, sleep, within } = require("../e2e/harness");

const USERS = 500;
const TIMEOUT_MS = 5000;
const HANG_UP_MS = TIMEOUT_MS + 500; // An HTTP caller waits long enough to be told of the timeout.
const TICK_MS = 10;
const OUT_OF_SOCKETS = ["EMFILE", "EADDRINUSE", "EADDRNOTAVAIL"];
const READ_BUFFER = Buffer.alloc(65536);
const UPGRADE = [
  "Host: localhost",
  "Connection: Upgrade",
  "Upgrade: websocket",
  "Sec-WebSocket-Version: 13",
  `Sec-WebSocket-Key: ${crypto.randomBytes(16).toString("base64")}`,
].join("\r\n");

function token(secret, user) {
  const part = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const signed = `${part({ alg: "HS256" })}.${part({ sub: user, exp: Math.round(Date.now() / 1000) + 3600 })}`;
  return `${signed}.${crypto.createHmac("sha256", secret).update(signed).digest("base64url")}`;
}

// ---- the two kinds of user: call(type, text, done) leads to at most one done({ result } or { error }) ----
// They use bare sockets, since the usual clients would take too much CPU for these rates.

// take(text) is given all that is unread, and returns the length of the message that it has taken, or 0.
function connect({ port, localAddress }, take) {
  let unread = "";
  function callback(length) {
    unread += READ_BUFFER.toString("latin1", 0, length);
    for (let taken = take(unread); taken > 0; taken = unread ? take(unread) : 0) unread = unread.slice(taken);
  }
  const onread = { buffer: READ_BUFFER, callback };
  return net.connect({ host: "127.0.0.1", port, localAddress, noDelay: true, onread });
}

// A text frame of less than 64 KB, whose mask is zero.
function frameOf(message) {
  const text = JSON.stringify(message);
  const length = text.length < 126 ? [128 + text.length] : [128 + 126, text.length >> 8, text.length & 255];
  return String.fromCharCode(0x81, ...length, 0, 0, 0, 0) + text;
}

async function socketUser(user) {
  const waiting = new Map();
  const events = new EventEmitter();
  let [isOpen, count] = [false, 0];
  function takeHead(unread) {
    if (!unread.includes("\r\n\r\n")) return 0;
    if (!unread.startsWith("HTTP/1.1 101")) throw new Error(`no WebSocket: ${unread}`);
    isOpen = events.emit("open");
    return unread.indexOf("\r\n\r\n") + 4;
  }
  function takeFrame(unread) {
    const isLong = unread.charCodeAt(1) === 126;
    const start = isLong ? 4 : 2;
    const end = start + (isLong ? 256 * unread.charCodeAt(2) + unread.charCodeAt(3) : unread.charCodeAt(1));
    if (unread.length < start || unread.length < end) return 0;
    if (unread.charCodeAt(0) !== 0x81) throw new Error(`${user.name} got a frame that is no text: ${unread}`);
    const [, ref, , event, answer] = JSON.parse(unread.slice(start, end));
    if (ref === "join") events.emit("joined");
    if (event !== "api") return end;
    waiting.get(answer.request_id)(answer.success ? { result: answer.result } : { error: answer.error });
    waiting.delete(answer.request_id);
    return end;
  }
  const socket = connect(user, (unread) => (isOpen ? takeFrame(unread) : takeHead(unread)));
  const send = (ref, event, payload) => socket.write(frameOf(["join", ref, "api:lobby", event, payload]), "latin1");
  const query = `token=${user.bearer}&user_id=${user.name}&vsn=2.0.0`;
  socket.write(`GET /socket/websocket?${query} HTTP/1.1\r\n${UPGRADE}\r\n\r\n`);
  await once(events, "open");
  send("join", "phx_join", {});
  await once(events, "joined");
  return (type, text, done) => {
    const id = `${user.name}-${++count}`;
    waiting.set(id, done);
    send(id, "api", { service: "pooled", request_type: type, request_id: id, args: { text } });
  };
}

// Opens a connection whenever none is idle.
function httpUser(user) {
  const idle = [];
  function open() {
    const connection = { done: null };
    connection.socket = connect(user, (unread) => {
      const start = unread.indexOf("\r\n\r\n") + 4;
      const end = start + Number(/^content-length: (\d+)/im.exec(unread)?.[1] ?? 0);
      if (start < 4 || unread.length < end) return 0;
      const [status, body] = [unread.split(" ", 2)[1], unread.slice(start, end)];
      connection.done(status === "200" ? { result: JSON.parse(body) } : { error: `status ${status}` });
      connection.done = null;
      if (/^connection: close/im.test(unread)) connection.socket.destroy();
      else idle.push(connection);
      return end;
    });
    const fail = ({ code }) => connection.done?.({ error: code, isUnsent: OUT_OF_SOCKETS.includes(code) });
    connection.socket.on("error", fail);
    return connection;
  }
  return (type, text, done) => {
    while (idle.length && !idle.at(-1).socket.writable) idle.pop();
    const connection = idle.pop() ?? open();
    const hangUp = setTimeout(() => connection.socket.destroy(), HANG_UP_MS);
    connection.done = (answer) => {
      clearTimeout(hangUp);
      done(answer);
    };
    const body = JSON.stringify({ text });
    const head = `POST /api/pooled/${type} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${user.bearer}`;
    const content = `Content-Type: application/json\r\nContent-Length: ${body.length}`;
    connection.socket.write(`${head}\r\n${content}\r\n\r\n${body}`);
  };
}

async function startUsers({ port, secret, byHttp, part, parts }) {
  const users = [];
  for (let n = part; n < USERS; n += parts) {
    const localAddress = `127.1.${Math.floor(n / 250)}.${(n % 250) + 1}`;
    const user = { port, name: `u${n}`, bearer: token(secret, `u${n}`), localAddress };
    users.push(byHttp ? httpUser(user) : socketUser(user));
    if (!byHttp) await sleep(1);
  }
  return within(60000, Promise.all(users), "all users have joined");
}

// ---- the load ----

// Returns the calls of all phases in the order in which they are due.
function schedule(phases) {
  let startMs = 0;
  const calls = phases.flatMap(({ seconds, rates, spoil, burst }) => {
    const at = startMs;
    startMs += seconds * 1000;
    const steady = Object.entries(rates).flatMap(([type, rate]) =>
      Array.from({ length: seconds * rate }, (_, n) => ({ type, dueMs: at + (n * 1000) / rate })),
    );
    for (let n = 0; n < (burst?.count ?? 0); n++) steady.push({ type: burst.type, user: burst.user, dueMs: at });
    return spoil ? [{ type: "spoil", text: spoil, dueMs: at }, ...steady] : steady;
  });
  return calls.sort((a, b) => a.dueMs - b.dueMs);
}

// Gives each call its lagMs, by which it was sent late. One that is answered gets tookMs, counted from when it was due,
// and its node or its error. It is useful if it has succeeded within the timeout.
async function offer(users, calls, part) {
  const began = performance.now();
  const now = () => performance.now() - began;
  for (const [n, call] of calls.entries()) {
    while (call.dueMs > now()) await sleep(TICK_MS);
    if (n % 50 === 0) await setImmediate(); // Callers that have fallen behind still read their answers.
    const text = call.text ?? `call ${n} of part ${part}`;
    call.lagMs = now() - call.dueMs;
    users[call.user ?? crypto.randomInt(users.length)](call.type, text, ({ result, error, isUnsent }) => {
      if (result && result.text !== text) throw new Error(`"${text}" got the answer to "${result.text}"`);
      const tookMs = now() - call.dueMs;
      call.speed = result?.speed;
      Object.assign(call, { tookMs, error, isUnsent, node: result?.node, isUseful: !!result && tookMs <= TIMEOUT_MS });
    });
  }
  await sleep(TIMEOUT_MS);
  return calls;
}

// A node of another OTP first compiles the gateway's code, and the Elixir gateway pulls some time after its start.
async function awaitNodes(call, count) {
  const seen = new Set();
  await eventually(async () => {
    const { result, error } = await new Promise((resolve) => call("sound", "ready?", resolve));
    if (!result) throw new Error(error);
    return seen.add(result.node).size === count;
  }, "every node answers");
}

process.once("message", async (plan) => {
  const users = await startUsers(plan);
  await awaitNodes(users[0], plan.nodes);
  const calls = schedule(plan.phases).filter((_, n) => n % plan.parts === plan.part);
  process.send("ready");
  await once(process, "message");
  process.send(await offer(users, calls, plan.part), () => process.exit(0));
});
process.once("disconnect", () => process.exit(1));
