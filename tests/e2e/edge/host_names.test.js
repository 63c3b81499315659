// A page on a domain that its owner has pointed at the gateway gets nothing that needs no token.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const { after, before, it } = require("node:test");
const { Conn } = require("../client");
const { Run, freePort, httpGet } = require("../harness");

const SECRET = "s".repeat(32);
const settings = (login) => `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
sockets: [{path: /socket, ${login}, channels: [{topic: "api:*"}]}]
`;
let run, guests, logins, adminPort;

function bearer() {
  const parts = [{ alg: "HS256" }, { sub: "u1", exp: Date.now() / 1000 + 600 }];
  const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `Bearer ${text}.${crypto.createHmac("sha256", SECRET).update(text).digest("base64url")}`;
}

before(async () => {
  run = await Run.start();
  adminPort = await freePort();
  guests = await run.gateway(settings("user_id_param: user_id"), { name: "guests" });
  const login = `auth: [{type: jwt, algorithm: HS256, secret: ${SECRET}}]`;
  logins = await run.gateway(`${settings(login)}admin: {port: ${adminPort}}`, { name: "logins" });
});
after(() => run?.stop());

it("the admin port without a token gives a foreign host name only probes and metrics (N-8703)", async () => {
  const get = (page, host) => httpGet(adminPort, page, { headers: { host: `${host}:${adminPort}` } });
  const open = (host) => {
    const headers = { host: `${host}:${adminPort}`, authorization: bearer() };
    return Conn.open({ port: adminPort }, "vsn=2.0.0", { origin: `http://${headers.host}`, headers });
  };
  for (const host of ["other.test", "localhost.other.test", "127.0.0.1.other.test"]) {
    const { status, body } = await get("/functions.json", host);
    assert.equal(status, 403, host);
    assert.match(body, /set admin.token_file/);
    await assert.rejects(open(host), { status: 403 });
    for (const page of ["/health", "/ready", "/metrics"]) assert.equal((await get(page, host)).status, 200, page);
  }
  for (const host of ["localhost", "127.0.0.1", "[::1]"]) {
    assert.equal((await get("/functions.json", host)).status, 200, host);
    await (await open(host)).close();
  }
});

it("a socket that needs no token refuses a domain that a stranger may have pointed here (P-009)", async () => {
  const statusFor = (gateway, origin, more = {}) => {
    const headers = { host: new URL(origin).host, ...more };
    return Conn.open(gateway, "user_id=u1&vsn=2.0.0", { origin, headers }).then(
      (conn) => conn.close().then(() => 101),
      (error) => error.status,
    );
  };
  for (const origin of ["http://other.test", "http://localhost.other.test:4000", "http://127.0.0.1.other.test"])
    assert.equal(await statusFor(guests, origin), 403, origin);
  await guests.waitLine(/Origin is not allowed.*listen.host/);
  for (const host of ["localhost:4000", "app.localhost", "gateway", "192.168.1.5:4000", "[::1]"])
    assert.equal(await statusFor(guests, `http://${host}`), 101, host);
  // Some native clients send the URL's own scheme, which no page can have.
  for (const scheme of ["https", "ws", "wss"]) assert.equal(await statusFor(guests, `${scheme}://shop.test`), 101);
  assert.equal(await statusFor(logins, "http://shop.test", { authorization: bearer() }), 101);
});
