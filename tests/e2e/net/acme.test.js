// The gateway gets and renews its certificate from pebble, through failures of either side.
// @needs pebble, and waits for renewals
"use strict";
const assert = require("node:assert/strict");
const crypto = require("node:crypto");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Conn } = require("../client");
const { config, ctl, eventually, httpGet, linesOf, sleep } = require("../harness");
const manual = require("../support/manual");
const { startIsolatedRun, startPebble } = require("../support/pebble");
const { enterNamespaces } = require("../support/platform");
const { QUICK, buildRelease } = require("../support/run_rig");
const { lacking } = require("../support/servers");

const skip = lacking("pebble") || enterNamespaces();
const HOST = "example.test";
const OBTAINED = /msg="certificate obtained"/;
const RENEWAL_MS = 180000;
let run;

const newFolder = () => path.join(fs.mkdtempSync(path.join(run.dir, "state-")), "acme");
const authority = (pebble) => `url: "${pebble.url}", ca_file: ${pebble.caFile}`;
const served = (pebble, name = HOST) => eventually(() => pebble.visit(name), `a certificate for ${name}`);

async function start(t, pebble, folder, { hosts = HOST, more = "", ...options } = {}) {
  const acme = `acme: {hosts: [${hosts}], folder: ${folder}, ${authority(pebble)}}\n`;
  const text = `${config().replace(/^listen:\n( .*\n)+/m, acme)}http_api: {path: /api}\n${more}\n`;
  const gateway = await run.gateway(text, { wait: false, ...options });
  t.after(() => gateway.exit ?? gateway.stop());
  return Object.assign(gateway, { port: 80, stopping: true });
}

const health = async (gateway) => (await ctl(gateway, "health")).out.replace(/\s+/g, " ");
const finds = (gateway, pattern) => eventually(async () => pattern.test(await health(gateway)), `finding ${pattern}`);

async function killAll(gateway) {
  for (const pid of gateway.pids().reverse()) process.kill(pid, "SIGKILL");
  await gateway.exited;
}

// Four users call on new HTTPS connections, and with `sockets` also on WebSockets that stay open.
function keepCalling(t, pebble, { sockets }) {
  const calls = { answers: 0, failures: [], serials: new Set(), running: true };
  const post = { method: "POST", headers: { "content-type": "application/json" } };
  async function callAs(user) {
    const query = `user_id=${user}&vsn=2.0.0`;
    const conn = sockets && (await Conn.open({ port: 443, ca: pebble.root }, query, { servername: HOST }));
    if (conn) await conn.join();
    for (let n = 0; calls.running; n++, await sleep(250)) {
      const msg = `${user}_${n}`;
      const target = `/api/user_service/echo?user_id=${user}`;
      const answer = await pebble.visit(HOST, { ...post, path: target }, JSON.stringify({ msg }));
      assert.ok(answer.status === 200 && answer.body.includes(msg), answer.body);
      if (conn) assert.match(JSON.stringify((await conn.call("echo", { msg })).push.result), new RegExp(msg));
      calls.serials.add(answer.serial);
      calls.answers += conn ? 2 : 1;
    }
    if (conn) await conn.close();
  }
  const loops = ["a", "b", "c", "d"].map((user) => callAs(user).catch((error) => calls.failures.push(error.message)));
  t.after(() => (calls.running = false));
  calls.see = (count) =>
    eventually(() => calls.serials.size >= count || calls.failures.length, `certificate ${count}`, RENEWAL_MS);
  calls.finish = async () => {
    calls.running = false;
    await Promise.all(loops);
    assert.equal(calls.failures.join("\n"), "");
    t.diagnostic(`${calls.answers} answers under ${calls.serials.size} certificates`);
  };
  return calls;
}

async function startTwoWorkers(t, pebble, folder, options) {
  const gateway = await (await start(t, pebble, folder, { more: "workers: 2", ...options })).ready();
  for (const worker of [1, 2]) await gateway.waitLine(new RegExp(`certificate read again.* worker=${worker}$`));
  return gateway;
}

describe("ACME", { skip }, () => {
  before(async () => {
    run = await startIsolatedRun();
    await run.beam("svc");
  });
  after(() => run?.stop());

  it("renews three times under calls, with refused nonces and an outage", async (t) => {
    const pebble = await startPebble(run, { lifetimeS: 60, refusedNonces: 30 });
    const gateway = await startTwoWorkers(t, pebble, newFolder(), { hosts: `${HOST}, www.${HOST}` });
    const calls = keepCalling(t, pebble, { sockets: true });
    await calls.see(2);

    pebble.down = true;
    await gateway.waitLine(/certificate not obtained.*503: Down for maintenance/);
    pebble.down = false;
    const reported = finds(gateway, /old certificate serves.*Down for maintenance/);
    pebble.beforeAnswer = () => reported;
    await reported;

    await calls.see(3);
    await calls.see(4);
    await calls.finish();
    assert.equal(pebble.issued(), 4);
    assert.ok(pebble.badNonces > 0);
    assert.doesNotMatch(await health(gateway), /certificate/);
    t.diagnostic(`${pebble.badNonces} refused nonces`);
  });

  it("orders for changed names or another authority, but not for a client, an upgrade or a restart", async (t) => {
    const [pebble, folder] = [await startPebble(run), newFolder()];
    const gateway = await startTwoWorkers(t, pebble, folder);
    const requests = pebble.paths.length;
    const calls = keepCalling(t, pebble, { sockets: false });
    assert.equal((await pebble.visit(HOST, { host: "::1" })).headers["strict-transport-security"], undefined);
    await assert.rejects(pebble.visit(`www.${HOST}`), { code: "ERR_TLS_CERT_ALTNAME_INVALID" });
    assert.equal((await ctl(gateway, "reload")).code, 0);
    assert.equal((await ctl(gateway, "upgrade")).code, 0);
    await gateway.waitLine(/using the stored certificate/);
    assert.equal(pebble.paths.length, requests);

    fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace(HOST, `${HOST}, www.${HOST}`));
    assert.equal((await ctl(gateway, "upgrade")).code, 0);
    await calls.see(2);
    await calls.finish();

    // The successor of a killed worker gets the files of the upgrade, whose certificate lacks the new name.
    const from = gateway.lines.length;
    for (const { pid } of (await ctl(gateway, "workers", "--json")).json) process.kill(pid, "SIGKILL");
    await gateway.waitLine(/worker started/, 0, from);
    assert.equal((await pebble.visit(`www.${HOST}`)).status, 200);
    await gateway.stop();

    const again = await start(t, pebble, folder, { hosts: `WWW.${HOST}, ${HOST}, ${HOST}` });
    await again.waitLine(/using the stored certificate/);
    await (await again.ready()).stop();
    assert.doesNotMatch(again.log(), /ordering/);
    assert.equal(pebble.issued(), 2);

    const other = await startPebble(run);
    const trial = await start(t, other, folder, { hosts: `${HOST}, www.${HOST}` });
    await served(other);
    await trial.stop();
    await start(t, pebble, folder, { hosts: `${HOST}, www.${HOST}` });
    await served(pebble);
    assert.equal(pebble.issued(), 2);
  });

  it("recovers from a kill at each request, without a second certificate", async (t) => {
    const pebble = await startPebble(run);
    const killedAt = [];
    while (!killedAt.at(-1)?.startsWith("cert")) {
      const folder = newFolder();
      const first = await start(t, pebble, folder, { more: "workers: 2" });
      let left = killedAt.length;
      pebble.beforeAnswer = async (target) => {
        if (left-- > 0 && !target.startsWith("/cert")) return;
        pebble.beforeAnswer = null;
        killedAt.push(target.split("/")[1]);
        await killAll(await first.ready());
      };
      await first.exited;
      const next = await start(t, pebble, folder, { more: "workers: 2" });
      await next.waitLine(/ended during the last attempt/);
      await next.waitLine(OBTAINED, 120000);
      await served(pebble);
      await next.stop();
      assert.equal(pebble.issued(), killedAt.length);
    }
    t.diagnostic(`killed at ${killedAt.join(", ")}`);
  });

  it("gives the reason of a failed validation, and keeps the pause through crashes and an upgrade", async (t) => {
    const [pebble, folder] = [await startPebble(run, { httpPort: 81 }), newFolder()];
    let gateway = await start(t, pebble, folder);
    const [pause] = /attempts=2 next_attempt=\S+/.exec(await gateway.waitLine(/connection refused.* attempts=2/));
    const requests = pebble.paths.length;
    for (let crash = 0; crash < 3; crash++) {
      await killAll(gateway);
      gateway = await (await start(t, pebble, folder, { more: "workers: 2" })).ready();
      await gateway.waitLine(new RegExp(pause));
    }
    const from = gateway.lines.length;
    assert.equal((await ctl(gateway, "upgrade")).code, 0);
    await gateway.waitLine(new RegExp(pause), 0, from);
    await finds(gateway, /no valid certificate.*cannot validate example.test.*connection refused/);
    assert.equal(pebble.paths.length, requests);
    const { status, headers } = await httpGet(80, "/a?b", { headers: { host: "stranger.test" } });
    assert.deepEqual([status, headers.location], [308, `https://${HOST}/a?b`]);
  });

  it("asks nothing at --check, without a folder, or while the attempt cannot be stored", async (t) => {
    const [pebble, folder] = [await startPebble(run), newFolder()];
    assert.match(await manual.output(await start(t, pebble, folder, { args: ["--check"] })), /good/);
    assert.ok(!fs.existsSync(folder));
    for (const more of ["", "workers: 2"]) {
      const homeless = await start(t, pebble, `${run.cookieFile}/acme`, { more });
      assert.equal((await homeless.exited).code, 1);
      assert.match(homeless.log(), /cannot start.*cannot be written.*set acme.folder/);
    }
    const digest = crypto.createHash("sha256").update(pebble.url).digest("base64url");
    const obstacle = `${folder}/${new URL(pebble.url).hostname}-${digest.slice(0, 8)}/new.tmp`;
    fs.mkdirSync(obstacle, { recursive: true });
    const gateway = await start(t, pebble, folder);
    await finds(gateway, /no valid certificate.*names.json cannot be written/);
    assert.deepEqual(pebble.paths, []);
    fs.rmdirSync(obstacle);
    await served(pebble);
  });

  it("serves an application by the manual's flag of run, from the default folder", async (t) => {
    const pebble = await startPebble(run);
    const file = manual.write(run.dir, "authority.yml", `acme: {${authority(pebble)}}\n`);
    const here = { " -- /app": ` --config ${file} -- ${buildRelease(run).release}` };
    const line = manual.fill(linesOf("docs/https.md", "beamgate run"), here);
    const app = manual.start(run, line, { env: { ...QUICK, PORT: "4000" } });
    t.after(() => app.kill("SIGTERM"));
    await app.waitLine(OBTAINED, 120000);
    assert.doesNotMatch(app.log(), /not obtained/);
    await served(pebble, "example.com");
    assert.equal((await pebble.visit("example.com", { path: "/noted/it" })).status, 200);
    assert.equal((await httpGet(80, "/noted/it")).headers.location, "https://example.com/noted/it");
    assert.equal(fs.statSync("/var/lib/beamgate/acme").mode & 0o777, 0o700);
  });
});
