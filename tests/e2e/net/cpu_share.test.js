// One address cannot stall the gateway with work whose price it chooses (W-8100 to W-8111), with default limits. The
// unit tests of cpu_share count the shares with a held clock, and `make bench ONLY=costly_address` has the times.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { once } = require("node:events");
const net = require("node:net");
const { after, before, describe, it } = require("node:test");
const tls = require("node:tls");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { LINUX_ONLY, Run, config, ctl, eventually, freePort, sleep } = require("../harness");
const { hello, keyUpdates, openMany, resetAll } = require("../support/costly");

const COSTLY = "127.0.0.2";
const OFFICE = "127.0.0.3";
const STOP_MS = 240000;
let run, ca, pair, svc;

before(async () => {
  run = await Run.start();
  const certs = new Certs(run);
  ca = certs.authority();
  pair = certs.leaf("gateway", ca);
  svc = await run.beam("svc");
});
after(() => run?.stop());

let gateways = 0;

// The result's `secure` is the target for TLS. openssl is the text of a line of OpenSSL's configuration.
async function start(t, { more = "", listen = "", openssl } = {}) {
  const name = `beamgate${gateways++}x`;
  const port = await freePort();
  const env = { OPENSSL_CONF: `${run.dir}/${name}.cnf` };
  const sections = "openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = own\n[own]\n";
  fs.writeFileSync(env.OPENSSL_CONF, openssl ? `${sections}${openssl}\n` : "");
  const listeners = `listeners: [{port: ${port}, tls_certificate: ${pair.crt}, tls_key: ${pair.key}}]\n`;
  // A stop waits for what a flood has sent, and that gets only its share of the CPU.
  const text = `${config().replace("listen:\n", `$&${listen}`)}${listeners}drain: {timeout_ms: ${STOP_MS}}\n${more}`;
  const gateway = await run.gateway(text, { name, env });
  t.after(() => gateway.stop(STOP_MS));
  return Object.assign(gateway, { secure: { port, ca: ca.pem } });
}

async function echo(conn, msg) {
  assert.equal((await conn.call("echo", { msg })).push.result, msg);
}

describe("the groups of the key exchange", () => {
  // Resolves with whether a client of TLS 1.3 with these groups gets in.
  async function connects({ secure }, ecdhCurve) {
    const socket = tls.connect({ ...secure, host: "127.0.0.1", minVersion: "TLSv1.3", ecdhCurve });
    const failure = await once(socket, "secureConnect").then(() => null, (error) => error);
    socket.destroy();
    if (failure) assert.match(failure.message, /handshake failure/);
    return !failure;
  }

  it("W-8110: refuses finite fields, and lets in every client that also has an elliptic group", async (t) => {
    const gateway = await start(t);
    for (const groups of ["ffdhe2048", "ffdhe3072:ffdhe4096"]) assert.equal(await connects(gateway, groups), false);
    for (const groups of ["X25519", "X448", "P-256", "P-384", "P-521", "ffdhe2048:P-256"])
      assert.equal(await connects(gateway, groups), true, groups);
    await gateway.waitLine(/TLS handshake failed.*no suitable key share/);
  });

  it("W-8110: keeps the operator's choice among the other groups, also after a reload", async (t) => {
    const gateway = await start(t, { openssl: "Groups = ffdhe2048:P-384" });
    assert.equal((await ctl(gateway, "reload")).code, 0);
    assert.equal(await connects(gateway, "P-384"), true);
    for (const groups of ["X25519", "ffdhe2048"]) assert.equal(await connects(gateway, groups), false, groups);
  });

  it("W-8111: keeps finite fields if the operator allows nothing else", async (t) => {
    const gateway = await start(t, { openssl: "Groups = ffdhe2048" });
    assert.equal(await connects(gateway, "ffdhe2048"), true);
  });
});

describe("a costly address", { skip: LINUX_ONLY }, () => {
  // The worker is paused while the input arrives, so that one turn of its loop finds all of it.
  async function fireAtOnce(gateway, flood, andThen = () => {}) {
    const [, worker] = gateway.pids();
    process.kill(worker, "SIGSTOP");
    try {
      await Promise.all(flood.map(({ fire }) => fire()));
      andThen();
    } finally {
      process.kill(worker, "SIGCONT");
    }
    return worker;
  }

  const FLOODS = { "hellos of 64 KB": [hello("large"), 100], "key updates": [keyUpdates, 40] };
  for (const [name, [open, count]] of Object.entries(FLOODS))
    it(`W-8100: does not hold a bystander up with ${name}`, async (t) => {
      const gateway = await start(t, { more: "workers: 1\n", listen: "  handshake_timeout_ms: 120000\n" });
      const bystander = await (await Conn.open(gateway.secure)).join();
      const flood = await openMany(open, gateway.secure, COSTLY, count);
      t.after(() => resetAll(flood));
      await fireAtOnce(gateway, flood, () => bystander.send([null, "beat", "phoenix", "heartbeat", {}]));
      assert.equal((await bystander.recvJson())[1], "beat");
      const answered = flood.filter(({ isAnswered }) => isAnswered()).length;
      assert.ok(answered < count / 2, `${answered} of ${count} were answered before the bystander`);
      await echo(bystander, "mine");
      await eventually(() => flood.some(({ isAnswered }) => isAnswered()), "the costly address is served too");
      assert.ok((await gateway.metric("client_cpu_waits_total")) > 0);
      resetAll(flood);
      bystander.terminate();
    });

  // A trusted proxy has no share, so its hellos make one turn. The pauses stretch that beyond the watchdog's 10 s.
  it("W-8103: does not get a worker killed that makes progress in a long turn", async (t) => {
    const listen = `  trusted_proxies: [${COSTLY}]\n  handshake_timeout_ms: 120000\n`;
    const gateway = await start(t, { more: "workers: 1\n", listen });
    const bystander = await (await Conn.open(gateway)).join();
    const flood = await openMany(hello("p384"), gateway.secure, COSTLY, 900);
    t.after(() => resetAll(flood));
    const worker = await fireAtOnce(gateway, flood);
    const answered = () => flood.filter(({ isAnswered }) => isAnswered()).length;
    for (let pauses = 0; pauses < 12 && answered() < flood.length; pauses++) {
      const before = answered();
      await eventually(() => answered() > before, "the worker goes on");
      process.kill(worker, "SIGSTOP");
      await sleep(1000);
      process.kill(worker, "SIGCONT");
      assert.doesNotMatch(gateway.log(), /worker hangs/);
    }
    resetAll(flood);
    await echo(bystander, "still here");
    bystander.terminate();
  });

  it("W-8101: is named in the log, while an office gets in, and loses no message or order", async (t) => {
    const gateway = await start(t, { more: "workers: 1\n", listen: "  handshake_timeout_ms: 120000\n" });
    const flood = await openMany(hello("large"), gateway.secure, COSTLY, 30);
    t.after(() => resetAll(flood));
    const worker = await fireAtOnce(gateway, flood);
    await eventually(() => flood.some(({ isAnswered }) => isAnswered()), "the flood has begun");
    process.kill(worker, "SIGSTOP");
    await sleep(1000); // The rest of the flood has now waited for long.
    process.kill(worker, "SIGCONT");
    const colleague = async (_, n) => {
      const conn = await Conn.open(gateway.secure, `user_id=u${n}&vsn=2.0.0`, { localAddress: OFFICE });
      const refs = Array.from({ length: 20 }, (_, i) => `${n}.${i}`);
      for (const ref of refs) conn.send([null, ref, "phoenix", "heartbeat", {}]);
      for (const ref of refs) assert.equal((await conn.recvJson())[1], ref);
      await echo(await conn.join(), `from ${n}`);
      conn.terminate();
    };
    await Promise.all(Array.from({ length: 100 }, colleague));
    await gateway.waitLine(/more than its share of the CPU.*peer=127\.0\.0\.2.* waited_ms=\d{4}/);
    resetAll(flood);
  });
});

for (const scheme of ["ws", "wss"]) {
  it(`W-015: a call runs although its client has reset the connection before it was read (${scheme})`, async (t) => {
    const gateway = await start(t, { more: "workers: 0\n" });
    const target = scheme === "wss" ? gateway.secure : gateway;
    const tcp = net.connect(target.port, "127.0.0.1");
    const createConnection = () => (target.ca ? tls.connect({ socket: tcp, host: "127.0.0.1", ca: target.ca }) : tcp);
    const conn = await (await Conn.open(target, undefined, { createConnection })).join();
    await echo(conn, "first"); // A node's first call waits for it, and would end with its client.
    const call = { service: "user_service", request_type: "say", request_id: "last", args: { msg: `bye ${scheme}` } };
    await gateway.freeze();
    await new Promise((resolve) => conn.ws.send(JSON.stringify(["1", "2", "api:lobby", "api", call]), resolve));
    await once(tcp.resetAndDestroy(), "close");
    gateway.thaw();
    await svc.waitLine(new RegExp(`said: bye ${scheme}$`));
  });
}

it("W-8106: counts what a TOON table expands to against limits.bytes_per_s", async (t) => {
  const toon = '  - {path: /toon, serializer: toon, channels: [{topic: "api:*"}]}\n\nservices:';
  const text = `${config().replace("\nservices:", toon)}limits: {bytes_per_s: 100000}\n`;
  const gateway = await run.gateway(text, { name: "toon" });
  t.after(() => gateway.stop());
  const conn = await Conn.open(gateway, "vsn=2.0.0", { path: "/toon/websocket" });
  const table = `t[300]{${"k".repeat(1000)}}:${"\n      1".repeat(300)}`;
  conn.ws.send(`[5]:\n  - null\n  - beat\n  - phoenix\n  - heartbeat\n  - ${table}`);
  assert.match(await conn.recv(), /phx_reply/);
  assert.equal(await gateway.metric("limit_bytes_total"), 1);
  conn.terminate();
});
