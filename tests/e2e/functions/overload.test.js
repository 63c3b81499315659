// Limits on running calls, and nodes that are avoided, as clients and operators see them (E-240 to E-249).
// @all-watchers
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, beforeEach, describe, it } = require("node:test");
const { ROOT, Run, atLast, ctl, eventually, freePort, sleep } = require("../harness");
const { realNode } = require("../../gen_api/service");
const { launchBrowser, needsBrowser } = require("../support/browser");
const { post } = require("../support/http_client");
const { acknowledged, byHttp, connect, counts, send, settings, times, waitFor } = require("../support/jobs");
const { awaitStatus, recordQuestions, startFinishedNode } = require("../support/node_questions");

const REAL = Boolean(process.env.PHOENIX_GEN_API);
const bound = (max) => `functions: [{match: "jobs/*", max_running: ${max}}]`;
let run, svc;
let gateways = 0;

async function jobsNode(name) {
  const node = await (REAL ? realNode(run, name).then(recordQuestions) : startFinishedNode(run, name));
  if (REAL) await node.run(`Code.require_file("${ROOT}/tests/support/elixir/jobs.ex"); :ok`);
  await node.run("{:ok, _} = Jobs.start()");
  return node;
}

before(async () => {
  run = await Run.start();
  svc = await jobsNode("svc");
});
beforeEach(() => svc.run("Jobs.reset()"));
after(() => run?.stop());

const start = async (text, options) =>
  awaitStatus(await run.gateway(text, { name: `gateway${++gateways}`, ...options }), [svc]);
const rows = async (gateway, command) => (await ctl(gateway, command, "--json")).json;
const health = async (gateway) => (await ctl(gateway, "health")).out.replace(/\s+/g, " ");
const finding = (gateway, text) => eventually(async () => text.test(await health(gateway)), `health says ${text}`);

async function answer(conn) {
  for (;;) {
    const [, , , event, body] = await conn.recvJson();
    if (event === "api") return body;
  }
}

async function call(conn, type, id) {
  send(conn, type, id);
  const body = await answer(conn);
  assert.equal(body.request_id, id);
  if (body.success) assert.equal(body.result, id);
  return body;
}

// Users whose names nobody has verified are one client for each address.
const users = (gateway, count) =>
  times(count, (i) => connect(gateway, `user${i}`, "api:lobby", { localAddress: `127.0.0.${i + 2}` }));
const leave = (conns) => Promise.all(conns.map((conn) => conn.close()));

describe("the operator's bound (E-240)", () => {
  for (const more of ["", "workers: 3"])
    it(`holds for the whole gateway, and refuses by every way ${more}`, async () => {
      const port = await freePort();
      const gateway = await start(settings(`${bound(4)}\nadmin: {port: ${port}}\n${more}`));
      const conns = await users(gateway, 24);
      const first = times(12, (i) => call(conns[i], "sync", `first${i}`));
      await waitFor(svc, "waiting", 4);
      for (const body of await times(12, (i) => call(conns[12 + i], "brief", `late${i}`)))
        assert.deepEqual([body.error, body.can_retry], ["Service temporarily unavailable", true]);
      const refused = await byHttp(gateway, "web", "brief", "web");
      assert.deepEqual([refused.status, refused.json.can_retry, refused.headers["retry-after"]], [503, true, "1"]);
      const params = { name: "jobs_brief", arguments: { id: "tool" } };
      const tool = { jsonrpc: "2.0", id: 1, method: "tools/call", params };
      assert.equal((await post(gateway, "/mcp?user_id=a", tool, { authorization: null })).json.result.isError, true);

      const [row] = await rows(gateway, "running");
      assert.deepEqual([row.name, row.running, row.max_running, row.waiting, row.refused], ["jobs/*", 4, 4, 8, 14]);
      await finding(gateway, /Calls of `jobs\/\*` are refused, because 4 of them run/);
      const series = async (name) => {
        const page = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
        return Number(page.split(`beamgate_${name}{kind="bound",name="jobs/*"} `)[1].split("\n")[0]);
      };
      await eventually(async () => (await series("load_refused_total")) === 14, "the refusals are counted");
      assert.deepEqual([await series("load_running"), await series("load_max_running")], [4, 4]);

      assert.equal((await counts(svc)).most, 4);
      await svc.run("Jobs.open()");
      for (const body of await first) assert.ok(body.success);
      await leave(conns);
      await gateway.stop();
    });

  it("counts the wait from a call's arrival, also in an ordered line", async () => {
    const gateway = await start(settings(bound(1)));
    const [holder, conn] = [await connect(gateway, "holder"), await connect(gateway, "u", "api:ordered")];
    const held = call(holder, "sync", "held");
    await waitFor(svc, "waiting", 1);
    for (let i = 0; i < 10; i++) send(conn, "brief", `line${i}`);
    const frames = await conn.fence();
    await sleep(500); // twice the wait of one call, and a fifth of all ten
    frames.push(...(await conn.fence()), ...(await conn.fence()));
    assert.equal(frames.filter((frame) => JSON.parse(frame)[4].can_retry).length, 10);
    await svc.run("Jobs.open()");
    await held;
    await leave([holder, conn]);
    await gateway.stop();
  });

  it("follows a reload, and keeps acknowledged calls through an upgrade", async () => {
    const gateway = await start(settings(`${bound(3)}\nworkers: 2`)); // Queued calls leave one place (E-3103).
    const conns = await users(gateway, 8);
    await times(8, (i) => acknowledged(conns[i], "none", [`a${i}`, `b${i}`]));
    await leave(conns);
    await waitFor(svc, "waiting", 2);
    fs.writeFileSync(gateway.file, fs.readFileSync(gateway.file, "utf8").replace("max_running: 3", "max_running: 6"));
    assert.equal((await ctl(gateway, "reload")).code, 0);
    await waitFor(svc, "waiting", 5);
    const upgraded = ctl(gateway, "upgrade");
    await gateway.waitLine(/closing clients/);
    const last = byHttp(gateway, "last", "sync", "last");
    await waitFor(svc, "waiting", 6);
    assert.equal((await byHttp(gateway, "web", "brief", "web")).status, 503);
    assert.equal((await counts(svc)).most, 6);
    await svc.run("Jobs.open()");
    assert.equal((await last).status, 200);
    await waitFor(svc, "runs", 17);
    assert.equal((await upgraded).code, 0);
    await gateway.stop();
  });
});

it("the console shows a bound with its calls (E-249)", needsBrowser, async (t) => {
  const port = await freePort();
  const gateway = await start(settings(`${bound(1)}\nadmin: {port: ${port}}`));
  const holder = await connect(gateway, "holder");
  send(holder, "sync", "held");
  await waitFor(svc, "waiting", 1);
  assert.equal((await byHttp(gateway, "web", "brief", "web")).status, 503);
  const browser = await launchBrowser();
  t.after(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(atLast(15000));
  await page.goto(`http://127.0.0.1:${port}/`);
  const cells = page.getByTestId("table-load").locator("td");
  await cells.first().waitFor();
  const [name, by, running, limit, waiting, , refused] = await cells.allTextContents();
  assert.deepEqual([name, by, running, limit, waiting, refused], ["jobs/*", "max_running", "1", "1", "0", "1"]);
  await svc.run("Jobs.open()");
  assert.ok((await answer(holder)).success);
  await holder.close();
  await gateway.stop();
});

// Each user calls again and again, until the condition holds.
async function callUntil(conns, type, isOver) {
  let isDone = false;
  const callers = conns.map(async (conn, user) => {
    for (let i = 0; !isDone; i++) await call(conn, type, `${user}-${i}`);
  });
  await isOver().finally(() => (isDone = true));
  await Promise.all(callers);
}

it("a function whose calls are lost gets a limit, and the others none (E-242, E-249)", async () => {
  const gateway = await start(settings("requests: {auto_limit: true}"));
  const conns = await users(gateway, 40);
  await callUntil(conns, "brief", () => finding(gateway, /Most calls of `jobs\/brief` were lost, so it has a limit/));
  const [row] = await rows(gateway, "running");
  assert.deepEqual([row.name, row.auto_limit], ["jobs/brief", 1]);
  await svc.run("Jobs.reset()");
  const others = times(40, (i) => call(conns[i], "sync", `other${i}`));
  await waitFor(svc, "waiting", 40);
  await svc.run("Jobs.open()");
  await others;
  await callUntil(conns, "brief", () =>
    eventually(async () => (await rows(gateway, "running"))[0].auto_limit > 1, "the limit grows"),
  );
  await leave(conns);
  await gateway.stop();
});

it("a node on which a function raises is avoided and named, with workers (E-248, E-249)", async () => {
  const others = await Promise.all(["svc2", "svc3"].map(jobsNode));
  const names = ["svc", "svc2", "svc3"].map((name) => `${name}@127.0.0.1`);
  for (const node of [svc, ...others])
    await node.run(`Jobs.open(); Jobs.set(:nodes, [${names.map((name) => `:"${name}"`)}])`);
  await svc.run("Jobs.set(:raises, true)");
  const gateway = await start(settings("workers: 2").replace("nodes: [svc@127.0.0.1]", `nodes: [${names}]`));
  const conns = await users(gateway, 24);
  const isAvoided = async () => (await rows(gateway, "avoided"))[0]?.workers === 2;
  await callUntil(conns, "brief", () => eventually(isAvoided, "both workers avoid it"));
  await finding(gateway, /Calls of `jobs\/brief` avoid the node svc@127.0.0.1/);
  let failed = 0;
  for (let round = 0; round < 25; round++)
    failed += (await times(24, (i) => call(conns[i], "brief", `${round}-${i}`))).filter((body) => !body.success).length;
  assert.ok(failed <= 30, `${failed} of 600 calls have failed`);
  await svc.run("Jobs.set(:raises, false)");
  await callUntil(conns, "brief", () =>
    eventually(async () => (await rows(gateway, "avoided")).length === 0, "it has recovered"),
  );
  await leave(conns);
  await gateway.stop();
});
