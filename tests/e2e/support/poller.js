// Clients that speak by long polling (L-): Poller for single requests, PollConn for a conversation like that of Conn.
"use strict";
const assert = require("node:assert/strict");
const http = require("node:http");
const { Inbox } = require("../client");
const { atLast, within } = require("../harness");

// Phoenix's main branch serves no client without numbers. With it, each request that has none gets them (L-090).
const NEEDS_NUMBERS = process.env.PHOENIX === "main";
const counts = new Map(); // by token, since several pollers may share a session

function nextNumber(token, method, body) {
  if (!counts.has(token)) counts.set(token, { received: 0, sent: 0 });
  const count = counts.get(token);
  if (method !== "POST") return `&phx:ack=${count.received}`;
  const first = count.sent + 1;
  count.sent += body ? `${body}`.split("\n").length : 0;
  return `&phx:seq=${first}`;
}

// A client that polls: its connections are kept.
class Poller {
  constructor(to, query = "user_id=u1&vsn=2.0.0", where = "/socket/longpoll") {
    Object.assign(this, { to, query, where, token: null, headers: {} });
    this.agent = new http.Agent({ keepAlive: true });
  }

  // {status, headers, text, json, ms}; options.signal gives up.
  request(method, { headers = {}, body, query = this.query, signal } = {}) {
    const token = this.token ? `&token=${this.token}` : "&";
    const numbered = NEEDS_NUMBERS && this.token && !query.includes("phx") && this.token;
    if (numbered) query += nextNumber(numbered, method, body);
    const began = Date.now();
    const promise = new Promise((resolve, reject) => {
      const options = { protocol: this.agent.protocol, host: "127.0.0.1", port: this.to.port, path: `${this.where}?${query}${token}`, method, headers: { ...this.headers, ...headers }, agent: this.agent, signal };
      const request = http.request(options, (response) => {
        const chunks = [];
        response.on("data", (c) => chunks.push(c));
        response.on("error", reject);
        response.on("end", () => {
          const text = Buffer.concat(chunks).toString();
          const json = /json/.test(response.headers["content-type"]) ? JSON.parse(text) : undefined;
          if (numbered && json?.status === 200 && json.last) counts.get(numbered).received = json.last;
          resolve({ status: response.statusCode, headers: response.headers, text, json, ms: Date.now() - began });
        });
      });
      request.on("error", reject);
      request.end(body);
    });
    return within(atLast(15000), promise, `${method} ${this.where}`);
  }

  async open() {
    const { json, status, text } = await this.request("GET");
    if (json?.status !== 410) throw Object.assign(new Error(`no session: ${status} ${text}`), { status: json?.status ?? status });
    assert.deepEqual(json.messages, []);
    this.token = json.token;
    return this;
  }

  // The status of a GET, and its messages parsed.
  async poll(options) {
    const { json, ms } = await this.request("GET", options);
    return { status: json.status, messages: (json.messages || []).map((m) => JSON.parse(m)), ms, token: json.token };
  }

  async send(messages, headers = { "content-type": "application/x-ndjson" }) {
    const body = typeof messages === "string" ? messages : messages.map((m) => JSON.stringify(m)).join("\n");
    return (await this.request("POST", { headers, body })).json?.status;
  }

  async join(topic = "api:lobby") {
    assert.equal(await this.send([["1", "1", topic, "phx_join", {}]]), 200);
    const { status, messages } = await this.poll();
    assert.deepEqual([status, messages], [200, [["1", "1", topic, "phx_reply", { status: "ok", response: {} }]]]);
    return this;
  }

  close() {
    this.agent.destroy();
  }
}

// Fetches all the time, and sends what has gathered meanwhile with one request at a time, as phoenix.js does.
class PollConn extends Poller {
  ws = { readyState: 1 };
  inbox = new Inbox();
  waiting = [];

  // through: gateways of which each request goes to any, as behind a load balancer.
  static async open(gateway, query, { headers = {}, through = [gateway], path, loses } = {}) {
    const conn = await Object.assign(new this(gateway, query, path), { headers, through, loses }).open();
    conn.fetching = conn.fetch().catch(() => conn.end());
    return conn;
  }

  request(...args) {
    if (this.token) this.to = this.through[Math.floor(Math.random() * this.through.length)];
    return super.request(...args);
  }

  async fetch() {
    while (this.ws.readyState === 1) {
      const { json } = await this.request("GET");
      for (const message of json?.messages || []) this.inbox.put(message);
      if (json?.status !== 200 && json?.status !== 204) this.end();
    }
  }

  end() {
    if (this.ws.readyState !== 1) return;
    this.ws.readyState = 3;
    this.inbox.put("(WS close: polls no more)");
    this.close();
  }

  send(message) {
    this.waiting.push(Buffer.isBuffer(message) ? message.toString("base64") : JSON.stringify(message));
    if (!this.sending) this.sending = this.sendAll().catch(() => this.end());
  }

  async sendAll() {
    while (this.waiting.length && this.ws.readyState === 1) {
      const body = this.waiting.splice(0).join("\n");
      const { json } = await this.request("POST", { headers: { "content-type": "application/x-ndjson" }, body });
      if (json?.status !== 200) this.end();
    }
    this.sending = null;
  }

  async join(topic = "api:lobby") {
    this.send(["1", "1", topic, "phx_join", {}]);
    const reply = JSON.parse(await this.inbox.take(5000, `join of ${topic}`));
    assert.deepEqual(reply, ["1", "1", topic, "phx_reply", { status: "ok", response: {} }]);
    return this;
  }

  terminate() {
    this.end();
  }
}

module.exports = { PollConn, Poller };
