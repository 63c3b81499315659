// The port for operators, as its readers use it: a real Prometheus scrapes a gateway that is at work, promtool checks the
// page and the alerts, and every expression of the dashboard and the alerts finds something. Both are set up as
// docs/monitoring.md says. Its log is JSON.
// @needs Prometheus
"use strict";
const assert = require("node:assert/strict");
const { execFileSync, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { after, before, describe, it } = require("node:test");
const { Certs } = require("../certs");
const { Conn } = require("../client");
const { ROOT, Run, config, eventually, freePort, httpGet, linesOf } = require("../harness");
const { server, startServer } = require("../support/servers");
const { startNode } = require("../support/troubles_rig");

const TOKEN = "open sesame";
const bearer = { authorization: `Bearer ${TOKEN}` };
let run, svc, gateway, admin, prometheus, prometheusPort, working = true, work;

// The lines of a page that begin so, with other values for some of theirs.
function fromPage(start, values, page = "docs/monitoring.md") {
  let text = linesOf(page, start);
  for (const [there, here] of Object.entries(values)) {
    assert.ok(text.includes(there), `${there} in ${text}`);
    text = text.replace(there, here);
  }
  return text;
}

const get = (pathname, headers = {}) => httpGet(admin, pathname, { headers });

// Waits for a free reader: scrapes that Prometheus has given up on a busy machine can take all four for a moment.
const scrape = (query = "", headers = {}) =>
  eventually(async () => {
    const answer = await get(`/metrics${query}`, { ...bearer, ...headers });
    return answer.status !== 503 && answer;
  }, "a free reader");

// The gateway's configuration: a port for operators with a token, and a certificate whose end can be told.
function settings() {
  const pair = new Certs(run).authority();
  const token = path.join(run.dir, "token");
  fs.writeFileSync(token, `${TOKEN}\n`, { mode: 0o600 });
  return (
    config().replace(/console:\n( .*\n)+/, "").replace("level: info", "level: info\n  format: json\n  access: true").replace('["svc@127.0.0.1"]', '["svc@127.0.0.1", "away@127.0.0.1"]') +
    `\nlisteners: [{port: 0, tls_certificate: "${pair.crt}", tls_key: "${pair.key}"}]\n` +
    `${fromPage("admin: {", { "10.0.0.5": "127.0.0.1", 9568: admin, "/etc/beamgate/admin_token": token })}\n` +
    "applications: [{nodes: [app@127.0.0.1], endpoint: Trouble.Endpoint, pages: true, hosts: [shop.test]}]\n" +
    "rate_limiter: {global_limits: [{key: user_id, max_requests: 1000000, window_ms: 1000}]}\n"
  );
}

// Calls that succeed, fail and are refused, until the tests are over.
async function keepWorking() {
  const conn = await (await Conn.open(gateway)).join();
  while (working) {
    for (const [type, args] of [["echo", { msg: "x" }], ["fail_raise", {}], ["no_such_function", {}]]) await conn.call(type, args);
    await httpGet(gateway.port, "/broken", { headers: { host: "shop.test" } });
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  await conn.close();
}

async function startPrometheus() {
  const file = path.join(run.dir, "prometheus.yml");
  prometheusPort = await freePort();
  const here = { "/etc/prometheus/beamgate-alerts.yml": `${ROOT}/rel/alerts.yml`, "/etc/prometheus/beamgate_token": `${run.dir}/token`, "10.0.0.5:9568": `127.0.0.1:${admin}` };
  fs.writeFileSync(file, `global: {evaluation_interval: 1s, scrape_interval: 200ms, scrape_timeout: 200ms}\n${fromPage("rule_files:", here)}\n`);
  const args = [`--config.file=${file}`, `--storage.tsdb.path=${run.dir}/tsdb`, `--web.listen-address=127.0.0.1:${prometheusPort}`];
  prometheus = startServer(run, "prometheus", args);
}

const ask = async (what) => JSON.parse((await httpGet(prometheusPort, `/api/v1/${what}`)).body).data;

before(async () => {
  run = await Run.start();
  admin = await freePort();
  await startNode(run, "app");
  await Promise.all([run.beam("svc").then((b) => (svc = b)), run.gateway(settings()).then((g) => (gateway = g))]);
  await startPrometheus();
  await eventually(async () => (await get("/metrics", bearer)).body.includes('service_functions{service="user_service"}'), "pulled");
  work = keepWorking();
  await eventually(async () => (await scrape()).body.includes("request_duration_seconds_count{"), "a call has ended");
});
after(async () => {
  working = false;
  await work;
  await run?.stop();
});

describe("/metrics", () => {
  it("is made for four readers at a time", async () => {
    const all = await Promise.all(Array.from({ length: 40 }, () => get("/metrics", bearer)));
    const wrong = all.filter(({ status, body }) => (status === 200 ? !/request_duration_seconds_count.*\n$/.test(body) : status !== 503));
    assert.deepEqual(wrong, []);
    assert.ok(all.some(({ status }) => status === 200));
  });

  it("has nothing that promtool would change", async () => {
    const { body, headers } = await scrape();
    assert.equal(headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
    const check = spawnSync(server("promtool"), ["check", "metrics"], { input: body, encoding: "utf8" });
    assert.deepEqual([check.status, check.stdout + check.stderr], [0, ""]);
    assert.ok(!body.includes(TOKEN) && !body.includes(run.cookie));
  });

  it("shows the metrics that a reader chooses", async () => {
    const { body } = await scrape("?metrics=beamgate_ready,beamgate_requests_received_total");
    assert.deepEqual(body.match(/^\w+/gm), ["beamgate_ready", "beamgate_requests_received_total"]);
    assert.equal((await scrape("?metrics=%zz")).status, 400);
  });

  it("speaks OpenMetrics to whom asks for it, as Prometheus does", async () => {
    const accept = "application/openmetrics-text;version=1.0.0,text/plain;q=0.5";
    const { body, headers } = await scrape("", { accept });
    assert.match(headers["content-type"], /^application\/openmetrics-text; version=1\.0\.0/);
    assert.match(body, /# TYPE beamgate_requests counter\n(.*\n)+# EOF\n$/);
    // A scrape that takes longer than its 200 ms says nothing about the page.
    const isRead = (t) => t.health !== "unknown" && !/deadline exceeded|timeout|status 503/.test(t.lastError);
    const target = await eventually(async () => (await ask("targets")).activeTargets.find(isRead), "scraped");
    assert.deepEqual([target.health, target.lastError], ["up", ""]);
  });
});

describe("the log as JSON", () => {
  it("has an object a line, with access also for each request and each client", async () => {
    const conn = await (await Conn.open(gateway, "user_id=Jos%C3%A9&vsn=2.0.0")).join();
    await conn.call("slow", { ms: 60 }, { request_id: "slow1" });
    await conn.close();
    const lines = () => gateway.lines.map((l) => JSON.parse(l));
    const { user, conn: id, service, request_type, node, duration_ms, result } = await eventually(() => lines().find((l) => l.request_id === "slow1"), "its line");
    assert.deepEqual([user, service, request_type, node, result], ["José", "user_service", "slow", "svc@127.0.0.1", "ok"]);
    assert.ok(id > 0 && duration_ms >= 60);
    await eventually(() => lines().some((l) => l.msg === "client gone" && l.conn === id), "the client's line");
    for (const l of lines()) assert.ok(Date.parse(l.time) && l.level && l.part && l.msg, JSON.stringify(l));
    const ofClient = lines().filter((l) => l.part === "edge" && l.conn === id).map((l) => l.msg);
    assert.deepEqual(ofClient, ["client connected", "client gone"]);
  });
});

// The expressions of a panel with the values that Grafana would put into them.
function dashboardExpressions() {
  const values = { job: "beamgate", instance: ".*", service: ".*", quantile: "0.99", __rate_interval: "5s" };
  const { panels } = JSON.parse(fs.readFileSync(path.join(ROOT, "rel", "grafana.json"), "utf8"));
  const all = panels.flatMap((p) => [p, ...(p.panels || [])]).flatMap((p) => p.targets || []);
  return all.map((t) => t.expr.replace(/\$(\w+)/g, (_, name) => values[name]));
}

describe("nodes", () => {
  it("may ask for the functions", async () => {
    const line = fromPage("iex> ", { "iex> ": "", "10.0.0.5": "127.0.0.1" }, "docs/rpc.md");
    assert.match(await svc.run(line), /^%\{"user_service" => %\{.*"echo" => \[/);
  });

  it("that are missing are there with 0", async () => {
    const { body } = await scrape();
    assert.match(body, /\nbeamgate_link_up\{node="svc@127.0.0.1"\} 1\n/);
    assert.match(body, /\nbeamgate_link_up\{node="away@127.0.0.1"\} 0\n/);
  });
});

describe("what is made of it", () => {
  it("every expression of the dashboard finds something", async () => {
    const expressions = dashboardExpressions();
    assert.ok(expressions.length > 30);
    for (const e of expressions)
      await eventually(async () => (await ask(`query?query=${encodeURIComponent(e)}`)).result.length > 0, `data for ${e}`, 10000);
  });

  it("so does every alert, but for its threshold", async () => {
    const rules = (await ask("rules")).groups.flatMap((g) => g.rules);
    assert.ok(rules.length >= 6);
    for (const { name, query, lastError } of rules) {
      const value = query.replace(/ (==|>|<) [^<>=]+$/, "");
      assert.notEqual(value, query);
      await eventually(async () => (await ask(`query?query=${encodeURIComponent(value)}`)).result.length > 0, `data for ${name}`, 10000);
      assert.equal(lastError || "", "");
    }
  });

  it("the alerts fire when they should", () => {
    execFileSync(server("promtool"), ["test", "rules", path.join(ROOT, "tests", "data", "prometheus", "alerts.test.yml")], { stdio: "pipe" });
  });
});
