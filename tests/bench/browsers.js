// Stands for browsers that keep a LiveView page open, for pages.js. A group is a process with its own descriptors.
"use strict";
const assert = require("node:assert/strict");
const { fork } = require("node:child_process");
const { once } = require("node:events");
const tls = require("node:tls");
const { WebSocket } = require("ws");

function frame(type, flags, stream, payload = Buffer.alloc(0)) {
  const head = Buffer.from([0, payload.length >> 8, payload.length & 255, type, flags, 0, 0, 0, stream]);
  return Buffer.concat([head, payload]);
}

// Gets the page by HTTP/2, and like a browser keeps the connection. It is written by hand,
// since 10,000 sessions of node:http2 would take a gigabyte.
function visit(secureContext, port, target) {
  const socket = tls.connect({ host: "127.0.0.1", port, secureContext, ALPNProtocols: ["h2"] });
  const literal = (index, text) => [index, text.length, ...Buffer.from(text)];
  const fields = Buffer.from([0x82, 0x87, ...literal(4, target), ...literal(1, "localhost")]);
  const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  socket.write(Buffer.concat([preface, frame(4, 0, 0), frame(1, 5, 1, fields)]));
  let rest = Buffer.alloc(0);
  return new Promise((resolve, reject) =>
    socket.on("error", reject).on("data", (bytes) => {
      rest = Buffer.concat([rest, bytes]);
      for (let end; rest.length >= 9 && rest.length >= (end = 9 + rest.readUIntBE(0, 3)); rest = rest.subarray(end)) {
        const [type, isLast] = [rest[3], rest[4] & 1];
        if (type === 4 && !isLast) socket.write(frame(4, 1, 0));
        if (type === 6 && !isLast) socket.write(frame(6, 1, 0, rest.subarray(9, end)));
        if (type === 0 && isLast) resolve(socket);
      }
    }),
  );
}

async function many(count, open) {
  const all = [];
  while (all.length < count)
    all.push(...(await Promise.all(Array.from({ length: Math.min(25, count - all.length) }, open))));
  return all;
}

// Returns what it takes to join the LiveView of a page, from the response to its target.
function joinOf(target, { body, headers }) {
  const read = (pattern) => pattern.exec(body)[1];
  const token = read(/name="csrf-token" content="([^"]+)"/);
  const [session, fixed] = [read(/data-phx-session="([^"]+)"/), read(/data-phx-static="([^"]*)"/)];
  const params = { url: `https://localhost${target}`, params: { _csrf_token: token }, session, static: fixed };
  const topic = `lv:${read(/id="(phx-[^"]+)"/)}`;
  return {
    topic,
    join: JSON.stringify(["1", "1", topic, "phx_join", params]),
    target: `/live/websocket?_csrf_token=${token}&vsn=2.0.0`,
    cookie: headers["set-cookie"][0].split(";")[0],
  };
}

// Returns a function that opens the page and joins its LiveView, with the session of the given response.
function browser({ ca, port, target, page }) {
  const secureContext = tls.createSecureContext({ ca });
  const { join, cookie, target: socket } = joinOf(target, page);
  const url = `wss://127.0.0.1:${port}${socket}`;
  return async () => {
    const connection = await visit(secureContext, port, target);
    const ws = new WebSocket(url, { secureContext, perMessageDeflate: false, headers: { cookie } });
    await once(ws, "open");
    ws.send(join);
    assert.equal(JSON.parse((await once(ws, "message"))[0])[4].status, "ok");
    setInterval(() => ws.send('[null,"2","phoenix","heartbeat",{}]'), 30000).unref();
    ws.on("close", () => assert.fail("a page has lost its socket"));
    return connection;
  };
}

class Browsers {
  constructor(ca, port, target, page) {
    this.child = fork(__filename, [JSON.stringify({ ca: `${ca}`, port, target, page })]);
    this.ended = once(this.child, "exit");
  }

  // Opens more pages, and returns how many HTTP connections of the group are still open.
  open(count) {
    return this.ask({ count });
  }

  // Ends the HTTP connections, and keeps the sockets.
  endConnections() {
    return this.ask({ count: 0, ends: true });
  }

  async ask(message) {
    this.child.send(message, () => {});
    const failed = this.ended.then(() => assert.fail("the browsers have failed"));
    return (await Promise.race([once(this.child, "message"), failed]))[0];
  }

  close() {
    this.child.kill();
  }
}

if (require.main === module) {
  const [browse, connections] = [browser(JSON.parse(process.argv[2])), []];
  process.on("message", async ({ count, ends }) => {
    if (ends) for (const connection of connections) connection.end();
    connections.push(...(await many(count, browse)));
    process.send(connections.filter(({ destroyed }) => !destroyed).length);
  });
  process.on("disconnect", () => process.exit());
}

module.exports = { Browsers, joinOf, many, visit };
