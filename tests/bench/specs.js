// `make bench ONLY=specs`: what requests.spec_arguments adds to a call of five arguments, of which it narrows three.
"use strict";
const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const rig = require("./call_rig");

const { ROUNDS, certificate, inTurns, loadCommand, measure, median, publish, startBeamgate, startService } = rig;

measure(async (run) => {
  const [service, pair] = [await startService(run), certificate(run)];
  // Types are read from the files of modules.
  await service.run(`{:ok, _} = :compile.file(~c"${__dirname}/bench_service.erl", [:debug_info])
    Code.prepend_path("${run.dir}")`);
  const checking = await startBeamgate(run, pair, "checking");
  const text = fs
    .readFileSync(checking.file, "utf8")
    .replace("checking@", "plain@")
    .replace(/^listeners:.*\n/m, "")
    .replace(`port: ${checking.port}`, "port: @PORT@")
    .replace("requests:\n", "requests:\n  spec_arguments: false\n");
  const plain = await run.gateway(text, { name: "plain" });
  const wrong = ["--seconds", "0.1", "--warmup", "0", "--payload-template", process.argv[2].replace(":42", ":101")];
  const fails = (gateway) => spawnSync(...loadCommand(gateway, wrong)).status !== 0;
  assert.deepEqual([plain, checking].map(fails), [false, true], "only one gateway checks by the spec");
  const rounds = inTurns([plain, checking], service, ["--payload-template", process.argv[2]]);
  console.log(`specs: CPU for a call, 64 busy clients, medians of ${ROUNDS} rounds in turns\n`);
  const parts = { gateway: ["gateway"], node: ["node"], together: ["gateway", "node"] };
  const rows = Object.entries(parts).map(([name, sides]) => {
    const cpu = (report) => sides.reduce((sum, side) => sum + report[side].us_per_request, 0);
    const [without, checked] = [0, 1].map((i) => median(rounds.map((round) => cpu(round[i]))));
    return [name, `${without.toFixed(1)} µs`, `${checked.toFixed(1)} µs`, (checked / without).toFixed(2)];
  });
  publish(["CPU", "as declared", "by the `@spec`", "ratio"], rows);
});
