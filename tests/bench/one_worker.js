// `make bench ONLY=one_worker`: what the worker and its parent, which `beamgate run` has by default, cost beside a
// single process. It rewrites its table in docs/internals/benchmarks.md.
"use strict";
const fs = require("node:fs");
const { ROUNDS, certificate, load, measure, median, publish, startBeamgate, startService } = require("./call_rig");

const LIMIT = "rate_limiter: {global_limits: [{key: user_id, max_requests: 1000000, window_ms: 1000}]}\n";
const USERS = ["--connections", "64", "--path", "/socket/websocket?vsn=2.0.0&user_id=u%d"];

// The pages of the program and its libraries are the same in all processes, so only the others are counted.
function ownKb(pid) {
  const sizes = fs.readFileSync(`/proc/${pid}/smaps_rollup`, "utf8").match(/(?<=^Pss_(Anon|Shmem): +)\d+/gm);
  return sizes.reduce((sum, kb) => sum + Number(kb), 0);
}

const memoryKb = (gateway) => gateway.pids().reduce((sum, pid) => sum + ownKb(pid), 0);

function costOfCall(gateway) {
  const workers = gateway.pids().slice(1).flatMap((pid) => ["--pid", `worker=${pid}`]);
  const report = load(gateway, "--seconds", "1", "--warmup", "0.2", ...USERS, ...workers);
  return report.gateway.us_per_request + (report.worker?.us_per_request ?? 0);
}

function ratioOfCalls([single, supervised]) {
  const ratios = Array.from({ length: ROUNDS }, (_, round) => {
    const [first, second] = (round % 2 ? [supervised, single] : [single, supervised]).map(costOfCall);
    return round % 2 ? first / second : second / first;
  });
  console.log(`one_worker: the rounds have ${ratios.map((ratio) => ratio.toFixed(2)).join(" ")}`);
  return median(ratios).toFixed(2);
}

measure(async (run) => {
  const [, pair] = [await startService(run), certificate(run)];
  const startBoth = (name, more) =>
    Promise.all([0, 1].map((n) => startBeamgate(run, pair, `${name}${n}`, (text) => `${text}${more}workers: ${n}\n`)));
  const [plain, limited] = [await startBoth("plain", ""), await startBoth("limited", LIMIT)];
  const rows = [
    ["more memory at rest", `${((memoryKb(plain[1]) - memoryKb(plain[0])) / 1000).toFixed(1)} MB`],
    ["the gateway's CPU for a call", ratioOfCalls(plain)],
    ["the same with a rate limit", ratioOfCalls(limited)],
  ];
  publish(["one worker and its parent", "beside a single process"], rows);
});
