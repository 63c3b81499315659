// A socket with a JWT: its end, and the claims and keys that it takes.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { eventually } = require("../harness");
const { HEAD, startTopics } = require("../support/topics_rig");

const SECRET = "s".repeat(32);
// Nothing here names a PubSub.
const tokens = (keysFile) => `${HEAD}
sockets:
  - path: /socket
    id: "users:{user_id}"
    auth:
      - {type: jwt, algorithm: HS256, secret: ${SECRET}}
      - {type: jwt, jwks_file: ${keysFile}, audience: web}
    channels: [{topic: "list:*", broadcasts: true}]`;

const b64 = (value) => Buffer.from(value).toString("base64url");
const claims = (more = "", lifeS = 600) => `{"sub":"u1","aud":"web","exp":${Date.now() / 1000 + lifeS}${more}}`;
const hmac = (text) => crypto.createHmac("sha256", SECRET).update(text).digest();

function jwt(body, header = { alg: "HS256" }, sign = hmac) {
  const text = `${b64(JSON.stringify(header))}.${b64(body)}`;
  return `${text}.${b64(sign(text))}`;
}

// Returns a key whose x is published as `change` makes it, and a token of that key.
function oddKey(kid, namedCurve, bits, change) {
  for (;;) {
    const { publicKey, privateKey: key } = crypto.generateKeyPairSync("ec", { namedCurve });
    const jwk = publicKey.export({ format: "jwk" });
    const x = change(Buffer.from(jwk.x, "base64url"));
    const sign = (text) => crypto.sign(`sha${bits}`, Buffer.from(text), { key, dsaEncoding: "ieee-p1363" });
    if (x) return { jwk: { ...jwk, kid, x: b64(x) }, token: jwt(claims(), { alg: `ES${bits}`, kid }, sign) };
  }
}

const KEYS = {
  whole: oddKey("whole", "P-256", 256, (x) => x),
  short: oddKey("short", "P-521", 512, (x) => x[0] === 0 && x.subarray(1)),
  padded: oddKey("padded", "P-256", 256, (x) => Buffer.concat([Buffer.of(0), x])),
  tooLarge: oddKey("large", "P-256", 256, (x) => Buffer.concat([Buffer.of(1), x])),
};
let run, svc, logins, broadcast;

before(async () => {
  ({ run, svc, broadcast } = await startTopics());
  const keysFile = `${run.dir}/keys.json`;
  fs.writeFileSync(keysFile, JSON.stringify({ keys: Object.values(KEYS).map(({ jwk }) => jwk) }));
  logins = await run.gateway(tokens(keysFile), { name: "logins" });
});
after(() => run?.stop());

const withToken = (token) => Conn.open(logins, "vsn=2.0.0", { headers: { authorization: `Bearer ${token}` } });
const statusOf = (token) =>
  withToken(token).then(
    (conn) => conn.close().then(() => 101),
    (error) => error.status,
  );

describe("a socket with a JWT", () => {
  it("ends when the token expires (P-086)", async () => {
    const conn = await eventually(() => withToken(jwt(claims("", 1))).catch(() => null), "a token is still fresh");
    assert.equal(await conn.recv(), '(WS close code=1008 reason="token expired")');
  });

  it("ends at a logout on a PubSub that nobody has named, whose other broadcasts stay private (B-8701)", async () => {
    const conn = await (await withToken(jwt(claims()))).join("list:1");
    const members = () => svc.run("TestPubSub.members(MyApp.PubSub.Adapter)");
    const gateways = async (name) => (await members()).split(name).length;
    await eventually(async () => (await gateways("logins")) === (await gateways("topics")), "it has joined the PubSub");
    await broadcast("list:1", "internal");
    await broadcast("users:u1", "disconnect");
    assert.match(await conn.recv(), /^\(WS close/);
  });

  it("takes large numbers and many keys in claims that nobody reads", async () => {
    const permissions = JSON.stringify(Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`p${i}`, 1])));
    for (const value of ["18446744073709551615", permissions])
      assert.equal(await statusOf(jwt(claims(`,"perms":${value}`))), 101);
    assert.equal(await statusOf(jwt(claims(',"perms":18446744073709551615,"perms":1'))), 403);
  });

  it("is refused for claims that are nested too deeply, and the log says so", async () => {
    const nested = (levels) => jwt(claims(`,"a":${"[".repeat(levels - 1)}${"]".repeat(levels - 1)}`));
    assert.deepEqual([await statusOf(nested(16)), await statusOf(nested(17))], [101, 403]);
    await logins.waitLine(/nested more than 16 levels/);
  });

  it("takes an EC key whose issuer has added or dropped a leading zero", async () => {
    const statuses = [];
    for (const { token } of Object.values(KEYS)) statuses.push(await statusOf(token));
    assert.deepEqual(statuses, [101, 101, 101, 403]);
  });
});
