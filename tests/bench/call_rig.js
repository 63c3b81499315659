// What the measurements of calls share: the service's node, gateways, and rounds of the load generator. ROUNDS=5
"use strict";
const { execFileSync, execSync, spawnSync } = require("node:child_process");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { Certs } = require("../e2e/certs");
const { Child, ROOT, Run, eventually, freePort } = require("../e2e/harness");
const { RELEASE } = require("../e2e/support/releases");

const LOADGEN = path.join(path.dirname(process.env.BEAMGATE), "bench", "loadgen");
const ROUNDS = Number(process.env.ROUNDS || 5);

const median = (numbers) => numbers.sort((a, b) => a - b)[numbers.length >> 1];

// Returns the round, [ours, the control's], whose ratio is the median. Three separate medians would not add up.
function medianRound(rounds, costOf = (cost) => cost) {
  const ratio = ([ours, theirs]) => costOf(ours) / costOf(theirs);
  return [...rounds].sort((a, b) => ratio(a) - ratio(b))[rounds.length >> 1];
}

const PAGES = ["performance.md", "internals/benchmarks.md"].map((name) => path.join(ROOT, "docs", name));

// Prints a table of figures, and puts it in the place of the one with that head, if one of these pages has it.
function publish(head, rows) {
  const rule = head.map((_, i) => (i ? "---:" : "---"));
  const lines = [head, rule, ...rows].map((cells) => `| ${cells.join(" | ")} |`.replace("|  |", "| |"));
  console.log(`${lines.join("\n")}\n`);
  const blocksOf = (page) => fs.readFileSync(page, "utf8").split("\n\n");
  const isTable = (block) => block.startsWith(lines[0]);
  const page = PAGES.find((each) => blocksOf(each).some(isTable));
  if (!page) return console.log("No page has this table, so it is only printed.\n");
  const blocks = blocksOf(page);
  blocks[blocks.findIndex(isTable)] = lines.join("\n");
  fs.writeFileSync(page, blocks.join("\n\n"));
}

// Prints the row of a table of costs, and puts it in the place of that workload's row, if one of these pages has it.
function publishCost(workload, ours, theirs, share) {
  const start = `| ${workload} |`, row = `${start} ${ours} | ${theirs} | ${share.toFixed(2)} |`;
  console.log(`${row} at a load of ${Math.round(os.loadavg()[0])}`);
  const linesOf = (page) => fs.readFileSync(page, "utf8").split("\n");
  const page = PAGES.find((each) => linesOf(each).some((line) => line.startsWith(start)));
  if (!page) return console.log("No page has this row, so it is only printed.");
  fs.writeFileSync(page, linesOf(page).map((line) => (line.startsWith(start) ? row : line)).join("\n"));
}

function loadCommand(server, args) {
  const port = args.includes("--tls") ? server.securePort : server.port;
  const where = ["--port", `${port}`, "--pid", `gateway=${server.process.pid}`, "--service", "bench_service"];
  return [LOADGEN, ["--json", "--setup", "120", ...where, ...args]];
}

const load = (server, ...args) => JSON.parse(execFileSync(...loadCommand(server, args), { encoding: "utf8" }));

// Returns each round's reports, in the order of the servers. The load generator fails on a wrong answer.
function inTurns(servers, service, args, rounds = ROUNDS) {
  const once = (s) => load(s, "--seconds", "1", "--warmup", "0.2", "--pid", `node=${service.process.pid}`, ...args);
  return Array.from({ length: rounds }, (_, n) =>
    n % 2 ? [...servers].reverse().map(once).reverse() : servers.map(once),
  );
}

async function startService(run, flags = "") {
  // Its boot script ends, as that of a release does.
  const service = await run.beam("bench_service", { flags, main: "System.no_halt(true); spawn(&TestNode.main/0)" });
  await service.run(`{:ok, m, code} = :compile.file(~c"${__dirname}/bench_service.erl", [:binary])
    :code.load_binary(m, ~c"bench_service", code); spawn(m, :main, [])`);
  return service;
}

// Starts the release of tests/gen_api by its script, without busy waiting.
function startRelease(run, script, name, more) {
  const env = {
    ...run.env,
    RELEASE_NODE: `${name}@127.0.0.1`,
    RELEASE_DISTRIBUTION: "name",
    RELEASE_COOKIE: run.cookie,
    RELEASE_TMP: run.dir,
    ERL_FLAGS: "-start_epmd false +sbwt none +sbwtdcpu none +sbwtdio none",
    ...more,
  };
  return run.add(new Child(name, script, ["start"], { env, cwd: run.dir }));
}

// The Elixir gateway, whose script is the program's argument, pulls its functions from the node named source.
async function startElixir(run, service, pair, name, source = service.node) {
  const elixir = `:"${name}@127.0.0.1"`;
  const node = startRelease(run, process.argv[2], name, { BENCH_SERVICE_NODE: source });
  [node.port, node.securePort] = [await freePort(), await freePort()];
  const find = `:rpc.call(${elixir}, PhoenixGenApi.ConfigDb, :get, ["bench_service", "list_users"])`;
  const has = async () => (await service.run(find)).startsWith("{:ok");
  await eventually(has, "the Elixir gateway has the functions", 60000).catch((e) => {
    throw new Error(`${e.message}\n${node.log()}`);
  });
  const files = `certfile: "${pair.crt}", keyfile: "${pair.key}"`;
  const https = `[https: [ip: {127, 0, 0, 1}, port: ${node.securePort}, ${files}]]`;
  await service.run(`:erpc.call(${elixir}, Compatibility.Gateway, :listen, [${node.port}, ${https}])`);
  return node;
}

// Returns the last release's program, or null without git's history. `make released` builds it without optimisation,
// which would flatter this program.
function buildRelease() {
  const { commit } = RELEASE;
  if (spawnSync("git", ["cat-file", "-e", commit], { cwd: ROOT }).status !== 0) return null;
  const dir = `build/bench-${commit}`;
  const build = `mkdir -p ${dir} && git archive ${commit} | tar -x -C ${dir} && make -s -C ${dir} BUILD=out`;
  const program = path.join(ROOT, dir, "out/beamgate");
  if (!fs.existsSync(program)) execSync(build, { cwd: ROOT, stdio: ["ignore", "ignore", "inherit"] });
  return program;
}

function certificate(run) {
  const certs = new Certs(run);
  return certs.leaf("bench", certs.authority());
}

// The gateway has what edit makes of its settings.
async function startBeamgate(run, pair, name, edit = (text) => text, binary = undefined, via = []) {
  const securePort = await freePort();
  const text = fs
    .readFileSync(path.join(__dirname, "beamgate-bench.yml"), "utf8")
    .replace("@DIR@/cookie", "@COOKIE_FILE@")
    .replace("beamgate_bench@127.0.0.1", "@NAME@")
    .replace("  call_way: @CALL_WAY@\n", "")
    .replace("@NODES@", "bench_service@127.0.0.1")
    .replace("@FUNCTIONS@", "5")
    .replace("level: warning", "level: info");
  const listeners = `listeners: [{port: ${securePort}, tls_certificate: ${pair.crt}, tls_key: ${pair.key}}]\n`;
  const gateway = await run.gateway(edit(`${text}${listeners}`), { name, binary, via });
  return Object.assign(gateway, { securePort });
}

function measure(main) {
  Run.start()
    .then((run) => main(run).finally(() => run.stop()))
    .catch((e) => {
      console.error(e);
      process.exit(1);
    });
}

module.exports = {
  PAGES,
  ROUNDS,
  buildRelease,
  certificate,
  inTurns,
  load,
  loadCommand,
  measure,
  median,
  medianRound,
  publish,
  publishCost,
  startBeamgate,
  startElixir,
  startRelease,
  startService,
};
