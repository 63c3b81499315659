// What the tests of workers share: a gateway with workers, its command line, and clients that check every answer.
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { Socket } = require("phoenix");
const { WebSocket } = require("ws");
const { Conn } = require("../client");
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
  gateway.replaceAll = async () => {
    // Workers note what they have ten times a second. One that answers after that time has done so.
    await sleep(110);
    await gateway.json("stats");
    const old = await gateway.whole();
    for (const { pid } of old) process.kill(pid, "SIGKILL");
    const isNew = (worker) => old.every(({ pid }) => pid !== worker.pid);
    await eventually(async () => (await gateway.whole()).every(isNew), "the successors are ready");
  };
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

// Puts a file in the program's place as a package manager does, so the old one lives on only where it is open.
function install(from, program) {
  fs.copyFileSync(from, `${program}.new`);
  fs.renameSync(`${program}.new`, program);
}

// Signs a token with a secret or with a private key.
function jwt(key) {
  const b64 = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const isSecret = typeof key === "string";
  const claims = { sub: "u", aud: "web", exp: Math.floor(Date.now() / 1000) + 600 };
  const text = `${b64({ alg: isSecret ? "HS256" : "ES256", kid: "one" })}.${b64(claims)}`;
  const signature = isSecret
    ? crypto.createHmac("sha256", key).update(text).digest()
    : crypto.sign("sha256", text, { key, dsaEncoding: "ieee-p1363" });
  return `${text}.${signature.toString("base64url")}`;
}

// Starts an issuer of tokens on loopback. It answers 503 while `down` is set.
async function startIssuer() {
  const { publicKey, privateKey } = crypto.generateKeyPairSync("ec", { namedCurve: "P-256" });
  const keys = [{ ...publicKey.export({ format: "jwk" }), kid: "one", alg: "ES256" }];
  const issuer = { down: false, token: jwt(privateKey) };
  const server = http.createServer((_, response) =>
    response.writeHead(issuer.down ? 503 : 200, { connection: "close" }).end(JSON.stringify({ keys })),
  );
  await new Promise((resolve) => server.unref().listen(0, "127.0.0.1", resolve));
  return Object.assign(issuer, { url: `http://127.0.0.1:${server.address().port}/keys` });
}

// Returns a row of `sockets` for tokens that are checked with these keys.
const jwtSocket = (name, keys) =>
  `  - {path: /${name}, auth: [{type: jwt, audience: web, ${keys}}],
     channels: [{topic: "api:*", event: api, functions: ["*/*"]}]}\n`;

// Resolves with the status of a login at the socket of that name.
const login = (gateway, name, token) =>
  Conn.open(gateway, `vsn=2.0.0&token=${token}`, { path: `/${name}/websocket` }).then(
    (conn) => conn.close().then(() => 101),
    (error) => error.status ?? error.message,
  );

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

module.exports = {
  Crowd,
  FULL,
  assertNotBackwards,
  install,
  isRunning,
  jwt,
  jwtSocket,
  login,
  startIssuer,
  startWorkers,
};
