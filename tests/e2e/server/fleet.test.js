// Gateways that name one fleet share changes, disconnects, rate limits and idempotency keys (W-2600 to W-2606). Member
// a is one process, b has two workers, and c is the one that comes and goes.
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { BINARY, Run, config, ctl, eventually, freePort, httpGet, sleep } = require("../harness");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { Conn } = require("../client");
const { RELEASE } = require("../support/releases");
const { install } = require("../support/workers_rig");

const CLOSED = '[check_permission: {:role, ["admin"]}]';
const SHARED_MS = 100;
let run, svc, a, b, c;

// Only the cases that want findings about its node have this application, since the node keeps searching for the
// endpoint. Without `paths`, all sockets would wait for it (H-057).
const APPLICATION = "applications: [{nodes: [svc@127.0.0.1], endpoint: App.Endpoint, paths: [/live]}]";

async function start(name, settings = {}) {
  const { fleet = "fleet: shop", push = "", node = "", more = "", svcName = "svc", ...options } = settings;
  const adminPort = await freePort();
  const text = `${config().replace("    user_id_param: user_id\n", '$&    id: "users:{user_id}"\n')}${fleet}
${name.startsWith("b") ? "workers: 2" : ""}
admin: {port: ${adminPort}}
control: {socket: ${run.dir}/${name}.sock}
push: {snapshot_file: ${path.join(run.dir, `${name}.pushed`)}${push}}
http_api: {path: /api}
${more}
security: {admin_actions: [update_rate_limit_config]}
rate_limiter:
  api_limits: [{service: user_service, request_type: add, key: user_id, max_requests: 10, window_ms: 600000}]\n`;
  const env = { BEAMGATE_TEST_HEALTH_STEP_MS: "100" };
  const edited = text.replace("node:\n", `$&${node}`).replaceAll("svc@", `${svcName}@`);
  const gateway = await run.gateway(edited, { name, env, ...options });
  return Object.assign(gateway, { adminPort });
}

const rpc = (gateway, module, fn, args = "") =>
  svc.run(`:rpc.call(:"${gateway.node ?? gateway}", ${module}, :${fn}, [${args}])`);
const library = (gateway, module, ...rest) => rpc(gateway, `PhoenixGenApi.${module}`, ...rest);
const push = (...rest) => pushFrom(svc, ...rest);
const pushFrom = (node, gateway, service, version, more = "[]", count = 1) =>
  node.run(`TestPusher.push(:"${gateway.node}", TestPusher.config(:${service}, "${version}",
    for(i <- 1..${count}, do: TestPusher.fun(:${service}, "f#{i}", :echo, [{"msg", :string}], ${more}))))`);
const post = (gateway, name, args, { user = "ann", key } = {}) =>
  httpGet(gateway.port, `/api/${name}?user_id=${user}`, {
    method: "POST",
    headers: { "content-type": "application/json", ...(key && { "idempotency-key": key }) },
    body: JSON.stringify(args),
  });
const statusOf = async (gateway, name) => (await post(gateway, name, { msg: "m" })).status;
const members = async (gateway) => (await ctl(gateway, "--json", "fleet")).json;
const findings = async (gateway) => (await httpGet(gateway.adminPort, "/findings.json")).body;

// Waits until each gateway, and each worker of b, answers a call with this status.
async function allAnswer(name, status, gateways = [a, b, c]) {
  const [service, type] = name.split("/");
  const state = (node) => library(node, "ConfigDb", "get", `"${service}", "${type}"`);
  for (const gateway of gateways)
    await eventually(async () => (await statusOf(gateway, name)) === status, `${gateway.name}: ${status} for ${name}`);
  await eventually(async () => (await state(b)) === (await state("b-w2@127.0.0.1")), "the workers agree");
}

const allReady = (count) =>
  Promise.all([a, b, c].filter((g) => !g.exit).map((gateway) =>
    eventually(async () => (await members(gateway)).filter((m) => m.state === "ready").length === count, "all meet"),
  ));

function crash(node) {
  node.stopping = true;
  return node.kill("SIGKILL");
}

async function restart(options) {
  if (!c.exit) await c.stop();
  c = await start("c", options);
}

before(async () => {
  run = await Run.start();
  svc = await run.beam("svc");
  a = await start("a");
  b = await start("b");
  c = await start("c");
  await allReady(3);
});
after(() => run?.stop());

describe("changes in a fleet", () => {
  it("gives all members a push that one is told, also a large one", async () => {
    for (const [i, gateway] of [a, b, c].entries()) {
      assert.equal(await push(gateway, "all", i, i % 2 ? CLOSED : "[]", i ? 200 : 1), "{:ok, :accepted}");
      await allAnswer("all/f1", i % 2 ? 403 : 200);
    }
    assert.equal(await push(a, "all", 2, "[]", 200), "{:ok, :skipped, :version_matches}");
  });

  it("lets no old snapshot undo a push, a deletion or a disabling that a member has missed", async () => {
    for (const service of ["closed", "deleted", "disabled"]) await push(c, service, 2);
    await allAnswer("disabled/f1", 200);
    await c.stop();
    await push(b, "closed", 3, CLOSED);
    await library(a, "ConfigReceiver", "delete_pushed_service", ":deleted");
    await library(b, "ConfigDb", "disable", '"disabled", "f1"');
    await library(a, "ConfigDb", "disable", '"user_service", "echo"');
    await restart();
    const expected = { "closed/f1": 403, "deleted/f1": 404, "disabled/f1": 404, "user_service/echo": 404 };
    for (const [name, status] of Object.entries(expected)) assert.equal(await statusOf(c, name), status, name);
    for (const [name, status] of Object.entries(expected)) await allAnswer(name, status);
    await library(c, "ConfigDb", "enable", '"user_service", "echo"');
    await push(c, "deleted", 2);
    await allAnswer("user_service/echo", 200);
    await allAnswer("deleted/f1", 200);
  });

  it("keeps the newest when all stop, and the member with the oldest snapshot starts first", async () => {
    for (const service of ["late", "gone"]) await push(c, service, 2);
    await allAnswer("gone/f1", 200);
    await c.stop();
    await push(a, "late", 3, CLOSED);
    await library(a, "ConfigReceiver", "delete_pushed_service", ":gone");
    await allAnswer("gone/f1", 404, [b]);
    await Promise.all([a.stop(), b.stop()]);
    await restart();
    assert.equal(await statusOf(c, "late/f1"), 200);
    b = await start("b");
    a = await start("a");
    await allAnswer("late/f1", 403);
    await allAnswer("gone/f1", 404);
  });

  it("lets no deletion in an old snapshot undo a push to a fleet that has started anew", async () => {
    await push(c, "again", 1);
    await library(c, "ConfigReceiver", "delete_pushed_service", ":again");
    await Promise.all([a.stop(), b.stop(), c.stop()]);
    for (const name of ["a", "b"]) fs.rmSync(path.join(run.dir, `${name}.pushed`));
    a = await start("a");
    await push(a, "again", 2);
    await restart();
    b = await start("b");
    await allAnswer("late/f1", 403);
    await allAnswer("again/f1", 200);
  });

  it("does not bring back a version that was rolled back (W-2651)", async () => {
    const canary = await run.beam("canary");
    await push(a, "rolled", 1, CLOSED);
    await pushFrom(canary, a, "rolled", 2);
    await allAnswer("rolled/f1", 200);
    await crash(canary);
    await allAnswer("rolled/f1", 403);
    const again = await run.beam("canary");
    assert.match(await pushFrom(again, b, "rolled", 1, CLOSED), /:skipped/);
    await restart();
    assert.equal(await statusOf(c, "rolled/f1"), 403);
    await allAnswer("rolled/f1", 403);
    await crash(again);
  });

  it("keeps a rollback to nodes of other names, and by a node that was not the first (W-2651)", async () => {
    const [old, first, later] = await Promise.all(["old", "first", "later"].map((name) => run.beam(name)));
    await pushFrom(old, a, "pods", 1, CLOSED);
    for (const node of [first, later]) await pushFrom(node, a, "pods", 2);
    await allAnswer("pods/f1", 200);
    await Promise.all([crash(first), crash(later)]);
    await allAnswer("pods/f1", 403);
    const versions = () => library(b, "ConfigReceiver", "get_all_pushed_services");
    await eventually(async () => (await versions()).includes('pods: "1"'), "the lost nodes' offers have ended");
    const again = await run.beam("later");
    assert.match(await pushFrom(again, b, "pods", 1, CLOSED), /:skipped/);
    await crash(old);
    await c.stop();
    fs.rmSync(path.join(run.dir, "c.pushed"));
    await restart();
    await allAnswer("pods/f1", 403);
    await library(a, "ConfigReceiver", "delete_pushed_service", ":pods");
    await crash(again);
  });

  it("falls back by one version on members that have restarted (W-2604)", async () => {
    const [stays, tries] = await Promise.all(["stays", "tries"].map((name) => run.beam(name)));
    const pushes = [[stays, 1, "[]"], [tries, 1, "[]"], [tries, 2, CLOSED], [stays, 2, CLOSED], [tries, 3, CLOSED]];
    const serves = async (gateway, version) =>
      (await library(gateway, "ConfigReceiver", "get_all_pushed_services")).includes(`third: "${version}"`);
    for (const [node, version, more] of pushes) await pushFrom(node, c, "third", version, more);
    for (const gateway of [a, b]) await eventually(() => serves(gateway, 3), "the canary serves");
    await b.stop();
    b = await start("b");
    await restart();
    await crash(tries);
    for (const gateway of [a, b, c]) {
      await eventually(async () => !(await serves(gateway, 3)), `${gateway.name} falls back`);
      assert.deepEqual([await serves(gateway, 2), await statusOf(gateway, "third/f1")], [true, 403], gateway.name);
    }
    await library(a, "ConfigReceiver", "delete_pushed_service", ":third");
    await crash(stays);
  });

  it("lets no skip on a member that has lost a node undo that node's push (W-2651)", async () => {
    const newer = await run.beam("newer");
    await push(a, "blip", "1.0.0");
    await pushFrom(newer, a, "blip", "2.0.0", CLOSED);
    await allAnswer("blip/f1", 403);
    await eventually(async () => (await newer.run(`:"${c.node}" in Node.list(:connected)`)) === "true", "the link");
    await newer.run(`Node.set_cookie(:"${c.node}", :away); Node.disconnect(:"${c.node}")`);
    await allAnswer("blip/f1", 200, [c]);
    const versions = () => library(c, "ConfigReceiver", "get_all_pushed_services");
    await eventually(async () => (await versions()).includes('blip: "1.0.0"'), "the lost node's offer has ended");
    assert.match(await push(c, "blip", "1.0.0"), /:skipped/);
    await push(c, "after_blip", 1);
    await allAnswer("after_blip/f1", 200);
    assert.deepEqual([await statusOf(a, "blip/f1"), await statusOf(b, "blip/f1")], [403, 403]);
    await newer.run(`Node.set_cookie(:"${c.node}", Node.get_cookie()); Node.connect(:"${c.node}")`);
    await allAnswer("blip/f1", 403);
    await restart();
    assert.equal(await statusOf(c, "blip/f1"), 403);
  });

  it("lets no skip pass push.reject_downgrades (W-2651)", async () => {
    const fleet = "fleet: strict";
    const rejects = ", reject_downgrades: true";
    const strict = await start("strict", { fleet, push: rejects });
    const lagging = await start("lagging", { fleet, push: `${rejects}, allow: [{service: "*", nodes: ["svc@*"]}]` });
    const pushOn = (gateway, version, more, nodes) =>
      svc.run(`TestPusher.push(:"${gateway.node}", %{TestPusher.config(:strict, "${version}",
        [TestPusher.fun(:strict, "f1", :echo, [{"msg", :string}], ${more})]) | nodes: [node()${nodes}]})`);
    await pushOn(strict, "1.0.0", "[]", "");
    await eventually(async () => (await statusOf(lagging, "strict/f1")) === 200, "the lagging member has 1.0.0");
    await pushOn(strict, "2.0.0", CLOSED, ', :"other@127.0.0.1"');
    await lagging.waitLine(/push refused.*push_not_allowed/);
    assert.match(await pushOn(lagging, "1.0.0", "[]", ""), /:skipped/);
    await strict.waitLine(/push refused.*version_downgrade/);
    assert.equal(await statusOf(strict, "strict/f1"), 403);
    await Promise.all([strict.stop(), lagging.stop()]);
  });

  it("keeps a function disabled that is deleted and pulled again", async () => {
    await library(a, "ConfigDb", "disable", '"user_service", "echo"');
    await library(a, "ConfigDb", "delete", '"user_service", "echo"');
    await library(a, "ConfigPuller", "force_pull");
    const state = () => library(a, "ConfigDb", "get", '"user_service", "echo"');
    await eventually(async () => (await state()) !== "{:error, :not_found}", "the pull");
    const pulled = await state();
    await library(a, "ConfigDb", "enable", '"user_service", "echo"');
    assert.equal(pulled, "{:error, :disabled}");
    await library(a, "ConfigPuller", "force_pull");
    await allAnswer("user_service/echo", 200);
  });

  it("cordons a node on all members, also on one that starts later", async () => {
    const cordoned = async (gateway) => (await findings(gateway)).includes(`${svc.node} is out of service`);
    assert.equal((await ctl(a, "cordon", svc.node)).code, 0);
    await restart({ more: APPLICATION });
    for (const gateway of [a, b, c]) await eventually(() => cordoned(gateway), `${gateway.name} has the cordon`);
    assert.equal((await ctl(b, "uncordon", svc.node)).code, 0);
    for (const gateway of [a, b, c]) await eventually(async () => !(await cordoned(gateway)), "the cordon is gone");
  });

  it("ends the same everywhere when all members are told at once", async () => {
    const versions = () =>
      Promise.all([a, b, "b-w2@127.0.0.1", c].map((g) => library(g, "ConfigReceiver", "verify", ':race, ""')));
    await svc.run(`for({n, v} <- Enum.zip(Stream.cycle([:"a@127.0.0.1", :"b-w2@127.0.0.1", :"c@127.0.0.1"]), 1..30),
      config = TestPusher.config(:race, "#{v}", [TestPusher.fun(:race, "f", :echo)]),
      do: Task.async(fn -> TestPusher.push(n, config) end))
      |> Task.await_many(30000)`);
    await eventually(async () => new Set(await versions()).size === 1, "one version");
    assert.match((await versions())[0], /:mismatch, "\d+"/);
  });

  // This case comes before the upgrade, since a start waits for a worker that has left just before it was met.
  it("does not wait for itself if node.gateways lists all members", async () => {
    await restart({ node: "  gateways: [a@127.0.0.1, c@127.0.0.1]\n" });
    assert.match(await c.waitLine(/caught up with|starting without an answer/), /caught up/);
  });

  it("gives successors of workers what other members were told, and limits until a reload", async () => {
    const limits = async (g) => (await library(g, "RateLimiter", "get_global_limits")) !== "[]";
    const limit = "[%{key: :device_id, max_requests: 5, window_ms: 1000}]";
    assert.equal(await library(a, "RateLimiter", "set_global_limits", limit), ":ok");
    await push(c, "kept", 1);
    await library(c, "ConfigDb", "disable", '"kept", "f1"');
    await eventually(() => limits(b), "b has the limit");
    assert.equal((await ctl(b, "upgrade")).code, 0);
    assert.equal(await library(b, "ConfigDb", "get", '"kept", "f1"'), "{:error, :disabled}");
    assert.ok(await limits("b-w2@127.0.0.1"));
    fs.writeFileSync(c.file, fs.readFileSync(c.file, "utf8").replace("max_requests: 10,", "max_requests: 11,"));
    assert.equal((await ctl(c, "reload")).code, 0);
    for (const gateway of [a, b, c]) await eventually(async () => !(await limits(gateway)), "the limit is gone");
  });

  it("leaves each member its own rules, and health names the difference", async () => {
    await restart({ push: ', allow: [{service: "*", nodes: ["other@*"]}]' });
    assert.equal(await push(a, "all", 9), "{:ok, :accepted}");
    await c.waitLine(/push refused.*push_not_allowed/); // The log is limited, so it names only some of the services.
    assert.equal(await statusOf(c, "all/f1"), 404);
    const difference = /member c@127.0.0.1 has other functions .* service a\w+ /;
    await eventually(async () => difference.test(await findings(a)), "the finding");
    await restart();
    assert.equal(await statusOf(c, "all/f1"), 200);
    await eventually(async () => !/fleet_/.test(await findings(a)), "the finding is gone");
  });
});

describe("disconnects in a fleet", () => {
  const ways = {
    "ctl by id": () => ctl(b, "disconnect", "users:bob"),
    "ctl by user": () => ctl(a, "disconnect", "--user=bob"),
    "rpc by id": () => rpc(c, "Beamgate", "disconnect", '"users:bob"'),
    "rpc by user": () => rpc("b-w2@127.0.0.1", "Beamgate", "disconnect_user", '"bob"'),
  };
  for (const [way, disconnect] of Object.entries(ways)) {
    it(`closes a user's sockets on all members: ${way}`, async () => {
      await allReady(3);
      const open = (user) => Promise.all([a, b, b, c].map((g) => Conn.open(g, `user_id=${user}&vsn=2.0.0`)));
      const [bobs, others] = [await open("bob"), await open("eve")];
      await disconnect();
      for (const conn of bobs) assert.equal((await conn.closed).code, 1001);
      for (const conn of others) await conn.join().then(() => conn.close());
    });
  }
});

describe("rate limits in a fleet", () => {
  const add = async (gateway, user) => (await post(gateway, "user_service/add", { a: 1, b: 2 }, { user })).status;
  const counted = (gateway, user, n) =>
    eventually(async () => {
      const args = `"${user}", {"user_service", "add"}, :user_id`;
      return (await library(gateway, "RateLimiter", "get_rate_limit_status", args)).includes(`current_requests: ${n},`);
    }, `${gateway.name} has counted ${n}`);

  it("counts each user's calls on all members together, also on one that is new", async () => {
    await allReady(3);
    for (let n = 0; n < 10; n++) {
      await counted([a, b, c][n % 3], "ann", n);
      assert.equal(await add([a, b, c][n % 3], "ann"), 200);
    }
    for (const gateway of [a, b, c]) {
      await counted(gateway, "ann", 10);
      assert.deepEqual([await add(gateway, "ann"), await add(gateway, "bob")], [429, 200]);
    }
    await restart();
    assert.equal(await add(c, "ann"), 429);
    await library(b, "RateLimiter", "reset_rate_limit", '"ann", {"user_service", "add"}, :user_id');
    for (const gateway of [a, b, c]) await counted(gateway, "ann", 0);
  });
});

describe("idempotency keys in a fleet", () => {
  const ask = (gateway, key, { user = "ann", msg = key } = {}) =>
    post(gateway, "user_service/echo", { msg }, { user, key });
  const isReplay = ({ status, headers }) => status === 200 && headers["idempotent-replayed"] === "true";

  it("replays each stranger's own answer on every member, also after the first has stopped", async () => {
    await allReady(3);
    const users = Array.from({ length: 30 }, (_, i) => ({ user: `u${i}`, msg: `answer ${i}` }));
    for (const answer of await Promise.all(users.map((who) => ask(c, "k", who)))) assert.ok(!isReplay(answer));
    await c.stop();
    await sleep(SHARED_MS);
    await restart();
    for (const gateway of [a, b, c]) {
      for (const [i, answer] of (await Promise.all(users.map((who) => ask(gateway, "k", who)))).entries())
        assert.ok(isReplay(answer) && answer.body.includes(`"answer ${i}"`), `${gateway.name}: ${answer.body}`);
      assert.equal((await ask(gateway, "k", { user: "u1", msg: "other" })).status, 422);
    }
  });

  it("runs no call on a member that has not caught up (W-2650)", async () => {
    await push(b, "early", 1);
    await ask(a, "early");
    await b.stop();
    await push(a, "early", 2, CLOSED);
    process.kill(c.process.pid, "SIGSTOP"); // The new member waits for this one.
    try {
      b = await start("b", { wait: false });
      const first = await eventually(() => ask(b, "early").catch(() => false), "b listens");
      assert.match(`${first.status} ${first.body}`, /^503 .*"can_retry":true/);
      const wrong = [];
      await eventually(async () => {
        const [again, closed] = await Promise.all([ask(b, "early"), statusOf(b, "early/f1")]);
        if ((again.status !== 503 && !isReplay(again)) || closed === 200) wrong.push([again.status, closed]);
        return isReplay(again) && closed === 403;
      }, "b serves");
      assert.deepEqual(wrong, []);
    } finally {
      process.kill(c.process.pid, "SIGCONT");
    }
    await b.ready();
  });

  it("frees a key whose request was refused, and never repeats one with a large answer", async () => {
    const big = (gateway) => post(gateway, "user_service/big", { n: 1500000 }, { key: "big" });
    assert.equal((await ask(a, "free", { msg: 1 })).status, 400);
    assert.equal((await big(a)).status, 200);
    await eventually(async () => (await ask(b, "free")).status === 200, "the key is free");
    await sleep(SHARED_MS);
    await eventually(async () => {
      const { status, body } = await big(b);
      assert.equal(status, 409);
      return body.includes("too large to keep");
    }, "it is refused");
  });

  it("says that a key is running elsewhere, and that its outcome is unknown after a crash", async () => {
    const slow = (gateway) => post(gateway, "user_service/slow_long", { ms: 19000 }, { key: "slow" });
    await allReady(3);
    const first = slow(c).catch(() => {});
    await eventually(async () => (await ctl(c, "--json", "stats")).json.beamgate.requests_in_flight > 0, "it runs");
    await sleep(SHARED_MS);
    assert.match((await slow(a)).body, /still running.*"can_retry":true/);
    c.stopping = true;
    await Promise.all([c.kill(), first]);
    await a.waitLine(/a member is lost.*member="c@/);
    assert.match((await slow(a)).body, /outcome of this request is unknown/);
  });
});

describe("the view of a fleet", () => {
  it("names a member that has crashed, and not one that has stopped", async () => {
    await b.stop();
    b = await start("b", { more: APPLICATION });
    await restart();
    await allReady(3);
    c.stopping = true;
    await c.kill();
    await eventually(async () => /The member c@127.0.0.1 is missing/.test(await findings(b)), "the finding");
    assert.equal((await members(a)).find(({ member }) => member === c.node).state, "missing");
    const isShown = async () => {
      const { errors, warnings, findings: shown } = (await members(a)).find(({ member }) => member === b.node);
      const own = JSON.parse(await findings(b)).map(({ text }) => text);
      return errors + warnings === own.length && shown.length === Math.min(own.length, 5) && shown[0] === own[0];
    };
    await eventually(isShown, "a shows the number of b's findings, and the first five");
    assert.match((await ctl(b, "fleet")).out, /\.\n {4}The /, "each finding has its line");
    await restart();
    await allReady(3);
    await c.stop();
    await eventually(async () => (await members(b)).length === 2, "c is forgotten");
  });

  it("includes a member that may not use epmd, with what the others have (N-052)", async (t) => {
    await push(a, "earlier", 1);
    const port = await svc.run('elem(:erl_epmd.port_please(:svc, :localhost), 1)');
    const text = config().replace("node:\n", "$&  epmd: false\n").replace("svc@127.0.0.1", `$&:${port}`);
    const member = await run.gateway(`${text}fleet: shop\nhttp_api: {path: /api}\n`, { name: "d" });
    t.after(() => member.stop());
    await allAnswer("earlier/f1", 200, [member]);
    assert.doesNotMatch(member.log(1000), /node="?a@.*its port is not known/);
  });

  it("warns a member that has no way to find the others", async () => {
    const text = `${config().replace(/^services:[^]*?\n\n/m, "")}fleet: shop\n`;
    const check = Object.assign(await run.gateway(text, { args: ["--check"], wait: false }), { stopping: true });
    assert.equal((await check.exited).code, 0);
    assert.match(check.log(), /warning: fleet: no node is listed/);
    assert.doesNotMatch(a.log(1000), /fleet: no node is listed/);
  });

  it("shows each member's version, clients and requests, summed over its workers", async () => {
    const conns = await Promise.all(Array.from({ length: 5 }, () => Conn.open(b)));
    const row = async () =>
      JSON.parse((await httpGet(a.adminPort, "/fleet.json")).body).find(({ member }) => member === b.node);
    await eventually(async () => (await row()).clients === 5, "five clients");
    await eventually(async () => (await statusOf(b, "user_service/echo")) && (await row()).requests_per_s, "a rate");
    assert.match((await ctl(a, "fleet")).out, /^b@127.0.0.1 +ready +\d+\.\d+\.\d+ +5 /m);
    await Promise.all(conns.map((conn) => conn.close()));
  });

  it("is in the console", needsBrowser, async () => {
    const browser = await launchBrowser();
    try {
      const page = await browser.newPage();
      await page.goto(`http://127.0.0.1:${a.adminPort}/`);
      const text = () => page.getByTestId("table-fleet").innerText();
      await eventually(async () => /b@127.0.0.1\s+ready\s+\d+\.\d+\.\d+\s+0\s/.test(await text()), "the row of b");
    } finally {
      await browser.close();
    }
  });
});

describe("gateways beside a fleet", () => {
  const strangers = [
    ["of another fleet", { fleet: "fleet: other" }],
    ["of none", { fleet: "" }],
    ["of the last release", { fleet: "", binary: RELEASE.program }, RELEASE.skip],
  ];
  for (const [i, [what, options, skip]] of strangers.entries()) {
    it(`shares nothing with one ${what}`, { skip }, async () => {
      const other = await start(`other${i}`, options);
      await a.waitLine(new RegExp(`link up.*other${i}@`));
      await push(other, `theirs${i}`, 1);
      await push(a, `ours${i}`, 1);
      await allAnswer(`ours${i}/f1`, 200, [b]);
      assert.deepEqual([await statusOf(other, `ours${i}/f1`), await statusOf(a, `theirs${i}/f1`)], [404, 404]);
      assert.ok((await members(a)).every(({ member }) => member !== other.node));
      await other.stop();
    });
  }

  it("lets sockets in after a bounded wait if it has no node (W-2650)", async () => {
    const letsIn = async (name) => {
      const member = await start(name, { fleet: "fleet: alone", svcName: "nobody", wait: false });
      const conn = await eventually(() => Conn.open(member).catch(() => false), `${name} lets a socket in`, 25000);
      await conn.close();
      await member.stop();
    };
    await Promise.all(["alone", "both_alone"].map(letsIn));
  });

  it("takes the higher version of pushes from before the fleet, and never guesses (W-2652)", async () => {
    const [right, stale] = [await start("right", { fleet: "" }), await start("stale", { fleet: "" })];
    const second = await run.beam("second");
    const versions = { plain: [9, 10], semantic: ["1.0.0-rc.1", "1.0.0"], hashed: ["f00d", "beef"] };
    versions.numbered = [98765432, 12345678];
    for (const [service, [old, newer]] of Object.entries(versions)) {
      await push(right, service, newer, CLOSED);
      await push(stale, service, old);
    }
    for (const node of [second, svc]) await pushFrom(node, right, "twice", 1);
    await Promise.all([right.stop(), stale.stop()]);
    fs.utimesSync(path.join(run.dir, "right.pushed"), 1000, 1000);
    const joined = [await start("right", { fleet: "fleet: new" }), await start("stale", { fleet: "fleet: new" })];
    for (const name of ["plain/f1", "semantic/f1"]) await allAnswer(name, 403, joined);
    await eventually(async () => /other functions .* service (hashed|numbered) /.test(await findings(joined[0])), "it");
    for (const name of ["hashed/f1", "numbered/f1"])
      assert.deepEqual(await Promise.all(joined.map((member) => statusOf(member, name))), [403, 200], name);
    await crash(second);
    await joined[1].waitLine(/functions pushed.*service="twice".*node="svc@/);
    await allAnswer("twice/f1", 200, joined);
    await Promise.all(joined.map((member) => member.stop()));
  });

  const member = (name, fleet) => start(name, { fleet: `fleet: ${fleet}` });
  const startFleet = (fleet) => Promise.all(["a", "b"].map((name) => member(`${name}_${fleet}`, fleet)));

  it("takes from a snapshot of the last release only what the fleet lacks", { skip: RELEASE.skip }, async () => {
    const [a, b] = await startFleet("joined");
    const old = await start("joins", { fleet: "", binary: RELEASE.program });
    // Of one node's two pushes the later holds (W-2652), so the outdated one comes first.
    for (const service of ["both", "only"]) await push(old, service, 2);
    await push(a, "both", 3, CLOSED);
    await old.stop();
    const joined = await member("joins", "joined");
    assert.equal(await statusOf(joined, "both/f1"), 403);
    await allAnswer("only/f1", 200, [a, b, joined]);
    await allAnswer("both/f1", 403, [a, b, joined]);
    await joined.stop();
    const back = await start("joins", { fleet: "", binary: RELEASE.program });
    assert.equal(await statusOf(back, "both/f1"), 403);
    await Promise.all([back.stop(), a.stop(), b.stop()]);
  });

  it("takes in workers of the last release by an upgrade, with their pushes", { skip: RELEASE.skip }, async () => {
    const [a, b] = await startFleet("upgrading");
    const binary = path.join(run.dir, "program");
    install(RELEASE.program, binary);
    const old = await start("upgraded", { fleet: "workers: 2", binary });
    await push(old, "before", 1);
    await push(a, "meanwhile", 1);
    install(BINARY, binary);
    fs.appendFileSync(old.file, "fleet: upgrading\n");
    assert.equal((await ctl(old, "upgrade")).code, 0);
    assert.equal(await statusOf(old, "meanwhile/f1"), 200);
    await allAnswer("before/f1", 200, [a, b, old]);
  });
});
