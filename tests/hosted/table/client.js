// What the rows of the table do to a server, and the form in which they report its answers.
"use strict";
const crypto = require("node:crypto");
const http = require("node:http");
const { WebSocket } = require("ws");
const { Conn } = require("../../e2e/client");
const { atLast, within } = require("../../e2e/harness");

// Each web server sets these in its own way.
const SERVERS_OWN =
  /^(date|server|vary|connection|upgrade|keep-alive|content-length|transfer-encoding|sec-websocket-accept)$/;

function report(response, body) {
  const headers = Object.entries(response.headers).filter(([name]) => !SERVERS_OWN.test(name));
  return { status: response.statusCode, headers: Object.fromEntries(headers.sort()), body };
}

const digest = (data) => `${data.length} bytes, MD5 ${crypto.createHash("md5").update(data).digest("hex")}`;

class Socket extends Conn {
  // A text frame is parsed if it is JSON. A binary one is described.
  async next() {
    const frame = await this.recv(20000);
    if (Buffer.isBuffer(frame)) return { binary: frame.length > 100 ? digest(frame) : frame.toString("latin1") };
    return /^[[{]/.test(frame) ? JSON.parse(frame) : frame;
  }

  exchange(message) {
    this.send(message);
    return this.next();
  }

  push(event, payload = {}) {
    return this.exchange(["1", "2", this.topic, event, payload]);
  }

  async response(event, payload) {
    const frame = await this.push(event, payload);
    return frame[4]?.response ?? frame;
  }
}

class Client {
  // ports has the port for /ssl, /device and /strict and, as main, for all other paths.
  constructor(ports, tls) {
    Object.assign(this, { ports, tls, sockets: [] });
  }

  port(path) {
    return this.ports[path.split("/")[1]] ?? this.ports.main;
  }

  // A body that is an array is sent in chunks.
  request(path, { method = "GET", headers = {}, body = [] } = {}) {
    const answer = new Promise((resolve, reject) => {
      const options = { host: "127.0.0.1", port: this.port(path), path, method, headers, agent: false };
      const request = http.request(options, async (response) => {
        const chunks = [];
        for await (const chunk of response) chunks.push(chunk);
        resolve(report(response, Buffer.concat(chunks).toString()));
      });
      request.on("upgrade", (response, socket) => {
        socket.destroy();
        resolve(report(response, ""));
      });
      request.on("error", reject);
      if (Array.isArray(body)) body.forEach((chunk) => request.write(chunk));
      request.end(Array.isArray(body) ? undefined : body);
    });
    return within(atLast(15000), answer, `${method} ${path}`);
  }

  upgrade(path, more = {}, method = "GET") {
    const key = crypto.randomBytes(16).toString("base64");
    const headers = { Connection: "Upgrade", Upgrade: "websocket", "Sec-WebSocket-Version": "13", ...more };
    return this.request(path, { method, headers: { ...headers, "Sec-WebSocket-Key": key } });
  }

  // The body of a poll's answer, without the token, which is new each time.
  async poll(path, options) {
    const answer = await this.request(path, options);
    if (!answer.body.startsWith("{")) return answer;
    const { token, messages, ...rest } = JSON.parse(answer.body);
    if (token) this.token = token;
    this.last = rest.last ?? this.last;
    return { ...answer, body: { ...rest, ...(messages && { messages: messages.map((text) => JSON.parse(text)) }) } };
  }

  // Asks the session that poll() has opened, at the same path. If that numbers its messages, it takes one POST.
  session(path, options) {
    const numbers = this.last === undefined ? "" : `&phx:ack=${this.last}&phx:seq=1`;
    return this.poll(`${path}?vsn=2.0.0&token=${encodeURIComponent(this.token)}${numbers}`, options);
  }

  async open(path, { protocols, ...options } = {}) {
    const secure = path.startsWith("/device");
    const url = `${secure ? "wss" : "ws"}://127.0.0.1:${this.port(path)}${path}`;
    const ws = new WebSocket(url, protocols, { perMessageDeflate: false, ...(secure && this.tls), ...options });
    const socket = new Socket(ws);
    this.sockets.push(socket);
    const opened = new Promise((resolve, reject) => ws.once("open", resolve).once("error", reject));
    await within(atLast(15000), opened, `the upgrade of ${path}`);
    return socket;
  }

  async joined(path = "/socket/websocket?", topic = "room:1", options = {}) {
    const socket = Object.assign(await this.open(`${path}&vsn=2.0.0`, options), { topic });
    const reply = await socket.exchange(["1", "1", topic, "phx_join", {}]);
    if (reply[4]?.status !== "ok") throw new Error(`${topic} is not joined: ${JSON.stringify(reply)}`);
    return socket;
  }

  // A client that hears what the application logs.
  log() {
    return this.joined(undefined, "room:log");
  }

  close() {
    for (const socket of this.sockets) socket.terminate();
  }
}

module.exports = { Client, digest };
