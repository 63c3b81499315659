// Certificates, CAs and secrets are renewed without a reload, and secrets are rotated by one. The cases mostly wait for
// the next read, so they run side by side.
// @all-watchers
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { Certs } = require("../certs");
const { Run, freePort, httpGet } = require("../harness");
const { phoenixToken } = require("../support/http_client");
const { installPair, startAlone, visit } = require("../support/keys_rig");
const { jwt, login, startIssuer } = require("../support/workers_rig");

const [OLD, NEW, THIRD] = ["o", "n", "t"].map((letter) => letter.repeat(64));
let run, certs, ca;

function write(name, text) {
  fs.writeFileSync(`${run.dir}/${name}`, text, { mode: 0o600 });
  return `${run.dir}/${name}`;
}
const socket = (...methods) => `sockets: [{path: /s, auth: [${methods}], channels: [{topic: api}]}]`;
const phoenix = (file) => `{type: phoenix_token, salt: s, secret_file: ${file}}`;
const hs256 = (file) => `{type: jwt, algorithm: HS256, audience: web, secret_file: ${file}}`;
const salted = (secret) => phoenixToken(secret, "s");
const logins = (gateway, sign, ...secrets) => Promise.all(secrets.map((secret) => login(gateway, "s", sign(secret))));
const leaf = (name, host, options) => certs.leaf(name, ca, { names: `DNS:${host}`, ...options });

async function startSecure(live, { more = "", ...options } = {}) {
  const port = await freePort();
  const text = `listeners: [{port: ${port}, tls_certificate: ${live.crt}, tls_key: ${live.key}, ${more}}]`;
  return [await startAlone(run, text, options), port];
}

before(async () => {
  run = await Run.start();
  certs = new Certs(run);
  ca = certs.authority();
});
after(() => run?.stop());

describe("files of keys", { concurrency: true }, () => {
  it("a renewed certificate is shown by all workers and their successors; half a pair is not (N-2801)", async () => {
    const [live, next, last] = ["first", "second", "third"].map((name) => leaf(name, "shop.test"));
    const [gateway, port] = await startSecure(live, { workers: 2 });
    const visits = (options) => Promise.all(Array.from({ length: 8 }, () => visit(port, options)));
    const names = async () => [...new Set((await visits()).map(({ name }) => name))];
    await gateway.notices(/certificate read again/, () => installPair(next, live));
    assert.deepEqual(await names(), ["second"]);
    assert.ok((await visits({ session: (await visit(port)).session })).every(({ resumed }) => resumed));
    await gateway.notices(/certificate not reloaded.*mismatch/, () => fs.copyFileSync(last.crt, live.crt));
    await gateway.finds(/has no usable certificate/);
    await gateway.replaceAll();
    assert.deepEqual(await names(), ["second"]);
    installPair(last, live);
    await gateway.json("upgrade");
    assert.deepEqual(await names(), ["third"]);
  });

  for (const listen of ["host: shop.test", ""])
    it(`another site's certificate is taken only by a reload, which warns (N-2802) ${listen}`, async () => {
      const live = leaf(`shop${listen.length}`, "shop.test");
      const mail = leaf("mail", "mail.shop.test");
      const [gateway, port] = await startSecure(live, { listen });
      await gateway.notices(/certificate not reloaded.*does not cover shop.test/, () => installPair(mail, live));
      assert.match((await visit(port)).name, /^shop/);
      assert.match(gateway.log(), /ctl reload` takes it/);
      await gateway.json("reload");
      await gateway.waitLine(/reload.*warning: the new certificate does not cover shop.test/);
      assert.equal((await visit(port)).name, "mail");
      if (listen) await gateway.finds(/No certificate covers the host shop.test/);
    });

  it("a changed CA file shuts its former clients out, also with a ticket or a lost pair (N-2801)", async () => {
    const other = certs.authority("other");
    const shown = ({ crt, key }) => ({ cert: fs.readFileSync(crt), key: fs.readFileSync(key) });
    const [former, later] = [shown(certs.leaf("former", ca)), shown(certs.leaf("later", other))];
    const more = `tls_client_ca: ${write("clients", ca.pem)}`;
    const live = leaf("mutual", "shop.test");
    const [gateway, port] = await startSecure(live, { more, workers: 2 });
    const { session } = await visit(port, former);
    await gateway.notices(/certificate read again/, () => installPair(leaf("renewed", "shop.test"), live));
    for (const stranger of [{}, later]) await assert.rejects(visit(port, stranger));
    await visit(port, former);
    assert.equal((await visit(port, { session })).resumed, true);
    await gateway.notices(/certificate not reloaded/, () => fs.unlinkSync(live.crt));
    await gateway.notices(/CA file read again/, () => write("clients", other.pem));
    for (const step of [() => {}, gateway.replaceAll]) {
      await step();
      assert.equal((await visit(port, later)).name, "renewed");
      await assert.rejects(visit(port, { ...former, session }));
    }
  });

  it("a certificate that clients would refuse replaces no working one (N-2801)", async () => {
    const middle = leaf("issuer", "ca.test", { isAuthority: true });
    const [live, lone] = ["chained", "lone"].map((name) => certs.leaf(name, middle));
    const early = certs.leaf("early", middle, { age: -2 });
    for (const { crt } of [live, early]) fs.appendFileSync(crt, fs.readFileSync(middle.crt));
    const [gateway, port] = await startSecure(live);
    for (const next of [early, lone]) {
      await gateway.notices(/certificate (not reloaded|read again)/, () => installPair(next, live));
      assert.equal((await visit(port, { ca: ca.pem, rejectUnauthorized: true })).name, "chained");
    }
  });

  it("a refused reload says that the watch takes the secret all the same (N-2803)", async () => {
    const file = write("refused", OLD);
    const gateway = await startAlone(run, socket(phoenix(file)));
    gateway.rewrite(socket(phoenix(file), "{type: param, param: user}"));
    write("refused", NEW);
    gateway.process.kill("SIGHUP");
    await gateway.waitLine(/secret read again/);
    const wasFirst = /would apply half/.test(gateway.log()); // On a busy machine the watch may be.
    assert.equal(/taken within seconds/.test(gateway.log()), wasFirst);
  });

  it("a reload refuses a new method without an audience", async () => {
    const method = hs256(write("audience", OLD));
    const gateway = await startAlone(run, socket(method));
    gateway.rewrite(socket(method, `{type: jwt, jwks_url: "https://127.0.0.1:${gateway.port}/keys"}`));
    gateway.process.kill("SIGHUP");
    await gateway.waitLine(/tokens for other applications would be accepted/);
    assert.doesNotMatch(gateway.log(), /configuration reloaded/);
  });

  it("health scales its warning by the lifetime, and sees an intermediate expire (N-2805)", async () => {
    const live = leaf("brief", "shop.test", { days: 6 });
    const [gateway] = await startSecure(live);
    await gateway.json("reload");
    assert.doesNotMatch(await gateway.health(), /expire/);
    installPair(leaf("overdue", "shop.test", { age: 5.5, days: 0.5 }), live);
    await gateway.json("reload");
    await gateway.finds(/expires within 1 day/);
    const middle = leaf("middle", "ca.test", { age: 90, days: -1, isAuthority: true });
    installPair(certs.leaf("orphan", middle), live);
    fs.appendFileSync(live.crt, fs.readFileSync(middle.crt));
    await gateway.json("reload");
    await gateway.finds(/An intermediate certificate in .* has expired/);
    assert.ok((await gateway.scrape()).get("beamgate_tls_certificate_expiry_timestamp_seconds") < Date.now() / 1000);
  });

  for (const [method, sign] of [
    [phoenix, salted],
    [hs256, jwt],
  ]) {
    it(`a swapped secret is taken, but no short one (N-2801): ${method.name}`, async () => {
      const gateway = await startAlone(run, socket(method(write(method.name, OLD))), { workers: 2 });
      await gateway.notices(/secret read again/, () => write(method.name, `${NEW}\n`));
      assert.deepEqual(await logins(gateway, sign, OLD, NEW), [403, 101]);
      await gateway.notices(/secret not reloaded/, () => write(method.name, THIRD.slice(0, 19)));
      await gateway.replaceAll();
      assert.deepEqual(await logins(gateway, sign, OLD, NEW, THIRD.slice(0, 19)), [403, 101, 403]);
    });

    it(`a secret is rotated with an overlap, beside an issuer (N-2803): ${method.name}`, async () => {
      const issuer = await startIssuer();
      const fetched = `{type: jwt, audience: web, jwks_url: "${issuer.url}"}`;
      const [current, previous] = ["current", "previous"].map((name) => write(`${name}-${method.name}`, OLD));
      const gateway = await startAlone(run, socket(method(current), fetched), { workers: 2 });
      const accepts = async (...wanted) => {
        assert.deepEqual(await logins(gateway, sign, OLD, NEW), wanted);
        assert.equal(await login(gateway, "s", issuer.token), 101);
      };
      fs.writeFileSync(current, NEW);
      gateway.rewrite(socket(method(current), method(previous), fetched));
      assert.deepEqual((await gateway.json("reload")).needs_restart, []);
      await accepts(101, 101);
      assert.ok((await gateway.ctl("config")).out.includes(previous));
      await gateway.replaceAll();
      await accepts(101, 101);
      gateway.rewrite(socket(method(current), fetched));
      await gateway.json("reload");
      await accepts(403, 101);
    });
  }

  it("a reload applies all of a change to auth, or nothing (N-2803)", async () => {
    const [old, next, third] = [OLD, NEW, THIRD].map((secret, i) => phoenix(write(`whole${i}`, secret)));
    const [gateway, param] = [await startAlone(run, socket(old)), "{type: param, param: user}"];
    gateway.rewrite(socket(old, param));
    assert.deepEqual((await gateway.json("reload")).needs_restart, ["sockets[0].auth"]);
    gateway.rewrite(socket(old, next));
    await gateway.json("reload");
    for (const added of [phoenix(`${run.dir}/missing`), param]) {
      gateway.rewrite(socket(old, third, added));
      assert.equal((await gateway.ctl("reload")).code, 1);
      assert.deepEqual(await logins(gateway, salted, OLD, NEW, THIRD), [101, 101, 403]);
    }
  });

  for (const workers of [0, 2])
    it(`a new method waits with the rule that is to hold its users (N-2803): ${workers} workers`, async () => {
      const [own, partner] = [OLD, NEW].map((secret, i) => hs256(write(`held${workers}${i}`, secret)));
      const gateway = await startAlone(run, socket(own), { workers });
      const open = socket(own, partner);
      const guarded = open.replace("topic: api", "$&, roles: [staff]");
      for (const [text, status, waiting] of [
        [guarded, 403, ["sockets[0].auth", "sockets[0].channels[0].roles"]],
        [open, 101, []],
        [guarded, 101, ["sockets[0].channels[0].roles"]],
      ]) {
        gateway.rewrite(text);
        const report = await gateway.json("reload");
        assert.deepEqual(await logins(gateway, jwt, OLD, NEW), [101, status]);
        assert.deepEqual(report.needs_restart.sort(), waiting);
        assert.deepEqual(report.changed, text === open ? ["sockets[0].auth"] : []);
        if (workers && text === guarded) await gateway.replaceAll();
        assert.deepEqual(await logins(gateway, jwt, OLD, NEW), [101, status]);
        assert.equal((await gateway.ctl("config")).out.includes(`held${workers}1`), status === 101);
      }
    });

  it("a method that was removed does not return before the rule that is to hold its users (N-2803)", async () => {
    const [own, partner] = [OLD, NEW].map((secret, i) => hs256(write(`back${i}`, secret)));
    const gateway = await startAlone(run, socket(own, partner));
    gateway.rewrite(socket(own));
    await gateway.json("reload");
    gateway.rewrite(socket(own, partner).replace("topic: api", "$&, roles: [staff]"));
    assert.equal((await gateway.ctl("reload")).code, 1);
    assert.deepEqual(await logins(gateway, jwt, OLD, NEW), [101, 403]);
  });

  it("the operators' token follows its file, unless it is short (N-2801)", async () => {
    const gateway = await startAlone(run, "", { admin: `token_file: ${write("admin", OLD)}` });
    const status = async (token) =>
      (await httpGet(gateway.adminPort, "/metrics", { headers: { authorization: `Bearer ${token}` } })).status;
    await gateway.notices(/token read again/, () => write("admin", NEW));
    assert.deepEqual([await status(OLD), await status(NEW)], [401, 200]);
    const half = THIRD.slice(0, 19);
    await gateway.notices(/token (not reloaded|read again)/, () => write("admin", half));
    assert.deepEqual([await status(half), await status(NEW)], [401, 200]);
  });

  for (const workers of [0, 2])
    it(`a reload tells of a changed cookie, and SIGHUP restores the control socket: ${workers} workers`, async () => {
      const cookie = write(`cookie${workers}`, OLD);
      const gateway = await startAlone(run, "", { workers, args: ["--cookie-file", cookie] });
      fs.writeFileSync(cookie, NEW);
      assert.deepEqual((await gateway.json("reload")).needs_restart, ["node.cookie_file"]);
      await gateway.finds(/wait for a restart: node.cookie_file/);
      fs.writeFileSync(cookie, OLD);
      fs.unlinkSync(gateway.socket);
      gateway.process.kill("SIGHUP");
      await gateway.waitLine(/control socket is back/);
      assert.deepEqual((await gateway.json("reload")).needs_restart, []);
    });

  it("trailing spaces are no part of a secret (N-2804)", async () => {
    const text = socket(phoenix(write("spaces", `${OLD}  \n`)));
    assert.deepEqual(await logins(await startAlone(run, text), salted, OLD, `${OLD}  `), [101, 403]);
  });
});
