// `--check` refuses files that would let strangers in unnoticed, and takes their sound neighbours.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Certs } = require("../certs");
const { BINARY, Run } = require("../harness");

const SECRET = "s".repeat(64);
const APPLICATION = "{type: application}";
const NONE = "{type: none}";
const token = (salt, secret = SECRET) => `{type: phoenix_token, secret: ${secret}, salt: ${salt}}`;
const remote = (name) => `{type: remote, module: Auth, function: ${name}, nodes: [b@127.0.0.1]}`;
const jwt = (keys) => `{type: jwt, ${keys}}`;
let run;

before(async () => (run = await Run.start()));
after(() => run?.stop());

// Returns the errors about a file with these sockets, one a line, each of them {auth, channels, more}.
function errorsOf(sockets, { node = "", rest = "" } = {}) {
  const row = ({ auth, channels = "{topic: api}", more = "" }, i) =>
    `  - {path: /s${i}, auth: [${auth}], channels: [${channels}]${more}}\n`;
  const file = `${run.dir}/check.yml`;
  const head = `node: {name: a@127.0.0.1, cookie_file: ${run.cookieFile}${node}}
listen: {port: 4000}
applications: [{nodes: [b@127.0.0.1], endpoint: A.Endpoint}]`;
  fs.writeFileSync(file, `${head}\nsockets:\n${sockets.map(row).join("")}${rest}\n`);
  const { status, stderr } = spawnSync(BINARY, ["--check", file], { encoding: "utf8" });
  const errors = stderr.split("\n").filter((line) => line.startsWith(file) && !/ (warning|note):/.test(line));
  assert.equal(status, errors.length ? 78 : 0, stderr);
  return errors.map((line) => line.slice(file.length + 1));
}

function assertRefused(errors, ...patterns) {
  assert.equal(errors.length, patterns.length, errors.join("\n"));
  patterns.forEach((pattern, i) => assert.match(errors[i], pattern));
}

const presenceOn = (topic) => ({ rest: `presence: [{module: P, pubsub: S, topics: ["${topic}"]}]` });
const guests = (what, channel = 0) =>
  new RegExp(`^5: sockets.0..channels.${channel}.: visitors without a login would get its ${what}. Add require_user`);

it("a topic that guests could listen to must say who may join (N-8700)", () => {
  const orders = (more = "") => `{topic: "orders:*", broadcasts: true${more}}`;
  for (const auth of [APPLICATION, `${token("user")}, ${NONE}`]) {
    assertRefused(errorsOf([{ auth, channels: orders() }]), guests("broadcasts"));
    for (const topic of ["room:*", "room:lobby", "*"])
      assertRefused(errorsOf([{ auth, channels: '{topic: "room:*"}' }], presenceOn(topic)), guests("presence"));
  }
  for (const channels of [
    orders(", require_user: true"),
    orders(", require_user: false"),
    orders(", roles: [staff]"),
    orders(', relay: {group: "{topic_rest}"}'),
    orders(", join_module: Auth, join_function: join, join_nodes: [b@127.0.0.1]"),
    '{topic: "user:{user_id}", broadcasts: true}',
    '{topic: "api:*"}, {topic: room}',
    '{topic: "room:*", require_user: true}, {topic: "*"}',
  ])
    assertRefused(errorsOf([{ auth: APPLICATION, channels }], presenceOn("room:*")));
  for (const auth of [token("user"), NONE, `{type: param, param: user}, ${NONE}`])
    assertRefused(errorsOf([{ auth, channels: orders() }]));
});

it("no method may follow none (N-8700)", () => {
  const refusal = /^5: sockets.0..auth.0.: .*Move .type: none. to the end/;
  assertRefused(errorsOf([{ auth: `${NONE}, ${token("user")}` }]), refusal);
  assertRefused(errorsOf([{ auth: `${token("user")}, ${NONE}` }]));
});

it("keys that sign for many applications need an audience (N-8701)", () => {
  const { publicKey } = crypto.generateKeyPairSync("ec", { namedCurve: "P-256" });
  const [pem, set] = [`${run.dir}/key.pem`, `${run.dir}/keys.json`];
  fs.writeFileSync(pem, publicKey.export({ type: "spki", format: "pem" }));
  fs.writeFileSync(set, JSON.stringify({ keys: [publicKey.export({ format: "jwk" })] }));
  const [issuer, keyFile] = ['issuer: "https://localhost/"', `algorithm: ES256, key_file: ${pem}`];
  const check = (keys) => errorsOf([{ auth: jwt(keys) }]);
  for (const keys of [issuer, 'jwks_url: "https://localhost/keys"', `jwks_file: ${set}`, `${keyFile}, ${issuer}`]) {
    assertRefused(check(keys), /^5: sockets.0..auth.0.: tokens for other applications would be accepted. Add audience/);
    for (const more of ["audience: web", "required_claims: {client_id: web}", "required_claims: {azp: web}"])
      assertRefused(check(`${keys}, ${more}`));
  }
  for (const keys of [keyFile, `algorithm: HS256, secret: ${SECRET}, issuer: shop`]) assertRefused(check(keys));
  // A binary secret cannot stand in a text file, so it comes as a key set.
  fs.writeFileSync(set, JSON.stringify({ keys: [{ kty: "oct", k: Buffer.alloc(32, 0xff).toString("base64url") }] }));
  assertRefused(check(`algorithm: HS256, jwks_file: ${set}`));
});

it("sockets with different logins must list their functions (F-5703)", () => {
  const listed = '{topic: api, functions: ["*/*"]}';
  const unlisted = (i) =>
    new RegExp(`^${5 + i}: sockets.${i}..channels.0.: offers every function, but .* another login.*functions: \\[`);
  const ofIssuer = (name, audience) => jwt(`issuer: "https://localhost/${name}", audience: ${audience}`);
  for (const [one, other] of [
    [token("user"), token("staff")],
    [token("user"), token("user", "t".repeat(64))],
    [APPLICATION, APPLICATION],
    [APPLICATION, token("user")],
    [remote("user"), remote("staff")],
    [ofIssuer("users", "web"), ofIssuer("staff", "web")],
    [`${token("user")}, ${NONE}`, `${token("staff")}, ${NONE}`],
  ]) {
    assertRefused(errorsOf([{ auth: one }, { auth: other }]), unlisted(0), unlisted(1));
    assertRefused(errorsOf([{ auth: one, channels: listed }, { auth: other }]), unlisted(1));
    assertRefused(errorsOf([one, other].map((auth) => ({ auth, channels: listed }))));
  }
  for (const pair of [
    [token("user"), token("user")],
    [`${token("user", "t".repeat(64))}, ${token("user")}`, token("user")],
    [remote("user"), remote("user")],
    [ofIssuer("users", "web"), ofIssuer("users", "mobile")],
    [APPLICATION, NONE],
    [token("user"), "{type: param, param: user}"],
  ])
    assertRefused(errorsOf(pair.map((auth) => ({ auth }))));

  const phone = { auth: remote("phone"), more: ', id: "users_sessions:{session}"' };
  const site = { auth: APPLICATION, channels: listed };
  assertRefused(errorsOf([{ auth: APPLICATION }, phone]));
  assertRefused(errorsOf([site, site, phone]), unlisted(2));
});

it("TLS between nodes needs their authority (N-8702)", () => {
  const certs = new Certs(run);
  const ca = certs.authority();
  const { crt, key } = certs.leaf("gateway", ca);
  const node = `, tls_certificate: ${crt}, tls_key: ${key}`;
  assertRefused(errorsOf([{ auth: NONE }], { node }), /^1: node: any certificate would pass for a node's. Add tls_ca/);
  assertRefused(errorsOf([{ auth: NONE }], { node: `${node}, tls_ca: ${ca.crt}` }));
});
