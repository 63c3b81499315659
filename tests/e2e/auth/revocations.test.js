// A reload takes away the secret, key or entry of a list that it replaces: at once, and in each worker.
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { LINUX_ONLY, Run, eventually, httpGet } = require("../harness");
const { bearer, phoenixToken, post } = require("../support/http_client");
const { startAlone } = require("../support/keys_rig");
const { Conn } = require("../client");

// One begins with the other, so that a comparison of beginnings fails too.
const NAMES = ["first", "first_2"];
const newPair = () => crypto.generateKeyPairSync("ec", { namedCurve: "P-256" });
const PAIRS = Object.fromEntries(NAMES.map((name) => [name, newPair()]));
const FIXED = "fixed";
const nodes = {};
let run, node;
let pushes = 0;

const secretOf = (name) => "s".repeat(64) + name;
const base64 = (value) => Buffer.from(value).toString("base64url");

function file(text) {
  fs.writeFileSync(`${run.dir}/secret`, text, { mode: 0o600 });
  return `${run.dir}/secret`;
}

function jwt(alg, claims, sign) {
  const text = [{ alg }, { sub: "u", aud: "web", exp: 4e9, ...claims }].map((o) => base64(JSON.stringify(o))).join(".");
  return `${text}.${base64(sign(text))}`;
}

const hs256 = (name, claims) =>
  jwt("HS256", claims, (text) => crypto.createHmac("sha256", secretOf(name)).update(text).digest());
const USER_TOKEN = hs256(FIXED, { aud: undefined });
const es256 = (name) =>
  jwt("ES256", {}, (text) => crypto.sign("sha256", text, { key: PAIRS[name].privateKey, dsaEncoding: "ieee-p1363" }));

const sockets = (auth, channel = "") =>
  `sockets: [{path: /s, auth: [{${auth}}], channels: [{topic: api, ${channel}}]}]`;
const HS256 = `type: jwt, algorithm: HS256, secret: ${secretOf(FIXED)}`;

// A row has the settings that admit a name, and a function that tells by each way whether that name is admitted.
const login = (auth, token) => ({
  settings: (name) => `${sockets(auth(name))}\nhttp_api: {path: /api}`,
  admits: async (gateway, name) => [
    await Conn.open(gateway, `vsn=2.0.0&token=${token(name)}`, { path: "/s/websocket" }).then(
      (conn) => conn.close().then(() => true),
      () => false,
    ),
    (await post(gateway, "/api/no/function", {}, bearer(token(name)))).status !== 401,
  ],
});

async function push(gateway, { token = "nil", service = "shop", module = "TestService", types = ["f"], from = node }) {
  const functions = types.map((type) => `TestPusher.fun("${service}", "${type}", :f, [], mfa: {${module}, :f, []})`);
  return from.run(`Application.put_env(:phoenix_gen_api, :push_token, ${token})
    config = TestPusher.config("${service}", "1.0.${++pushes}", [${functions}])
    TestPusher.push(:"${gateway.node}", config, timeout: 60_000)`);
}

const pushing = (settings, options) => ({
  settings,
  admits: async (gateway, name) => [(await push(gateway, options(name))) === "{:ok, :accepted}"],
});

const listing = (settings, isListed) => ({
  settings: (name) => settings(`functions: [shop/${name}]`),
  prepare: (gateway) => push(gateway, { module: "Shop", types: NAMES }),
  admits: async (gateway, name) => [await isListed(gateway, name, bearer(USER_TOKEN))],
});
const byHttp = async (gateway, name, headers) =>
  /has run/.test((await post(gateway, `/api/shop/${name}`, {}, headers)).text);
async function byMcp(gateway, name, headers) {
  const call = { jsonrpc: "2.0", id: 1, method: "tools/call", params: { name: `shop_${name}` } };
  return /has run/.test((await post(gateway, "/mcp", call, headers)).text);
}

// Each node admits only its own name, so the answer shows which one was asked.
const judge = (name) => `defmodule Shop do
  def f, do: {:ok, "has run"}
  def connect(params, _), do: if(params["token"] == "${name}", do: {:ok, %{user_id: "u"}}, else: :error)
  def origin?(uri), do: uri.host == "${name.replace("_", "-")}.test"
  def join(_, payload, _), do: if(payload["name"] == "${name}", do: {:ok, %{}}, else: {:error, %{reason: "refused"}})
end
:ok`;
const nodeOf = (name) => `["${nodes[name].node}"]`;

// A gateway may still be connecting to the new node.
async function judgedByHttp(gateway, query, headers) {
  const ask = async () => (await post(gateway, `/api/no/function?${query}`, {}, headers)).status;
  const status = await eventually(async () => [await ask()].find((each) => each !== 503), "a verdict");
  return [status !== 401 && status !== 403];
}

async function judgedAtJoin(gateway, name) {
  const conn = await Conn.open(gateway, `vsn=2.0.0&token=${USER_TOKEN}`, { path: "/s/websocket" });
  const verdict = await eventually(async () => {
    conn.send(["1", "1", "api", "phx_join", { name }]);
    return /"ok"|"refused"/.exec(await conn.recv())?.[0];
  }, "a verdict");
  await conn.close();
  return [verdict === '"ok"'];
}

const ROWS = {
  "a JWT's secret": login((name) => `type: jwt, algorithm: HS256, audience: web, secret: ${secretOf(name)}`, hs256),
  "a JWT's secret_file": login(
    (name) => `type: jwt, algorithm: HS256, audience: web, secret_file: ${file(secretOf(name))}`,
    hs256,
  ),
  "a JWT's key_file": login((name) => {
    const pem = PAIRS[name].publicKey.export({ type: "spki", format: "pem" });
    return `type: jwt, algorithm: ES256, audience: web, key_file: ${file(pem)}`;
  }, es256),
  "a JWT's jwks_file": login((name) => {
    const set = { keys: [PAIRS[name].publicKey.export({ format: "jwk" })] };
    return `type: jwt, audience: web, jwks_file: ${file(JSON.stringify(set))}`;
  }, es256),
  "a JWT's audience": login((name) => `${HS256}, audience: ${name}`, (aud) => hs256(FIXED, { aud })),
  "a JWT's issuer": login((name) => `${HS256}, audience: web, issuer: ${name}`, (iss) => hs256(FIXED, { iss })),
  "a JWT's required_claims": login(
    (name) => `${HS256}, audience: web, required_claims: {org: ${name}}`,
    (org) => hs256(FIXED, { org }),
  ),
  "a Phoenix token's secret": login(
    (name) => `type: phoenix_token, salt: s, secret: ${secretOf(name)}`,
    (name) => phoenixToken(secretOf(name), "s"),
  ),
  "a Phoenix token's salt": login(
    (name) => `type: phoenix_token, salt: ${name}, secret: ${secretOf(FIXED)}`,
    (name) => phoenixToken(secretOf(FIXED), name),
  ),
  "admin.token_file": {
    settings: (name) => `# ${file(secretOf(name))}`,
    admin: () => `token_file: ${run.dir}/secret`,
    admits: async ({ adminPort }, name) => [
      (await httpGet(adminPort, "/metrics", { headers: bearer(secretOf(name)) })).status === 200,
    ],
  },
  "push.token": pushing((name) => `push: {token: ${secretOf(name)}}`, (name) => ({ token: `"${secretOf(name)}"` })),
  "push.token_file": pushing(
    (name) => `push: {token_file: ${file(secretOf(name))}}`,
    (name) => ({ token: `"${secretOf(name)}"` }),
  ),
  "push.allow": pushing((name) => `push: {allow: [{service: ${name}, nodes: "svc@*"}]}`, (service) => ({ service })),
  "push.allow[].nodes": pushing(
    (name) => `push: {allow: [{service: "*", nodes: ${nodeOf(name)}}]}`,
    (name) => ({ service: name, from: nodes[name] }),
  ),
  "the nodes of a connect function": {
    settings: (name) =>
      `${sockets(`type: remote, module: Shop, function: connect, nodes: ${nodeOf(name)}`)}\nhttp_api: {path: /api}`,
    admits: (gateway, name) => judgedByHttp(gateway, `token=${name}`, { authorization: null }),
  },
  origin_nodes: {
    settings: (name) => `sockets: [{path: /s, auth: [{${HS256}}], channels: [{topic: api}], check_origin: remote,
      origin_module: Shop, origin_function: "origin?", origin_nodes: ${nodeOf(name)}}]\nhttp_api: {path: /api}`,
    admits: (gateway, name) =>
      judgedByHttp(gateway, "", { ...bearer(USER_TOKEN), origin: `https://${name.replace("_", "-")}.test` }),
  },
  join_nodes: {
    settings: (name) => sockets(HS256, `join_module: Shop, join_function: join, join_nodes: ${nodeOf(name)}`),
    admits: judgedAtJoin,
  },
  "security.mfa_allowlist": pushing(
    (name) => `security: {mfa_allowlist: [Shop.M${name}]}`,
    (name) => ({ module: `Shop.M${name}` }),
  ),
  "pull.node_allowlist": {
    settings: (name) => `pull: {node_allowlist: ["${name}@127.0.0.1"]}`,
    async admits(gateway, name) {
      const service = `%{__struct__: PhoenixGenApi.Structs.ServiceConfig, service: "added${++pushes}",
        nodes: [:"${name}@127.0.0.1"], module: Shop, function: :configs}`;
      const answer = await node.run(`:rpc.call(:"${gateway.node}", PhoenixGenApi.ConfigPuller, :add, [[${service}]])`);
      return [answer === ":ok"];
    },
  },
  "the marks that let GET call a function": {
    settings: (name) =>
      `${sockets(HS256)}\nhttp_api: {path: /api}\nfunctions: [{match: shop/${name}, read_only: true}]`,
    prepare: (gateway) => push(gateway, { module: "Shop", types: NAMES }),
    async admits({ port }, name) {
      const headers = bearer(USER_TOKEN);
      return [/has run/.test((await httpGet(port, `/api/shop/${name}`, { headers })).body)];
    },
  },
  "a channel's functions": listing((list) => `${sockets(HS256, list)}\nhttp_api: {path: /api}`, byHttp),
  "http_api.functions": listing((list) => `${sockets(HS256)}\nhttp_api: {path: /api, ${list}}`, byHttp),
  "mcp.functions": listing((list) => `${sockets(HS256)}\nmcp: {path: /mcp, ${list}}`, byMcp),
};

before(async () => {
  run = await Run.start();
  [node, nodes.first_2] = await Promise.all(["svc", "svc_2"].map((name) => run.beam(name)));
  nodes.first = node;
  await Promise.all(NAMES.map((name) => nodes[name].run(judge(name))));
});
after(() => run?.stop());

// Each worker is likely to get one of the tries.
async function assertAdmitsOnly(gateway, row, admitted, tries) {
  for (let i = 0; i < tries; i++)
    for (const name of NAMES) {
      const answers = await row.admits(gateway, name);
      assert.deepEqual(answers, answers.map(() => name === admitted), `${name}, with ${admitted} in the file`);
    }
}

for (const [what, row] of Object.entries(ROWS))
  for (const workers of [0, 2])
    it(`${what}, with ${workers} workers`, { skip: workers > 0 && LINUX_ONLY }, async (t) => {
      const gateway = await startAlone(run, row.settings(NAMES[0]), { workers, admin: row.admin?.() });
      t.after(() => gateway.stop());
      await row.prepare?.(gateway);
      await eventually(async () => (await row.admits(gateway, NAMES[0]))[0], "the first name is admitted");
      await assertAdmitsOnly(gateway, row, NAMES[0], 1);
      for (const name of [NAMES[1], NAMES[0]]) {
        const from = gateway.lines.length;
        gateway.rewrite(row.settings(name));
        await gateway.json("reload");
        // Another thread reads a file of public keys, and may end after the reload.
        const readings = () => gateway.lines.slice(from).filter((line) => /JWT keys read again/.test(line)).length;
        if (/(key|jwks)_file/.test(what)) await eventually(() => readings() >= (workers || 1), "the keys are read");
        await assertAdmitsOnly(gateway, row, name, 1 + workers);
      }
    });
