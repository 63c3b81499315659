// What the tests of certificates and secrets share: a gateway without nodes, and looks at it from outside.
"use strict";
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const tls = require("node:tls");
const { eventually } = require("../harness");
const { startWorkers } = require("./workers_rig");

const ANY_SOCKET = "sockets: [{path: /s, user_id_param: user, channels: [{topic: api}]}]";
let started = 0;

// `workers` may be 0. gateway.rewrite() replaces `text` in its file.
async function startAlone(run, text, { workers = 0, listen = "", admin = "", ...options } = {}) {
  const edit = (usual) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {port: @PORT@, ${listen}}
${usual.match(/^admin: \{port: \d+/m)}, ${admin}}
${usual.match(/^control: .*/m)}
drain: {delay_ms: 0}
${workers ? `workers: ${workers}` : ""}
${/^(sockets|applications):/m.test(text) ? "" : ANY_SOCKET}
${text}
`;
  const name = `keys${started++}`;
  const gateway = await startWorkers(run, workers, { name, edit, ...options });
  const file = `${run.dir}/${name}-${gateway.port}.yml`;
  const first = fs.readFileSync(file, "utf8");
  gateway.rewrite = (next) => fs.writeFileSync(file, first.replace(text, next));
  gateway.health = async () => (await gateway.ctl("health")).out;
  gateway.finds = (pattern) => eventually(async () => pattern.test(await gateway.health()), `finding ${pattern}`);
  // Resolves when each process has logged such a line after the change.
  gateway.notices = async (pattern, change) => {
    const from = gateway.lines.length;
    change();
    const count = () => gateway.lines.slice(from).filter((line) => pattern.test(line)).length;
    await eventually(() => count() >= (workers || 1), `log line ${pattern}`);
  };
  if (workers) await gateway.whole();
  return gateway;
}

// Asks for /health by TLS. Resolves with the certificate's common name, the answer and the session.
async function visit(port, options = {}) {
  const socket = tls.connect({ host: "127.0.0.1", port, rejectUnauthorized: false, ...options });
  const seen = { answer: "" };
  socket.on("session", (session) => (seen.session = session)).on("data", (data) => (seen.answer += data));
  await once(socket, "secureConnect");
  Object.assign(seen, {
    name: socket.getPeerCertificate().subject?.CN,
    resumed: socket.isSessionReused(),
    protocol: socket.alpnProtocol,
  });
  socket.write("GET /health HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
  await once(socket, "close");
  assert.match(seen.answer, /^HTTP\/1.1 200/);
  return seen;
}

function installPair(from, to) {
  fs.copyFileSync(from.crt, to.crt);
  fs.copyFileSync(from.key, to.key);
}

module.exports = { ANY_SOCKET, installPair, startAlone, visit };
