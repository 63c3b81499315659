// Pebble, the ACME server for tests, with a name server that leads every name to ADDRESS. It runs only in a network
// namespace without a way out, so no mistake can reach a public authority.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const https = require("node:https");
const os = require("node:os");
const { buffer } = require("node:stream/consumers");
const { Certs } = require("../certs");
const { Child, Run, eventually, freePort, httpGet } = require("../harness");
const { write } = require("./manual");
const { shell } = require("./platform");
const { connects } = require("./run_rig");
const { server, startServer } = require("./servers");

const ADDRESS = "127.0.0.7"; // A port that is bound to 127.0.0.1 does not answer there.
const DNS_PORT = 8053;
const DNS_CONTROL_PORT = 8055;

// Resolves with the answer on a new connection, and with the serial number of the server's certificate.
async function request(options, body) {
  const [response] = await once(https.request({ agent: false, ...options }).end(body), "response");
  const serial = response.socket.getPeerCertificate()?.serialNumber;
  return { status: response.statusCode, headers: response.headers, serial, body: String(await buffer(response)) };
}

// Starts the run of a file that has called enterNamespaces(). /var/lib is then empty.
async function startIsolatedRun() {
  assert.deepEqual(Object.keys(os.networkInterfaces()), [], "this is no new network namespace");
  await shell("ip link set lo up; mount -t tmpfs -o mode=755 none /var/lib");
  const run = await Run.start();
  for (const name of Object.keys(run.env)) if (/_proxy$|^STATE_DIRECTORY$/i.test(name)) delete run.env[name];
  const unused = ["-http01=", "-https01=", "-tlsalpn01=", "-defaultIPv6="];
  startServer(run, "pebble-challtestsrv", [...unused, `-dns01=127.0.0.1:${DNS_PORT}`, `-defaultIPv4=${ADDRESS}`]);
  await eventually(() => connects(DNS_PORT), "the name server listens");
  return run;
}

// Has the name server lead a name to the gateway, or fail for it.
async function setDns(host, leadsHere) {
  const request = { method: "POST", body: JSON.stringify({ host }) };
  assert.equal((await httpGet(DNS_CONTROL_PORT, leadsHere ? "/clear-servfail" : "/set-servfail", request)).status, 200);
}

// Clients reach pebble through a relay. It lists the `paths`, answers 503 while `down` is set, with any
// `retryAfterS`, and holds each answer back until `beforeAnswer()` has resolved.
async function startPebble(run, { lifetimeS = 90 * 86400, refusedNonces = 0, httpPort = 80, relayPort = 0 } = {}) {
  const certs = new Certs(run);
  const ca = certs.authority();
  const leaf = certs.leaf("pebble", ca);
  const [port, managementPort] = [await freePort(), await freePort()];
  const settings = {
    listenAddress: `127.0.0.1:${port}`,
    managementListenAddress: `127.0.0.1:${managementPort}`,
    certificate: leaf.crt,
    privateKey: leaf.key,
    certificateValidityPeriod: lifetimeS,
    httpPort,
  };
  const file = write(certs.dir, "pebble.json", JSON.stringify({ pebble: settings }));
  const env = { PEBBLE_VA_NOSLEEP: "1", PEBBLE_AUTHZREUSE: "0", PEBBLE_WFE_NONCEREJECT: String(refusedNonces) };
  const args = ["-strict", "-config", file, "-dnsserver", `127.0.0.1:${DNS_PORT}`];
  const pebble = run.add(new Child("pebble", server("pebble"), args, { env }));
  const local = { host: "127.0.0.1", ca: ca.pem };
  const root = await eventually(() => request({ ...local, port: managementPort, path: "/roots/0" }), "pebble's root");
  await eventually(() => connects(port), "pebble listens");

  async function pass(from, to) {
    const { url: path, method, headers } = from;
    pebble.paths.push(path);
    const pause = pebble.retryAfterS ? { "retry-after": pebble.retryAfterS } : {};
    const outage = { status: 503, headers: pause, body: '{"detail": "Down for maintenance"}' };
    const answer = pebble.down ? outage : await request({ ...local, port, path, method, headers }, await buffer(from));
    if (answer.body.includes(":badNonce")) pebble.badNonces++;
    await pebble.beforeAnswer?.(path);
    to.writeHead(answer.status, answer.headers).end(answer.body);
  }
  const pair = { cert: fs.readFileSync(leaf.crt), key: fs.readFileSync(leaf.key) };
  const relay = https.createServer(pair, (from, to) => pass(from, to).catch(() => to.destroy()));
  await once(relay.unref().listen(relayPort, "127.0.0.1"), "listening");
  return Object.assign(pebble, {
    url: `https://127.0.0.1:${relay.address().port}/dir`,
    caFile: ca.crt,
    root: root.body,
    paths: [],
    badNonces: 0,
    issued: () => pebble.lines.filter((line) => line.includes("Issued certificate")).length,
    // Asks port 443 as a client that trusts only this authority.
    visit: (name, options, body) =>
      request({ host: ADDRESS, servername: name, ca: root.body, path: "/health", ...options }, body),
  });
}

module.exports = { setDns, startIsolatedRun, startPebble };
