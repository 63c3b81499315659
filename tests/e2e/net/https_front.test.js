// The ordinary jobs of a front: several certificates on a port, the redirect to HTTPS, HSTS and both address families.
// @posix
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { Certs } = require("../certs");
const { BINARY, Run, freePort, httpGet } = require("../harness");
const { ANY_SOCKET, installPair, startAlone, visit } = require("../support/keys_rig");

const HSTS = "max-age=31536000; includeSubDomains";
let run, certs, ca, gateway, secure, mutual, plain, pairs;

async function redirect(target, host, { port = plain, headers, ...options } = {}) {
  const answer = await httpGet(port, target, { headers: { host, ...headers }, ...options });
  return answer.status === 308 ? answer.headers.location : answer.status;
}

before(async () => {
  run = await Run.start();
  certs = new Certs(run);
  ca = certs.authority();
  pairs = Object.entries({ shop: "shop.test", any: "*.blog.test", www: "www.blog.test" }).map(([name, host]) =>
    certs.leaf(name, ca, { names: `DNS:${host}` }),
  );
  [secure, mutual, plain] = [await freePort(), await freePort(), await freePort()];
  fs.mkdirSync(`${run.dir}/.well-known/acme-challenge`, { recursive: true });
  fs.writeFileSync(`${run.dir}/.well-known/acme-challenge/abc`, "proof");
  const list = pairs.map(({ crt, key }) => `{certificate: ${crt}, key: ${key}}`);
  const first = `tls_certificate: ${pairs[0].crt}, tls_key: ${pairs[0].key}`;
  const text = `listeners:
  - {port: ${secure}, tls_certificates: [${list}]}
  - {port: ${mutual}, ${first}, tls_certificates: [${list[2]}], tls_client_ca: ${ca.crt}}
  - {port: ${plain}, https_redirect: 443}
applications:
  - {nodes: [app@127.0.0.1], endpoint: App.Endpoint, pages: true, wait_ms: 0, hosts: [shop.test, bare.test]}`;
  const listen = `hsts: "${HSTS}", trusted_proxies: [127.0.0.1], acme_webroot: ${run.dir}, ready_path: /up`;
  gateway = await startAlone(run, text, { listen, wait: false });
  await gateway.waitLine(/listening for operators/);
});
after(() => run?.stop());

it("each client gets the certificate for the name that it asks for (W-2801)", async () => {
  const wanted = { "shop.test": "shop", "WWW.blog.test": "www", "a.blog.test": "any", "blog.test": "shop", "": "shop" };
  const check = async (maxVersion, [servername, name]) => {
    const seen = await visit(secure, { servername, maxVersion, ALPNProtocols: ["http/1.1"] });
    assert.deepEqual([seen.name, seen.protocol], [name, "http/1.1"], servername);
    assert.ok((await visit(secure, { servername, maxVersion, session: seen.session })).resumed, servername);
  };
  for (const version of ["TLSv1.2", "TLSv1.3"])
    await Promise.all(Object.entries(wanted).map((row) => check(version, row)));
});

it("no name leads past the demand for a client certificate (W-2801)", async () => {
  const shown = { cert: fs.readFileSync(pairs[0].crt), key: fs.readFileSync(pairs[0].key) };
  assert.equal((await visit(mutual, { servername: "www.blog.test", ...shown })).name, "www");
  await assert.rejects(visit(mutual, { servername: "www.blog.test" }));
});

it("reloads and health cover each certificate, and name a host without one (N-2802)", async () => {
  installPair(certs.leaf("late", ca, { names: "DNS:*.blog.test", age: 88, days: 2 }), pairs[1]);
  await gateway.json("reload");
  assert.equal((await visit(secure, { servername: "b.blog.test" })).name, "late");
  await gateway.finds(/any\.crt expires within/);
  assert.deepEqual([...new Set((await gateway.health()).match(/(?<=covers the host )[a-z.]+/g))], ["bare.test"]);
});

it("a valid wildcard comes before an expired certificate with the name (W-2801)", async () => {
  installPair(certs.leaf("expired", ca, { names: "DNS:www.blog.test", age: 90, days: -1 }), pairs[2]);
  await gateway.json("reload");
  const name = async (servername) => (await visit(secure, { servername })).name;
  assert.equal(await name("www.blog.test"), await name("a.blog.test"));
});

// The authority's URL leads to a port without TLS, so each order fails.
async function startAcme(folder) {
  const text = `acme: {hosts: a.test, url: "https://127.0.0.1:${plain}/", folder: ${folder}}
listeners: [{port: ${await freePort()}, https_redirect: 443}]`;
  return startAlone(run, text, { listen: "address: 127.0.0.1", wait: false });
}

it("acme starts with damaged files, and health fails without a certificate", async () => {
  const folder = `${run.dir}/damaged`;
  const first = await startAcme(folder);
  await first.waitLine(/certificate not obtained/);
  await first.stop();
  const state = execFileSync("find", [folder, "-name", "state.json"], { encoding: "utf8" }).trim();
  for (const file of [state, state.replace("state.json", "certificate.pem")]) fs.writeFileSync(file, "");
  const second = await startAcme(folder);
  await second.waitLine(/cannot order certificates/);
  await second.finds(/There is no valid certificate.*damaged/);
});

it("pages, posts and sockets are redirected, and never to an unknown host (W-2802)", async () => {
  assert.equal(await redirect("/a%20b//c?d=%0d%0a", "Shop.test:80"), "https://shop.test/a%20b//c?d=%0d%0a");
  assert.equal(await redirect("/login", "bare.test", { method: "POST", body: "a=b" }), "https://bare.test/login");
  const headers = { connection: "upgrade", upgrade: "websocket" };
  assert.equal(await redirect("/live/websocket", "a.blog.test", { headers }), "https://a.blog.test/live/websocket");
  for (const host of ["else.test", "shop.test.else.test", ".blog.test"])
    assert.equal(await redirect("//x", host), "https://shop.test//x", host);
  for (const host of ["else.test/.blog.test", "shop.test@else.test"]) assert.equal(await redirect("//x", host), 400);
});

it("a redirect keeps a subdomain that a wildcard names, and never leads to the wildcard (W-2802)", async () => {
  const text = 'applications: [{nodes: [app@127.0.0.1], endpoint: App.Endpoint, hosts: ["*.shop.test", shop.test]}]';
  const started = await startAlone(run, text, { listen: "https_redirect: 443", wait: false });
  await started.waitLine(/listening for operators/);
  const { port } = started;
  for (const host of ["acme.shop.test", "acme.shop.test.:80"])
    assert.equal(await redirect("/x", host, { port }), "https://acme.shop.test/x", host);
  for (const host of ["a.b.shop.test", "*.shop.test", "shop.test."])
    assert.equal(await redirect("/x", host, { port }), "https://shop.test/x", host);
});

it("challenges, probes and a trusted proxy's HTTPS pass (W-2802)", async () => {
  assert.equal(await redirect("/.well-known/acme-challenge/abc", "shop.test"), 200);
  assert.match(await redirect("/.well-known/acme-challenge/../../login", "shop.test"), /^https:/);
  assert.equal(await redirect("/health", "10.0.0.1"), 200);
  for (const probe of ["/ready", "/up"]) assert.ok([200, 503].includes(await redirect(probe, "10.0.0.1")));
  assert.equal(await redirect("/", "shop.test", { headers: { "x-forwarded-proto": "https" } }), 503);
  assert.match(await redirect("/", "shop.test", { headers: { "x-forwarded-proto": "http" } }), /^https:/);
});

it("a stranger's forwarding header does not count, and without a known host there is no redirect", async () => {
  for (const [listen, wanted] of [
    ["host: shop.test", "https://shop.test:8443/"],
    ["", 421],
  ]) {
    const { port } = await startAlone(run, "", { listen: `https_redirect: 8443, ${listen}` });
    const headers = { "x-forwarded-proto": "https" };
    assert.equal(await redirect("/", "else.test", { port, headers }), wanted);
  }
});

it("HSTS is sent by HTTPS only (W-2803)", async () => {
  const sent = async (headers) => (await httpGet(plain, "/", { headers })).headers["strict-transport-security"];
  assert.ok((await visit(secure)).answer.includes(`\r\nstrict-transport-security: ${HSTS}\r\n`));
  assert.equal(await sent({ host: "shop.test" }), undefined);
  assert.equal(await sent({ host: "shop.test", "x-forwarded-proto": "https" }), HSTS);
});

it("--check explains mistakes", () => {
  const pair = `{certificate: ${pairs[0].crt}, key: ${pairs[0].key}}`;
  for (const [text, message] of [
    ["listen: {port: 1, hsts: true}", /such as max-age=/],
    ['listen: {port: 1}\napplications: [{nodes: [a@h], hosts: ["a*.shop.test"]}]', /whole first label/],
    [`listen: {port: 1, https_redirect: 443, tls_certificates: [${pair}]}`, /for a port without TLS/],
    [`listen: {port: 1, tls_certificates: [${pair}, ${pair.replace("shop.key", "www.key")}]}`, /www.key.*mismatch/],
    ["listen: {port: 1}\nlisteners: [{address: 0.0.0.0, port: 1}]", /overlap on port 1/],
  ]) {
    const node = `node: {name: a@127.0.0.1, cookie_file: ${run.cookieFile}}`;
    fs.writeFileSync(`${run.dir}/wrong.yml`, `${node}\n${text}\n${ANY_SOCKET}\n`);
    assert.match(spawnSync(BINARY, ["--check", `${run.dir}/wrong.yml`], { encoding: "utf8" }).stderr, message);
  }
});

// Ports on all addresses are opened only in a network namespace.
const ISOLATED = ["unshare", "-rn", "sh", "-c", 'PATH=$PATH:/usr/sbin:/sbin ip link set lo up && exec "$@"', "sh"];
const hasIpv6 = spawnSync(ISOLATED[0], [...ISOLATED.slice(1), "grep", "-q", "lo", "/proc/net/if_inet6"]).status === 0;
const skip = !hasIpv6 && "needs IPv6, iproute2 and `unshare -rn`";

it("0.0.0.0 and :: share a port, and :: alone serves both families (W-2804)", { skip }, async () => {
  const urls = [80, 81].flatMap((port) => ["127.0.0.1", "[::1]"].map((host) => `http://${host}:${port}/health`));
  const script = `for (const url of ${JSON.stringify(urls)}) http.get(url, (r) => console.log(r.resume().statusCode))`;
  for (const workers of ["", "workers: 1"]) {
    const text = `node: {name: "@NAME@", cookie_file: "@COOKIE_FILE@", epmd: false, listen_port: 9100}
listen: {address: 0.0.0.0, port: 80}
listeners: [{address: "::", port: 80}, {address: "::", port: 81}]
${ANY_SOCKET}
${workers}`;
    const both = await run.gateway(text, { name: "both", via: ISOLATED, wait: false });
    await both.waitLine(/listening for clients.*port=81/);
    const enter = ["-t", both.process.pid, "-U", "-n", "--preserve-credentials", process.execPath, "-e", script];
    assert.equal(execFileSync("nsenter", enter, { encoding: "utf8" }), "200\n".repeat(4));
    await both.stop();
  }
});
