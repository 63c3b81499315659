// With `renewable`, a fresh token moves the end of an open socket (P-087).
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { after, before, it } = require("node:test");
const { Run, atLast, within } = require("../harness");
const { Conn } = require("../client");

const [SECRET, NEXT_SECRET, WRONG_SECRET] = ["a", "b", "c"].map((letter) => `${letter}123456789abcdef`.repeat(4));
const method = (secret, more = "") =>
  `{type: jwt, algorithm: HS256, secret: "${secret}", audience: web, roles_path: roles, device_id_path: dev${more}}`;
const CONFIG = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
requests: {claims: [org]}
sockets:
  - path: /socket
    channels: [{topic: "api:*"}]
    auth: [${method(SECRET, ", renewable: true")}, ${method(NEXT_SECRET, ", close_on_expiry: false")}]
  - {path: /plain, channels: [{topic: "api:*"}], auth: [${method(SECRET, ", close_on_expiry: true")}]}
`;
const ANN = { iss: "one", sub: "ann", aud: "web", roles: ["a", "b"], dev: "phone", org: { id: 1, plan: "pro" } };
const UNAUTHORIZED = { status: "error", response: { reason: "unauthorized" } };
const HOUR_S = 3600;
let run, gateway;

function jwt(lifeS, claims = {}, secret = SECRET) {
  const b64 = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const text = `${b64({ alg: "HS256" })}.${b64({ ...ANN, exp: Date.now() / 1000 + lifeS, ...claims })}`;
  return `${text}.${crypto.createHmac("sha256", secret).update(text).digest("base64url")}`;
}

const open = (token = jwt(HOUR_S), socket = "socket") =>
  Conn.open(gateway, `vsn=2.0.0&token=${token}`, { path: `/${socket}/websocket` });
const hoursOf = (reply) => Math.round(reply.response.expires_in_ms / 1000 / HOUR_S);

async function push(conn, event, payload = {}) {
  conn.send(["1", "2", "beamgate:token", event, payload]);
  return (await conn.recvJson())[4];
}

before(async () => {
  run = await Run.start();
  gateway = await run.gateway(CONFIG);
});
after(() => run?.stop());

it("tells the time that is left, and takes an equal token of any method", async () => {
  const conn = await open();
  assert.equal(hoursOf(await push(conn, "phx_join")), 1);
  const reordered = { roles: ["b", "a"], org: { plan: "pro", id: 1 }, jti: "new" };
  assert.equal(hoursOf(await push(conn, "renew", { token: jwt(2 * HOUR_S, reordered) })), 2);
  assert.equal(hoursOf(await push(conn, "renew", { token: jwt(3 * HOUR_S, {}, NEXT_SECRET) })), 3);
});

it("ends the socket with its newest token, also if that token's method would not", async () => {
  const conn = await open();
  let lifeS = 0.25;
  while ((await push(conn, "renew", { token: jwt(lifeS, {}, NEXT_SECRET) })).status !== "ok")
    assert.ok((lifeS *= 2) < 30);
  assert.deepEqual(await within(atLast(10000), conn.closed, "the close"), { code: 1008, reason: "token expired" });
});

it("refuses any other token, and then changes nothing", async () => {
  const conn = await open();
  const others = [
    ...[{ iss: "two" }, { iss: undefined }, { sub: "bob" }, { dev: "tablet" }, { dev: undefined }, { aud: "other" }],
    ...[{ sub: "anna" }, { sub: "an" }, { dev: "phone2" }, { roles: ["a", "bb"] }, { roles: ["a", "a"] }],
    ...[{ roles: ["a"] }, { roles: ["a", "b", "c"] }, { org: { id: 2, plan: "pro" } }, { org: undefined }],
  ].map((claims) => jwt(2 * HOUR_S, claims));
  const tokens = [...others, jwt(-HOUR_S), jwt(2 * HOUR_S, {}, WRONG_SECRET), "", "é\0", "x".repeat(20000), 1, null];
  for (const payload of [...tokens.map((token) => ({ token })), {}])
    assert.deepEqual(await push(conn, "renew", payload), UNAUTHORIZED);
  assert.equal((await push(conn, "refresh")).response.reason, "unknown event");
  assert.equal(hoursOf(await push(conn, "phx_join")), 1);
  await gateway.waitLine(/a token's renewal is refused.*it has another issuer/);
});

it("renews nothing without the option", async () => {
  const token = jwt(2 * HOUR_S);
  assert.equal((await push(await open(jwt(HOUR_S), "plain"), "renew", { token })).response.reason, "unmatched topic");
  const lasting = await open(jwt(HOUR_S, {}, NEXT_SECRET));
  assert.deepEqual(await push(lasting, "phx_join"), { status: "ok", response: {} });
  assert.deepEqual(await push(lasting, "renew", { token }), UNAUTHORIZED);
});

it("limits renewals, whether they are taken or refused", async () => {
  const strict = await run.gateway(`${CONFIG}limits: {joins_per_s: 1}\n`, { name: "strict" });
  for (const token of [jwt(HOUR_S), "wrong"]) {
    const conn = await Conn.open(strict, `vsn=2.0.0&token=${jwt(HOUR_S)}`);
    for (let count = 0; (await push(conn, "renew", { token })).response.reason !== "too many renewals"; count++)
      assert.ok(count < 400);
  }
});
