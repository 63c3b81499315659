// Clients that number their messages (L-090): NumberedPoller for single requests, NumberedConn for a conversation.
"use strict";
const assert = require("node:assert/strict");
const { PollConn, Poller } = require("./poller");

const LINES = { "content-type": "application/x-ndjson" };
const BATCH_MAX = 100;
const TRIES = 12;

// The query as phoenix.js writes it. A number that is null is left out.
function withNumber(query, name, number, resumes = false) {
  return `${query}${number === null ? "" : `&phx%3A${name}=${number}`}${resumes ? "&phx%3Aresume=1" : ""}`;
}

class NumberedPoller extends Poller {
  // Both resolve with the answer's JSON.
  async get(ack, { resumes, signal } = {}) {
    return (await this.request("GET", { query: withNumber(this.query, "ack", ack, resumes), signal })).json;
  }

  async post(seq, messages) {
    const body = messages.map((message) => JSON.stringify(message)).join("\n");
    return (await this.request("POST", { query: withNumber(this.query, "seq", seq), headers: LINES, body })).json;
  }
}

// It repeats a request that has failed. With the option `loses`, it also throws away each answer for which that
// function returns true. An answer that breaks the rules is put into the inbox, where no test expects it.
class NumberedConn extends PollConn {
  received = 0;
  sent = 0;
  repeats = 0;

  async insist(method, optionsOf) {
    for (let tries = 0; tries < TRIES && this.ws.readyState === 1; tries++, this.repeats++) {
      const { json } = await this.request(method, optionsOf(tries)).catch(() => ({}));
      if (json && !(tries < TRIES / 2 && this.loses?.())) return json;
    }
    return { status: 0 };
  }

  breach(answer) {
    this.inbox.put(JSON.stringify([null, null, "numbers", "breach", { received: this.received, answer }]));
    this.end();
  }

  async fetch() {
    while (this.ws.readyState === 1) {
      const optionsOf = (tries) => ({ query: withNumber(this.query, "ack", this.received, tries > 0) });
      const answer = await this.insist("GET", optionsOf);
      if (answer.status !== 200 && answer.status !== 204) return this.end();
      if (answer.last !== this.received + answer.messages.length) return this.breach(answer);
      this.received = answer.last;
      for (const message of answer.messages) this.inbox.put(message);
    }
  }

  async sendAll() {
    while (this.waiting.length && this.ws.readyState === 1) {
      const lines = this.waiting.splice(0, BATCH_MAX);
      const options = { query: withNumber(this.query, "seq", this.sent + 1), headers: LINES, body: lines.join("\n") };
      const answer = await this.insist("POST", () => options);
      if (answer.status !== 200) this.end();
      else if (answer.seq !== this.sent + 1) this.breach(answer);
      this.sent += lines.length;
    }
    this.sending = null;
  }

  // Sends so many heartbeats at once, and asserts that each is answered once and in its order.
  async beat(count, name = "") {
    for (let n = 0; n < count; n++) this.send([null, `${name}${n}`, "phoenix", "heartbeat", {}]);
    for (let n = 0; n < count; n++) {
      const text = await this.inbox.take();
      assert.ok(text.startsWith(`[null,"${name}${n}",`), `${name}${n}: ${text}`);
    }
  }
}

module.exports = { NumberedConn, NumberedPoller };
