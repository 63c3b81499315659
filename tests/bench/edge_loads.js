// Loads for any WebSocket server that answers each message, and the server's CPU time for them. A target is
// { port, pid, tls }, where tls holds the options of tls.connect() or is absent. Run as a program, it holds a crowd.
"use strict";
const { fork } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const tls = require("node:tls");
const { frame } = require("../e2e/client");

const range = (n) => Array.from({ length: n }, (_, i) => i);
const median = (values) => [...values].sort((a, b) => a - b)[values.length >> 1];
const cpuUs = (pid) => Number(fs.readFileSync(`/proc/${pid}/schedstat`, "utf8").split(" ")[0]) / 1000;
const heartbeat = (payload) => frame({ payload: JSON.stringify([null, "1", "phoenix", "heartbeat", payload]) });
const HEARTBEAT = heartbeat({});
const LARGE = heartbeat({ data: "x".repeat(64 * 1024) });
const CLOSE = frame({ op: 8, payload: Buffer.from([3, 232]) });
const OFFER = "Sec-WebSocket-Extensions: permessage-deflate; client_max_window_bits\r\n";
let users = 0;

// Sends bytes, and resolves with the next that come. Answers are short enough to come in one piece.
async function ask(socket, bytes, wanted = "") {
  socket.write(bytes);
  const [answer] = await once(socket, "data");
  if (!answer.includes(wanted)) throw new Error(`an answer without ${wanted}: ${answer}`);
  return answer;
}

async function connect(target, { topic, compress, from } = {}) {
  const where = { host: "127.0.0.1", port: target.port, localAddress: from, noDelay: true };
  const socket = target.tls ? tls.connect({ ...where, ...target.tls }) : net.connect(where);
  const request =
    `GET /socket/websocket?vsn=2.0.0&user_id=u${users++} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n` +
    "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";
  await ask(socket, `${request}${compress ? OFFER : ""}\r\n`, compress ? "permessage-deflate" : " 101 ");
  if (topic) await ask(socket, frame({ payload: `["1","1","${topic}","phx_join",{}]` }), topic);
  return socket.on("error", () => {});
}

// Connects from several addresses, so that the ports of one do not run short.
async function connectMany(target, count, options) {
  const sockets = [];
  while (sockets.length < count) {
    const one = (i) => connect(target, { ...options, from: `127.0.0.${2 + (i % 16)}` });
    sockets.push(...(await Promise.all(range(Math.min(target.tls ? 20 : 250, count - sockets.length)).map(one))));
  }
  return sockets;
}

// Returns the target's CPU time in microseconds for each of the count things that work does.
async function cost(target, count, work) {
  const before = cpuUs(target.pid);
  await work();
  return (cpuUs(target.pid) - before) / count;
}

// Each socket sends the message so many times, the next when the last is answered.
function exchanges(target, sockets, message, times) {
  const go = async (socket) => {
    for (let i = 0; i < times; i++) await ask(socket, message, "phoenix");
  };
  return cost(target, sockets.length * times, () => Promise.all(sockets.map(go)));
}

// Eight clients at a time connect, and close with a handshake.
function connects(target, count) {
  const go = async () => {
    for (let i = 0; i < count / 8; i++) {
      const socket = await connect(target);
      socket.resume().write(CLOSE);
      await once(socket, "close");
    }
  };
  return cost(target, count, () => Promise.all(range(8).map(go)));
}

// send() causes one broadcast; the next follows when all have it.
function broadcasts(target, sockets, send, times) {
  return cost(target, sockets.length * times, async () => {
    for (let i = 0; i < times; i++) await Promise.all([...sockets.map((s) => once(s, "data")), send()]);
  });
}

// Measures the cases of { name: function } in turns, and returns { name: median }.
async function inTurns(cases, rounds) {
  const names = Object.keys(cases);
  const results = Object.fromEntries(names.map((name) => [name, []]));
  for (let round = 0; round < rounds; round++) {
    for (const name of names) results[name].push(await cases[name]());
    names.push(names.shift());
  }
  return Object.fromEntries(Object.entries(results).map(([name, values]) => [name, median(values)]));
}

// Resolves with a process that holds so many clients. When it is killed, all of them leave at once.
async function holdCrowd(target, count, options) {
  const child = fork(__filename, [JSON.stringify([target, count, options])]);
  const [ready] = await Promise.race([once(child, "message"), once(child, "exit")]);
  if (ready !== "ready") throw new Error("the crowd could not connect");
  return child;
}

// Returns the longest time in milliseconds that one client waits for a heartbeat's answer until work is done.
async function longestWait(target, work) {
  const socket = await connect(target);
  let [longest, done] = [0, false];
  const working = work().finally(() => (done = true));
  while (!done) {
    const from = performance.now();
    await ask(socket, HEARTBEAT, "phoenix");
    longest = Math.max(longest, performance.now() - from);
  }
  await working;
  socket.destroy();
  return longest;
}

if (require.main === module) {
  process.on("disconnect", () => process.exit());
  connectMany(...JSON.parse(process.argv[2])).then(() => process.send("ready"));
}

module.exports = {
  CLOSE,
  HEARTBEAT,
  LARGE,
  broadcasts,
  connect,
  connectMany,
  connects,
  cost,
  exchanges,
  holdCrowd,
  inTurns,
  longestWait,
};
