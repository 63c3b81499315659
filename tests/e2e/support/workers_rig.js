// What the tests of workers share: a gateway with workers, its command line, and clients that check every answer.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { BINARY, atLast, config, eventually, freePort, httpGet, sleep } = require("../harness");

const FULL = Boolean(process.env.WORKERS_FULL);
const MANY = "limits: {max_connections_per_address: 5000, connects_per_s_per_address: 100000}\n";

// Starts a gateway with so many workers and an admin port. more is appended to the configuration, and edit changes it.
async function startWorkers(run, count, { more = "", edit = (text) => text, name = "beamgate", ...options } = {}) {
  const adminPort = await freePort();
  const socket = path.join(run.dir, `${name}-${adminPort}.sock`);
  const text = `${config()}workers: ${count}\nadmin: {port: ${adminPort}}\ncontrol: {socket: ${socket}}\n${MANY}`;
  const gateway = await run.gateway(edit(text + more), { name, ...options });
  gateway.ctl = (...args) =>
    new Promise((resolve) => {
      const limits = { timeout: atLast(120000), maxBuffer: 1 << 28 };
      execFile(BINARY, ["ctl", "-s", socket, "--json", ...args], limits, (error, out, err) =>
        resolve({ code: error ? error.code : 0, out, err }),
      );
    });
  gateway.json = async (...args) => {
    const got = await gateway.ctl(...args);
    assert.equal(got.code, 0, `${got.err}${got.out}\n${gateway.log()}`);
    return JSON.parse(got.out);
  };
  gateway.whole = () =>
    eventually(async () => {
      const workers = await gateway.json("workers");
      return workers.length === count && workers.every((w) => w.state === "ready") && workers;
    }, "all workers are ready");
  gateway.scrape = async () => {
    const page = await httpGet(adminPort, "/metrics");
    assert.equal(page.status, 200);
    const samples = page.body.split("\n").filter((line) => line && !line.startsWith("#"));
    return new Map(samples.map((line) => [line.replace(/ \S+$/, ""), Number(line.split(" ").at(-1))]));
  };
  return Object.assign(gateway, { adminPort, socket });
}

function isRunning(pid) {
  try {
    return !/^State:\s+[ZX]/m.test(fs.readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}

// Every counter of the first page is on the second, and is not lower there.
function assertNotBackwards(before, after) {
  for (const [name, value] of before)
    if (/_(total|count|sum|bucket)(\{|$)/.test(name))
      assert.ok(after.get(name) >= value, `${name} went from ${value} to ${after.get(name)}`);
}

// Clients of phoenix.js that call echo over and over, and reconnect by themselves.
class Crowd {
  constructor(gateway, size, pauseMs) {
    Object.assign(this, { answers: 0, wrong: [], failedConnects: [], closes: [], unanswered: 0, running: true });
    const crowd = this;
    class Watched extends WebSocket {
      constructor(url, protocols) {
        super(url, protocols);
        let opened = false;
        this.once("open", () => (opened = true));
        this.on("error", (error) => opened || !crowd.running || crowd.failedConnects.push(error.message));
        this.once("close", (code) => opened && crowd.running && crowd.closes.push(code));
      }
    }
    this.members = Array.from({ length: size }, (_, i) => {
      const soon = () => 20 + Math.random() * 100;
      const timing = { reconnectAfterMs: soon, rejoinAfterMs: () => atLast(0), timeout: atLast(0) };
      const socket = new Socket(gateway.url, { transport: Watched, params: { user_id: `u${i}` }, ...timing });
      const channel = socket.channel("api:lobby");
      socket.connect();
      channel.join();
      return { socket, channel, name: `u${i}` };
    });
    this.loops = this.members.map((member) => this.keepCalling(member, pauseMs));
  }

  async keepCalling({ socket, channel, name }, pauseMs) {
    let settle = () => {};
    channel.on("api", (answer) => settle(answer));
    socket.onClose(() => settle(null));
    for (let n = 0; this.running; n++) {
      await sleep(pauseMs * (0.5 + Math.random()));
      if (!channel.canPush()) continue;
      const id = `${name}_${n}`;
      const answered = new Promise((resolve) => (settle = resolve));
      const request = { service: "user_service", request_type: "echo", request_id: id, args: { msg: id } };
      const push = channel.push("api", request);
      const answer = await answered;
      push.cancelTimeout();
      if (!answer) this.unanswered++;
      else if (answer.success && answer.request_id === id && JSON.stringify(answer.result).includes(id)) this.answers++;
      else this.wrong.push(answer);
    }
  }

  // Resolves when all have joined, and as many further answers have come as there are clients.
  async served() {
    await eventually(() => this.members.every((member) => member.channel.canPush()), "all clients have joined");
    const wanted = this.answers + this.members.length;
    await eventually(() => this.answers >= wanted, "further answers");
  }

  // The reporter cuts nested values short, so the message has them as text.
  assertFaultless() {
    const faults = [...this.failedConnects, ...this.wrong].map((fault) => JSON.stringify(fault));
    const summary = `${this.failedConnects.length} failed connects and ${this.wrong.length} wrong answers`;
    assert.equal(faults.length, 0, [summary, ...faults.slice(0, 20)].join("\n"));
  }

  async stop() {
    this.running = false;
    await Promise.all(this.loops);
    for (const { socket, channel } of this.members) {
      channel.leave();
      socket.disconnect();
    }
  }
}

module.exports = { Crowd, FULL, assertNotBackwards, isRunning, startWorkers };
