// The clients of the service `vault`, by each interface. They judge nothing: all that they receive goes to the witness.
"use strict";
const { Conn } = require("../../client");
const { atLast, sleep, within } = require("../../harness");
const desk = require("../helpdesk");
const { jwt, open } = require("../http_client");
const { PollConn } = require("../poller");

const ROOM = "private:vault"; // The stand-in's fetch/2 hides things in such topics.
const LINGER_MS = 300; // Some followers stay for the checks of their streams.
const DOWNLOAD = /http:[^"\\]*desk\.example[^"\\]*/;

const tokenOf = (user) => user !== "guest" && jwt(user, { roles: user === "ada" ? ["admin"] : ["member"] });

// One socket, by WebSocket or long polling.
class Socket {
  listeners = new Map(); // by request_id, or by topic
  count = 0;

  static async open(witness, gateway, user, way) {
    const token = tokenOf(user);
    const query = token ? `vsn=2.0.0&token=${token}` : "vsn=2.0.0";
    const conn = await (way === "long polling" ? PollConn : Conn).open(gateway, query);
    const socket = Object.assign(new Socket(), { conn });
    socket.closed = socket.read((text) => witness.hear(text, user, way));
    return socket;
  }

  isOpen() {
    return this.conn.ws.readyState === 1;
  }

  async read(hear) {
    for (let text; !(text = await this.conn.inbox.take(3600000)).startsWith("(WS close"); ) {
      hear(text);
      const [, ref, topic, event, payload] = JSON.parse(text);
      if (event === "phx_error" || event === "phx_close") this.conn.terminate();
      this.listeners.get(event === "api" ? payload.request_id : (ref ?? topic))?.(event, payload, text);
    }
  }

  // Resolves with the first frame of that request or topic for which isLast() holds, or with nothing at a close.
  async until(key, isLast) {
    const last = new Promise((resolve) =>
      this.listeners.set(key, (event, payload, text) => isLast(event, payload) && resolve(text)),
    );
    return Promise.race([last, this.closed]).finally(() => this.listeners.delete(key));
  }

  join(topic) {
    this.conn.send([topic, "join", topic, "phx_join", {}]);
    return topic === ROOM
      ? this.until(topic, (event) => event === "presence_state")
      : this.until("join", (event) => event === "phx_reply");
  }

  async call({ name, call, args, lingers }) {
    const id = `r${this.count++}`;
    const send = (ref, event, payload) => this.conn.send(["api:lobby", ref, "api:lobby", event, payload]);
    const isEnd = {
      async: (response) => !response.async,
      stream: (response) => !response.has_more,
      twin: (response) => !response.has_more || response.result === true,
    }[call];
    send(id, "api", { service: "vault", request_type: name, request_id: id, args });
    const last = await this.until(id, (event, payload) =>
      event === "api" ? !payload.success || (isEnd?.(payload) ?? true) : call === "none" || payload.status !== "ok",
    );
    if (call === "twin" && lingers) await sleep(LINGER_MS);
    if (call === "twin") send(`stop-${id}`, "api:stop", { request_id: id });
    return last;
  }
}

class Clients {
  sockets = new Map();
  members = [];

  constructor(witness) {
    this.witness = witness;
  }

  async bySocket(gateway, user, way, request) {
    const key = `${gateway.name} ${user} ${way}`;
    const connect = async () => {
      const socket = await Socket.open(this.witness, gateway, user, way);
      await socket.join("api:lobby");
      return socket;
    };
    const known = this.sockets.get(key);
    const isOpen = (await known)?.isOpen();
    // An event may have killed the socket's worker.
    if (!isOpen && known === this.sockets.get(key)) this.sockets.set(key, connect().catch(() => {}));
    return (await this.sockets.get(key))?.call(request);
  }

  // Returns what has arrived of a response. It reads until the end, or until isEnough() holds for the text.
  async read(response, user, way, isEnough = () => false) {
    let text = "";
    try {
      const head = await response;
      text = JSON.stringify(head.headers);
      for await (const chunk of head.setEncoding("utf8")) if (isEnough((text += chunk))) break;
    } catch {
      // A stream that fails is cut off, and so is each response of a killed worker.
    }
    this.witness.hear(text, user, way);
    return text;
  }

  byHttp(gateway, user, way, { name, call, args, lingers }) {
    const token = tokenOf(user);
    const headers = { authorization: token ? `Bearer ${token}` : null };
    const tool = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name: `vault_${name}`, arguments: args } };
    if (way === "server-sent events") headers.accept = "text/event-stream";
    const [path, body] = way === "MCP" ? ["/mcp", tool] : [`/api/vault/${name}`, args];
    const hasNotices = (text) => call === "twin" && text.split("true").length > (lingers ? 4 : 1);
    return this.read(open(gateway, path, body, headers), user, way, hasNotices);
  }

  // Resolves when the call has ended, in whatever way. A live function is followed and called, as by live().
  async call(gateway, user, way, f, args, lingers) {
    const by = (request) =>
      within(
        atLast(150000),
        way === "WebSocket" || way === "long polling"
          ? this.bySocket(gateway, user, way, { args, lingers, ...request })
          : this.byHttp(gateway, user, way, { args, lingers, ...request }),
        `the end of ${request.name} for ${user} by ${way} on ${gateway.name}`,
      );
    if (f.call === "live" && way !== "MCP" && !args.holds) await by({ name: `${f.name}:changes`, call: "twin" });
    const url = DOWNLOAD.exec(await by(f))?.[0];
    if (url) await this.read(desk.visit(gateway, "GET", url), user, "download");
  }

  // Sends a call, and waits only for its acknowledgement or refusal. The witness hears the rest.
  async isAcknowledged(gateway, user, { name }, args) {
    const answer = await this.bySocket(gateway, user, "WebSocket", { name, call: "none", args });
    return Boolean(answer) && !answer.includes('"success":false');
  }

  // Lets a user enter the room, and resolves with the socket once that has been told who is there.
  async enter(gateway, user, way) {
    const socket = await Socket.open(this.witness, gateway, user, way).catch(() => {});
    if (socket) this.members.push(socket);
    await within(atLast(120000), Promise.resolve(socket?.join(ROOM)), `the state of the room on ${gateway.name}`);
    return socket;
  }

  async leave() {
    for (const socket of [...this.members, ...(await Promise.all(this.sockets.values()))]) socket?.conn.terminate();
  }
}

const WAYS = ["WebSocket", "long polling", "HTTP", "server-sent events", "MCP"];

module.exports = { Clients, ROOM, WAYS };
