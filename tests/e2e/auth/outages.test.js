// 403 means that somebody has refused the client. If nobody could be asked, it gets the status of an outage (P-007).
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { after, before, it } = require("node:test");
const { Run, freePort, httpGet } = require("../harness");
const { Conn } = require("../client");
const { OWN_PORT, startCompared } = require("../support/own_port");

const b64 = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
const SIGNATURE = crypto.randomBytes(256).toString("base64url");
const TOKEN = `${b64({ alg: "RS256", kid: "a" })}.${b64({ sub: "u" })}.${SIGNATURE}`;
const AWAY = '["away@127.0.0.1"]';
let run, text;

before(async () => {
  run = await Run.start();
  text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets:
  - path: /function
    auth: [{type: remote, param: token, module: Auth, function: connect, nodes: ${AWAY}}]
    channels: [{topic: "*", functions: ["*/*"]}]
  - path: /issuer
    auth: [{type: jwt, jwks_url: "http://127.0.0.1:${await freePort()}/keys", audience: web}]
    channels: [{topic: "*", functions: ["*/*"]}]
  - path: /origin
    auth: [{type: param, param: token}]
    check_origin: remote
    origin_module: Auth
    origin_function: allowed?
    origin_nodes: ${AWAY}
    channels: [{topic: "*"}]
`;
});
after(() => run?.stop());

// Returns the status of a WebSocket, and that in the body of long polling.
async function statuses(gateway, socket, token = TOKEN) {
  const query = `vsn=2.0.0${token ? `&token=${token}` : ""}`;
  const headers = socket === "origin" ? { origin: "https://shop.example" } : {};
  const upgrade = await Conn.open(gateway, query, { path: `/${socket}/websocket`, headers }).catch((e) => e);
  const poll = await httpGet(gateway.port, `/${socket}/longpoll?${query}`, { headers });
  return [upgrade.status, JSON.parse(poll.body).status];
}

it("a function without a node, and an issuer that has never answered, give 503", async () => {
  const gateway = await run.gateway(text);
  for (const socket of ["function", "issuer", "origin"])
    assert.deepEqual(await statuses(gateway, socket), [503, 500], socket);
  assert.deepEqual(await statuses(gateway, "function", null), [403, 403], "no token");
  assert.deepEqual(await statuses(gateway, "issuer", "nonsense"), [403, 403], "a token that no key could mend");
});

it("a socket that an application may share admits nobody before that has named its paths (H-057)", async () => {
  const shared = (more) => `${text}  - {path: /own, user_id_param: token, channels: [{topic: "*"}]}
applications: [{nodes: ${AWAY}, endpoint: App.Endpoint${more}}]\n`;
  const opened = (conn) => conn.close().then(() => 101);
  const status = (to) => Conn.open(to, "vsn=2.0.0&token=u", { path: "/own/websocket" }).then(opened, (e) => e.status);
  const unknown = await run.gateway(shared(""), { name: "unknown", wait: false });
  const known = await run.gateway(shared(", paths: [/live]"), { name: "known", wait: false });
  for (const gateway of [unknown, known]) await gateway.waitLine(/cannot connect.*away@/);
  assert.deepEqual([await status(unknown), await status(known)], [503, 101]);
  assert.equal((await unknown.get("/own/longpoll?vsn=2.0.0&token=u")).status, 503);
});

it("the clients that are refused are those that the own port refuses", OWN_PORT, async () => {
  const app = await startCompared(run, "app");
  const socket = `  - path: /socket
    auth: [{type: remote, module: Compared.Auth, function: connect, nodes: [${app.node}]}]
    channels: [{topic: "*", functions: ["*/*"]}]\n`;
  const gateway = await run.gateway(text + socket, { name: "compared" });
  await gateway.waitLine(/link up.*app@/);
  const opened = (conn) => conn.close().then(() => 101);
  const status = (server, token) => Conn.open(server, `vsn=2.0.0&token=${token}`).then(opened, (e) => e.status);
  const all = (server) => Promise.all(["valid", "forged", "raises", "slow", "away"].map((t) => status(server, t)));
  const [own, ours] = await Promise.all([app, gateway].map(all));
  assert.deepEqual(own, [101, 403, 500, 500, 500]);
  assert.deepEqual(ours, [101, 403, 503, 503, 503]);
});
