// Tokens as hosted issuers write them, and their keys from a URL. The issuers are one HTTPS server on loopback.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const https = require("node:https");
const { after, before, describe, it } = require("node:test");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { ROOT, Run, config, eventually } = require("../harness");

const rsa = crypto.generateKeyPairSync("rsa", { modulusLength: 2048 });
const ec = (namedCurve) => crypto.generateKeyPairSync("ec", { namedCurve });
const pairs = { ES384: ec("P-384"), ES512: ec("P-521"), RS384: rsa, RS512: rsa, PS384: rsa, PS512: rsa };
const [old, fresh] = [ec("P-256"), ec("P-256")];
const SECRET = "s".repeat(32);
const b64 = (v) => Buffer.from(v).toString("base64url");
const jwk = (pair, kid, alg) => ({ ...pair.publicKey.export({ format: "jwk" }), kid, alg });
const serve = (...keys) => (response) => response.end(JSON.stringify({ keys }));

function jwt(claims, { alg = "ES256", kid = "old", key = old.privateKey } = {}) {
  const all = { sub: "u", aud: "web", exp: Math.floor(Date.now() / 1000) + 600, ...claims };
  const text = `${b64(JSON.stringify({ alg, kid }))}.${b64(JSON.stringify(all))}`;
  if (alg === "HS256") return `${text}.${crypto.createHmac("sha256", key).update(text).digest("base64url")}`;
  const pss = alg.startsWith("PS") && { padding: crypto.constants.RSA_PKCS1_PSS_PADDING, saltLength: alg.slice(2) / 8 };
  return `${text}.${b64(crypto.sign(`sha${alg.slice(2)}`, text, { key, dsaEncoding: "ieee-p1363", ...pss }))}`;
}

let run, gateway, shared, server, leaf;
const fetches = {};
const issuers = {
  "/all": serve(
    jwk(old, "old"),
    ...Object.entries(pairs).map(([alg, pair]) => jwk(pair, alg, alg)),
    { kty: "oct", kid: "secret", alg: "HS256", k: b64(SECRET) },
  ),
  "/rotating": serve(jwk(old, "old")),
  "/hosted": serve(jwk(old, "old")),
  "/down": serve(jwk(old, "old")),
  "/slow": serve(jwk(old, "old")),
  "/large": (response) => response.end(" ".repeat(300000)),
  "/moved": (response) => response.writeHead(302, { location: "/all" }).end(),
};

before(async () => {
  run = await Run.start();
  const certs = new Certs(run);
  const ca = certs.authority();
  leaf = certs.leaf("issuer", ca, { names: "DNS:localhost" });
  const pair = { key: fs.readFileSync(leaf.key), cert: fs.readFileSync(leaf.crt) };
  server = https.createServer(pair, (request, response) => {
    (fetches[request.url] ??= []).push(Date.now());
    issuers[request.url](response);
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const url = (name, host = "localhost") => `jwks_url: "https://${host}:${server.address().port}/${name}"`;
  const from = (name, host) => `${url(name, host)}, jwks_ca_file: "${ca.crt}", audience: [web, mobile]`;
  const file = `${run.dir}/key.pem`;
  fs.writeFileSync(file, old.publicKey.export({ type: "spki", format: "pem" }));
  const local = `key_file: "${file}", algorithm: ES256`;
  const methods = {
    all: from("all"),
    rotating: from("rotating"),
    down: `${from("down")}, jwks_refresh_s: 5`,
    slow: `${from("slow")}, jwks_refresh_s: 5`,
    large: from("large"),
    moved: from("moved"),
    misnamed: from("all", "127.0.0.1"),
    untrusted: `${url("all")}, audience: web`,
    certificate: `key_file: "${leaf.crt}", algorithm: ES256, audience: web`,
    guardian: `${local}, required_claims: {typ: access, email_verified: true, scope: read}`,
    cognito: `${local}, required_claims: {client_id: 12345}`,
    auth0: `${local}, audience: web, roles_path: "https://app.example.com/roles", user_id_path: "a.b/c.id"`,
    scope: `${local}, audience: web, roles_path: scope`,
    groups: `${local}, audience: web, roles_path: groups`,
  };
  const channels = `[{topic: "api:*", event: api, functions: ["*/*"]},
    {topic: staff, event: api, roles: [admin], functions: ["*/*"]}]`;
  const sockets = Object.entries(methods).map(
    ([name, method]) => `  - {path: /${name}, auth: [{type: jwt, ${method}}], channels: ${channels}}\n`,
  );
  const text = config().replace(/^sockets:\n(?: .*\n|\n)*/m, `sockets:\n${sockets.join("")}`);
  const svc = await run.beam("svc");
  await svc.run(`defmodule Pass do def before(request, config), do: {:ok, request, config} end
    TestService.Supporter.extra([TestService.Supporter.fun("hooked", :echo, [{"msg", :string}],
      before_execute: {Pass, :before}, check_permission: {:role, ["admin"]})])`);
  gateway = await run.gateway(text);
  shared = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@"}
listen: {port: @PORT@}
applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint}]
sockets: [{path: /public, auth: [{type: jwt, ${from("hosted")}}], channels: [{topic: api}]}]\n`;
});
after(async () => {
  try {
    await run?.stop();
  } finally {
    server?.closeAllConnections();
    server?.close();
  }
});

const open = (name, token, at = gateway) =>
  Conn.open(at, "vsn=2.0.0", { path: `/${name}/websocket`, headers: { authorization: `Bearer ${token}` } });
const status = (name, token) =>
  open(name, token).then(
    (conn) => conn.close().then(() => 101),
    (e) => e.status ?? e.message,
  );

async function isAdmin(name, claims) {
  const conn = await (await open(name, jwt(claims))).join();
  const { success } = (await conn.call("perm_role", { msg: "m" })).push;
  assert.equal((await conn.call("hooked", { msg: "m" })).push.success, success, "behind a hook");
  conn.send(["9", "9", "staff", "phx_join", {}]);
  assert.equal((await conn.recvJson())[4].status, success ? "ok" : "error");
  await conn.close();
  return success;
}

// The log shows only the first few refusals of a burst, so the tests that read it come first.
describe("claims", () => {
  it("the last of 200 groups counts, and too many are named in the log", async () => {
    const groups = Array.from({ length: 199 }, () => crypto.randomUUID());
    assert.equal(await isAdmin("groups", { groups: [...groups, "admin"] }), true);
    assert.equal(await isAdmin("groups", { groups }), false);
    assert.equal(await status("groups", jwt({ groups: Array(257).fill("g") })), 403);
    await gateway.waitLine(/more than 256 roles/);
  });

  it("a refresh token is refused by required_claims", async () => {
    const good = { typ: "access", email_verified: true, scope: "openid read" };
    assert.equal(await status("guardian", jwt(good)), 101);
    assert.equal(await status("guardian", jwt({ ...good, scope: ["read"] })), 101);
    for (const bad of [{ typ: "refresh" }, { typ: undefined }, { email_verified: false }, { scope: "reader" }])
      assert.equal(await status("guardian", jwt({ ...good, ...bad })), 403, JSON.stringify(bad));
    await gateway.waitLine(/see required_claims/);
  });

  it("any of the audiences lets a client in", async () => {
    for (const aud of ["web", "mobile", ["x", "mobile"]]) assert.equal(await status("all", jwt({ aud })), 101);
    for (const aud of ["x", [], undefined]) assert.equal(await status("all", jwt({ aud })), 403);
  });

  it("client_id stands in for the audience", async () => {
    assert.equal(await status("cognito", jwt({ aud: undefined, client_id: "12345" })), 101);
    assert.equal(await status("cognito", jwt({ aud: undefined, client_id: "1234" })), 403);
  });

  it("names with dots, scopes and maps give roles", async () => {
    const user = { a: {}, "a.b/c": { id: 7 } };
    assert.equal(await isAdmin("auth0", { ...user, "https://app.example.com/roles": ["", null, "admin"] }), true);
    assert.equal(await isAdmin("auth0", user), false);
    assert.equal(await isAdmin("scope", { scope: "openid  admin" }), true);
    assert.equal(await isAdmin("groups", { groups: "not admin" }), false);
    assert.equal(await isAdmin("groups", { groups: { admin: { org: "x" } } }), true);
    assert.equal(await isAdmin("groups", { groups: { admin: false } }), false);
  });
});

describe("keys", { concurrency: true }, () => {
  it("each algorithm verifies, and refuses changed claims", async () => {
    for (const [alg, { privateKey: key }] of Object.entries(pairs)) {
      const token = jwt({}, { alg, kid: alg, key });
      assert.equal(await status("all", token), 101, alg);
      const changed = jwt({ sub: "x" }, { alg, kid: alg, key }).replace(/[^.]*$/, token.split(".")[2]);
      assert.equal(await status("all", changed), 403, alg);
    }
  });

  it("a certificate serves as a key", async () => {
    assert.equal(await status("certificate", jwt({}, { key: fs.readFileSync(leaf.key) })), 101);
    assert.equal(await status("certificate", jwt({})), 403);
  });

  it("a published secret is not used, and the log says so", async () => {
    assert.equal(await status("all", jwt({}, { alg: "HS256", kid: "secret", key: SECRET })), 403);
    await gateway.waitLine(/some JWT keys cannot be used.*count=1 .*it is a secret/);
  });

  it("a bad certificate, a redirect and a huge answer give no keys", async () => {
    for (const name of ["untrusted", "misnamed", "moved", "large"])
      assert.equal(await status(name, jwt({})), 503, name);
    for (const reason of [/local issuer certificate/, /subject name/, /answers 302/, /too large/])
      await gateway.waitLine(new RegExp(`tokens of this issuer are refused.*${reason.source}`));
  });

  it("a rotated key gets in at the first attempt, while forged key ids cause no more fetches", async () => {
    assert.equal(await status("rotating", jwt({})), 101);
    issuers["/rotating"] = serve(jwk(fresh, "fresh"));
    const forged = [];
    const forge = () => forged.push(status("rotating", jwt({}, { kid: crypto.randomUUID() })));
    forge();
    // Those who come after a fetch must not keep those who came before it waiting for the next.
    const flood = setInterval(forge, 20);
    const first = await status("rotating", jwt({}, { kid: "fresh", key: fresh.privateKey }));
    await Promise.all(forged).finally(() => clearInterval(flood));
    assert.equal(first, 101);
    forged.push(status("rotating", jwt({})));
    for (let i = 0; i < 20; i++) forged.push(status("rotating", jwt({}, { kid: `${i}` })));
    assert.deepEqual([...new Set(await Promise.all(forged))], [403]);
    const times = fetches["/rotating"];
    assert.ok(times.length <= 2 + (times.at(-1) - times[0]) / 5000, `fetched at ${times}`);
  });

  it("an application is still asked about a client that has waited for a key", async () => {
    const standin = JSON.stringify(`${ROOT}/tests/hosted/standin_sockets.exs`);
    await run.beam("app", { main: `Code.require_file(${standin}); TestNode.main()` });
    const hosting = await run.gateway(shared, { name: "hosting" });
    await hosting.waitLine(/JWT keys fetched/);
    issuers["/hosted"] = serve(jwk(fresh, "fresh"));
    const conn = await open("public", jwt({}, { kid: "fresh", key: fresh.privateKey }), hosting);
    conn.send(["1", "1", "lobby", "phx_join", {}]);
    assert.equal((await conn.recvJson())[4].status, "ok");
    await conn.close();
  });

  it("known keys stay while the issuer is down or silent", async () => {
    for (const name of ["down", "slow"]) assert.equal(await status(name, jwt({})), 101);
    let asked = false;
    issuers["/down"] = (response) => response.writeHead(503).end();
    issuers["/slow"] = () => (asked = true);
    await gateway.waitLine(/the old ones stay in use.*answers 503/);
    await eventually(() => asked, "the silent issuer is asked");
    for (const name of ["down", "slow"]) assert.equal(await status(name, jwt({})), 101);
    assert.ok((await gateway.metric("key_fetch_failures_total")) > 0);
  });
});
