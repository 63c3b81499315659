// Clients that call functions and follow streams with a session, alike by WebSocket, long polling and HTTP.
"use strict";
const assert = require("node:assert/strict");
const { Tab } = require("./sessions");

// Both kinds of client give a result as it is, and an error as {code, outcome}.
class SocketClient {
  static async open(gateway, transport, session) {
    const tab = await Tab.open(gateway, transport, session);
    assert.equal(await tab.join(), "ok");
    return Object.assign(new SocketClient(), { tab, event: session.event ?? "api" });
  }

  // Returns a function that waits for the next answer. Answers to earlier requests are passed over.
  start(name, args = {}) {
    const id = `${++this.tab.refs}`, [service, request_type] = name.split("/");
    const request = { service, request_type, request_id: id, args, with_outcome: true };
    this.tab.conn.send(["1", id, "api:lobby", this.event, request]);
    return async () => {
      const answer = await this.tab.next(({ payload }) => payload.request_id === id && payload.result !== "init");
      return answer.success ? answer.result : answer;
    };
  }

  call(name, args) {
    return this.start(name, args)();
  }

  close() {
    this.tab.conn.terminate();
  }
}

class HttpClient {
  ending = new AbortController();

  constructor(gateway, session) {
    Object.assign(this, { gateway, session });
  }

  post(path, body, accept = "application/json") {
    const authorization = `Bearer ${this.session.token}`;
    return fetch(`http://127.0.0.1:${this.gateway.port}${path}`, {
      method: "POST",
      headers: { "content-type": "application/json", prefer: "with-outcome", accept, authorization },
      body: JSON.stringify(body),
      signal: AbortSignal.any([this.ending.signal, AbortSignal.timeout(120000)]),
    });
  }

  async *events(name, args) {
    const response = await this.post(`/api/${name}`, args, "text/event-stream");
    let text = "";
    for await (const piece of response.body.pipeThrough(new TextDecoderStream())) {
      const lines = (text + piece).split("\n");
      text = lines.pop();
      for (const line of lines) if (line.startsWith("data: ")) yield JSON.parse(line.slice("data: ".length));
    }
  }

  start(name, args = {}) {
    const events = this.events(name, args);
    return async () => (await events.next()).value;
  }

  // A worker that has not cached the token asks the connect function, whose 401 has no outcome (F-265).
  async call(name, args = {}) {
    const response = await this.post(`/api/${name}`, args);
    const answer = await response.json();
    return response.status === 401 ? { outcome: "not_run", ...answer } : answer;
  }

  close() {
    this.ending.abort();
  }
}

const openClient = (gateway, transport, session) =>
  transport === "http" ? new HttpClient(gateway, session) : SocketClient.open(gateway, transport, session);

module.exports = { openClient };
