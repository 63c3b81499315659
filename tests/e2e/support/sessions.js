// Clients of tests/hosted/session_socket.exs, whose calls go to SessionService.
"use strict";
const { randomBytes } = require("node:crypto");
const { Conn } = require("../client");
const { PollConn } = require("./poller");

const ORIGIN = "https://shop.test";

// A session as the stand-in takes it. `secret` is the random part of its token.
function newSession(user) {
  const secret = randomBytes(16).toString("hex");
  const token = Buffer.from(`${user}\xff${secret}`, "latin1")
    .toString("base64")
    .replaceAll("+", "-")
    .replaceAll("/", "_");
  return { user, secret, token, cookie: token, csrf: "csrf" };
}

// The socket or its channel has ended.
class Closed extends Error {}

class Tab {
  refs = 1;

  // transport is "websocket" or "longpoll".
  static async open(gateway, transport, { cookie, csrf, host, origin = ORIGIN, params = "", socket = "/session" }) {
    const query = `vsn=2.0.0${csrf ? `&_csrf_token=${csrf}` : ""}${params}`;
    const headers = { origin, ...(cookie && { cookie }), ...(host && { host }) };
    const options = { path: `${socket}/${transport}`, headers };
    const conn = await (transport === "websocket" ? Conn : PollConn).open(gateway, query, options);
    return Object.assign(new Tab(), { conn });
  }

  async next(isWanted) {
    for (;;) {
      const text = await this.conn.inbox.take(60000);
      if (text.startsWith("(WS close")) throw new Closed(text);
      const [, ref, topic, event, payload] = JSON.parse(text);
      if (isWanted({ ref, topic, event, payload })) return payload;
    }
  }

  async join(topic = "api:lobby", payload = {}) {
    const ref = `${++this.refs}`;
    this.conn.send(["1", ref, topic, "phx_join", payload]);
    return (await this.next((frame) => frame.ref === ref)).status;
  }

  // Returns the answer, or a stream's first item.
  call(type, more = {}) {
    const id = `${++this.refs}`;
    this.conn.send(["1", id, "api:lobby", "api", { service: "sessions", request_type: type, request_id: id, ...more }]);
    return this.next(({ payload }) => payload.request_id === id && payload.result !== "init");
  }

  async closed() {
    await this.next(() => false).catch((error) => {
      if (!(error instanceof Closed)) throw error;
    });
  }
}

module.exports = { Closed, Tab, newSession };
