// Messages that have arrived are delivered, although their client has left before the gateway could read them (W-015).
// Each transport sends a few, and more than the gateway takes in one turn. The gateway stands still meanwhile.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http2 = require("node:http2");
const net = require("node:net");
const { after, before, it } = require("node:test");
const tls = require("node:tls");
const { tlsListener } = require("../certs");
const { Conn } = require("../client");
const { Run, ctl, eventually } = require("../harness");
const { Poller } = require("../support/poller");
const { threshold } = require("../support/thresholds");

const settings = (more) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@, http2: true}
sockets:
  - path: /socket
    user_id_param: user_id
    long_poll_ms: 15000
    compress: true
    channels: [{topic: "chat:*", event: chat, relay: {group: "{topic_rest}", create: public}}]
workers: 0
${more}`;
const QUERY = "user_id=leaver&vsn=2.0.0";

// All of it has to fit into the kernel's buffer.
const AMOUNTS = [
  { count: 3, bytes: 10 },
  { count: 4 * threshold("long_poll.c", "TURN_LINES"), bytes: 10 },
  { count: 10, bytes: Math.ceil(threshold("long_poll.c", "TURN_BYTES") / 8) },
];

let run, gateway, secure;
let rooms = 0;

before(async () => {
  run = await Run.start();
  secure = await tlsListener(run);
  gateway = await run.gateway(settings(secure.settings));
});
after(async () => {
  if (gateway) await ctl(gateway, "disconnect", "--user=leaver"); // A stop would wait for its sessions of long polling.
  await run?.stop();
});

const write = (socket, data) => new Promise((resolve) => socket.write(data, resolve));
const lines = (frames) => frames.map((frame) => JSON.stringify(frame)).join("\n");

// Returns whether the gateway's kernel has acknowledged all that the socket has sent. A reset would discard the rest.
function hasArrived({ localPort }) {
  const port = localPort.toString(16).toUpperCase().padStart(4, "0");
  return new RegExp(`: \\w+:${port} \\w+:\\w+ 01 00000000:`).test(fs.readFileSync("/proc/net/tcp", "utf8"));
}

async function connect(hasTls, ALPNProtocols) {
  const tcp = net.connect(hasTls ? secure.port : gateway.port, "127.0.0.1").on("error", () => {});
  const socket = hasTls ? tls.connect({ socket: tcp, host: "127.0.0.1", ca: secure.ca, ALPNProtocols }) : tcp;
  await once(socket.on("error", () => {}), hasTls ? "secureConnect" : "connect");
  return { tcp, socket };
}

async function openSession(topic) {
  const poller = await (await new Poller(gateway, QUERY).open()).join(topic);
  poller.close();
  return `/socket/longpoll?${QUERY}&token=${poller.token}`;
}

// Each transport joins the topic, and resolves with its TCP socket and with a function that sends frames.
const byWebSocket = (perMessageDeflate) => async (topic, hasTls) => {
  const { tcp, socket } = await connect(hasTls);
  const options = { createConnection: () => socket, perMessageDeflate };
  const { ws } = await (await Conn.open(gateway, QUERY, options)).join(topic);
  const sendOne = (frame) => new Promise((resolve) => ws.send(JSON.stringify(frame), resolve));
  const send = async (frames) => {
    socket.cork(); // Many small packets would fill the kernel's buffer sooner.
    const sent = Promise.all([ws.ping(), ...frames.map(sendOne)]);
    socket.uncork();
    await sent;
  };
  return { tcp, send };
};

async function byLongPolling(topic, hasTls) {
  const path = await openSession(topic);
  const { tcp, socket } = await connect(hasTls);
  const head = `POST ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/x-ndjson\r\n`;
  const post = (body) => write(socket, `${head}content-length: ${body.length}\r\n\r\n${body}`);
  await Promise.all([once(socket, "data"), post("\n")]);
  return { tcp, send: (frames) => post(lines(frames)) };
}

async function byHttp2(topic, hasTls) {
  const path = await openSession(topic);
  const { tcp, socket } = await connect(hasTls, ["h2"]);
  const session = http2.connect("http://localhost", { createConnection: () => socket }).on("error", () => {});
  const post = (body) => {
    const headers = { ":method": "POST", ":path": path, "content-type": "application/x-ndjson" };
    return session.request(headers).on("error", () => {}).end(body);
  };
  await once(post("\n").resume(), "end");
  // The stream is half closed when its last frame has been written.
  const send = (frames) => {
    const stream = post(lines(frames));
    return eventually(() => stream.state.localClose && !socket.writableLength, "the request is written");
  };
  return { tcp, send };
}

const TRANSPORTS = {
  WebSocket: byWebSocket(false),
  "compressed WebSocket": byWebSocket(true),
  "long polling": byLongPolling,
  "long polling by HTTP/2": byHttp2,
};

const message = (room, text) => {
  const args = { group_id: room, message: text };
  return ["1", null, `chat:${room}`, "chat", { service: "relay", request_type: "relay_msg", request_id: "r", args }];
};

async function leave(open, hasTls, resets, { count, bytes }) {
  const room = `room${rooms++}`;
  const other = await (await Conn.open(gateway, `user_id=other${rooms}&vsn=2.0.0`)).join(`chat:${room}`);
  const { tcp, send } = await open(`chat:${room}`, hasTls);
  const texts = Array.from({ length: count }, (_, i) => `${i} `.padEnd(bytes, "x"));
  await gateway.freeze();
  try {
    for (const text of ["for", "the", "leaver"]) other.send(message(room, text));
    await send(texts.map((text) => message(room, text)));
    await eventually(() => hasArrived(tcp), "the messages have arrived");
    await once(resets ? tcp.resetAndDestroy() : tcp.destroy(), "close");
  } finally {
    gateway.thaw();
  }
  for (const text of texts) {
    const what = `message ${Number.parseInt(text)} of ${count} with ${bytes} bytes, ${resets ? "reset" : "closed"}`;
    let result;
    do result = (await other.recvJson(5000, what))[4].result;
    while (result?.from_user_id !== "leaver");
    assert.equal(result.message, text, what);
  }
  other.terminate();
}

for (const [name, open] of Object.entries(TRANSPORTS))
  for (const hasTls of [false, true])
    it(`${name}${hasTls ? " with TLS" : ""}`, async () => {
      for (const amount of AMOUNTS) for (const resets of [false, true]) await leave(open, hasTls, resets, amount);
    });
