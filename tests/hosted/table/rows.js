// The requests of the table. Each row gets a Client and returns what it has seen. app.exs has the declarations.
"use strict";
const { X509Certificate, createHash } = require("node:crypto");
const { once } = require("node:events");
const { atLast, sleep, within } = require("../../e2e/harness");
const { digest } = require("./client");

const rows = {};
const V2 = "vsn=2.0.0";
const JOIN = ["1", "1", "room:1", "phx_join", {}];
const HEARTBEAT = [null, "9", "phoenix", "heartbeat", {}];
const NDJSON = { "content-type": "application/x-ndjson" };

// ---- who may connect ----

const ORIGINS = {
  "/socket": ["http://shop.test", "https://shop.test/", "https://shop.test/cart", "https://evil.test", "null"],
  "/origin/wild": ["https://example.com", "https://a.example.com", "https://badexample.com"],
  "/origin/slash": ["https://example.com", "http://example.com"],
  "/origin/function": ["file://", "null", "https://found.test", "https://evil.test"],
  "/origin/none": ["https://shop.test"],
  "/origin/split": ["https://evil.test"],
};
for (const [path, origins] of Object.entries(ORIGINS))
  for (const Origin of origins)
    rows[`the Origin ${Origin} at ${path}`] = (c) => c.upgrade(`${path}/websocket?${V2}`, { Origin });

for (const Origin of ["https://example.com", "https://evil.test"])
  rows[`the Origin ${Origin}, polling`] = (c) => c.poll(`/origin/split/longpoll?${V2}`, { headers: { Origin } });

for (const Origin of ["http://a.test:8080", "http://a.test:8081"])
  rows[`check_origin: :conn, with the Origin ${Origin}`] = (c) =>
    c.upgrade(`/origin/conn/websocket?${V2}`, { Origin, Host: "a.test:8080" });

for (const [what, path, headers] of [
  ["a guard in call/2 refuses", "/guarded/websocket?"],
  ["a guard in call/2 admits, and adds a header", "/guarded/websocket?", { Authorization: "Basic YTpi" }],
  ["force_ssl redirects", "/ssl/websocket?a=1", { Host: "shop.test" }],
  ["force_ssl believes the proxy", "/ssl/websocket?", { Host: "shop.test", "X-Forwarded-Proto": "https" }],
  ["a subprotocol is agreed", "/protocols/websocket?", { "Sec-WebSocket-Protocol": "v1.app, v2.app" }],
  ["another subprotocol is refused", "/protocols/websocket?", { "Sec-WebSocket-Protocol": "v1.app" }],
  ["a subprotocol that the socket does not ask for", "/socket/websocket?", { "Sec-WebSocket-Protocol": "v1.app" }],
  ["connect/3 refuses", "/socket/websocket?refuse=plainly"],
  ["an error handler sets Retry-After (A-071)", "/socket/websocket?refuse=busy"],
  ["an error handler reads the query and redirects", "/socket/websocket?refuse=redirect&to=/login"],
  ["an error handler leaves its response unsent", "/socket/websocket?refuse=unsent"],
  ["an error handler sends a file", "/socket/websocket?refuse=file"],
  ["an error handler sends chunks", "/socket/websocket?refuse=chunks"],
  ["connect/3 raises an exception with a status", "/socket/websocket?raise=gone"],
])
  rows[what] = (c) => c.upgrade(`${path}&${V2}`, headers);

rows["an unknown version of the protocol"] = (c) => c.upgrade("/socket/websocket?vsn=3.0.0");
rows["an upgrade by POST"] = async (c) => (await c.upgrade(`/socket/websocket?${V2}`, {}, "POST")).status;
rows["a GET without an upgrade"] = async (c) => (await c.request(`/socket/websocket?${V2}`)).status;

rows["a response leaves before call/2 returns (A-078)"] = async (c) => {
  const answer = await c.upgrade(`/socket/websocket?refuse=lingering&${V2}`);
  (await c.joined()).send(["1", "2", "room:1", "release", {}]);
  return answer;
};

rows["a connect/3 that raises runs once"] = async (c) => {
  const log = await c.log();
  const answer = await c.upgrade(`/socket/websocket?raise=1&${V2}`);
  return [answer, await log.next(), await log.push("echo")];
};

// ---- paths and parameters ----

for (const path of ["/polls/websocket", "/short/websocket", "/two/websocket"])
  rows[`no WebSocket at ${path}`] = async (c) => (await c.upgrade(`${path}?${V2}`)).status;
for (const path of ["/guarded/x", "/wrapped/longpoll", "/short/longpoll", "/polls/longpoll", "/short/poll"])
  rows[`a first poll at ${path}`] = async (c) => {
    const { status, body } = await c.poll(`${path}?${V2}`);
    return status === 404 ? status : { status, body };
  };

for (const path of [
  "/short?",
  "/p/acme/project/7?project=8",
  "/two/a?",
  "/two/b?",
  "/t/acme/websocket?",
  "/t/staff/websocket?",
  "/glob/a/b?",
  "//socket//websocket/?",
  "/socket/websocket?a=100%&b=x+y%2B&c",
])
  rows[`socket and parameters of ${path}`] = async (c) => (await c.joined(path, "room:other")).response("params");

rows["a query of 300 pairs"] = async (c) => {
  const query = Array.from({ length: 300 }, (_, n) => `k${n}=${n}`).join("&");
  return Object.keys((await (await c.joined(`/socket/websocket?${query}`)).response("params")).params).length;
};

rows["connect_info has the address, port, URI and headers of the request"] = async (c) => {
  const headers = { Host: "shop.test:8080", "X-Twice": ["a", "b"], "X-Forwarded-For": "192.0.2.1" };
  const socket = await c.joined("/info/websocket?a[][x]=1&a[][y]=%32", "room:1", { headers });
  const info = await socket.response("info");
  return { ...info, peer_data: { ...info.peer_data, port: info.peer_data.port === socket.ws._socket.localPort } };
};

rows["connect_info has the client's certificate"] = async (c) => {
  const { peer_data } = await (await c.joined("/device/websocket?")).response("info");
  return peer_data.certificate === new X509Certificate(c.tls.cert).raw.toString("base64");
};

rows["connect_info has the scheme that the proxy names"] = async (c) => {
  const headers = { Host: "shop.test", "X-Forwarded-Proto": "https" };
  return (await (await c.joined("/ssl/websocket?", "room:1", { headers })).response("info")).uri.scheme;
};

rows["an auth_token comes as a subprotocol"] = (c) =>
  c.upgrade(`/token/websocket?${V2}`, { "Sec-WebSocket-Protocol": "phoenix, base64url.bearer.phx.c2VjcmV0" });

rows["a request head of 24 KB"] = async (c) => {
  const headers = Object.fromEntries([1, 2, 3, 4, 5, 6].map((n) => [`X-Large-${n}`, `${n}`.repeat(4000)]));
  const { x_headers } = await (await c.joined("/info/websocket?", "room:1", { headers })).response("info");
  return digest(JSON.stringify(x_headers));
};

// ---- channels ----

for (const topic of ["room:banned", "room:binary", "room:crash", "nowhere"])
  rows[`a join of ${topic}`] = async (c) =>
    (await c.open(`/socket/websocket?${V2}`)).exchange(["1", "1", topic, "phx_join", {}]);

for (const event of ["kept", "local", "stop", "crash", "log_out", "log_out_here"])
  rows[`the event ${event}`] = async (c) => (await c.joined(`/socket/websocket?user=${event}&records=1`)).push(event);

rows["a log-out of an id that is new for each connection"] = async (c) =>
  (await c.joined("/socket/websocket?user=unique")).push("log_out");

rows["a log-out closes all 20 sockets of the user"] = async (c) => {
  const sockets = await Promise.all(Array.from({ length: 20 }, () => c.joined("/socket/websocket?user=many")));
  sockets[0].send(["1", "2", "room:1", "log_out", {}]);
  return [...new Set(await Promise.all(sockets.map((socket) => socket.next())))];
};

rows[":socket_drain concerns one client"] = async (c) => {
  const [drained, bystander] = [await c.joined(), await c.joined()];
  return [await drained.push("drain"), await bystander.push("echo"), await (await c.joined()).push("echo")];
};

rows["a topic of one socket is unmatched on another"] = async (c) => {
  await c.joined("/two/a?");
  return (await c.open(`/two/b?${V2}`)).exchange(JOIN);
};

rows["version 1 of the protocol"] = async (c) => {
  const socket = await c.open("/socket/websocket");
  const seen = [];
  for (const event of ["phx_join", "echo", "shout", "phx_leave"])
    seen.push(await socket.exchange({ topic: "room:v1", event, payload: { a: 1 }, ref: event }));
  return [...seen, await socket.next()];
};

rows["a binary message"] = async (c) =>
  (await c.joined()).exchange(Buffer.from("\0\x01\x01\x06\x0412room:1echo\x01\x02"));
rows["a frame that is no JSON"] = async (c) => (await c.joined()).exchange("[not");
rows["a heartbeat"] = async (c) => (await c.joined()).exchange(HEARTBEAT);

rows["a second join of a topic"] = async (c) => {
  const socket = await c.joined();
  return [await socket.exchange(["3", "3", ...JOIN.slice(2)]), await socket.next()];
};

rows["a serializer of the application's own"] = async (c) => {
  const socket = await c.open(`/base64/websocket?${V2}`);
  const seen = [];
  for (const message of [JOIN, ["1", "2", "room:1", "shout", { a: 1 }]])
    seen.push(JSON.parse(atob(await socket.exchange(btoa(JSON.stringify(message))))));
  return seen;
};

const nested = (levels) => (levels ? { content: [nested(levels - 1)] } : {});
for (const [what, payload] of [
  ["a text of 10,000 lines", { text: 'a "line"\n'.repeat(10000) }],
  ["a document of 100 levels", nested(100)],
])
  rows[`${what} is echoed and broadcast`] = async (c) => {
    const socket = await c.joined(undefined, "room:large");
    const seen = [await socket.response("echo", payload), (await socket.push("shout", payload))[4]];
    return seen.map((value) => digest(JSON.stringify(value)));
  };

rows["a message of 70 KB right behind a slow join"] = async (c) => {
  const socket = await c.open(`/socket/websocket?${V2}`);
  socket.send([...JOIN.slice(0, 4), { ms: 100 }]);
  socket.send(["1", "2", "room:1", "echo", { text: "x".repeat(70000) }]);
  return [await socket.next(), digest((await socket.next())[4].response.text)];
};

// ---- callbacks of the socket's own ----

rows["a socket's init/1 and handle_info/2 end it"] = async (c) =>
  (await c.open(`/wrapped/websocket?expires=1&${V2}`)).next();
rows["a socket's handle_in/2 filters"] = async (c) => (await c.joined("/wrapped/websocket?")).push("forbidden");

rows["a socket's handle_in/2 sees heartbeats"] = async (c) => {
  const log = await c.log();
  return [await (await c.joined("/wrapped/websocket?")).exchange(HEARTBEAT), await log.next()];
};

for (const how of ["close", "terminate"])
  rows[`the reasons of socket and channel after the client's ${how}() (A-074)`] = async (c) => {
    const log = await c.log();
    (await c.joined("/wrapped/websocket?watched=1", "room:watched"))[how]();
    return [await log.next(), await log.next()].sort();
  };

// ---- a transport without channels ----

for (const text of ["hello", "", "close 4000", "stop", "fail", "crash"])
  rows[`a raw socket gets "${text}"`] = async (c) => (await c.open("/raw/websocket")).exchange(text);

for (const detail of ['{:text, "bye"}', "nil", '[{:text, "bye"}]', '{:close, 1000, "x"}', "{4000, :bye}"])
  rows[`the close detail ${detail} ends its client alone (A-085)`] = async (c) => {
    const [wrong, bystander] = [await c.open("/raw/websocket"), await c.open("/raw/websocket")];
    return [await wrong.exchange(`detail ${detail}`), await bystander.exchange("alive")];
  };

rows["a raw socket echoes bytes"] = async (c) => (await c.open("/raw/websocket")).exchange(Buffer.from([0, 255]));
rows["a raw socket's init/1 crashes (A-076)"] = async (c) => (await c.open("/raw/websocket?crash=1")).next();
rows["a raw socket times out"] = async (c) => (await c.open("/idle/websocket")).next();

rows["the timeout runs from the end of a slow handle_in/2 (A-088)"] = async (c) => {
  const socket = await c.open("/patient/websocket");
  return [await socket.exchange("sleep 2000"), await socket.next()];
};

rows["a raw socket's last frames precede its close frame"] = async (c) => {
  const socket = await c.open("/raw/websocket");
  return [await socket.exchange("last words"), await socket.next(), await socket.next()];
};

// Resolves with the data of the next ping or pong.
const control = (socket, kind) => within(atLast(15000), once(socket.ws, kind), `a ${kind}`).then(String);

rows["pings are answered, and sent"] = async (c) => {
  const socket = await c.open("/raw/websocket");
  const seen = [control(socket, "pong"), control(socket, "ping")];
  socket.ws.ping("from the client");
  socket.send("ping");
  return Promise.all(seen);
};

for (const kind of ["ping", "pong"])
  for (const payload of ["from the client", ""])
    rows[`handle_control/2 gets ${payload ? "a" : "an empty"} ${kind}`] = async (c) => {
      const socket = await c.open("/raw/websocket");
      socket.ws[kind](payload);
      return socket.exchange("the next frame");
    };

rows["handle_control/2 gets the pong for its own empty ping (A-089)"] = async (c) => {
  const socket = await c.open("/raw/websocket");
  const pinged = control(socket, "ping");
  socket.send("empty ping");
  await pinged;
  return socket.exchange("the next frame");
};

rows["a message in fragments"] = async (c) => {
  const socket = await c.open("/raw/websocket");
  socket.ws.send("one ", { fin: false });
  return socket.exchange("two");
};

rows["a text frame that is no UTF-8"] = async (c) => {
  const socket = await c.open("/raw/websocket");
  socket.ws.send(Buffer.from([255]), { binary: false });
  return (await socket.closed).code;
};

for (const [path, bytes] of [["/small", 900], ["/small", 1100], ["/large", 9000000]])
  rows[`a frame of ${bytes} bytes at ${path}`] = async (c) => {
    const answer = await (await c.open(`${path}/websocket`)).exchange(`size ${"x".repeat(bytes)}`);
    return answer.replace(/ reason=.*/, ")");
  };

// Sends the frames as one message. Resolves with the answer, and with the reason of terminate/2 if that is a close.
async function outcome(c, path, frames, options) {
  const log = await c.log();
  const socket = await c.open(`${path}/websocket?watched=1`, options);
  frames.forEach((frame, n) => socket.ws.send(frame, { binary: false, fin: n === frames.length - 1 }));
  const answer = await socket.next();
  if (!answer.startsWith("(WS close")) socket.close();
  return [answer.replace(/ reason=.*/, ")"), (await log.next())[4].value];
}

for (const [path, count, bytes] of [
  ["/small", 4, 900],
  ["/small", 1, 992],
  ["/small", 1, 993],
  ["/small", 2, 993],
  ["/strict", 10, 10000],
  ["/strict", 10, 10001],
  ["/strict", 1, 300000],
  ["/large", 3, 3000000],
])
  rows[`${count} frames of ${bytes} bytes at ${path} (A-087)`] = (c) => {
    const frames = Array.from({ length: count }, (_, n) => (n ? "" : "size ").padEnd(bytes, "x"));
    return outcome(c, path, frames);
  };

// The text has so many bytes, and shrinks to a 10th or, without noise, to a 1000th.
function compressible(bytes, noise) {
  const line = (n) => (noise ? createHash("md5").update(`${n}`).digest("hex") : "").padEnd(200, "x");
  return `size ${Array.from({ length: bytes / 200 }, (_, n) => line(n)).join("")}`;
}

for (const [path, bytes, noise] of [
  ["/compressed", 400000, true],
  ["/compressed", 400000, false],
  ["/compressed", 20000, false],
  ["/compressed", 12000000, true],
  ["/strict", 400000, true],
])
  rows[`${bytes} bytes that shrink to a ${noise ? 10 : 1000}th at ${path} (A-087)`] = (c) =>
    outcome(c, path, [compressible(bytes, noise)], { perMessageDeflate: true });

for (const path of ["/raw", "/strict"])
  rows[`text that is no UTF-8 at ${path} (A-087)`] = (c) => outcome(c, path, [Buffer.from("size \xff", "latin1")]);

rows["20 MB reach a client that pauses"] = async (c) => {
  const socket = await c.open("/raw/websocket");
  socket.ws.pause();
  socket.send("much");
  socket.send("after");
  await sleep(1000);
  socket.ws.resume();
  return [await socket.next(), await socket.next()];
};

for (const path of ["/compressed", "/raw"])
  rows[`a client offers compression at ${path}`] = async (c) => {
    const socket = await c.open(`${path}/websocket`, { perMessageDeflate: true });
    const echo = await socket.exchange(Array.from({ length: 5000 }, (_, n) => `row ${n}`).join());
    return [socket.ws.extensions, digest(echo), socket.ws._socket.bytesRead < echo.length / 2];
  };

// The text repeats at a distance of 4 KB, which a window of 8 bits does not reach.
rows["a broadcast reaches clients with small windows compressed (W-021)"] = async (c) => {
  const noise = Array.from({ length: 128 }, (_, n) => createHash("md5").update(`${n}`).digest("hex")).join("");
  const sockets = [];
  for (const serverMaxWindowBits of [15, 15, 8, 12, 15])
    sockets.push(await c.joined("/packed/websocket?", "room:packed", { perMessageDeflate: { serverMaxWindowBits } }));
  sockets[0].send(["1", "2", "room:packed", "shout", { text: noise.repeat(20) }]);
  const seen = [];
  for (const socket of sockets)
    seen.push([digest((await socket.next())[4].text), socket.ws._socket.bytesRead < noise.length * 15]);
  return seen;
};

// ---- long polling ----

const LINE = JSON.stringify(JOIN);
for (const [what, body] of [["a POST", LINE], ["a chunked POST", [LINE.slice(0, 9), LINE.slice(9)]]])
  rows[`a session joins by ${what}`] = async (c) => [
    await c.poll(`/socket/longpoll?${V2}`),
    await c.session("/socket/longpoll", { method: "POST", body }),
    await c.session("/socket/longpoll"),
  ];

rows["a poll ends after window_ms"] = async (c) => {
  await c.poll(`/window/longpoll?${V2}`);
  return c.session("/window/longpoll");
};

rows["a session has the connect_info of longpoll, and takes a batch"] = async (c) => {
  await c.poll(`/info/longpoll?${V2}`);
  const body = `${LINE}\n${JSON.stringify(["1", "2", "room:1", "info", {}])}`;
  await c.session("/info/longpoll", { method: "POST", headers: NDJSON, body });
  const messages = [];
  for (let polls = 0; polls < 2 && messages.length < 2; polls++)
    messages.push(...(await c.session("/info/longpoll")).body.messages);
  return messages;
};

rows["connect/3 refuses a session"] = (c) => c.poll(`/socket/longpoll?refuse=plainly&${V2}`);
rows["a POST with an unknown token"] = (c) => c.poll(`/socket/longpoll?token=x&${V2}`, { method: "POST", body: LINE });
rows["a PUT to a session's path"] = (c) => c.poll(`/socket/longpoll?${V2}`, { method: "PUT", body: "" });

rows["a preflight request"] = (c) =>
  c.poll("/socket/longpoll", { method: "OPTIONS", headers: { "Access-Control-Request-Headers": "content-type" } });

module.exports = { rows };
