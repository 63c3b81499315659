// promtool evaluates rel/alerts.yml on the metrics of a real gateway: in healthy use, and when a database stalls and
// the clients give up (O-2752). What the gateway has counted in some seconds is repeated for each of twenty minutes.
// @again promtool
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const { after, before, it } = require("node:test");
const { ROOT, eventually } = require("../harness");
const { startGateway, startRun } = require("../support/pages_rig");
const { lacking, server } = require("../support/servers");
const { awaitFinding, keepTrying, request, set, startNode } = require("../support/troubles_rig");

const ABANDONED = "beamgate_pages_abandoned_total";
let run, node, gateway;

before(async () => {
  run = await startRun();
  run.env.BEAMGATE_TEST_HEALTH_STEP_MS = "400";
  node = await startNode(run, "a");
  gateway = await startGateway(run, `listen: {port: @PORT@}
applications: [{endpoint: Trouble.Endpoint, nodes: [a@127.0.0.1], pages: true}]\n`);
  await eventually(async () => (await request({ gateway }, "/page")).status === 200, "the node takes pages");
});
after(() => run?.stop());

// The loop's lag tells of the machine that runs the test.
async function scrape() {
  const lines = [...(await gateway.admin("/metrics")).body.matchAll(/^(\w.*) (\S+)$/gm)];
  return new Map(lines.filter(([, name]) => !name.includes("loop_lag")).map(([, name, n]) => [name, Number(n)]));
}

// Returns the metrics from before the visits, and the first that pass the test during them.
async function during(visit, isEnough) {
  const first = await scrape();
  const stop = keepTrying([gateway], (from) => Promise.all([visit(from), request(from, "/shop/up")]));
  const look = () => scrape().then((now) => isEnough((name) => now.get(name) - first.get(name)) && now);
  return [first, await eventually(look, "the metrics show the visits").finally(stop)];
}

function assertAlerts([first, last], wanted) {
  const series = [...last].map(([name, value]) => ({
    series: name.replace(/\{|$/, (brace) => `{job="beamgate",instance="a"${brace ? "," : "}"}`),
    values: /^\w+_(total|count|sum|bucket)\b/.test(name) ? `0+${value - (first.get(name) ?? 0)}x20` : `${value}x20`,
  }));
  const firing = {
    expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})',
    eval_time: "20m",
    exp_samples: wanted.map(([name, level]) => ({ labels: `{alertname="${name}",severity="${level}"}`, value: 1 })),
  };
  const tests = [{ interval: "1m", input_series: series, promql_expr_test: [firing] }];
  fs.writeFileSync(`${run.dir}/rules.yml`, JSON.stringify({ rule_files: [`${ROOT}/rel/alerts.yml`], tests }));
  const result = spawnSync(server("promtool"), ["test", "rules", `${run.dir}/rules.yml`], { encoding: "utf8" });
  assert.equal(result.status, 0, result.stdout + result.stderr);
}

it("visitors who click on before their page has come are counted", async (t) => {
  const visit = (from) => request(from, "/page?2500", { patience: 1200 });
  const metrics = await during(visit, (growth) => growth(ABANDONED) >= 50);
  await t.test("and no alert fires", { skip: lacking("promtool") }, () => assertAlerts(metrics, []));
});

it("pages that stall and then fail are counted, although their clients have left", async (t) => {
  const ERRORS = 'beamgate_health_check_findings{check="failures",severity="error"}';
  await set([node], "route pay", "{:stall, 3000}");
  await awaitFinding([gateway], /./, false);
  // The gauge follows the findings only at the next check, and the last case may have ended with an error.
  await eventually(async () => (await scrape()).get(ERRORS) === 0, "the gauge shows no error");
  const metrics = await during(
    (from) => request(from, "/shop/pay/1", { method: "PUT", patience: 1500 }),
    (growth) => growth('beamgate_pages_total{status="5xx"}') >= 30 && growth(ABANDONED) >= 30 && growth(ERRORS) > 0,
  );
  await t.test("and the alerts fire", { skip: lacking("promtool") }, () =>
    assertAlerts(metrics, [["BeamgateHealth", "critical"], ["BeamgatePagesFail", "warning"]]));
});
