// What the tests of troubles share: nodes with tests/hosted/troubles.exs, and many clients that keep trying.
"use strict";
const http = require("node:http");
const net = require("node:net");
const { WebSocket } = require("ws");
const { ROOT, eventually, sleep } = require("../harness");

const ADDRESSES = Array.from({ length: 20 }, (_, i) => `127.0.1.${i + 1}`);
const PATIENCE_MS = 4000;

const startNode = (run, name) =>
  run.beam(name, { main: `Code.require_file("${ROOT}/tests/hosted/troubles_node.exs"); TestNode.main()`, ms: 120000 });

// Breaks the part of that name on these nodes, or cures it if `how` is nil.
const set = (nodes, name, how) => Promise.all(nodes.map((node) => node.run(`Trouble.set("${name}", ${how})`)));

// Each of the following attempts resolves when it has ended in any way. `from` is {gateway, address}.

// Resolves with the status, and as `body` with the name of the node.
const request = (from, path, { patience = PATIENCE_MS, ...more } = {}) =>
  new Promise((resolve) => {
    const options = { host: "127.0.0.1", port: from.gateway.port, localAddress: from.address, path, agent: false };
    const asked = http.request({ ...options, signal: AbortSignal.timeout(patience), ...more }, (response) => {
      let body = "";
      response.on("data", (bytes) => (body += bytes)).on("close", () => resolve({ status: response.statusCode, body }));
    });
    asked.on("error", () => resolve({ status: 0 })).end(more.body);
  });

// Connects, and sends each message [topic, event, payload] after the reply to the one before. It then stays for
// options.stayMs.
const talk = (from, path, query = "", messages = [], options = {}) =>
  new Promise((resolve) => {
    const user = from.user ?? `user=${from.address}`;
    const url = `ws://127.0.0.1:${from.gateway.port}${path}/websocket?vsn=2.0.0&${user}&${query}`;
    const ws = new WebSocket(url, { localAddress: from.address, perMessageDeflate: false, ...options });
    const timer = setTimeout(() => ws.terminate(), PATIENCE_MS);
    let sent = 0;
    const next = () =>
      sent < messages.length
        ? ws.send(JSON.stringify(["1", `${sent + 1}`, ...messages[sent++]]))
        : setTimeout(() => ws.close(), options.stayMs);
    ws.on("open", next).on("error", () => {});
    ws.on("message", (text) => /"phx_(reply|error)"/.test(text) && next());
    ws.on("close", () => resolve(clearTimeout(timer)));
  });

const sendBytes = (from, bytes) =>
  new Promise((resolve) => {
    const socket = net.connect({ host: "127.0.0.1", port: from.gateway.port, localAddress: from.address });
    socket.on("error", () => {}).on("close", resolve).resume().end(bytes);
  });

// Starts attempts of the next two addresses every so often, whether or not the last have ended. The result stops that.
function keepTrying(gateways, attempt, { addresses = ADDRESSES, everyMs = 200 } = {}) {
  const running = new Set();
  let next = 0;
  const timer = setInterval(() => {
    const some = addresses.slice(0, 2).map(() => addresses[next++ % addresses.length]);
    for (const from of gateways.flatMap((gateway) => some.map((address) => ({ gateway, address })))) {
      const one = attempt(from).finally(() => running.delete(one));
      running.add(one);
    }
  }, everyMs);
  return () => {
    clearInterval(timer);
    return Promise.all(running);
  };
}

// Returns the findings as "check severity: text".
const findingsOf = async (gateway) =>
  JSON.parse((await gateway.admin("/findings.json")).body).map((f) => `${f.check} ${f.severity}: ${f.text}`);

// Waits until each gateway has a finding that fits the pattern, or with `present` false until none has.
const awaitFinding = (gateways, pattern, present = true) =>
  Promise.all(
    gateways.map((gateway) =>
      eventually(async () => {
        const found = await findingsOf(gateway);
        if (found.some((text) => pattern.test(text)) === present) return true;
        await sleep(500);
        throw new Error(found.join("\n"));
      }, `${gateway.name} ${present ? "shows" : "has lost"} ${pattern}`),
    ),
  );

module.exports = { ADDRESSES, awaitFinding, findingsOf, keepTrying, request, sendBytes, set, startNode, talk };
