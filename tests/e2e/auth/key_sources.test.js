// Keys follow their issuer: discovery, withdrawal, CAs and a proxy. Issuers and the proxy are servers on loopback.
// @portable
"use strict";
const assert = require("node:assert/strict");
const { execFile, spawnSync } = require("node:child_process");
const crypto = require("node:crypto");
const fs = require("node:fs");
const http = require("node:http");
const https = require("node:https");
const net = require("node:net");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const zlib = require("node:zlib");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { BINARY, Run, eventually } = require("../harness");
const { bearer, post } = require("../support/http_client");

const [first, second] = [1, 2].map(() => crypto.generateKeyPairSync("ed25519"));
const jwk = (pair, kid, more) => ({ ...pair.publicKey.export({ format: "jwk" }), kid, ...more });
const json = (value) => (response) => response.end(JSON.stringify(value));
const failing = (code) => (response) => response.writeHead(code).end();
const KEYS = { keys: [jwk(first, "a")] };
const OPENID = ".well-known/openid-configuration";

function jwt(iss, { pair = first, kid = "a", alg = "EdDSA" } = {}) {
  const part = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const text = `${part({ alg, kid })}.${part({ iss, sub: "u", aud: "web", exp: Date.now() / 1000 + 600 })}`;
  return `${text}.${crypto.sign(null, Buffer.from(text), pair.privateKey).toString("base64url")}`;
}

let run, certs, ca, base, port, proxyPort;
const servers = [];
const pages = {};
const tunnels = [];
const pairOf = (leaf) => ({ key: fs.readFileSync(leaf.key), cert: fs.readFileSync(leaf.crt) });
const answer = (request, response) => (pages[request.url] ?? failing(404))(response);

async function listen(server) {
  servers.push(server);
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  return server.address().port;
}

// Every tunnel ends at the issuer, whatever host it names.
function tunnel(request, client) {
  tunnels.push(request.url);
  client.on("error", () => {});
  if (request.headers["proxy-authorization"] !== `Basic ${btoa("me:pw")}`) return client.end("HTTP/1.1 407 No\r\n\r\n");
  const upstream = net.connect(port, "127.0.0.1", () => client.write("HTTP/1.1 200 OK\r\n\r\n"));
  upstream.on("error", () => client.destroy());
  return client.pipe(upstream).pipe(client);
}

// Each method gets a socket of its name. The HTTP API and MCP use the first.
function settings(methods) {
  const socket = ([name, method]) =>
    `  - {path: /${name}, auth: [{type: jwt, audience: web, ${method}}],
     channels: [{topic: api, functions: ["*/*"]}]}\n`;
  return `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", listen_address: 127.0.0.1}
listen: {address: 127.0.0.1, port: @PORT@}
http_api: {path: /api}
mcp: {path: /mcp, functions: ["*/*"]}
limits: {connects_per_s_per_address: 10000}
sockets:\n${Object.entries(methods).map(socket).join("")}`;
}

const status = (gateway, name, token) =>
  Conn.open(gateway, "vsn=2.0.0", { path: `/${name}/websocket`, headers: bearer(token) }).then(
    (conn) => conn.close().then(() => 101),
    (e) => e.status ?? e.message,
  );
const becomes = (wanted, gateway, name, token) =>
  eventually(async () => (await status(gateway, name, token)) === wanted, `${name} gives ${wanted}`);

function byUrl(name, page = json(KEYS)) {
  pages[`/${name}`] = page;
  return `jwks_url: "${base}/${name}", jwks_ca_file: "${ca.crt}", jwks_refresh_s: 5`;
}

before(async () => {
  run = await Run.start();
  certs = new Certs(run);
  ca = certs.authority();
  port = await listen(https.createServer(pairOf(certs.leaf("issuer", ca)), answer));
  proxyPort = await listen(http.createServer().on("connect", tunnel));
  base = `https://localhost:${port}`;
  pages["/keys"] = json(KEYS);
});
after(async () => {
  try {
    await run?.stop();
  } finally {
    for (const server of servers) server.close();
    for (const server of servers) server.closeAllConnections();
  }
});

describe("keys", { concurrency: true }, () => {
  it("stop working when their issuer withdraws them, also if none is left", async () => {
    const answers = {
      empty: json({ keys: [] }),
      curve: json({ keys: [{ kty: "OKP", crv: "Ed448", kid: "b", x: "AA" }] }),
      gone: failing(410),
      twins: json({ keys: [jwk(second, "b"), jwk(first, "b")] }),
    };
    const names = Object.keys(answers);
    const gateway = await run.gateway(settings(Object.fromEntries(names.map((name) => [name, byUrl(name)]))), {
      name: "withdrawn",
    });
    for (const name of names) await becomes(101, gateway, name, jwt());
    for (const name of names) pages[`/${name}`] = answers[name];
    await Promise.all(names.map((name) => becomes(403, gateway, name, jwt())));
    await gateway.waitLine(/the issuer has no usable JWT key.*status=410/);
  });

  it("that are unknown while their issuer is down are no reason to refuse (P-007)", async () => {
    const text = settings({ rotated: byUrl("rotated") });
    const gateway = await run.gateway(text, { name: "rotated" });
    const fresh = jwt(undefined, { pair: second, kid: "b" });
    await becomes(101, gateway, "rotated", jwt());
    pages["/rotated"] = failing(503);
    for (const attempt of ["that waits for the fetch", "after it"])
      assert.equal(await status(gateway, "rotated", fresh), 503, attempt);
    const forged = jwt(undefined, { pair: second });
    assert.equal(await status(gateway, "rotated", forged), 403, "a known key's bad signature");
    pages["/rotated"] = json(KEYS);
    await becomes(403, gateway, "rotated", fresh);
  });

  // A client's wait is shorter than the timeout of a fetch.
  it("that a silent issuer still owes admit nobody at the end of the wait (P-007)", async () => {
    const gateway = await run.gateway(settings({ silent: byUrl("silent") }), { name: "silent" });
    const fresh = jwt(undefined, { pair: second, kid: "b" });
    await becomes(101, gateway, "silent", jwt());
    pages["/silent"] = () => {};
    const call = post(gateway, "/api/no/function", {}, bearer(fresh)).then((response) => response.status);
    assert.deepEqual(await Promise.all([status(gateway, "silent", fresh), call]), [503, 503]);
  });

  it("are taken from sets with oddities", async () => {
    const zipped = (r) => r.writeHead(200, { "content-encoding": "gzip" }).end(zlib.gzipSync(JSON.stringify(KEYS)));
    const methods = {
      named: byUrl("named", json({ keys: [jwk(first, "a", { alg: "Ed25519" })] })),
      twice: byUrl("twice", json({ keys: [...KEYS.keys, ...KEYS.keys] })),
      marked: byUrl("marked", (r) => r.end(`\ufeff${JSON.stringify(KEYS)}`)),
      zipped: byUrl("zipped", zipped),
    };
    const bomb = (r) => r.writeHead(200, { "content-encoding": "gzip" }).end(zlib.gzipSync(Buffer.alloc(1e7, " ")));
    const gateway = await run.gateway(settings({ ...methods, bomb: byUrl("bomb", bomb) }), { name: "odd" });
    for (const name of Object.keys(methods))
      for (const alg of ["EdDSA", "Ed25519"]) await becomes(101, gateway, name, jwt(undefined, { alg }));
    await gateway.waitLine(/bomb.*the answer is too large/);
  });

  it("give a caller 503 while they are unknown", async () => {
    const socket = `${run.dir}/late.sock`;
    const text = `${settings({ late: byUrl("late", failing(503)) })}control: {socket: ${socket}}\n`;
    const gateway = await run.gateway(text, { name: "late" });
    const health = async () => (await promisify(execFile)(BINARY, ["ctl", "-s", socket, "health"])).stdout;
    const call = (token, path = "/api/a/b") => post(gateway, path, {}, token ? bearer(token) : { authorization: null });
    for (const path of ["/api/a/b", "/mcp"]) {
      const { status: code, headers, json: body } = await call(jwt(), path);
      assert.deepEqual([code, headers["retry-after"], body.can_retry], [503, "1", true]);
    }
    for (const token of [null, "no.token"]) assert.equal((await call(token)).status, 401);
    assert.match(await health(), /for want of JWT keys from https:.*late/);
    pages["/late"] = json(KEYS);
    await eventually(async () => (await call(jwt())).status === 404, "the caller is let in");
    await eventually(async () => (await call(jwt(undefined, { pair: second }))).status === 401, "a forgery gets 401");
    await eventually(async () => !(await health()).includes("JWT"), "health is silent about the keys");
  });

  it("expire after jwks_max_age_s of an outage", async () => {
    const gateway = await run.gateway(settings({ aged: `${byUrl("aged")}, jwks_max_age_s: 1` }), { name: "aged" });
    await becomes(101, gateway, "aged", jwt());
    pages["/aged"] = failing(500);
    await eventually(async () => (await post(gateway, "/api/a/b", {}, bearer(jwt()))).status === 503, "expiry");
  });

  it("are found from the issuer alone, if its metadata is right", async () => {
    const metadata = (name, more) => json({ issuer: `${base}/${name}`, jwks_uri: `${base}/keys`, ...more });
    pages[`/openid/${OPENID}`] = metadata("openid/");
    pages["/.well-known/oauth-authorization-server/oauth"] = metadata("oauth");
    pages[`/cdn/${OPENID}`] = failing(403);
    pages["/.well-known/oauth-authorization-server/cdn"] = metadata("cdn");
    pages[`/other/${OPENID}`] = metadata("else");
    pages[`/plain/${OPENID}`] = metadata("plain", { jwks_uri: `http://localhost:${port}/keys` });
    const of = (name) => `issuer: "${base}/${name}", jwks_ca_file: "${ca.crt}"`;
    const methods = { openid: of("openid/"), oauth: of("oauth"), other: of("other"), plain: of("plain") };
    const gateway = await run.gateway(settings({ ...methods, cdn: of("cdn") }), { name: "found" });
    await becomes(101, gateway, "openid", jwt(`${base}/openid/`));
    await becomes(101, gateway, "oauth", jwt(`${base}/oauth`));
    await becomes(101, gateway, "cdn", jwt(`${base}/cdn`));
    assert.equal(await status(gateway, "oauth", jwt(`${base}/other`)), 403);
    await gateway.waitLine(/it names another issuer: https:.*else/);
    await gateway.waitLine(/its jwks_uri is no https/);
    for (const name of ["other", "plain"]) assert.equal(await status(gateway, name, jwt(`${base}/${name}`)), 503);

    pages["/moved"] = json({ keys: [jwk(second, "b")] });
    pages[`/openid/${OPENID}`] = metadata("openid/", { jwks_uri: `${base}/moved` });
    await becomes(101, gateway, "openid", jwt(`${base}/openid/`, { pair: second, kid: "b" }));
    pages[`/openid/${OPENID}`] = failing(500);
    pages["/moved"] = json(KEYS);
    await becomes(101, gateway, "openid", jwt(`${base}/openid/`));
  });

  it("that were found survive an upgrade of workers while the issuer is down", async () => {
    const [issuer, socket] = [`${base}/kept`, `${run.dir}/kept.sock`];
    pages[`/kept/${OPENID}`] = json({ issuer, jwks_uri: `${base}/keys` });
    const text = settings({ kept: `issuer: "${issuer}", jwks_ca_file: "${ca.crt}"` });
    const gateway = await run.gateway(`${text}workers: 2\ncontrol: {socket: ${socket}}\n`, { name: "kept" });
    await becomes(101, gateway, "kept", jwt(issuer));
    pages[`/kept/${OPENID}`] = failing(503);
    await promisify(execFile)(BINARY, ["ctl", "-s", socket, "upgrade"]);
    await gateway.waitLine(/JWT keys not fetched.*answers 503/);
    for (let i = 0; i < 8; i++) assert.equal(await status(gateway, "kept", jwt(issuer)), 101);
  });

  it("come through HTTPS_PROXY only on request, and not from hosts of NO_PROXY", async () => {
    // Nothing listens at this port but the proxy itself, which speaks no TLS.
    const hidden = `jwks_url: "https://localhost:${proxyPort}/keys", jwks_ca_file: "${ca.crt}"`;
    const exempt = `jwks_url: "https://127.0.0.1:${port}/keys", jwks_ca_file: "${ca.crt}", jwks_proxy: true`;
    const env = (user) => ({ https_proxy: "", HTTPS_PROXY: `${user}localhost:${proxyPort}`, no_proxy: "127.0.0.1" });
    const methods = { through: `${hidden}, jwks_proxy: true`, exempt, direct: byUrl("direct") };
    const gateway = await run.gateway(settings(methods), { name: "proxied", env: env("http://me:pw@") });
    for (const name of Object.keys(methods)) await becomes(101, gateway, name, jwt());
    assert.deepEqual([...new Set(tunnels)], [`localhost:${proxyPort}`]);
    const stranger = await run.gateway(settings({ through: methods.through }), { name: "stranger", env: env("") });
    await stranger.waitLine(/the proxy answers 407/);
  });
});

describe("certificate authorities", { concurrency: true }, () => {
  it("are found in the bundle when the folder lacks them", async () => {
    const methods = { system: `jwks_url: "${base}/keys"` };
    const gateway = await run.gateway(settings(methods), { name: "bundle", env: { SSL_CERT_FILE: ca.crt } });
    await becomes(101, gateway, "system", jwt());
  });

  it("are read again when their file changes", async () => {
    const [file, next] = [`${run.dir}/renewed.pem`, certs.authority("next")];
    fs.writeFileSync(file, ca.pem);
    const own = await listen(https.createServer(pairOf(certs.leaf("renewed", next)), answer));
    const methods = { renewed: `jwks_url: "https://localhost:${own}/keys", jwks_ca_file: "${file}"` };
    const gateway = await run.gateway(settings(methods), { name: "renewed" });
    await gateway.waitLine(/local issuer certificate/);
    fs.appendFileSync(file, next.pem);
    await becomes(101, gateway, "renewed", jwt());
    assert.match(gateway.log(1000), /see jwks_ca_file/);
  });

  it("are checked by --check, as are the proxy and the issuer", () => {
    const file = `${run.dir}/check.yml`;
    for (const [method, message] of [
      [`jwks_url: "${base}", jwks_ca_file: "${run.dir}"`, /cannot be read/],
      [`jwks_url: "${base}", jwks_ca_file: "${ca.key}"`, /holds no certificate/],
      [`jwks_url: "${base}", jwks_proxy: true`, /HTTPS_PROXY is not an http/],
      ["issuer: my-app", /its issuer must be a URL/],
    ]) {
      const socket = `{path: /s, auth: [{type: jwt, audience: web, ${method}}], channels: [{topic: api}]}`;
      fs.writeFileSync(file, `node: {cookie_file: "${run.cookieFile}"}\nlisten: {port: 0}\nsockets: [${socket}]\n`);
      const env = { ...process.env, https_proxy: "socks5://localhost" };
      const checked = spawnSync(BINARY, ["--check", file], { env, encoding: "utf8" });
      assert.notEqual(checked.status, 0, method);
      assert.match(checked.stderr + checked.stdout, message);
    }
  });
});
