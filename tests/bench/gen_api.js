// `make bench ONLY=gen_api`: beamgate beside the Elixir gateway of PhoenixGenApi, which runs as a production release
// without busy waiting. Both take turns with the same load generator and the same service node. The argument is the
// release's start script. ROUNDS=5
"use strict";
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { Child, Run, eventually, freePort } = require("../e2e/harness");

const LOADGEN = path.join(path.dirname(process.env.BEAMGATE), "bench", "loadgen");
const ROUNDS = Number(process.env.ROUNDS || 5);
const IDLE_CLIENTS = 10000;
const ELIXIR = ':"elixir@127.0.0.1"';

function load(server, ...args) {
  const where = ["--port", `${server.port}`, "--pid", `server=${server.process.pid}`, "--service", "bench_service"];
  return JSON.parse(execFileSync(LOADGEN, ["--json", ...where, ...args], { encoding: "utf8" }));
}

function callCost(server, template, expected) {
  const window = ["--seconds", "1", "--warmup", "0.3"];
  const result = load(server, ...window, "--payload-template", template, "--expect", expected);
  if (result.wrong > 0 || result.completed === 0) throw new Error(`${server.name}: ${JSON.stringify(result)}`);
  return result.server.us_per_request;
}

const median = (numbers) => numbers.sort((a, b) => a - b)[numbers.length >> 1];

async function startBeamgate(run) {
  const text = fs
    .readFileSync(path.join(__dirname, "beamgate-bench.yml"), "utf8")
    .replace("@DIR@/cookie", "@COOKIE_FILE@")
    .replace("@CALL_WAY@", "erpc")
    .replace("@NODES@", "bench_service@127.0.0.1")
    .replace("@FUNCTIONS@", "3")
    .replace("level: warning", "level: info");
  return run.gateway(text);
}

async function startElixir(run, service, script) {
  const env = {
    ...run.env,
    RELEASE_NODE: "elixir@127.0.0.1",
    RELEASE_DISTRIBUTION: "name",
    RELEASE_COOKIE: run.cookie,
    RELEASE_TMP: run.dir,
    ERL_FLAGS: "-start_epmd false +sbwt none +sbwtdcpu none +sbwtdio none",
    BENCH_SERVICE_NODE: service.node,
  };
  const node = run.add(new Child("elixir", script, ["start"], { env, cwd: run.dir }));
  node.port = await freePort();
  const find = `:rpc.call(${ELIXIR}, PhoenixGenApi.ConfigDb, :get, ["bench_service", "list_users"])`;
  const has = async () => (await service.run(find)).startsWith("{:ok");
  await eventually(has, "the Elixir gateway has the functions", 60000).catch((e) => {
    throw new Error(`${e.message}\n${node.log()}`);
  });
  await service.run(`:erpc.call(${ELIXIR}, Compatibility.Gateway, :listen, [${node.port}])`);
  return node;
}

async function main(run) {
  const service = await run.beam("bench_service");
  await service.run(`{:ok, m, code} = :compile.file(~c"${__dirname}/bench_service.erl", [:binary])
    :code.load_binary(m, ~c"bench_service", code); spawn(m, :main, [])`);
  const servers = [await startBeamgate(run), await startElixir(run, service, process.argv[2])];
  const line = (what, unit, [ours, theirs], ratio = theirs / ours) =>
    console.log(`  ${what}: ${ours.toFixed(1)} and ${theirs.toFixed(1)} ${unit}, ${ratio.toFixed(1)} times`);
  console.log(`gen_api: beamgate and the Elixir gateway as a release (medians of ${ROUNDS})`);
  const idle = servers.map((s) => load(s, "--mode", "idle", "--connections", `${IDLE_CLIENTS}`, "--sources", "10"));
  const ofIdle = (key, unit) => idle.map((result) => result[key] / unit);
  line("memory at rest", "MB", ofIdle("rss_before_kb", 1024));
  line("memory of an idle client", "KB", ofIdle("bytes_per_connection", 1024));
  line("CPU to connect and join", "us", ofIdle("us_per_join", 1));
  for (const [what, template, expected] of [
    ["CPU for a call, 64 connections", "echo", '"success":true'],
    ["the same with a result of 50 maps", "list_users", "user50@example.com"],
  ]) {
    const rounds = Array.from({ length: ROUNDS }, () => servers.map((s) => callCost(s, template, expected)));
    const medians = [0, 1].map((i) => median(rounds.map((round) => round[i])));
    line(what, "us", medians, median(rounds.map(([ours, theirs]) => theirs / ours)));
  }
}

Run.start()
  .then((run) => main(run).finally(() => run.stop()))
  .catch((e) => {
    console.error(e);
    process.exit(1);
  });
