// A live site moves to ACME by the manual's steps, and loses no visitor when its authority or its names change.
// @needs pebble, and waits for renewals
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, describe, it } = require("node:test");
const { Certs } = require("../certs");
const { BINARY, ctl, eventually, linesOf, sleep } = require("../harness");
const { ANY_SOCKET } = require("../support/keys_rig");
const manual = require("../support/manual");
const { setDns, startIsolatedRun, startPebble } = require("../support/pebble");
const { enterNamespaces } = require("../support/platform");
const { RELEASE } = require("../support/releases");
const { lacking } = require("../support/servers");

const skip = lacking("pebble") || enterNamespaces();
const [SITE, WWW, OLD, NEW] = ["example.com", "www.example.com", "old.example.com", "new.example.com"];
const STAGING = "https://acme-staging-v02.api.letsencrypt.org/directory";
const RENEWAL_MS = 180000;
// One file serves this release and the last.
const REST = `node: {name: move@127.0.0.1, cookie_file: "@COOKIE_FILE@"}
control: {socket: "@SOCKET@"}
drain: {delay_ms: 0}
workers: 2
${ANY_SOCKET}
`;
let run, certbot, roots;

// A gateway with certbot's files, on a system that trusts them and these authorities.
async function startSite(t, authorities, { first, trustsFiles = true, ...options } = {}) {
  const dir = fs.mkdtempSync(`${run.dir}/site-`);
  roots = [certbot.root, ...authorities.map(({ root }) => root)].join("");
  const systemRoots = trustsFiles ? roots : roots.replace(certbot.root, "");
  const env = { SSL_CERT_FILE: manual.write(dir, "roots.pem", systemRoots), STATE_DIRECTORY: dir };
  const rest = REST.replace("@COOKIE_FILE@", run.cookieFile).replace("@SOCKET@", `${dir}/ctl.sock`);
  const filled = (text) =>
    rest + text.replace("/etc/beamgate/fullchain.pem", certbot.crt).replace("/etc/beamgate/privkey.pem", certbot.key);
  const text = filled(first ?? manual.block("https.md", "yaml", "443\n  acme_webroot"));
  const site = await run.gateway(text, { env, wait: false, ...options });
  t.after(() => site.exit ?? site.stop());
  await site.waitLine(/msg="ready".* worker=1/);
  await site.waitLine(/msg="ready".* worker=2/);
  site.ctl = (...args) => ctl(site, ...args);
  site.tryUpgrade = (next) => (fs.writeFileSync(site.file, filled(next)), site.ctl("upgrade"));
  site.upgrade = async (next) => assert.equal((await site.tryUpgrade(next)).code, 0, site.log());
  site.health = async () => (await site.ctl("health")).out.replace(/\s+/g, " ");
  site.finds = (pattern) => eventually(async () => pattern.test(await site.health()), `finding ${pattern}`);
  site.name = async (host) => (await site.ctl("certificates", "--json")).json.find((row) => row.host === host);
  site.type = (line) => manual.output(manual.start(run, line, { env: { BEAMGATE_SOCKET: `${dir}/ctl.sock` } }));
  return site;
}

// Each visitor trusts certbot's files and the site's authorities, and opens a new connection for each request.
function keepVisiting(t, pebble, hosts) {
  const visits = { count: 0, failures: [], serials: new Set(), running: true };
  async function visitAs(host) {
    for (; visits.running; await sleep(250)) {
      const answer = await pebble.visit(host, { ca: roots }).catch((error) => ({ status: error.message }));
      if (answer.status !== 200) visits.failures.push(`${host}: ${answer.status}`);
      if (host === SITE) visits.serials.add(answer.serial);
      visits.count++;
    }
  }
  const loops = hosts.map(visitAs);
  t.after(() => (visits.running = false));
  visits.see = (count) => eventually(() => visits.serials.size >= count, `certificate ${count}`, RENEWAL_MS);
  visits.finish = async () => {
    visits.running = false;
    await Promise.all(loops);
    assert.deepEqual(visits.failures, []);
    t.diagnostic(`${visits.count} requests under ${visits.serials.size} certificates`);
  };
  return visits;
}

const authority = (pebble) => `url: "${pebble.url}"\n  ca_file: ${pebble.caFile}`;
const acme = (pebble, hosts) => `acme:\n  hosts: [${hosts}]\n  ${authority(pebble)}\n`;
const besideFiles = (pebble) =>
  manual.fill(manual.block("https.md", "yaml", STAGING), {
    [`url: ${STAGING}`]: authority(pebble),
    [`${SITE}, ${WWW}`]: `${SITE}, ${WWW}, ${OLD}`,
  });

describe("a live site", { skip }, () => {
  before(async () => {
    run = await startIsolatedRun();
    const certs = new Certs(run);
    const ca = certs.authority();
    certbot = { ...certs.leaf("certbot", ca, { names: `DNS:${SITE},DNS:${WWW},DNS:${OLD}` }), root: ca.pem };
  });
  after(() => run?.stop());

  it("keeps its visitors through a move from certbot, with a trial of an untrusted authority", async (t) => {
    const [staging, first] = [await startPebble(run), await startPebble(run)];
    const site = await startSite(t, [first]);
    const visits = keepVisiting(t, first, [SITE, WWW, OLD]);
    const refuses = async (text) => {
      const { code, err } = await site.tryUpgrade(text);
      assert.equal(code, 1);
      assert.match(err, /example.com would lose its .*listen.tls_certificate/);
      await eventually(async () => (await site.ctl("workers", "--json")).json.length === 2, "the spare has gone");
    };
    await refuses(acme(first, [SITE, WWW]));

    // The names still lead to the old server.
    for (const host of [SITE, WWW, OLD]) await setDns(host, false);
    await site.upgrade(besideFiles(staging));
    await site.waitLine(/not obtained.* attempts=2/);
    await site.finds(/old one serves until.*ctl certificates --retry.*cannot validate example.com/);
    for (const host of [SITE, WWW, OLD]) await setDns(host, true);
    const { next_attempt: pauseEnd } = await site.name(SITE);
    assert.match(await site.type(linesOf("docs/https.md", "beamgate ctl certificates")), /www.example.com/);
    const obtained = await site.waitLine(/certificate obtained/);
    assert.ok(Date.parse(/\d{4}-\S+/.exec(obtained)[0]) < Date.parse(pauseEnd), obtained);
    await site.finds(/this system does not trust it/);
    await refuses(acme(staging, [SITE, WWW]));
    assert.equal(visits.serials.size, 1);

    await site.upgrade(besideFiles(first));
    await visits.see(2);
    await site.upgrade(acme(first, [SITE, WWW, OLD]));
    await site.upgrade(acme(staging, [SITE, WWW, OLD]));
    await visits.finish();
    assert.deepEqual([staging.issued(), first.issued(), visits.serials.size], [1, 1, 2]);
  });

  it("keeps files that only its visitors trust through a trial", async (t) => {
    const [staging, first] = [await startPebble(run), await startPebble(run)];
    const site = await startSite(t, [first], { trustsFiles: false });
    const visits = keepVisiting(t, first, [SITE, WWW]);
    await site.upgrade(besideFiles(staging));
    await site.waitLine(/certificate read again/);
    assert.equal((await site.name(SITE)).file, certbot.crt);
    await site.finds(/this system does not trust it/);
    first.down = true;
    await site.upgrade(besideFiles(first));
    assert.equal((await site.name(SITE)).file, certbot.crt);
    first.down = false;
    await site.ctl("certificates", "--retry");
    await visits.see(2);
    await visits.finish();
  });

  it("keeps a private authority before tls_certificates, and warns only of a staging server", async (t) => {
    const pebble = await startPebble(run);
    const listed = `listen: {tls_certificates: [{certificate: ${certbot.crt}, key: ${certbot.key}}]}\n`;
    const site = await startSite(t, [], { first: listed + acme(pebble, [SITE]), trustsFiles: false });
    await eventually(() => pebble.visit(SITE), "the authority's certificate");
    const from = site.lines.length;
    assert.doesNotMatch(await site.health(), /trust|staging/);
    await site.upgrade(acme({ ...pebble, url: `${pebble.url}?staging` }, [SITE]));
    await site.waitLine(/certificate obtained/, 0, from);
    await site.finds(/example.com has only the certificate of a staging server/);
  });

  it("refuses an early upgrade behind proxy_protocol, and still takes a new name", async (t) => {
    const pebble = await startPebble(run);
    const port = 'address: "::", port: 443, proxy_protocol: true, trusted_proxies: [127.0.0.9]';
    const files = `tls_certificate: ${certbot.crt}, tls_key: ${certbot.key}`;
    const http = 'listeners: [{address: "::", port: 80, https_redirect: 443}]\n';
    const site = await startSite(t, [pebble], { first: `listen: {${port}, ${files}}\n${http}` });
    pebble.down = true;
    const { code, err } = await site.tryUpgrade(`listen: {${port}}\n${http}${acme(pebble, [SITE, WWW])}`);
    assert.equal(code, 1);
    assert.match(err, /example.com.*listen.tls_certificate.*or restart/);
    await eventually(async () => (await site.ctl("workers", "--json")).json.length === 2, "the spare has gone");
    await site.upgrade(`listen: {${port}, ${files}}\n${http}${acme(pebble, [SITE, NEW])}`);
  });

  it("keeps its visitors through another authority, a name without DNS, one that dies, and renewals", async (t) => {
    const [first, second] = [await startPebble(run), await startPebble(run, { lifetimeS: 80 })];
    const site = await startSite(t, [first, second]);
    const visits = keepVisiting(t, first, [SITE, WWW, OLD]);
    await site.upgrade(besideFiles(first));
    await visits.see(2);
    await setDns(NEW, false);
    await site.upgrade(acme(second, [SITE, WWW, OLD, NEW]));
    await visits.see(3);
    await setDns(OLD, false);
    await site.finds(/no valid certificate for new.example.com/);
    await visits.see(4);
    assert.match((await site.name(OLD)).reason, /cannot validate old.example.com/);
    await visits.see(6);
    await visits.finish();
    assert.deepEqual([first.issued(), second.issued()], [1, 4]);
    assert.equal((await site.ctl("health")).code, 0);
    assert.doesNotMatch(site.log(), /has expired/);
  });

  it("shares its folder with the last release, which serves and renews from it", { skip: RELEASE.skip }, async (t) => {
    const pebble = await startPebble(run, { lifetimeS: 60 });
    const program = `${run.dir}/shared`;
    const text = acme(pebble, [SITE, NEW]);
    await setDns(NEW, false);
    fs.copyFileSync(RELEASE.program, program);
    const site = await startSite(t, [pebble], { first: text, binary: program });
    const switchTo = async (next) => {
      const [from, { failures, reason }] = [site.lines.length, await site.name(NEW)];
      fs.rmSync(program);
      fs.copyFileSync(next, program);
      await site.upgrade(text);
      await site.waitLine(/using the stored certificate/, 0, from);
      const kept = await site.name(NEW);
      assert.ok(kept.failures >= failures && kept.reason === reason, JSON.stringify(kept));
    };
    const retry = async (failures) => {
      await site.ctl("certificates", "--retry");
      await site.waitLine(new RegExp(`host=${NEW}.* attempts=${failures}`));
    };
    await site.waitLine(/not obtained.* attempts=2/);
    await retry(3);
    const visits = keepVisiting(t, pebble, [SITE]);
    const { next_attempt: automatic } = await site.name(NEW);

    await switchTo(BINARY);
    await retry(4);
    assert.equal((await site.name(NEW)).next_attempt, automatic);
    await visits.see(visits.serials.size + 1);
    await switchTo(RELEASE.program);

    // The name must work before its automatic attempt. After a fifth failure, the hourly limit holds back any retry.
    await switchTo(BINARY);
    await setDns(NEW, true);
    await site.ctl("certificates", "--retry");
    await eventually(() => pebble.visit(NEW), "the new name's certificate", RENEWAL_MS);

    await switchTo(RELEASE.program);
    await visits.see(visits.serials.size + 1);
    await switchTo(BINARY);
    await visits.finish();
    assert.doesNotMatch(site.log(), /damaged|cannot be read/);
  });
});
