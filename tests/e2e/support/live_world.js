// The generated client with a held clock, on a channel whose other end answers as a gateway does. Its live function
// returns {user, row, version}, and "save" changes a row. A twin hears only of its own row, unless hearsAll is set.
"use strict";
const { runInThisContext } = require("node:vm");
const { clientSource, compileClient } = require("./till");

const CODE = compileClient(clientSource());
const build = runInThisContext(`(setTimeout, clearTimeout, Date, Math) => ${CODE}`);
const settle = () => new Promise(setImmediate);

const BUSY = { code: "unavailable", error: "Service temporarily unavailable", can_retry: true };
const LIMITED = { code: "resource_exhausted", error: "Rate limit exceeded. Please retry after 5 seconds." };
const MISSING = { code: "not_found", error: "not_found" };

class LiveWorld {
  now = 1e6;
  timers = new Set();
  user = "ann";
  versions = [0, 0, 0];
  requests = []; // all that have reached the gateway
  twins = new Map();
  connection = {}; // is replaced at each connect, and null in between
  listeners = {};
  lineMs = 20;
  pushes = 0;
  hearsAll = false;
  workMs = () => 0;
  noticeMs = () => 0;
  refusal = () => undefined;

  constructor(random = () => 0) {
    const math = Object.assign(Object.create(Math), { random });
    const setTimer = (callback, ms) => this.later(ms, callback);
    this.client = build(setTimer, (timer) => this.timers.delete(timer), { now: () => this.now }, math);
    this.api = this.client.createClient(this.channel());
  }

  later(ms, callback) {
    const timer = { callback, at: this.now + Math.ceil(ms) };
    this.timers.add(timer);
    return timer;
  }

  sleep(ms) {
    return new Promise((resolve) => this.later(ms, resolve));
  }

  async pass(ms) {
    const end = this.later(ms, () => {});
    for (await settle(); this.timers.has(end); await settle()) {
      const next = [...this.timers].reduce((first, timer) => (timer.at < first.at ? timer : first));
      this.timers.delete(next);
      this.now = next.at;
      next.callback();
    }
  }

  // Runs the callback after that time, unless the connection has ended by then.
  whileConnected(ms, callback) {
    const { connection } = this;
    this.later(ms, () => connection === this.connection && callback());
  }

  channel() {
    const isConnected = () => this.connection !== null;
    const stop = ({ payload }) => this.whileConnected(this.lineMs, () => this.twins.delete(payload.request_id));
    return {
      socket: { isConnected, makeRef: () => "2", push: stop, conn: {} },
      canPush: isConnected,
      joinRef: () => "1",
      on: (event, listener) => (this.listeners[event] ??= []).push(listener),
      onError: (listener) => (this.listeners.error = [listener]),
      onClose() {},
      push: (_event, payload) => {
        const ref = `push ${++this.pushes}`;
        const push = { ref, receive: (status, hook) => Object.assign(push, { [status]: hook }) };
        const reply = () => {
          this.emit("phx_reply", { status: "ok" }, ref);
          push.ok();
        };
        const request = JSON.parse(JSON.stringify(payload));
        this.whileConnected(this.lineMs, () => this.serve(request, () => this.whileConnected(this.lineMs, reply)));
        return Object.assign(push, { cancelTimeout() {}, cancelRefEvent() {} });
      },
    };
  }

  emit(event, ...args) {
    for (const listener of this.listeners[event]) listener(...args);
  }

  respond({ request_id }, fields) {
    const response = { request_id, success: !fields.error, ...fields };
    this.whileConnected(this.lineMs, () => this.emit("phoenix_gen_api", response));
  }

  chunk(request, result, more) {
    this.respond(request, { async: true, has_more: true, result, ...more });
  }

  serve(request, reply) {
    const { row } = request.args;
    const refusal = this.refusal(request);
    this.requests.push({ ...request, at: this.now });
    if (!refusal && request.request_type === "get:changes") return this.startTwin(request, reply);
    if (!refusal && request.request_type === "save") this.write(row);
    const result = { user: this.user, row, version: this.versions[row] };
    this.whileConnected(this.workMs(), () => {
      this.respond(request, refusal ? { outcome: "not_run", ...refusal } : { result });
      reply();
    });
  }

  startTwin(request, reply) {
    this.twins.set(request.request_id, request);
    this.chunk(request, "init");
    reply();
    this.chunk(request, true);
  }

  write(row) {
    this.versions[row]++;
    for (const twin of this.twins.values())
      if (this.hearsAll || twin.args.row === row) this.whileConnected(this.noticeMs(), () => this.chunk(twin, true));
  }

  interruptTwins() {
    for (const twin of this.twins.values()) this.respond(twin, { code: "internal", error: "gone", interrupted: true });
    this.twins.clear();
  }

  disconnect() {
    this.connection = null;
    this.twins.clear();
    this.emit("error");
  }

  connect(user = this.user) {
    this.user = user;
    this.connection = {};
    this.emit("phx_reply", { status: "ok" }, "1");
  }

  sent(name) {
    return this.requests.filter(({ request_type }) => request_type === name);
  }
}

module.exports = { BUSY, LIMITED, LiveWorld, MISSING };
