// `ctl upgrade` from the last release's program, whose parent then has this release's workers (W-057).
"use strict";
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { promisify } = require("node:util");
const { Conn } = require("../client");
const { BINARY, ROOT, Run, eventually, httpGet } = require("../harness");
const { RELEASE: LAST_RELEASE } = require("../support/releases");
const rig = require("../support/workers_rig");

const SECRET = "a".repeat(32);
const ABSENT = "  - {service: absent, nodes: [nobody@127.0.0.1], module: Absent, function: get}\n";
const MORE = `http_api: {path: /api}
applications: [{nodes: [svc@127.0.0.1], endpoint: App.Endpoint}]
rate_limiter:
  api_limits: [{service: user_service, request_type: slow, key: user_id, max_requests: 1, window_ms: 600000}]\n`;

const { version, program: RELEASE, skip } = LAST_RELEASE;

describe(`an upgrade from ${version}`, { skip }, () => {
  let run, svc, issuer, gateway, program, secret;

  before(async () => {
    run = await Run.start();
    const main = `Code.require_file("${ROOT}/tests/hosted/standin_second.exs"); TestNode.main()`;
    [svc, issuer] = await Promise.all([run.beam("svc", { main }), rig.startIssuer()]);
    [program, secret] = ["beamgate", "secret"].map((name) => path.join(run.dir, name));
    fs.writeFileSync(secret, SECRET, { mode: 0o600 });
    rig.install(RELEASE, program);
    const sockets =
      rig.jwtSocket("url", `jwks_url: "${issuer.url}"`) +
      rig.jwtSocket("secret", `algorithm: HS256, secret_file: "${secret}"`);
    const edit = (text) =>
      text.replace("event: api\n", `$&${sockets}`).replace("services:\n", `$&${ABSENT}`) + MORE;
    gateway = await rig.startWorkers(run, 2, { binary: program, edit });
    for (const n of [1, 2]) await gateway.waitLine(new RegExp(`ready for clients.* worker=${n}$`));
  });
  after(() => run?.stop());

  const versions = async () => (await gateway.json("workers")).map((w) => w.version);
  const post = (route, body, headers) =>
    httpGet(gateway.port, `/api/${route}?user_id=u1`, {
      method: "POST",
      headers: { "content-type": "application/json", ...headers },
      body: JSON.stringify(body),
    });
  const limited = (headers) => post("user_service/slow", { ms: 1 }, headers);

  async function assertServes() {
    assert.equal(await rig.login(gateway, "url", issuer.token), 101);
    assert.equal(await rig.login(gateway, "secret", rig.jwt(SECRET)), 101);
    assert.equal((await post("pushed/echo", { msg: "x" })).status, 200);
    assert.equal((await limited({ "idempotency-key": "one" })).status, 200, "the answer is replayed");
    assert.equal((await limited()).status, 429);
    const conn = await (await Conn.open(gateway)).join();
    assert.equal((await conn.call("echo", { msg: "x" })).push.success, true);
    conn.send(["9", "9", "room:1", "phx_join", {}]);
    assert.equal((await conn.recvJson())[4].status, "ok", "the application answers");
    await conn.close();
  }

  it("keeps keys, clients, pushes, limits and counters", async () => {
    const fun = 'TestPusher.fun(:pushed, "echo", :echo, [{"msg", :string}], [])';
    await svc.run(`TestPusher.push(:"${gateway.node}", TestPusher.config(:pushed, "1", [${fun}], []), [])`);
    await assertServes();
    assert.deepEqual(await versions(), [version, version]);
    const metrics = await gateway.scrape();
    const crowd = new rig.Crowd(gateway, 10, 100);
    try {
      await crowd.served();
      issuer.down = true;
      rig.install(BINARY, program);
      const { code, err } = await gateway.ctl("upgrade");
      assert.equal(code, 0, err + gateway.log());
      await crowd.served();
    } finally {
      await crowd.stop();
    }
    crowd.assertFaultless();
    const installed = fs.statSync(program).ino;
    for (const { pid } of await gateway.whole()) assert.equal(fs.statSync(`/proc/${pid}/exe`).ino, installed);
    rig.assertNotBackwards(metrics, await gateway.scrape());
    await assertServes();
  });

  it("leaves a parent that gives successors the files in force, and answers the old ctl", async () => {
    await gateway.json("reload");
    fs.rmSync(secret);
    issuer.down = true;
    await gateway.replaceAll();
    await assertServes();
    fs.writeFileSync(secret, SECRET, { mode: 0o600 });
    const { stdout } = await promisify(execFile)(RELEASE, ["ctl", "-s", gateway.socket, "--json", "workers"]);
    assert.equal(JSON.parse(stdout).length, 2);
  });

  it("leaves a parent that shows the findings of all workers once (O-160)", async () => {
    await eventually(async () => {
      const { findings } = (await gateway.json("health")).checks.beamgate;
      const errors = findings.filter((f) => f.severity === "error");
      const gauge = (await gateway.scrape()).get('beamgate_health_findings{severity="error"}');
      return errors.filter((f) => /service absent has never/.test(f.text)).length === 1 && gauge === errors.length;
    }, "the finding and its gauge");
    assert.equal((await gateway.ctl("health", "--strict")).code, 6);
    const old = await promisify(execFile)(RELEASE, ["ctl", "-s", gateway.socket, "health"]).catch((error) => error);
    assert.match(old.stdout, /service absent has never/);
  });

  it("can be followed by another, and taken back", async () => {
    fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace("workers: 2", "workers: 3"));
    await gateway.json("upgrade");
    assert.deepEqual((await gateway.json("reload")).needs_restart, ["workers"]);
    await assertServes();
    issuer.down = false;
    const from = gateway.lines.length;
    const crowd = new rig.Crowd(gateway, 10, 100);
    try {
      await crowd.served();
      rig.install(RELEASE, program);
      await gateway.json("upgrade");
      await crowd.served();
    } finally {
      await crowd.stop();
    }
    crowd.assertFaultless();
    assert.deepEqual(await versions(), [version, version]);
    await eventually(async () => (await rig.login(gateway, "url", issuer.token)) === 101, "it has its keys");
    for (const n of [1, 2]) await gateway.waitLine(new RegExp(`ready for clients.* worker=${n}$`), 0, from);
    await assertServes();
  });

  it("works the other way round: this release's parent supervises its workers", async () => {
    await gateway.stop();
    rig.install(BINARY, program);
    gateway = await rig.startWorkers(run, 1, { binary: program, name: "newer" });
    rig.install(RELEASE, program);
    await gateway.json("upgrade");
    await gateway.replaceAll();
    assert.deepEqual(await versions(), [version]);
    rig.install(BINARY, program);
    await gateway.json("upgrade");
    assert.notDeepEqual(await versions(), [version]);
  });
});
