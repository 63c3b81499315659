// What each name of a site gets: its certificate, a redirect, or a finding. No order succeeds here; see acme_move.
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const https = require("node:https");
const { once } = require("node:events");
const { after, before, it } = require("node:test");
const { Certs } = require("../certs");
const { BINARY, ROOT, Run, ctl, eventually, freePort, httpGet } = require("../harness");
const { ANY_SOCKET, startAlone, visit } = require("../support/keys_rig");
const { write } = require("../support/manual");

let run, certs, ca, shop;

const openssl = (...args) => execFileSync("openssl", args, { stdio: "pipe" });
const listed = (...pairs) => `tls_certificates: [${pairs.map(({ crt, key }) => `{certificate: ${crt}, key: ${key}}`)}]`;
const ownFiles = ({ crt, key }) => `tls_certificate: ${crt}, tls_key: ${key}`;
const findings = async (gateway) => (await ctl(gateway, "health")).out;
const whole = ({ crt, key }) => fs.readFileSync(crt, "utf8") + fs.readFileSync(key, "utf8");

async function acme(hosts, folder = fs.mkdtempSync(`${run.dir}/acme-`)) {
  return `acme: {hosts: [${hosts}], url: "https://127.0.0.1:1/directory", folder: ${folder}}
listeners: [{port: ${await freePort()}, https_redirect: 443}]`;
}

function check(text) {
  const node = `node: {name: a@127.0.0.1, cookie_file: ${run.cookieFile}}`;
  const sockets = /^sockets:/m.test(text) ? "" : ANY_SOCKET;
  const file = write(run.dir, "checked.yml", `${node}\n${text}\n${sockets}\n`);
  const { stdout, stderr } = spawnSync(BINARY, ["--check", file], { encoding: "utf8" });
  return stdout + stderr;
}

before(async () => {
  run = await Run.start();
  certs = new Certs(run);
  ca = certs.authority();
  shop = certs.leaf("shop", ca, { names: "DNS:shop.test,DNS:www.shop.test" });
});
after(() => run?.stop());

it("of two certificates for a name, each client gets one that it can use (W-2801)", async () => {
  const rsa = certs.files("rsa");
  const names = ["-subj", "/CN=rsa", "-addext", "subjectAltName=DNS:shop.test"];
  openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", ...names, "-keyout", rsa.key, "-out", rsa.crt);
  const clients = [
    ["shop", {}],
    ["shop", { maxVersion: "TLSv1.2" }],
    ["rsa", { sigalgs: "rsa_pss_rsae_sha256" }],
    ["rsa", { maxVersion: "TLSv1.2", ciphers: "ECDHE-RSA-AES128-GCM-SHA256" }],
    ["shop", { maxVersion: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" }],
  ];
  for (const listen of [listed(shop, rsa), listed(rsa, shop)]) {
    const gateway = await startAlone(run, "", { listen, wait: false });
    await gateway.waitLine(/listening for operators/);
    for (const [name, client] of clients)
      for (const servername of ["shop.test", ""])
        assert.equal((await visit(gateway.port, { servername, ...client })).name, name, JSON.stringify(client));
    const plain = await httpGet(gateway.port, "/");
    assert.deepEqual([plain.status, plain.body], [400, "This port speaks only https://\n"]);
    await gateway.stop();
  }
});

it("beside acme, a name gets the best certificate at hand, and no upgrade takes it away", async () => {
  const folder = fs.mkdtempSync(`${run.dir}/acme-`);
  const staging = certs.authority("staging");
  const names = "DNS:shop.test,DNS:trial.test,DNS:old.test";
  write(folder, "staging/certificate.pem", whole(certs.leaf("trial", staging, { names, days: 90 })));
  write(folder, "earlier/issued/1-a.pem", whole(certs.leaf("earlier", ca, { names: "DNS:old.test" })));
  write(folder, "earlier/certificate.pem", "damaged");
  const lapsed = certs.leaf("lapsed", ca, { names: "DNS:trial.test", age: 90, days: -1 });
  const text = await acme("shop.test, trial.test, old.test, none.test", folder);
  const listen = `address: 127.0.0.1, ${listed(lapsed)}, ${ownFiles(shop)}`;
  const gateway = await startAlone(run, text, { listen, workers: 2, env: { SSL_CERT_FILE: ca.crt }, wait: false });
  const wanted = { "shop.test": "shop", "trial.test": "trial", "old.test": "earlier", "": "shop" };
  const isServedAsWanted = async () => {
    for (const [servername, name] of Object.entries(wanted))
      assert.equal((await visit(gateway.port, { servername })).name, name, servername);
  };
  await isServedAsWanted();
  await gateway.waitLine(/not obtained.* attempts=2/);
  const health = (await gateway.health()).replace(/\s+/g, " ");
  assert.match(health, /no valid certificate for trial.test.*ctl certificates --retry/);
  assert.doesNotMatch(health + gateway.log(), /port 80|has expired/);

  const rows = await gateway.json("certificates");
  const trusted = Object.fromEntries(rows.map((row) => [row.host, row.file && row.trusted]));
  assert.deepEqual(trusted, { "shop.test": true, "trial.test": false, "old.test": true, "none.test": null });
  await gateway.json("certificates", "--retry");
  const again = await gateway.waitLine(/not obtained.* attempts=3/);
  assert.ok(Date.parse(/\d{4}-\S+/.exec(again)[0]) < Date.parse(rows[0].next_attempt), again);

  const file = fs.readFileSync(gateway.file, "utf8");
  fs.writeFileSync(gateway.file, file.replace(`, ${ownFiles(shop)}`, ""));
  const refused = await gateway.ctl("upgrade");
  assert.equal(refused.code, 1);
  assert.match(refused.err, /shop.test would lose its trusted certificate.*listen.tls_certificate/);
  await isServedAsWanted();
  await gateway.stop();
});

for (const workers of [0, 1]) {
  it(`a folder that cannot be written stops no site that has a certificate (${workers} workers)`, async () => {
    const folder = fs.mkdtempSync(`${run.dir}/acme-`);
    const digest = createHash("sha256").update("https://127.0.0.1:1/directory").digest("base64url");
    const own = `127.0.0.1-${digest.slice(0, 8)}`;
    const lock = `${folder}/${own}/lock`;
    fs.mkdirSync(lock, { recursive: true }); // Unlike a mode, this also stops root.
    const stored = write(folder, `${own}/certificate.pem`, whole(shop));
    const text = await acme("shop.test", folder);
    const gateway = await startAlone(run, text, { listen: "address: 127.0.0.1", workers, wait: false });
    await gateway.finds(/No certificate can be ordered: .* cannot be written/);
    assert.equal((await visit(gateway.port, { servername: "shop.test" })).name, "shop");
    fs.rmdirSync(lock);
    await gateway.waitLine(/ordering a certificate/);
    await gateway.stop();

    for (const file of [lock, stored]) fs.rmSync(file);
    fs.mkdirSync(lock);
    const { status, stderr } = spawnSync(BINARY, [gateway.file], { env: run.env, encoding: "utf8" });
    assert.equal(status, 1);
    assert.match(stderr, /cannot start.*cannot be written/);
  });
}

it("the certificate of a trial does not hide that a site is down", async () => {
  const folder = fs.mkdtempSync(`${run.dir}/acme-`);
  const trial = certs.leaf("tried", certs.authority("untrusted"), { names: "DNS:shop.test", days: 90 });
  const file = write(folder, "staging/certificate.pem", whole(trial));
  const text = await acme("shop.test", folder);
  const start = (files = "") => startAlone(run, text, { listen: `address: 127.0.0.1, ${files}`, wait: false });
  const down = await start();
  await down.finds(/Next\s+attempt/);
  assert.match(await findings(down), /error: There is no valid certificate for shop.test.*not trusted/);
  assert.equal((await down.scrape()).get("beamgate_tls_certificate_expiry_timestamp_seconds"), 0);
  const [, , fileLine, reasonLine] = (await ctl(down, "certificates")).out.split("\n");
  assert.equal(fileLine, `    ${file}`);
  assert.match(reasonLine, /^ {4}https:..127.0.0.1:1.directory: /);
  await down.stop();

  // The operator's own file counts. An empty names.json stops no order.
  const own = fs.readdirSync(folder).find((name) => name !== "staging");
  write(folder, `${own}/names.json`, "");
  const up = await start(ownFiles(shop));
  await up.waitLine(/names.json is damaged/);
  await up.finds(/The old certificate serves/);
  await up.json("certificates", "--retry");
  await up.waitLine(/ordering a certificate/);
  await up.stop();
});

it("no upgrade takes the certificate from a name that the file has outside acme.hosts", async () => {
  const folder = fs.mkdtempSync(`${run.dir}/acme-`);
  write(folder, "earlier/certificate.pem", whole(certs.leaf("issued", ca, { names: "DNS:shop.test" })));
  const files = ownFiles(certs.leaf("wide", ca, { names: "DNS:shop.test,DNS:*.shop.test" }));
  const options = { listen: `address: 127.0.0.1, ${files}`, workers: 1, env: { SSL_CERT_FILE: ca.crt }, wait: false };
  const gateway = await startAlone(run, await acme("shop.test", folder), options);
  const first = fs.readFileSync(gateway.file, "utf8");
  const upgrade = async (text) => {
    await eventually(async () => (await gateway.json("workers")).length === 1, "the spare has gone");
    fs.writeFileSync(gateway.file, text);
    return gateway.ctl("upgrade");
  };
  const application = (host) =>
    `${first.replace(files, "")}applications: [{nodes: app@127.0.0.1, endpoint: A, hosts: ["${host}"]}]`;
  for (const [text, message] of [
    [first.replace(files, "redirect_hosts: www.shop.test"), /www.shop.test would lose .*list it in acme.hosts/],
    [application("api.shop.test"), /api.shop.test would lose its certificate/],
    [application("*.shop.test"), /\*.shop.test would lose .*no wildcard/],
    [first.replace(files, "").replace(folder, `${folder}-new`), /copy the old folder there/],
  ]) {
    assert.match((await upgrade(text)).err, message);
    assert.equal((await visit(gateway.port, { servername: "www.shop.test" })).name, "wide");
  }
  assert.equal((await upgrade(first.replace(files, "redirect_hosts: never.test"))).code, 0);
  await gateway.stop();
});

it("adding acme names what the user wrote, and a restart for its new port", async () => {
  const gateway = await startAlone(run, "# acme", { listen: "address: 127.0.0.1", workers: 1 });
  gateway.rewrite(await acme("shop.test"));
  await gateway.json("reload");
  await gateway.finds(/acme.hosts[^]*Restart\s+the\s+gateway/);
  assert.doesNotMatch(await gateway.health(), /acme_webroot|tls_certificate/);
  await gateway.stop();
});

it("a listed name redirects to the site's own, except for challenges and probes (W-2805)", async () => {
  const [plain, other] = [await freePort(), await freePort()];
  const text = `listeners: [{port: ${plain}, https_redirect: 443}, {port: ${other}}]
applications:
  - {nodes: app@127.0.0.1, endpoint: A, pages: true, wait_ms: 0, hosts: [www.shop.test, blog.test, shop.test]}`;
  const listen = `${ownFiles(shop)}, redirect_hosts: [www.shop.test, old.test]`;
  const gateway = await startAlone(run, text, { listen, wait: false });
  await gateway.waitLine(/listening for operators/);
  const get = async (port, host, target = "/a?b") => {
    const { status, headers } = await httpGet(port, target, { headers: { host } });
    return status === 308 ? headers.location : status;
  };
  assert.equal(await get(plain, "WWW.shop.test."), "https://shop.test/a?b");
  assert.equal(await get(plain, "old.test"), "https://blog.test/a?b");
  assert.equal(await get(other, "www.shop.test:8080"), "http://shop.test:8080/a?b");
  assert.equal(await get(other, "shop.test"), 503);
  assert.equal(typeof (await get(plain, "www.shop.test", "/health")), "number");
  assert.equal(typeof (await get(plain, "www.shop.test", "/.well-known/acme-challenge/a")), "number");
  const request = { host: "127.0.0.1", port: gateway.port, ca: ca.pem, headers: { host: "www.shop.test" } };
  const [answer] = await once(https.get({ ...request, path: "/a?b", agent: false }), "response");
  assert.deepEqual([answer.resume().statusCode, answer.headers.location], [308, "https://shop.test/a?b"]);
  await gateway.stop();
});

it("the endpoint's host decides which names health warns of, and where a redirect leads (W-2805)", async (t) => {
  const script = write(
    run.dir,
    "live.exs",
    `Code.require_file("${ROOT}/tests/hosted/standin/load.exs")
    StandIn.load([])
    defmodule Phoenix.LiveView.Socket do
      use Phoenix.Socket
      def connect(_params, socket, _info), do: {:ok, socket}
      def id(_socket), do: nil
    end
    defmodule Live.Endpoint do
      use Phoenix.Endpoint, otp_app: :live
      socket("/live", Phoenix.LiveView.Socket, [])
    end
    Application.put_env(:live, Live.Endpoint, server: true, url: [host: "shop.test"], check_origin: true)
    {:ok, top} = Supervisor.start_link([Live.Endpoint], strategy: :one_for_one)
    Process.unlink(top)`,
  );
  await run.beam("live", { main: `Code.eval_file("${script}"); TestNode.main()` });
  const old = "redirect_hosts: old.test";
  for (const [hosts, listen, warned, target] of [
    ["api.shop.test, shop.test, www.shop.test, old.test", old, ["www.shop.test"], "shop.test"],
    ["api.shop.test, shop.test, www.shop.test, old.test", `${old}, host: b.test`, ["www.shop.test"], "b.test"],
    ["a.test, old.test", old, ["a.test"], "a.test"],
    ["shop.test, www.shop.test", "redirect_hosts: [shop.test, www.shop.test]", ["www.shop.test"], "shop.test"],
  ])
    await t.test(`${hosts} with ${listen}`, async () => {
      const text = `${await acme(hosts)}\napplications: [{nodes: [live@127.0.0.1], endpoint: Live.Endpoint}]`;
      const gateway = await startAlone(run, text, { listen: `address: 127.0.0.1, ${listen}`, wait: false });
      const named = async () => (await findings(gateway)).match(/(?<=will not work on )[a-z.]+/g);
      const names = [...new Set(await eventually(named, "the finding"))];
      const { headers } = await httpGet(Number(/port: (\d+)/.exec(text)[1]), "/", { headers: { host: "old.test" } });
      assert.deepEqual([names, headers.location], [warned, `https://${target}/`]);
      await gateway.stop();
    });
});

it("--check names the form of a wrong certificate or key, and the remedy", () => {
  const [crt, key] = [shop.crt, shop.key].map((file) => fs.readFileSync(file, "utf8"));
  const pkcs12 = openssl("pkcs12", "-export", "-in", shop.crt, "-inkey", shop.key, "-passout", "pass:a");
  const rsaKey = ["-newkey", "rsa:2048", "-nodes", "-keyout", `${run.dir}/issuer.key`];
  const rsaIssuer = openssl("req", "-x509", ...rsaKey, "-subj", "/CN=issuer");
  for (const [certificate, itsKey, message] of [
    [openssl("x509", "-in", shop.crt, "-outform", "DER"), key, /it is DER.*openssl x509 -inform DER/],
    [crt, openssl("pkey", "-in", shop.key, "-outform", "DER"), /it is DER.*openssl pkey -inform DER/],
    [pkcs12, pkcs12, /it is PKCS#12.*openssl pkcs12/],
    [Buffer.from(`\ufeff${crt}`, "utf16le"), key, /it is not PEM.*save it as UTF-8/],
    [fs.readFileSync(`${certs.dir}/shop.csr`), key, /it is a signing request/],
    [crt.replace(/^/gm, "  "), key, /its lines are indented/],
    [crt.replaceAll("\n", "\\n"), key, /in place of line ends/],
    [crt + `${ca.pem}`.replace(/^/gm, "  "), key, /warning: .*not all of the chain.*its lines are indented/],
    [`${crt} ${ca.pem}`, key, /warning: .*not all of the chain.*its lines are indented/],
    [Buffer.concat([Buffer.from(crt), Buffer.from(`${ca.pem}`, "utf16le")]), key, /warning: .*the chain.*UTF-16/],
    [crt + ca.pem, key, /^(?![^]*not all of the chain)/],
    [key, crt, /may be swapped/],
    [crt, crt, /a certificate but no key/],
    [ca.pem + crt, key, /chain is in the wrong order/],
    [crt, openssl("pkey", "-in", shop.key, "-aes128", "-passout", "pass:abcd"), /it has a passphrase.*openssl pkey/],
    [crt, fs.readFileSync(ca.key), /mismatch; give the key for which/],
    [rsaIssuer + crt, key, /chain is in the wrong order/],
    [(crt + ca.pem).replaceAll("\n", " "), key, /blanks in place of line ends/],
    [crt, key.replaceAll("\n", " "), /blanks in place of line ends/],
    [crt.trim() + ca.pem, key, /joined without a line end/],
    [crt + ca.pem.slice(0, 200), key, /it is cut short/],
    [openssl("crl2pkcs7", "-nocrl", "-certfile", shop.crt, "-outform", "DER"), key, /pkcs7 -inform DER/],
    ["", key, /it is empty/],
  ]) {
    const pair = { crt: write(run.dir, "wrong.crt", certificate), key: write(run.dir, "wrong.key", itsKey) };
    assert.match(check(`listen: {port: 1, ${ownFiles(pair)}}`), message);
  }
});

it("--check warns of an admin token that no request can send", () => {
  const checkToken = (text) => check(`listen: {port: 1}\nadmin: {token_file: ${write(run.dir, "token", text)}}`);
  assert.match(checkToken("# a comment\nthe-token\n"), /warning: the token has several lines/);
  assert.doesNotMatch(checkToken("the-token\n\n"), /several lines/);
});

it("--check warns of an except that can leave nothing out", () => {
  const entry = (match, except) =>
    check(`listen: {port: 1}\nfunctions:\n  - match: "${match}"\n    read_only: true\n    except: ${except}`);
  assert.match(entry("shop/*", "shop/delete, shop/pay"), /:6: .*functions\[0\].except: .*a comma or a blank/);
  assert.match(entry("shop/*", "shop/delete shop/pay"), /a comma or a blank/);
  assert.match(entry("shop/*", "[shop/pay, shop/delete/1]"), /"shop.delete.1" has an arity/);
  for (const except of ["blog/get_a_list", "shop/pay", "shop/set_*", "shop/*_one"])
    assert.match(entry("shop/get_*_list", except), /outside this entry's match/, except);
  assert.doesNotMatch(entry("shop/get_*", '[shop/get_a, "*/*_secret", "s*/g*", shop/get_a/b]'), /except/);
});

it("--check explains small mistakes", () => {
  const socket = (more) => `listen: {port: 1}\nsockets: [{path: /s, channels: [{topic: a}], ${more}}]`;
  const secret = (name, text) =>
    socket(`auth: [{type: phoenix_token, salt: s, secret_file: ${write(run.dir, name, text)}}]`);
  for (const [text, message] of [
    ["listen: {port: 1}\nauth: []", /it belongs in "sockets"/],
    ["listen: {port: 1, tls_certificates: [{certificate: a, tls_key: b}]}", /did you mean "key"/],
    [socket('origins: ["http://localhost:5173/"]'), /remove the slash/],
    ["listen: {port: 80, https_redirect: 80}", /port 80 redirects to itself/],
    ["listen: {port: 1}\nlimits: {max_unsent_bytes: 32}", /for 32 MiB write 33554432/],
    [secret("quoted", `"${"s".repeat(64)}"\n`), /stands in quotes/],
    [secret("assigned", `SECRET_KEY_BASE=${"s".repeat(64)}\n`), /begins with NAME=/],
    ["listen: {address: '::', port: 4000}\nacme: {hosts: a.test}", /port 4000 serves HTTPS and 443 stays closed/],
    ["acme: {hosts: a.test, redirect_hosts: b.test}", /it belongs in "listen"/],
    ["acme: {hosts: a.test}\nlisten: {redirect_hosts: a.test}", /no name is left to redirect to/],
    ["acme: {hosts: localhost}", /no certificate for localhost/],
  ])
    assert.match(check(text), message);
});
