// Inputs that are cheap for a client and costly for the gateway (W-8100). Each function opens one connection from an
// address, and resolves with {socket, fire, isAnswered}: fire() sends the costly part, so that many can come at once.
// A target is {port}, with `ca` for TLS.
"use strict";
const crypto = require("node:crypto");
const { once } = require("node:events");
const net = require("node:net");
const { Duplex } = require("node:stream");
const tls = require("node:tls");
const { frame } = require("../client");

const GROUPS = { x25519: 29, p384: 24, ffdhe8192: 260 };
const RECORD = { handshake: 22, data: 23 };
const RECORD_MAX = 16384;
const PREFACE = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0", "latin1");

function uint(bytes, value) {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntBE(value, 0, bytes);
  return buffer;
}

function sized(bytes, ...parts) {
  const body = Buffer.concat(parts);
  return Buffer.concat([uint(bytes, body.length), body]);
}

const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const repeated = (count, bytes) => Buffer.alloc(count * bytes.length, bytes);

// Resolves with the event's arguments, or rejects if the socket closes first.
const next = (emitter, event, socket = emitter) =>
  Promise.race([once(emitter, event), once(socket, "close").then(() => Promise.reject(new Error("it is closed")))]);

async function connect({ port }, localAddress) {
  const socket = net.connect({ host: "127.0.0.1", port, localAddress, noDelay: true });
  await once(socket, "connect");
  return socket.on("error", () => {});
}

async function connectSecurely(target, address, options = {}) {
  const socket = tls.connect({ socket: await connect(target, address), ca: target.ca, host: "127.0.0.1", ...options });
  await next(socket, "secureConnect");
  return socket.on("error", () => {});
}

function loaded(socket, bytes) {
  let isAnswered = false;
  const fire = () => {
    socket.on("data", () => (isAnswered = true));
    return new Promise((resolve) => socket.write(bytes, resolve));
  };
  return { socket, fire, isAnswered: () => isAnswered };
}

// ---- hellos ----

// Returns the records of a TLS 1.3 ClientHello. shares is a list of [group, key].
function clientHello(groups, shares) {
  const extension = (type, ...parts) => Buffer.concat([uint(2, type), sized(2, ...parts)]);
  const extensions = [
    extension(43, sized(1, uint(2, 0x0304))), // supported_versions
    extension(13, sized(2, uint(2, 0x0403), uint(2, 0x0804))), // signature_algorithms
    extension(10, sized(2, ...groups.map((group) => uint(2, group)))), // supported_groups
    extension(51, sized(2, ...shares.flatMap(([group, key]) => [uint(2, group), sized(2, key)]))), // key_share
  ];
  const head = [uint(2, 0x0303), crypto.randomBytes(32), sized(1), sized(2, uint(2, 0x1301)), sized(1, uint(1, 0))];
  const message = Buffer.concat([uint(1, 1), sized(3, ...head, sized(2, ...extensions))]);
  const pieceAt = (i) => message.subarray(i * RECORD_MAX, (i + 1) * RECORD_MAX);
  const pieces = times(Math.ceil(message.length / RECORD_MAX), pieceAt);
  return Buffer.concat(pieces.flatMap((piece) => [uint(1, RECORD.handshake), uint(2, 0x0301), sized(2, piece)]));
}

const helloWith = (group, key) => clientHello([group], [[group, key]]);

const HELLOS = {
  ordinary: () => helloWith(GROUPS.x25519, crypto.randomBytes(32)),
  p384: () => helloWith(GROUPS.p384, crypto.createECDH("secp384r1").generateKeys()),
  finiteField: () => helloWith(GROUPS.ffdhe8192, Buffer.concat([Buffer.alloc(1023), uint(1, 4)])),
  // OpenSSL searches the list of groups for each share.
  large() {
    const unknown = times(16000, (i) => 0x2000 + i);
    const shares = unknown.slice(-6400).map((group) => [group, uint(1, 1)]);
    return clientHello([...unknown, GROUPS.x25519], [...shares, [GROUPS.x25519, crypto.randomBytes(32)]]);
  },
};

// Returns the function for one of HELLOS. All but the last byte is sent at once.
function hello(kind) {
  let bytes;
  return async (target, address) => {
    bytes ??= HELLOS[kind]();
    const socket = await connect(target, address);
    await new Promise((resolve) => socket.write(bytes.subarray(0, -1), resolve));
    return loaded(socket, bytes.subarray(-1));
  };
}

// ---- key updates ----

function expand(secret, label, length) {
  const info = [uint(2, length), sized(1, Buffer.from(`tls13 ${label}`)), sized(1), uint(1, 1)];
  return crypto.createHmac("sha256", secret).update(Buffer.concat(info)).digest().subarray(0, length);
}

// Returns the first record that is sealed with this secret.
function seal(secret, type, content) {
  const head = Buffer.concat([uint(1, RECORD.data), uint(2, 0x0303), uint(2, content.length + 17)]);
  const cipher = crypto.createCipheriv("aes-128-gcm", expand(secret, "key", 16), expand(secret, "iv", 12)).setAAD(head);
  const sealed = cipher.update(Buffer.concat([content, uint(1, type)]));
  return Buffer.concat([head, sealed, cipher.final(), cipher.getAuthTag()]);
}

// Node.js has no call for a key update. So it only makes the handshake, and the records are sealed here.
async function keyUpdates(target, address, count = 2400) {
  const socket = await connect(target, address);
  const through = new Duplex({ read() {}, write: (bytes, _, done) => socket.write(bytes, done) });
  socket.on("data", (bytes) => through.push(bytes));
  const options = { socket: through, ca: target.ca, host: "127.0.0.1", ciphers: "TLS_AES_128_GCM_SHA256" };
  const session = tls.connect(options).on("error", () => {});
  let secret;
  session.on("keylog", (line) => {
    const [name, , hex] = String(line).trim().split(" ");
    if (name === "CLIENT_TRAFFIC_SECRET_0") secret = Buffer.from(hex, "hex");
  });
  await next(session.resume(), "session", socket); // The ticket follows the end of the handshake.
  socket.removeAllListeners("data");
  const records = times(count, () => {
    const record = seal(secret, RECORD.handshake, Buffer.from([24, 0, 0, 1, 1]));
    secret = expand(secret, "traffic upd", 32);
    return record;
  });
  const request = Buffer.from("GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n");
  return loaded(socket, Buffer.concat([...records, seal(secret, RECORD.data, request)]));
}

// ---- HTTP ----

const http2Head = (id, block) => Buffer.concat([uint(3, block.length), uint(1, 1), uint(1, 5), uint(4, id), block]);

// The first head puts a field of 4,000 bytes into the table of HPACK, and the second names it 480 times.
async function repeatedHeader(target, address) {
  const socket = await connectSecurely(target, address, { ALPNProtocols: ["h2"] });
  const start = Buffer.from("\x82\x87\x04\x07/health\x01\x01x", "latin1");
  const field = Buffer.from(`\x40\x01a\x7f\xa1\x1e${"b".repeat(4000)}`, "latin1");
  socket.write(Buffer.concat([PREFACE, http2Head(1, Buffer.concat([start, field]))]));
  await next(socket, "data");
  return loaded(socket, http2Head(3, Buffer.concat([start, Buffer.alloc(480, 0xbe)])));
}

async function pipelinedRequests(target, address) {
  const request = Buffer.from("OPTIONS /socket/longpoll?vsn=2.0.0 HTTP/1.1\r\nHost: localhost\r\n\r\n");
  return loaded(await connect(target, address), repeated(1000, request));
}

// ---- WebSockets ----

// Returns the function for a WebSocket that sends these frames.
function webSocket(frames, { path = "/socket", headers = "" } = {}) {
  let bytes;
  return async (target, address) => {
    bytes ??= frames();
    const socket = await (target.ca ? connectSecurely : connect)(target, address);
    socket.write(`GET ${path}/websocket?vsn=2.0.0&user_id=${crypto.randomUUID()} HTTP/1.1\r\nHost: localhost\r\n` +
      "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n" +
      `Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n${headers}\r\n`);
    const [answer] = await next(socket, "data");
    if (String(answer).startsWith("HTTP/1.1 101")) return loaded(socket, bytes);
    socket.destroy();
    throw new Error(`the upgrade is refused: ${answer}`);
  };
}

const pings = webSocket(() => repeated(1000, frame({ op: 9 })));

// Opens so many connections of one kind, a few at a time.
async function openMany(open, target, address, count, pause = async () => {}) {
  const all = [];
  while (all.length < count) {
    all.push(...(await Promise.all(times(Math.min(10, count - all.length), () => open(target, address)))));
    await pause();
  }
  return all;
}

// Ends the connections with a reset, so that the gateway drops the work that it has not begun.
function resetAll(all) {
  for (const { socket } of all) {
    if (socket.encrypted) socket.destroy();
    else socket.resetAndDestroy();
  }
}

module.exports = { hello, keyUpdates, openMany, pings, pipelinedRequests, repeatedHeader, resetAll, webSocket };
