// Tabs that follow a live result with the generated client, and remember what they would show.
"use strict";
const { LongPoll, Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { eventually } = require("../harness");

// Returns a client of the gateway on this port, by "channel", "polling" or "fetch". It has a close(), and an
// abandon() that says no goodbye, like a closed tab.
function connect({ createClient, createHttpClient }, way, port, token, topic = "api") {
  if (way === "fetch")
    return { ...createHttpClient(`http://127.0.0.1:${port}/api`, { token: () => token }), close() {}, abandon() {} };
  const transport = way === "polling" ? LongPoll : WebSocket;
  const socket = new Socket(`ws://127.0.0.1:${port}/socket`, { transport, params: token ? { token } : {} });
  const channel = socket.channel(topic);
  socket.connect();
  channel.join();
  // The gateway does not notice the end of long polling, and its stop would wait with the streams' messages.
  async function close() {
    const mustWait = transport === LongPoll && channel.state === "joined";
    const left = new Promise((resolve) => socket.onMessage(({ event }) => event === "phx_close" && resolve()));
    channel.leave(1);
    if (mustWait) await left;
    socket.disconnect();
  }
  return { ...createClient(channel), close, abandon: () => socket.disconnect() };
}

class Tab {
  results = [];
  isStale = false;
  failures = 0;

  constructor(api, name, args) {
    this.loop = api.live(name, args, { onStale: () => this.onStale() });
    this.ended = this.read().catch((error) => (this.error = error));
  }

  onStale() {
    this.isStale = true;
    this.failures++;
  }

  async read() {
    for await (const result of this.loop) {
      this.results.push(result);
      this.isStale = false;
    }
  }

  get shown() {
    return this.results.at(-1);
  }

  close() {
    return this.loop.return();
  }
}

// Waits until each tab has a result that fits, and takes it as current. A loop that has ended fails at once.
async function allShow(tabs, fits, what, ms) {
  const failed = () => tabs.find((tab) => tab.error);
  const isCurrent = (tab, index) => !tab.isStale && tab.results.length > 0 && fits(tab.shown, index);
  await eventually(() => failed() || tabs.every(isCurrent), what, ms);
  if (failed()) throw failed().error;
}

module.exports = { Tab, allShow, connect };
