// `make bench ONLY=exposed`: what the code of `@expose` adds to a call of five arguments, beside a hand-written
// FunConfig on the same node. That includes the call's span, whose events go to a stand-in without handlers.
// Longer calls also wake a second scheduler, whose cost SCHEDULERS=1 leaves out.
"use strict";
const { execFileSync } = require("node:child_process");
const { ROOT } = require("../e2e/harness");
const { ROUNDS, certificate, inTurns, measure, median, publish, startBeamgate, startService } = require("./call_rig");

const ADDED_MAX_US = 8;

measure(async (run) => {
  const service = await startService(run, process.env.SCHEDULERS && `+S ${process.env.SCHEDULERS}`);
  execFileSync("erlc", ["+debug_info", "-o", run.dir, `${__dirname}/bench_service.erl`]);
  const macro = ["service.ex", "service"].map((name) => `${ROOT}/erl_src/lib/beamgate/${name}`);
  execFileSync("elixirc", ["-pa", run.dir, "-o", run.dir, ...macro, `${__dirname}/bench_exposed.ex`]);
  await service.run(`Code.prepend_path("${run.dir}"); Code.require_file("${ROOT}/tests/hosted/standin/telemetry.exs")`);
  const supporter = "module: BenchExposed\n    function: get_config";
  const edit = (text) => text.replace(/module: bench_service\n.*\n.*/, supporter);
  const gateway = await startBeamgate(run, certificate(run), "exposed", edit);
  const cpu = (name) => {
    const args = ["--payload-template", process.argv[2].replace('"checked"', `"${name}"`)];
    return inTurns([gateway], service, args, 1)[0][0].node.us_per_request;
  };
  const rounds = Array.from({ length: ROUNDS }, (_, n) =>
    n % 2 ? ["exposed", "checked"].map(cpu).reverse() : ["checked", "exposed"].map(cpu),
  );
  const [byHand, exposed] = [0, 1].map((i) => median(rounds.map((round) => round[i])));
  const added = median(rounds.map(([a, b]) => b - a));
  console.log(`exposed: the node's CPU for a call, 64 busy clients, medians of ${ROUNDS} rounds in turns\n`);
  const cells = [byHand, exposed, added, ADDED_MAX_US].map((us) => `${us.toFixed(1)} µs`);
  publish(["CPU", "FunConfig by hand", "by `@expose`", "added", "budget"], [["node", ...cells]]);
});
