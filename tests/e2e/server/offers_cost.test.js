// After many node names have come and gone, an idle gateway costs about what release 0.5.0 did (S-201).
// @timed needs the program of 0.5.0
// @unwatched it compares costs with a release that has no watchers
// @unsanitized it measures memory and CPU
"use strict";
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { it } = require("node:test");
const { Run, TIMED, sleep } = require("../harness");
const rig = require("../support/offering");
const { RELEASES } = require("../support/releases");

const { program: OLD, skip } = RELEASES.find(({ version }) => version === "0.5.0");
const IDLE_MS = 10000;

// The node takes a new name for each round, which loses its links as a kill does.
const churn = (gateways, names, services, functions) => `
  Supervisor.terminate_child(:kernel_sup, :net_sup)
  for name <- 1..${names} do
    Node.stop()
    {:ok, _} = Node.start(:"pod#{name}@127.0.0.1")
    for service <- 1..${services}, gateway <- ~w(${gateways.map(({ node }) => node).join(" ")})a do
      Offering.set("s#{service}", "1", ${functions})
      :ok = elem(Offering.push(gateway, "s#{service}", "1", [node()]), 0)
    end
  end
  Node.stop()`;

const proc = (gateway, file) => fs.readFileSync(`/proc/${gateway.process.pid}/${file}`, "utf8");
const cpuNs = (gateway) => Number(proc(gateway, "schedstat").split(" ")[0]);
const residentKb = (gateway) => Number(/VmRSS:\s+(\d+)/.exec(proc(gateway, "status"))[1]);

for (const [what, services, functions] of [
  ["ten services with [node()]", 10, "[f: []]"],
  ["300 FunConfigs that list their node", 1, `for(i <- 1..300, do: {i, [nodes: [node() | ${rig.nodes("stays")}]]})`],
])
  it(`costs at most twice as much after 500 names, for ${what}`, { skip }, async (t) => {
    const run = await Run.start({ defaults: "0.5" });
    t.after(() => run.stop());
    const gateways = [await rig.startGateway(run, "old", { binary: OLD }), await rig.startGateway(run, "new")];
    const [stays, pod] = [await rig.startNode(run, "stays"), await rig.startNode(run, "pod")];
    for (let service = 1; service <= services; service++)
      await rig.push(stays, gateways, `s${service}`, "1", functions);
    await pod.run(churn(gateways, 500, services, functions), 600000);
    await sleep(45000); // Offers outlast their nodes, and functions are missed for a while.
    const before = gateways.map(cpuNs);
    await sleep(IDLE_MS);
    const [old, now] = gateways.map((gateway, i) => ({
      cpuUsPerSecond: Math.round((cpuNs(gateway) - before[i]) / IDLE_MS),
      residentKb: residentKb(gateway),
      snapshotBytes: fs.statSync(`${run.dir}/${gateway.name}.pushed`).size,
    }));
    t.diagnostic(`0.5.0: ${JSON.stringify(old)}, now: ${JSON.stringify(now)}`);
    for (const figure of ["residentKb", "snapshotBytes", ...(TIMED ? ["cpuUsPerSecond"] : [])])
      assert.ok(now[figure] <= 2 * old[figure], `${figure}: ${now[figure]}, and ${old[figure]} in 0.5.0`);
  });
